//! `sim tune`: the fewest changes of the agents' settings with which a scenario meets its own expectations.
//!
//! No formula covers an arbitrary scenario, so every candidate is simulated. `knobs` says which values are tried, `search`
//! tries them, `answer` and `price` put the result into words, and `output` and `page` write the files. If the user gives
//! targets instead of a scenario, `targets` writes one.

mod agent;
mod answer;
mod knobs;
mod known;
mod output;
mod page;
mod price;
mod rate;
mod search;
mod targets;
mod wish;

use std::path::PathBuf;

use toml::Value;
use uwasa_sim_engine::run::plugin::Plugin;
use uwasa_sim_scenario::{ScenarioErrors, Source, Spec};

pub(crate) use agent::{Agent, Configuration};
pub(crate) use answer::{Standing, Tuning};
pub(crate) use knobs::{Space, Vary};
pub(crate) use output::{AGENT, SCENARIO, foreign, write};
pub(crate) use search::{TuneError, search};
pub(crate) use targets::{Targets, Written};
pub(crate) use wish::{Pauses, Want, latency, loss};

/// A scenario with the changes of the command line.
pub(crate) struct Subject {
    pub(crate) text: String,
    pub(crate) file: PathBuf,
    /// Those that stand for configuration files, and those of the user.
    pub(crate) sets: Vec<String>,
    pub(crate) spec: Spec,
}

impl Subject {
    /// The scenario with further changes.
    fn with(&self, changes: &[String]) -> Result<Spec, ScenarioErrors> {
        Source { text: &self.text, file: &self.file, sets: &[&self.sets, changes].concat() }.parse()
    }

    /// The same as a TOML document.
    fn document(&self, changes: &[String]) -> toml::Table {
        let sets = [&self.sets, changes].concat();
        Source { text: &self.text, file: &self.file, sets: &sets }.document()
    }

    /// Each plain value of the scenario, with its key as `--set` takes it.
    fn leaves(&self) -> Vec<(String, String)> {
        let mut leaves = Vec::new();
        for (key, value) in self.document(&[]) {
            collect(key, value, &mut leaves);
        }
        leaves
    }

    /// A small scenario with more keys.
    #[cfg(test)]
    fn of(more: &str) -> Self {
        let text = format!("title = 't'\nnodes = 5\nduration = '40s'\n{more}");
        Self { spec: Spec::of(&text), text, file: "t.toml".into(), sets: Vec::new() }
    }
}

fn collect(key: String, value: Value, leaves: &mut Vec<(String, String)>) {
    match value {
        Value::Table(table) => {
            table.into_iter().for_each(|(name, it)| collect(format!("{key}.{name}"), it, leaves));
        }
        Value::Array(items) => {
            (0..).zip(items).for_each(|(at, it)| collect(format!("{key}[{at}]"), it, leaves));
        }
        Value::String(text) => leaves.push((key, text)),
        Value::Integer(_) | Value::Float(_) | Value::Boolean(_) | Value::Datetime(_) => {
            leaves.push((key, value.to_string()));
        }
    }
}

/// What is asked for.
pub(crate) struct Question {
    pub(crate) subject: Subject,
    pub(crate) space: Space,
    /// The scenario's own settings, to which the result is added.
    pub(crate) configuration: Configuration,
    pub(crate) plugin: Option<&'static dyn Plugin>,
    /// The seeds of the search, at least one.
    pub(crate) seeds: Vec<u64>,
    /// The number of other seeds that must confirm the result.
    pub(crate) confirmations: usize,
    /// The most runs, including those.
    pub(crate) budget: usize,
    /// Whether `sim` has written the scenario for the targets of `--want`.
    pub(crate) is_of_targets: bool,
    /// A rate of false positives that the confirmation must prove, too.
    pub(crate) proof: Option<rate::Proof>,
}
