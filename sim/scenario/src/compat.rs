//! A released [`Scenario`] has no field for servers or datacenters, so they are parsed from its listing again.

use crate::{Datacenter, Scenario, Servers, Source, Spec, Variants};

/// The inverse of `Source::listing`.
struct Listing<'a> {
    datacenter: Option<usize>,
    sets: Vec<String>,
    text: &'a str,
}

impl<'a> Listing<'a> {
    fn of(scenario: &'a Scenario) -> Self {
        let mut text = scenario.text.as_str();
        let mut take_line = |prefix| {
            let (line, rest) = text.strip_prefix(prefix)?.split_once('\n')?;
            text = rest;
            Some(line)
        };
        let datacenter =
            take_line(Source::DATACENTER).and_then(|it| it.strip_suffix(']')?.parse().ok());
        let mut sets = Vec::new();
        while let Some(first) = take_line(Source::SET) {
            let lines = std::iter::successors(Some(first), |_| take_line(Source::CONTINUED));
            sets.push(lines.collect::<Vec<_>>().join("\n"));
        }
        Self { datacenter, sets, text }
    }
}

impl Scenario {
    #[doc(hidden)]
    #[must_use]
    pub fn servers(&self) -> Option<Servers> {
        self.extensions().0
    }

    fn extensions(&self) -> (Option<Servers>, Variants) {
        let Listing { datacenter, sets, text } = Listing::of(self);
        Source { text, file: &self.file, sets: &sets }
            .extensions_of(self, datacenter)
            .unwrap_or_default()
    }

    #[doc(hidden)]
    #[must_use]
    pub fn datacenters(&self) -> Vec<Self> {
        self.federation().into_iter().flat_map(|it| it.datacenters).map(|it| it.scenario).collect()
    }

    /// With the keys of its listing that a `Scenario` has no field for, as far as its hosts and expectations are still those.
    fn with_later_keys(&self) -> Datacenter {
        let (Listing { datacenter, sets, text }, plain) =
            (Listing::of(self), Datacenter::plain(self.clone()));
        let may_have = [
            "legacy_joins",
            "buggify",
            "exact_bytes",
            "cycle",
            "figure",
            "reachable",
            "[node]",
            "node =",
            "node=",
        ]
        .iter()
        .any(|it| self.text.contains(it));
        let spec = may_have.then(|| Spec::parse(text, &self.file, &sets).ok()).flatten();
        let parsed = spec
            .as_ref()
            .and_then(|it| datacenter.map_or(Some(it.root()), |at| it.datacenters.get(at)));
        match parsed.filter(|it| {
            (it.nodes.len(), it.expects.len()) == (self.nodes.len(), self.expects.len())
        }) {
            Some(it) => Datacenter {
                legacy_joins: it.legacy_joins,
                buggify: it.buggify,
                buggify_driver: it.buggify_driver,
                sampled_from: it.sampled_from,
                arrivals: it.arrivals.clone(),
                of_reachable: it.of_reachable.clone(),
                figure_bounds: it.figure_bounds.clone(),
                after_last_fault: it.after_last_fault.clone(),
                draws: if self.has_faults_of(it) { it.draws.clone() } else { Default::default() },
                ..plain
            },
            None => plain,
        }
    }

    /// Whether the caller has left alone all that a seed's own draw would replace.
    fn has_faults_of(&self, parsed: &Self) -> bool {
        let text = |it: &Self| format!("{} {:?} {:?}", it.duration, it.faults, it.expects);
        text(self) == text(parsed)
    }

    fn federation(&self) -> Option<Spec> {
        let Listing { datacenter, sets, text } = Listing::of(self);
        if datacenter.is_some() || !self.text.contains("datacenter") {
            return None;
        }
        Spec::parse(text, &self.file, &sets).ok().filter(|it| it.wan.is_some())
    }

    #[doc(hidden)]
    pub fn to_datacenter(&self) -> Datacenter {
        self.to_spec().root().clone()
    }

    #[doc(hidden)]
    pub fn to_spec(&self) -> Spec {
        let ((servers, fault_variants), federation) = (self.extensions(), self.federation());
        let root = Datacenter {
            has_token_clients: servers.as_ref().is_some_and(|it| !it.tokens.is_empty())
                || federation.as_ref().is_some_and(|it| it.root().has_token_clients),
            servers: servers.map(Into::into),
            fault_variants,
            is_wan: federation.is_some(),
            ..self.with_later_keys()
        };
        match federation {
            Some(spec) => Spec { wan: Some(root), ..spec },
            None => root.into(),
        }
    }
}

#[cfg(test)]
#[expect(clippy::disallowed_methods, reason = "tests the released `Scenario::servers`")]
mod tests {
    use std::path::Path;

    use super::*;

    const TEXT: &str = "title = \"t\"\nnodes = 5\nduration = \"20s\"\nservers = 3\n";

    fn parsed(text: &str, sets: &[&str]) -> Scenario {
        let sets: Vec<String> = sets.iter().map(ToString::to_string).collect();
        Spec::parse(text, Path::new("t.toml"), &sets).unwrap().root().scenario.clone()
    }

    #[test]
    fn a_line_break_in_a_set_value_survives_the_listing() {
        let sets = ["fault=[\r\n# none\n]\n", "title='a\\n'", "servers=5"];
        let scenario = parsed(TEXT, &sets);
        assert_eq!(Listing::of(&scenario).sets, sets);
        assert_eq!(scenario.servers().unwrap().count, 5);
    }

    #[test]
    fn the_comments_of_a_copied_listing_change_nothing() {
        let copied = parsed(TEXT, &["servers=5"]).text;
        assert_eq!(parsed(&copied, &[]).servers().unwrap().count, 3);
        assert_eq!(parsed(&copied, &["servers=2"]).servers().unwrap().count, 2);
    }
}
