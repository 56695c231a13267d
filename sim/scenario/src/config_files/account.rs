//! What became of each key of the files.

use serde::Serialize;

use super::Source;

/// Most names in one row of the terminal or the report. JSON has all of them.
const NAMES_MAX: usize = 40;

/// Reasons for which keys of both agents have no meaning in a simulation.
pub const HOSTS: &str = "the scenario names and addresses the hosts";
pub const JOINS: &str = "the scenario says who joins whom";
pub const FILES: &str = "no file is opened";
pub const LOGS: &str = "there are no logs or metrics";
pub const PROGRAMS: &str = "no program is run";
pub const API: &str = "simulated clients call their agent directly";
pub const SIGNALS: &str = "the scenario says who leaves";
pub const WARM: &str = "the scenario starts warm";
pub const UNUSED: &str = "the agent does not implement this";

/// The keys that the files set, each either simulated or listed with a reason.
#[derive(Clone, Debug, Serialize)]
pub struct Account {
    /// `serf` or `consul`.
    pub agent: &'static str,
    /// In the order in which they are merged.
    files: Vec<String>,
    pub simulated: Vec<String>,
    pub not_simulated: Vec<Listed>,
    /// The scenario's settings that the agent's replace.
    pub(crate) replaced: Vec<String>,
    pub notes: Vec<String>,
    /// `sim rehearse` needs this value, because the election timeout is the same for the multipliers 1 and 2.
    #[serde(skip)]
    pub raft_multiplier: Option<u64>,
}

/// Keys that have no meaning in a simulation, for one reason.
#[derive(Clone, Debug, Serialize)]
pub struct Listed {
    pub keys: Vec<String>,
    reason: &'static str,
}

impl Account {
    pub fn new(agent: &'static str, sources: &[&Source]) -> Self {
        Self {
            agent,
            files: sources.iter().map(|source| source.path.display().to_string()).collect(),
            simulated: Vec::new(),
            not_simulated: Vec::new(),
            replaced: Vec::new(),
            notes: Vec::new(),
            raft_multiplier: None,
        }
    }

    /// Records a key: as simulated, or with the reason why it is not.
    pub fn add(&mut self, key: impl Into<String>, why_not: Option<&'static str>) {
        let Some(reason) = why_not else { return self.simulated.push(key.into()) };
        match self.not_simulated.iter_mut().find(|listed| listed.reason == reason) {
            Some(listed) => listed.keys.push(key.into()),
            None => self.not_simulated.push(Listed { keys: vec![key.into()], reason }),
        }
    }

    pub fn file_names(&self) -> String {
        names(&self.files)
    }

    /// Labels and texts for the terminal and the report. The first row names the files.
    pub fn rows(&self) -> Vec<(&'static str, String)> {
        let mut rows = vec![("configuration", format!("{} ({})", self.file_names(), self.agent))];
        rows.push((
            "simulated",
            match names(&self.simulated) {
                keys if keys.is_empty() => "the agent's defaults".to_owned(),
                keys => keys,
            },
        ));
        let listed = |it: &Listed| ("not simulated", format!("{}: {}", names(&it.keys), it.reason));
        rows.extend(self.not_simulated.iter().map(listed));
        if !self.replaced.is_empty() {
            rows.push(("replaced", format!("the scenario's {}", names(&self.replaced))));
        }
        rows.extend(self.notes.iter().take(NAMES_MAX).map(|note| ("note", note.clone())));
        rows
    }
}

fn names(all: &[String]) -> String {
    match all.split_at_checked(NAMES_MAX) {
        Some((first, rest @ [_, ..])) => format!("{} and {} more", first.join(", "), rest.len()),
        _ => all.join(", "),
    }
}
