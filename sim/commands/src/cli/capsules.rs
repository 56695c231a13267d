//! The capsules of the invariants that `sim run` finds violated, and the scenario that `sim why` runs again.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use uwasa_sim_engine::run::plugin::Plugin;
use uwasa_sim_report::RERUN;
use uwasa_sim_scenario::config_files::Configured;
use uwasa_sim_search::capsule::Capsule;
use uwasa_sim_search::swarm::document::Document;
use uwasa_sim_search::swarm::trial::{Failure, Trial, run_text};
use uwasa_sim_summary::outcome::Outcome;
use uwasa_sim_summary::{PoolSummary, Summary};

use super::shrink;

/// Writes a capsule of the first violation of each invariant, and returns the files.
pub(super) fn write(
    configured: &Configured,
    outcome: &Outcome,
    plugin: Option<&dyn Plugin>,
    commit: &str,
    out: &Path,
) -> Result<Vec<PathBuf>, String> {
    let (mut files, mut trials) = (Vec::new(), BTreeMap::new());
    for (name, first) in
        outcome.invariants.iter().filter_map(|it| Some((it.name, it.first.as_ref()?)))
    {
        let (text, seed) = (Document(configured.standalone()).render(), first.seed);
        // The stand-ins for gossip keys change the trace hash, so the capsule gets a run of its own.
        let trial =
            trials.entry(seed).or_insert_with(|| run_text(&text, plugin, seed, name)).as_ref();
        let seen = Failure { invariant: name.into(), at: first.at, text: first.text.clone() };
        let failure = trial.and_then(|it| it.failure(name)).unwrap_or(&seen);
        let file = out.join(format!("{}.capsule.toml", file_name(name, seed)));
        shrink::write(
            &file,
            &Capsule::new(&text, seed, trial.and_then(Trial::hash), failure, commit),
        )?;
        files.push(file);
    }
    Ok(files)
}

/// Writes the scenario beside a history that is incomplete or missing, so that `sim why` can run its seed again.
pub(super) fn write_rerun(
    configured: &Configured,
    summary: &Summary<'_>,
    out: &Path,
) -> Result<Option<PathBuf>, String> {
    let is_complete = |it: &PoolSummary<'_>| {
        let servers = it.writes.as_ref().and_then(|it| it.recorded());
        it.history.as_ref().is_some_and(|it| it.omitted.is_empty())
            && servers.is_none_or(|it| it.omitted.is_empty())
    };
    let Some(shown) = summary
        .root()
        .shown()
        .filter(|_| summary.root().real.is_none() && !summary.datacenters.iter().all(is_complete))
    else {
        return Ok(None);
    };
    let mut scenario = configured.standalone();
    scenario.insert("seeds".into(), format!("{0}..{0}", shown.seed).into());
    let file = out.join(RERUN);
    std::fs::write(&file, Document(scenario).render())
        .map_err(|error| format!("cannot write {}: {error}", file.display()))?;
    Ok(Some(file))
}

/// Invariants have plain names, yet a file name must not depend on it.
pub(super) fn file_name(invariant: &str, seed: u64) -> String {
    let plain = |c: char| if c.is_ascii_alphanumeric() { c } else { '-' };
    format!("{}-{seed}", invariant.chars().map(plain).collect::<String>())
}
