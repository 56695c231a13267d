//! The capsules of the invariants that `sim run` finds violated.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use uwasa_sim_engine::results::outcome::Outcome;
use uwasa_sim_scenario::config_files::Configured;

use super::shrink;
use crate::program::Program;
use crate::search::capsule::Capsule;
use crate::search::swarm::document::Document;
use crate::search::swarm::trial::{Failure, Trial, run_text};

/// Writes a capsule of the first violation of each invariant, and returns the files.
pub(super) fn write(
    configured: &Configured,
    outcome: &Outcome,
    program: &Program,
    out: &Path,
) -> Result<Vec<PathBuf>, String> {
    let (mut files, mut trials) = (Vec::new(), BTreeMap::new());
    for (name, first) in
        outcome.invariants.iter().filter_map(|it| Some((it.name, it.first.as_ref()?)))
    {
        let (text, seed) = (Document(configured.standalone()).render(), first.seed);
        // The stand-ins for gossip keys change the trace hash, so the capsule gets a run of its own.
        let trial = trials
            .entry(seed)
            .or_insert_with(|| run_text(&text, program.plugin, seed, name))
            .as_ref();
        let seen = Failure { invariant: name.into(), at: first.at, text: first.text.clone() };
        let failure = trial.and_then(|it| it.failure(name)).unwrap_or(&seen);
        let file = out.join(format!("{}.capsule.toml", file_name(name, seed)));
        shrink::write(
            &file,
            &Capsule::new(&text, seed, trial.and_then(Trial::hash), failure, program.commit),
        )?;
        files.push(file);
    }
    Ok(files)
}

/// Invariants have plain names, yet a file name must not depend on it.
pub(super) fn file_name(invariant: &str, seed: u64) -> String {
    let plain = |c: char| if c.is_ascii_alphanumeric() { c } else { '-' };
    format!("{}-{seed}", invariant.chars().map(plain).collect::<String>())
}
