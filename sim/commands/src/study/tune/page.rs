//! `report.html` of a search. Its first screen says whether the goals can be met, with which configuration, and at what price.

use uwasa_sim_base::counted;
use uwasa_sim_report::{Page, ReportError, Rerun, ending};

use super::answer::{Standing, Tuning};
use crate::study::sweep::plots::{Chart, STYLE};
use crate::study::sweep::{Goal, cell};

/// The files `data` are written beside the page.
pub(super) fn page(
    tuning: &Tuning<'_>,
    data: &[&str],
    rerun: &Rerun,
) -> Result<String, ReportError> {
    let title = format!("Settings for: {}", tuning.question.subject.spec.root().title);
    let mut page = Page::new(&title, STYLE);
    page.element("h1", &title);
    page.raw("<header>\n<p class=\"status\">");
    page.element(
        &format!("span class=\"verdict {}\"", class(tuning.standing())),
        &tuning.verdict(),
    );
    page.raw("</p>\n");
    ending(&mut page, tuning.ending());
    for warning in [tuning.conflict_words(), tuning.warnings()].concat() {
        page.element("p class=\"warning miss\"", &warning);
    }
    cards(&mut page, tuning);
    page.raw("<div class=\"beside\">\n<div>\n");
    settings(&mut page, tuning);
    page.data_files(data);
    page.raw("</div>\n");
    chart(tuning).map_or(Ok(()), |it| it.draw(&mut page))?;
    page.raw("</div>\n</header>\n");
    page.element("p class=\"lead\"", &format!("{}. {}", tuning.effort(), tuning.remarks.join(" ")));
    tables(&mut page, tuning);
    candidates(&mut page, tuning);
    rerun.section(&mut page, &[]);
    Ok(page.finish())
}

fn class(standing: Standing) -> &'static str {
    if standing == Standing::Met { "pass" } else { "miss" }
}

/// One card for each goal.
fn cards(page: &mut Page, tuning: &Tuning<'_>) {
    page.raw("<ul class=\"answers\">\n");
    for (answer, own) in tuning.answers() {
        let word = match answer.standing {
            Standing::Met => "MET",
            Standing::Unproven => "UNPROVEN",
            Standing::Missed => "MISSED",
        };
        page.raw("<li>");
        page.element(&format!("b class=\"tag {}\"", class(answer.standing)), word);
        page.element("span", &answer.wish);
        page.element("small", &answer.measured);
        if let Some(own) = own {
            page.element("small", &format!("Before: {}", own.measured()));
        }
        page.raw("</li>\n");
    }
    page.raw("</ul>\n");
}

/// The best settings, and how long a host may be silent with them.
fn settings(page: &mut Page, tuning: &Tuning<'_>) {
    const LEGEND: &str = "p class=\"legend\"";
    if let Some(configuration) = tuning.configuration() {
        page.element("h2", &format!("Configuration for {}", configuration.agent.name()));
        page.element("pre", &configuration.file().0);
    } else {
        page.element("h2", "The nearest candidate");
        if tuning.changes().is_empty() {
            page.element(LEGEND, "The scenario's own settings: no tested change came nearer.");
        }
    }
    for [key, own, value] in tuning.changes() {
        page.element(LEGEND, &format!("{key}: {value} instead of {own}"));
    }
    for (label, sentence) in tuning.silences() {
        page.raw(format_args!("<{LEGEND}>"));
        page.element("b", &format!("{label}:"));
        page.element("span", &sentence);
        page.raw("</p>\n");
    }
    page.element(LEGEND, &tuning.scope());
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
}

fn candidates(page: &mut Page, tuning: &Tuning<'_>) {
    let goals = tuning.goals();
    let numbered = (1..=goals.len()).map(|number| format!("#[{number}] met, worst"));
    let head = Vec::from_iter(["Changes".to_owned(), "Result".into()].into_iter().chain(numbered));
    let row = |at: usize| {
        let candidate = &tuning.found.candidates[at];
        let result = match candidate.missed()[..] {
            _ if tuning.found.chosen == Some(at) => "chosen",
            [] => "no miss so far",
            _ => "missed",
        };
        // The best candidate has the figures of the cards.
        let is_best = std::ptr::eq(candidate, tuning.best());
        let seen = if is_best { tuning.evidence() } else { &candidate.seen };
        let own = |it: &&Goal| seen.goals.get(it.kind).map_or_else(|| "-".into(), cell);
        Vec::from_iter(
            [tuning.named(candidate), result.into()].into_iter().chain(goals.iter().map(own)),
        )
    };
    let rows = Vec::from_iter(tuning.found.listed().into_iter().map(row));
    let gist = counted(rows.len(), "candidate");
    page.fold("All simulated settings, nearest first", &gist, false, |page| {
        for (number, goal) in (1..).zip(&goals) {
            page.element("p class=\"legend\"", &format!("[{number}] {}", goal.words));
        }
        if tuning.best().confirmation.is_some() {
            let scope = "The best settings show the fresh seeds of their confirmation, and the others the seeds of the search.";
            page.element("p class=\"legend\"", scope);
        }
        page.table(&Vec::from_iter(head.iter().map(String::as_str)), &rows);
    });
}
