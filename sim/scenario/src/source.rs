//! The input of the parser, and its listing in reports.

use std::path::Path;

use toml::de::DeTable;

use crate::document::{self, Item};
use crate::problem::Problems;
use crate::stand_ins::{StandIns, may_have_key};

/// A scenario file with its `--set` values.
#[derive(Clone, Copy)]
pub struct Source<'a> {
    pub text: &'a str,
    pub file: &'a Path,
    pub sets: &'a [String],
}

/// A scenario as one text, which repeats a run without any flag and has no gossip key.
pub struct Listing {
    pub text: String,
    /// Whether keys were replaced, so that the text gives other trace hashes than the run.
    pub has_stand_ins: bool,
}

impl Source<'_> {
    /// The scenario with its changes and these seeds. Only a file without changes and keys keeps its comments.
    pub fn listing(self, seeds: &[u64]) -> Listing {
        let Some((root, keys)) = self.with_stand_ins() else {
            return Listing { text: String::new(), has_stand_ins: false };
        };
        let is_shown_whole =
            self.sets.is_empty() && !keys.have_changed_a_key && !may_have_key(self.text);
        let mut text = if is_shown_whole { self.text.to_owned() } else { root.file_text() };
        let written = DeTable::parse(&text).ok().and_then(|root| {
            root.get_ref().iter().find(|(key, _)| key.get_ref() == "seeds").map(|it| it.1.span())
        });
        match written {
            Some(span) => text.replace_range(span, &seeds_value(seeds)),
            // That is the default, and another line would move those that a report names.
            None if seeds == [1] => {}
            None => text.insert_str(0, &format!("seeds = {}\n", seeds_value(seeds))),
        }
        Listing { text, has_stand_ins: keys.have_changed_a_key }
    }

    /// The document with all changes applied and its gossip keys replaced; `None` if the text is not TOML.
    pub(crate) fn with_stand_ins(self) -> Option<(Item, StandIns)> {
        let mut problems = Problems::new(self.file, self.sets);
        let mut root = document::read_with(self.text, self.sets, &mut problems)?;
        let keys = StandIns::replace_in(&mut root);
        Some((root, keys))
    }
}

/// Seeds as the value of the key `seeds`: `3`, `"5..9"` or `[9, 2]`.
pub fn seeds_value(seeds: &[u64]) -> String {
    let is_range = seeds.windows(2).all(|pair| pair[0].checked_add(1) == Some(pair[1]));
    match (seeds.first(), seeds.last()) {
        (Some(1), Some(last)) if is_range => last.to_string(),
        (Some(first), Some(last)) if is_range => format!("\"{first}..{last}\""),
        _ => format!("{seeds:?}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Spec;

    fn listing(text: &str, sets: &[String], seeds: &[u64]) -> String {
        Source { text, file: Path::new("s.toml"), sets }.listing(seeds).text
    }

    #[test]
    fn a_file_keeps_its_comments_unless_one_may_be_a_key() {
        assert_eq!(listing("seeds = 20 # many\n", &[], &[5, 6]), "seeds = \"5..6\" # many\n");
        assert_eq!(listing("nodes = 3 # was AAECAwQFBgcICQoLDA0ODw==\n", &[], &[1]), "nodes = 3\n");
    }

    #[test]
    fn a_listing_is_the_same_scenario_as_the_file_with_its_changes() {
        let text = "title = \"a\\u007f\\u202e\\\"\"\nnodes = 3\nservers = 1\nduration = '9s'\nwork = []\n\
                    [[datacenter]]\nname = 'a'\n[[datacenter.fault]]\nat = '1s'\ncrash = 'host2'\n\
                    [[datacenter]]\nname = 'b'\n[[datacenter.node]]\nname = 'host1'\ntags = { 'a.b' = 'c' }\n";
        let (file, sets) = (Path::new("s.toml"), ["network.loss=1e-5".to_owned()]);
        let changed = Spec::parse(text, file, &sets).unwrap();
        let listed = Spec::parse(&listing(text, &sets, &[9, 2]), file, &[]).unwrap();
        assert_eq!(listed.root().config_hash, changed.root().config_hash);
        assert_eq!(
            (&listed.root().title, &listed.root().seeds[..]),
            (&changed.root().title, &[9, 2][..])
        );
    }
}
