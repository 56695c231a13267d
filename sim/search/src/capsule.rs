//! A capsule: one readable file with everything that is needed to see a broken invariant again.

use std::path::Path;

use serde::Deserialize;
use thiserror::Error;
use toml::Value;
use uwasa_sim_base::input::other_version;
use uwasa_sim_scenario::{Nanos, Spec, format_duration};

use crate::swarm::document::Document;
use crate::swarm::trial::Failure;

/// Version of the format. Format 1 has the same keys, but its scenario was written under other defaults.
const FORMAT: u32 = 2;
/// First line of every capsule.
const HEAD: &str = "# A run that broke an invariant. See it again: sim replay FILE. Make it smaller: sim shrink FILE.";

/// A run that broke an invariant.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Capsule {
    /// Version of the program that wrote it.
    pub version: String,
    /// Commit of the program that wrote it, or `unknown`.
    pub commit: String,
    /// Seed of the run.
    pub seed: u64,
    /// Its trace hash; `None`: it panicked before it had one.
    pub hash: Option<u64>,
    /// The broken invariant.
    pub invariant: String,
    /// When it was broken first, as a duration.
    pub at: String,
    /// How, in words.
    pub text: String,
    /// The scenario. It runs under today's rules, whichever release wrote it.
    pub scenario: String,
}

/// Why a file is no capsule.
#[derive(Clone, PartialEq, Eq, Debug, Error)]
pub enum CapsuleError {
    /// It is no TOML, or a key is missing or of the wrong kind.
    #[error("{0}")]
    Syntax(String),
    /// It was written by another version of the program.
    #[error("{}", other_version(*.0, FORMAT))]
    Format(u32),
    /// The hash is no number.
    #[error("hash = \"{0}\" is invalid: expected 16 hexadecimal digits")]
    Hash(String),
}

/// What every version has.
#[derive(Deserialize)]
struct Versioned {
    capsule: Version,
}

#[derive(Deserialize)]
struct Version {
    format: u32,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct File {
    capsule: Head,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Head {
    #[serde(rename = "format")]
    _known: u32,
    version: String,
    commit: String,
    seed: u64,
    hash: Option<String>,
    invariant: String,
    at: String,
    text: String,
    scenario: String,
}

impl Capsule {
    /// The capsule of a run by the program of this commit.
    #[must_use]
    pub fn new(
        scenario: &str,
        seed: u64,
        hash: Option<u64>,
        failure: &Failure,
        commit: &str,
    ) -> Self {
        Self {
            version: env!("CARGO_PKG_VERSION").into(),
            commit: commit.into(),
            seed,
            hash,
            invariant: failure.invariant.clone(),
            at: format_duration(failure.at),
            text: failure.text.clone(),
            scenario: scenario.into(),
        }
    }

    /// Whether a text claims to be a capsule and not a scenario.
    #[must_use]
    pub fn is_one(text: &str) -> bool {
        text.lines().any(|line| line.trim() == "[capsule]")
    }

    /// Reads a capsule.
    ///
    /// # Errors
    /// [`CapsuleError`] in words.
    pub fn parse(text: &str) -> Result<Self, CapsuleError> {
        let syntax = |error: toml::de::Error| CapsuleError::Syntax(error.to_string());
        // A later version may have other keys.
        let Versioned { capsule: Version { format } } = toml::from_str(text).map_err(syntax)?;
        if !(1..=FORMAT).contains(&format) {
            return Err(CapsuleError::Format(format));
        }
        let File { capsule: head } = toml::from_str(text).map_err(syntax)?;
        let hash = match head.hash {
            Some(text) => {
                Some(u64::from_str_radix(&text, 16).map_err(|_| CapsuleError::Hash(text.clone()))?)
            }
            None => None,
        };
        Ok(Self {
            version: head.version,
            commit: head.commit,
            seed: head.seed,
            hash,
            invariant: head.invariant,
            at: head.at,
            text: head.text,
            scenario: if format == 1 { with_former_defaults(head.scenario) } else { head.scenario },
        })
    }

    /// The text of the file.
    #[must_use]
    pub fn render(&self) -> String {
        let quoted = |text: &str| Value::String(text.into()).to_string();
        // A literal keeps the scenario readable; what cannot stand in one is escaped.
        let plain = |c: char| c == '\n' || !c.is_control();
        let scenario = if self.scenario.contains("'''") || !self.scenario.chars().all(plain) {
            quoted(&self.scenario)
        } else {
            format!("'''\n{}'''", self.scenario)
        };
        let hash = self.hash.map_or_else(String::new, |hash| format!("hash = \"{hash:016x}\"\n"));
        format!(
            "{HEAD}\n\n[capsule]\nformat = {FORMAT}\nversion = {}\ncommit = {}\nseed = {}\n\
             {hash}invariant = {}\nat = {}\ntext = {}\nscenario = {scenario}\n",
            quoted(&self.version),
            quoted(&self.commit),
            self.seed,
            quoted(&self.invariant),
            quoted(&self.at),
            quoted(&self.text),
        )
    }

    /// The command that shows the run again.
    #[must_use]
    pub fn replay_command(file: &Path) -> String {
        uwasa_sim_scenario::Command::new("replay", file).to_string()
    }
}

/// The scenario of a capsule of format 1, with the defaults of its time written out where today's differ.
fn with_former_defaults(scenario: String) -> String {
    let Ok(document) = Document::parse(&scenario) else { return scenario };
    let explicit = document.with_plain_choices();
    if explicit == document { scenario } else { explicit.render() }
}

/// How large a scenario text is: hosts, `[[fault]]` blocks, and virtual time; `None`: the parser refuses it.
#[must_use]
pub fn size(text: &str) -> Option<(usize, usize, Nanos)> {
    let spec = Spec::parse(text, Path::new("capsule.toml"), &[]).ok()?;
    let document = Document::parse(text).ok()?;
    let faults = document.parts().iter().map(|part| part.blocks("fault").count()).sum();
    Some((spec.hosts_len(), faults, spec.root().duration))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn capsule(scenario: &str) -> Capsule {
        let failure =
            Failure { invariant: "incarnation".into(), at: 1_500_000_000, text: "\"a\"\nb".into() };
        Capsule::new(scenario, 7, Some(0xab), &failure, "unknown")
    }

    #[test]
    fn a_capsule_survives_its_own_text() {
        for scenario in ["title = \"T\"\n", "title = '''T'''\n", "title = \"µ\"\r\n"] {
            let capsule = capsule(scenario);
            assert!(Capsule::is_one(&capsule.render()));
            assert_eq!(Capsule::parse(&capsule.render()), Ok(capsule));
        }
    }

    #[test]
    fn a_capsule_of_format_1_keeps_the_defaults_of_its_time() {
        let scenario = "title = 't'\nnodes = 4\nduration = '9s'\nconfig.snapshot = true
            fault = [{ at = '1s', crash = '*', cycle = { on = '1s', off = '1s', pick = 1 } }]
            work = [{ at = '1s', event = 'e', coalesce = true }]";
        for (format, is_new) in [("format = 1", false), ("format = 2", true)] {
            let text = capsule(scenario).render().replace("format = 2", format);
            let spec = Spec::of(&Capsule::parse(&text).expect("a capsule").scenario);
            let keeps = spec.root().faults.iter().any(|it| !it.kind.snapshots_of().is_empty());
            assert_eq!([spec.draws_per_seed(), keeps, spec.root().has_coalescer()], [is_new; 3]);
        }
    }

    #[test]
    fn a_scenario_is_no_capsule_and_a_later_format_is_refused() {
        assert!(!Capsule::is_one("title = \"T\"\n"));
        let text = capsule("").render().replace("format = 2", "format = 3\nphase = \"new\"");
        let error = Capsule::parse(&text).expect_err("a later format");
        assert_eq!(error, CapsuleError::Format(3));
        assert!(
            error
                .to_string()
                .contains("a later version of sim (format 3, this one reads 2): update")
        );
    }
}
