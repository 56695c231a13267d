//! The last section of a page: the command and the scenario that repeat what the page shows.

use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use uwasa_sim_scenario::{Command, Source};
use uwasa_sim_summary::PoolSummary;

use super::Configuration;
use super::facts::portable_path;
use super::markup::Page;

/// How to repeat a run or a study. It has no gossip key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rerun {
    /// `None`: the run had an application, so only its test can repeat it.
    command: Option<Command>,
    /// What the command is sure to repeat.
    promise: String,
    /// A heading and the text of each scenario.
    scenarios: Vec<[String; 2]>,
}

impl Rerun {
    /// `build` makes the command from `sources`, whose paths are then those that a page may show.
    pub fn new<const N: usize>(
        sources: [Source<'_>; N],
        seeds: &[u64],
        build: impl FnOnce([Source<'_>; N]) -> Command,
    ) -> Self {
        let files = sources.map(|it| shown_path(it.file));
        let command = build(std::array::from_fn(|at| Source { file: &files[at], ..sources[at] }));
        let listed = |(source, file): (&Source<'_>, &PathBuf)| {
            let listing = source.listing(seeds);
            let keys = if listing.has_stand_ins { format!(" {STAND_INS}") } else { String::new() };
            // Only a comparison needs the directory to tell its scenarios apart.
            let is_plain = N == 1 && file.has_root();
            let name = if is_plain { portable_path(file) } else { file.display().to_string() };
            let heading = format!("{name}, with the changes and seeds of the command.{keys}");
            [heading, listing.text]
        };
        let promise = if command.has_stand_ins {
            format!("This command repeats it. {STAND_INS}")
        } else {
            "This command gives the same trace hashes on any machine, with any number of jobs."
                .into()
        };
        let scenarios = sources.iter().zip(&files).map(listed).collect();
        Self { command: Some(command), promise, scenarios }
    }

    pub(super) fn of_run(pool: &PoolSummary<'_>) -> Self {
        let own = Self::new([pool.scenario.source()], &pool.outcome.seeds, |[source]| {
            pool.run_command(source, &pool.outcome.seeds)
        });
        if pool.outcome.has_application() {
            Self { command: None, ..own }
        } else if pool.real.is_some() {
            let promise =
                "This command repeats the run. Real programs never run twice in the same way.";
            Self { promise: promise.into(), ..own }
        } else {
            own
        }
    }

    /// The same with one more flag.
    #[must_use]
    pub fn flag(self, name: &str, value: &str) -> Self {
        Self { command: self.command.map(|it| it.flag(name, value)), ..self }
    }

    pub fn section(&self, page: &mut Page, configuration: &Configuration) {
        page.fold("The scenario", "the command and the text that repeat this", false, |page| {
            page.element("p", &self.promise);
            let command = self.command.as_ref().map_or("cargo test".into(), Command::to_string);
            page.element("pre class=\"command\"", &command);
            if !configuration.is_empty() {
                let row = |(label, text): &(&str, String)| vec![(*label).to_owned(), text.clone()];
                let rows = Vec::from_iter(configuration.iter().map(row));
                page.table(&["Agent configuration", ""], &rows);
            }
            for [heading, text] in &self.scenarios {
                page.element("p", heading);
                page.element("pre class=\"scenario\"", text);
            }
        });
    }
}

const STAND_INS: &str = "It has stand-ins for the gossip keys, which change the trace hashes.";

/// A path that works where the first command was given. It is relative if the file lies below that directory, so that the page
/// tells no more of the machine than the command needs.
fn shown_path(file: &Path) -> PathBuf {
    let here = std::env::current_dir().ok();
    here.and_then(|it| file.strip_prefix(it).ok()).unwrap_or(file).into()
}
