//! The files of a search: the agent's configuration, the scenario with the changes, JSON and a page.

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::{Map, Value as Json, json};
use uwasa_sim_base::{counted, folder};
use uwasa_sim_report::{Page, ReportError};

use super::super::output::{AGENT, DOCUMENT, OPTIONAL, SCENARIO};
use super::super::page::{Card, begin};
use super::answer::Tuning;
use super::search::Candidate;
use crate::study::sweep::page::PAGE;
use crate::study::sweep::plots::Chart;
use crate::study::sweep::{Goal, cell};

/// The files in `out` that a search would replace or remove, although no earlier search has written them.
pub(crate) fn foreign(out: &Path) -> Vec<PathBuf> {
    let earlier =
        fs::read(out.join(DOCUMENT)).ok().and_then(|it| serde_json::from_slice::<Json>(&it).ok());
    // A search for targets has no key `chosen`, and always writes both files.
    let has_written = earlier.is_some_and(|it| it.get("chosen") != Some(&Json::Null));
    [AGENT, SCENARIO]
        .iter()
        .map(|name| out.join(name))
        .filter(|it| !has_written && it.exists())
        .collect()
}

/// Writes the files to `out`, and returns them. `tuned.toml` and `agent.json` exist only if a candidate passes.
///
/// # Errors
/// If one cannot be drawn or written.
pub(crate) fn write(tuning: &Tuning<'_>, out: &Path) -> Result<Vec<PathBuf>, ReportError> {
    let mut files = Vec::new();
    if let Some(configuration) = tuning.configuration() {
        files.push((AGENT, configuration.file().0 + "\n"));
        files.push((SCENARIO, scenario(tuning)));
    }
    files.extend([(DOCUMENT, format!("{:#}\n", document(tuning))), (PAGE, page(tuning)?)]);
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
    format!("# Written by sim tune: the scenario with the settings that it has found.\n{document}")
}

fn document(tuning: &Tuning<'_>) -> Json {
    let Tuning { question, found, .. } = tuning;
    let candidate = |it: &Candidate| {
        let changes = question.space.changes(&it.choice);
        let changes = Map::from_iter(changes.map(|(knob, value)| (knob.key.clone(), value.into())));
        let goals = it.confirmation.as_ref().unwrap_or(&it.seen).goals.0.iter();
        json!({
            "changes": changes,
            "runs": it.seen.seeds.len(),
            "confirmation_seeds": it.confirmation.as_ref().map(|it| &it.seeds),
            "goals": Json::from_iter(goals.map(Goal::json)),
        })
    };
    let words = |goals: Vec<&Goal>| Json::from_iter(goals.iter().map(|it| it.words.as_str()));
    json!({
        "schema": 1,
        "scenario": question.subject.spec.root().name,
        "agent": question.configuration.agent.name(),
        "standing": tuning.standing(),
        "runs": found.runs,
        "varied": Json::from_iter(question.space.knobs.iter().map(|it| it.key.as_str())),
        "chosen": found.chosen.map(|_| candidate(tuning.best())),
        "conflicts": Json::from_iter(tuning.conflicts().into_iter().map(words)),
        "tried": Json::from_iter(found.ranking.iter().map(|at| candidate(&found.candidates[*at]))),
    })
}

fn page(tuning: &Tuning<'_>) -> Result<String, ReportError> {
    let title = format!("Settings for: {}", tuning.question.subject.spec.root().title);
    let card = |(answer, own): (_, Option<&Goal>)| Card {
        answer,
        note: own.map(|it| format!("With the scenario's own settings: {}", it.measured())),
    };
    let cards = Vec::from_iter(tuning.answers().into_iter().map(card));
    let warnings = [tuning.conflict_words(), tuning.warnings()];
    let verdict = (tuning.standing(), tuning.verdict());
    let mut page = begin(&title, verdict, &[], &warnings.concat(), &cards);
    page.raw("<div class=\"beside\">\n<div>\n");
    match tuning.configuration() {
        Some(configuration) => {
            page.element("h2", &format!("Configuration for {}", configuration.agent.name()));
            page.element("pre", &configuration.file().0);
        }
        None => page.element("h2", "The nearest candidate"),
    }
    for [key, own, value] in tuning.changes() {
        page.element("p class=\"legend\"", &format!("{key}: {value} instead of {own}"));
    }
    page.raw("</div>\n");
    chart(tuning).map_or(Ok(()), |it| it.draw(&mut page))?;
    page.raw("</div>\n</header>\n");
    page.element("p class=\"lead\"", &format!("{}. {}", tuning.effort(), tuning.remarks.join(" ")));
    tables(&mut page, tuning);
    Ok(page.finish())
}

/// The figure of the goal that matters most: one that the best candidate misses, or else one that the scenario's own settings miss.
fn chart(tuning: &Tuning<'_>) -> Option<Chart> {
    let own = |goal: &Goal| tuning.own().seen.goals.get(goal.kind);
    let goal = tuning.goals().into_iter().find(|it| it.limits.is_some())?;
    let mut sets = Vec::new();
    if !tuning.changes().is_empty() {
        let label = if tuning.found.chosen.is_some() { "the new settings" } else { "the nearest" };
        sets.push((label, &goal.samples[..]));
    }
    let own = if sets.is_empty() { goal } else { own(goal)? };
    sets.push(("the scenario's own", &own.samples[..]));
    Some(Chart::over_seeds(&goal.words, goal.limits?.unit, goal.limits, &sets))
}

fn tables(page: &mut Page, tuning: &Tuning<'_>) {
    let effects = tuning.effects().into_iter().map(|it| vec![it.name.title(), it.before, it.after]);
    let nearest = tuning.nearest().into_iter().map(|(name, missed)| vec![name, missed.join(". ")]);
    for (title, head, rows) in [
        ("What else changes", &["Median", "#Before", "#After"][..], Vec::from_iter(effects)),
        ("The nearest candidates", &["Changes", "What they miss"], Vec::from_iter(nearest)),
    ] {
        if !rows.is_empty() {
            page.fold(title, "", true, |page| page.table(head, &rows));
        }
    }
    let goals = tuning.goals();
    let numbered = (1..=goals.len()).map(|number| format!("#[{number}] met, worst"));
    let head = Vec::from_iter(["Changes".to_owned()].into_iter().chain(numbered));
    let row = |at: &usize| {
        let candidate = &tuning.found.candidates[*at];
        let own = |it: &&Goal| candidate.seen.goals.get(it.kind).map_or_else(|| "-".into(), cell);
        Vec::from_iter([tuning.named(candidate)].into_iter().chain(goals.iter().map(own)))
    };
    let rows = Vec::from_iter(tuning.found.ranking.iter().map(row));
    let gist = counted(rows.len(), "candidate");
    page.fold("All simulated settings, nearest first", &gist, false, |page| {
        for (number, goal) in (1..).zip(&goals) {
            page.element("p class=\"legend\"", &format!("[{number}] {}", goal.words));
        }
        page.table(&Vec::from_iter(head.iter().map(String::as_str)), &rows);
    });
}
