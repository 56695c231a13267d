//! Runs a scenario from a test.

use std::path::{Path, PathBuf};

use thiserror::Error;
use uwasa_sim_engine::run::memory::Footprint;
use uwasa_sim_engine::run::runner::{Progress, run_seeds};
use uwasa_sim_report::snapshot::file;
use uwasa_sim_summary::Summary;
use uwasa_sim_summary::outcome::Timing;

use crate::whole::WHOLE;

/// Why [`snapshot`] could not run a scenario, in the words of `sim run`.
#[derive(Debug, Error)]
#[error("{0}")]
pub struct SnapshotError(String);

/// Runs a scenario over its seeds, and returns the text that `sim run --snapshot` keeps: verdicts and headline figures,
/// and the settings as comments.
///
/// `scenario` is a file, or a name that `sim list` shows. `config` lists the files and directories of `--config-file` and
/// `--config-dir`, and `sets` the `key=value` changes of `--set`. A run that fails is no error: its text says `verdict: FAIL`.
///
/// # Errors
/// A file cannot be read or is invalid, or the simulation panics.
pub fn snapshot(
    scenario: impl AsRef<Path>,
    config: &[&str],
    sets: &[&str],
) -> Result<String, SnapshotError> {
    run(scenario.as_ref(), config, sets).map_err(|error| SnapshotError(error.to_string()))
}

fn run(
    scenario: &Path,
    config: &[&str],
    sets: &[&str],
) -> Result<String, Box<dyn std::error::Error>> {
    let config: Vec<_> = config.iter().map(PathBuf::from).collect();
    let sets: Vec<_> = sets.iter().map(ToString::to_string).collect();
    let configured = WHOLE.config_files().and(&config)?.load(scenario, &sets)?;
    let (settings, spec) = (configured.settings(), configured.spec);
    if let Some(note) = spec.retired_keys_note() {
        eprintln!("{note}");
    }
    let seeds = &spec.root().seeds;
    let jobs = Footprint::of(&spec).jobs(seeds.len(), None).count;
    let runs = run_seeds(&spec, WHOLE.plugin, seeds, jobs, None, &Progress::default())?;
    Ok(file(&Summary::new(&spec, runs, &Timing::default()), &settings))
}
