//! The files of a search: the agent's configuration, the scenario with the changes, JSON and a page.

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::{Map, Value as Json, json};
use uwasa_sim_base::folder;
use uwasa_sim_report::{ReportError, Rerun};

use super::answer::Tuning;
use super::page::page;
use super::search::Candidate;
use crate::study::sweep::Goal;
use crate::study::sweep::page::PAGE;

pub(crate) const SCENARIO: &str = "tuned.toml";
pub(crate) const AGENT: &str = "agent.json";
const DOCUMENT: &str = "tune.json";
/// The files that must not stay beside a result that lacks them. Releases up to 0.1.7 wrote the picture.
const OPTIONAL: [&str; 3] = [SCENARIO, AGENT, "pareto.svg"];

/// The files in `out` that a search would replace or remove, although no earlier search has written them.
pub(crate) fn foreign(out: &Path) -> Vec<PathBuf> {
    let earlier =
        fs::read(out.join(DOCUMENT)).ok().and_then(|it| serde_json::from_slice::<Json>(&it).ok());
    // A search for targets of 0.1.7 has no key `chosen`, and always wrote both files.
    let has_written = |name: &str| {
        earlier.as_ref().is_some_and(|it| {
            it.get("chosen") != Some(&Json::Null) || name == SCENARIO && it["of_targets"] == true
        })
    };
    let others = [AGENT, SCENARIO].into_iter().filter(|name| !has_written(name));
    others.map(|name| out.join(name)).filter(|it| it.exists()).collect()
}

impl Tuning<'_> {
    /// Whether `tuned.toml` is written. A user who gave targets has no other scenario, and so gets it even if nothing passes.
    pub(crate) const fn has_scenario(&self) -> bool {
        self.found.chosen.is_some() || self.question.is_of_targets
    }
}

/// Writes the files to `out`, and returns them. `agent.json` exists only if a candidate passes.
///
/// # Errors
/// If one cannot be drawn or written.
pub(crate) fn write(
    tuning: &Tuning<'_>,
    rerun: &Rerun,
    out: &Path,
) -> Result<Vec<PathBuf>, ReportError> {
    let mut files = Vec::from_iter(tuning.configuration().map(|it| (AGENT, it.file().0 + "\n")));
    files.extend(tuning.has_scenario().then(|| (SCENARIO, scenario(tuning))));
    files.push((DOCUMENT, format!("{:#}\n", document(tuning))));
    files.push((PAGE, page(tuning, &Vec::from_iter(files.iter().map(|it| it.0)), rerun)?));
    let files = Vec::from_iter(files.into_iter().map(|(name, it)| (name.into(), it.into_bytes())));
    let is_reused = out.join(DOCUMENT).exists() && foreign(out).is_empty();
    Ok(folder::exchange(out, &files, &|name| is_reused && OPTIONAL.contains(&name))?)
}

/// The scenario with all changes, and with the seeds of the confirmation if there was one.
fn scenario(tuning: &Tuning<'_>) -> String {
    let mut sets = tuning.question.space.sets(&tuning.best().choice);
    let seeds = tuning.best().confirmation.as_ref().map(|it| &it.seeds[..]);
    if let Some([first, .., last]) = seeds.filter(|it| it.is_sorted()) {
        sets.push(format!("seeds=\"{first}..{last}\""));
    }
    let document = tuning.question.subject.document(&sets);
    let settings = match tuning.found.chosen {
        Some(_) => "the settings that it has found",
        None => "the nearest settings, which do not meet every expectation",
    };
    format!("# Written by sim tune: the scenario with {settings}.\n{document}")
}

fn document(tuning: &Tuning<'_>) -> Json {
    let Tuning { question, found, .. } = tuning;
    let candidate = |it: &Candidate| {
        let changes = question.space.changes(&it.choice);
        let changes = Map::from_iter(changes.map(|(knob, value)| (knob.key.clone(), value.into())));
        let goals = &it.confirmation.as_ref().unwrap_or(&it.seen).goals;
        json!({
            "changes": changes,
            "runs": it.seen.seeds.len(),
            "confirmation_seeds": it.confirmation.as_ref().map(|it| &it.seeds),
            "ended": goals.1,
            "goals": Json::from_iter(goals.0.iter().map(Goal::json)),
        })
    };
    let words = |goals: Vec<&Goal>| Json::from_iter(goals.iter().map(|it| it.words.as_str()));
    json!({
        "schema": 1,
        "scenario": question.subject.spec.root().name,
        "of_targets": question.is_of_targets,
        "nodes": question.subject.spec.members_len(),
        "agent": question.configuration.agent.name(),
        "standing": tuning.standing(),
        "caveats": tuning.caveats,
        "runs": found.runs,
        "varied": Json::from_iter(question.space.knobs.iter().map(|it| it.key.as_str())),
        "chosen": found.chosen.map(|_| candidate(tuning.best())),
        "conflicts": Json::from_iter(tuning.conflicts().into_iter().map(words)),
        "tried": Json::from_iter(found.listed().iter().map(|at| candidate(&found.candidates[*at]))),
    })
}
