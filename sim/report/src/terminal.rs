//! The summary for the terminal: verdicts, key figures, and the commands that replay a failure.
//!
//! It is one list of [`Row`]s for all readers. The main rows answer what the scenario asks, and usually fit one screen.

mod clients;
mod counters;
mod expectations;
mod figures;
mod invariants;
mod rows;
mod splits;
mod verdict;

use uwasa_sim_base::{counted, real_time};
use uwasa_sim_engine::results::mass_failures;
use uwasa_sim_scenario::format_duration;
use uwasa_sim_summary::outcome::{Note, Outcome};
use uwasa_sim_summary::{Ending, PoolSummary, Summary};

use super::client_tables::Route;
use super::silence::Silence;
use super::{caveats, real};
pub use crate::expectations::brief;
pub use rows::{Row, Style, Text, Tone};
pub use verdict::Verdict;

/// Most events, departures and failures that are listed.
const ROWS_SHOWN: usize = 12;
/// Most notes about single seeds among the main rows.
const NOTES_MAIN: usize = 2;

/// Summary of a run over seeds. On a terminal, the table of expectations takes at most `width` columns.
pub fn of_run(summary: &Summary<'_>, width: usize) -> Vec<Row> {
    let root = summary.root();
    let mut rows = head(summary);
    if summary.wan.is_some() {
        rows.extend(summary.datacenters.iter().flat_map(|it| of_datacenter(it, width)));
        rows.push(Row::main(Text::toned(Tone::Strong, "all datacenters")));
        rows.extend(invariants::gist(root));
        rows.push(ended(&summary.ending()));
        rows.extend(notes(root));
        rows.extend(route_lines(&Route::all(summary)).into_iter().map(Row::main));
        rows.push(Row::detail(""));
        if let [only] = &root.results[..] {
            rows.push(Row::detail(labelled("trace hash", format!("{:016x}", only.trace_hash))));
        }
        rows.push(speed(&root.outcome));
    } else {
        rows.extend(expectations::rows(root, width));
        if root.outcome.expects.is_empty() {
            rows.push(Row::main("  (the scenario has no expectations)"));
        }
        rows.extend(invariants::gist(root));
        match &root.real {
            Some(it) => {
                rows.extend(real::problems(it).into_iter().chain(real::lines(it)).map(Row::main))
            }
            // The heading of the table of zones leaves enough space, and that screen has none to spare.
            None => rows.push(Row::new(figures::is_about_gossip(root), "")),
        }
        rows.extend(key_figures(root));
    }
    rows.extend(invariants::rows(root));
    rows.extend(caveats::of(summary).map(caveats::row));
    rows
}

/// Summary of one of several datacenters: its expectations, and what its clients saw.
fn of_datacenter(pool: &PoolSummary<'_>, width: usize) -> Vec<Row> {
    let scenario = pool.scenario;
    let nodes = counted(scenario.members().len(), "node");
    let heading = Text::toned(Tone::Strong, format!("datacenter {}, {nodes}", scenario.name));
    let mut rows = vec![Row::main(heading)];
    rows.extend(expectations::rows(pool, width));
    rows.extend(clients::by_zone(pool));
    rows.push(ended(&pool.ending()));
    rows.extend(clients::cluster(pool));
    rows.extend(figures::of_datacenter(pool));
    rows.extend(silence(pool));
    rows.extend(notes(pool));
    rows.push(Row::blank());
    rows
}

fn route_lines(routes: &[Route<'_>]) -> Vec<String> {
    if routes.is_empty() {
        return Vec::new();
    }
    let line = |cells: [String; 5]| {
        let cell = |(cell, label): (&String, &str)| format!("  {cell:>0$}", label.len());
        format!("      {}", cells.iter().zip(Route::LABELS).map(cell).collect::<String>())
    };
    let head = [String::new(), line(Route::LABELS.map(String::from))];
    // The figures alone nearly fill 100 columns, so each heading has a line of its own.
    let rows =
        routes.iter().flat_map(|it| [format!("  clients {}", it.heading()), line(it.cells())]);
    head.into_iter()
        .chain(rows)
        .chain(["  Times are the worst of all seeds. So is the share of failed requests.".into()])
        .collect()
}

/// Summary of one seed, with more detail.
pub fn of_seed(summary: &Summary<'_>, width: usize) -> Vec<Row> {
    let root = summary.root();
    let (None, [result]) = (&summary.wan, &root.results[..]) else {
        return of_run(summary, width);
    };
    let mut rows = head(summary);
    for (expect, verdict) in root.outcome.expects.iter().zip(&result.verdicts) {
        let word = if verdict.held { "PASS" } else { "MISS" };
        rows.push(Row::main(Text::status(Tone::of_verdict(verdict.held), word, &expect.expected)));
        rows.push(Row::main(format!("        {} ({})", verdict.measured, expect.place)));
        if !verdict.held && !expect.reason.is_empty() {
            rows.push(Row::main(format!("        reason: {}", one_line(&expect.reason))));
        }
    }
    rows.extend(invariants::gist(root));
    rows.push(Row::blank());
    rows.push(Row::detail(labelled("trace hash", format!("{:016x}", result.trace_hash))));
    rows.extend(key_figures(root));
    rows.push(Row::blank());
    let accusations =
        counters::false_positives(&result.false_failures, &result.recovery.told_by_sick);
    rows.extend(counters::totals(result).into_iter().chain(accusations).map(Row::detail));
    rows.extend(invariants::rows(root));
    rows.extend(caveats::of(summary).map(caveats::row));
    rows
}

fn head(summary: &Summary<'_>) -> Vec<Row> {
    let PoolSummary { scenario, outcome, .. } = summary.root();
    let seeds = match outcome.seeds.as_slice() {
        [only] => format!("seed {only}"),
        many => counted(many.len(), "seed"),
    };
    let time = match &summary.root().real {
        Some(real) => format!("on {}", real.programs.join(" and ")),
        None => format!("of virtual time on {}", summary.spec.agent()),
    };
    let nodes = counted(summary.spec.members_len(), "node");
    let setting = format!("  {nodes}, {} {time}, {seeds}", format_duration(scenario.duration));
    let hash = &outcome.config_hash;
    let mut rows = vec![
        Row::main(Text::toned(Tone::Strong, format!("{}: {}", outcome.scenario, outcome.title))),
        Row::main(format!("{setting}, config {hash}")).on_screen(setting),
        Row::detail(format!("  config {hash}")).screen_only(),
    ];
    rows.extend(outage(&summary.ending()));
    // The heading of the table of expectations leaves enough space.
    rows.push(Row::new(
        summary.wan.is_some() || outcome.seeds.len() == 1 || outcome.expects.is_empty(),
        "",
    ));
    rows
}

/// The row for the outages that have not ended. It comes before all results.
pub fn outage(ending: &Ending) -> Option<Row> {
    ending.outages().map(|it| Row::main(Text::status(Tone::Bad, "DOWN", &it)))
}

fn ended(ending: &Ending) -> Row {
    Row::main(labelled("ended", ending.in_words()))
}

fn key_figures(pool: &PoolSummary<'_>) -> Vec<Row> {
    let mut rows = clients::by_zone(pool);
    rows.extend(rows.first().map(|_| Row::detail("")));
    rows.push(ended(&pool.ending()));
    rows.extend(clients::cluster(pool));
    rows.extend(figures::of_pool(pool));
    rows.extend(silence(pool));
    rows.extend(pool.real.is_none().then(|| speed(&pool.outcome)));
    rows.extend(notes(pool));
    rows
}

/// A real run has no such row, because its programs may follow other rules than the formulas.
fn silence(pool: &PoolSummary<'_>) -> Option<Row> {
    let silence = Silence::of(pool.scenario).filter(|_| pool.real.is_none())?;
    Some(Row::new(figures::is_about_gossip(pool), labelled("silence", silence.to_string())))
}

fn speed(Outcome { timing, .. }: &Outcome) -> Row {
    let (factor, jobs) = (real_time(timing.virtual_per_wall), counted(timing.jobs, "seed"));
    let text = format!("{:.2} s wall time, {factor}, {jobs} at a time", timing.wall_s);
    Row::detail(labelled("speed", text))
}

fn notes(pool: &PoolSummary<'_>) -> Vec<Row> {
    let (all, mut room) = (pool.results.len(), NOTES_MAIN);
    let row = |Note { text, first_seed, seeds }: &Note| {
        // The figures of bytes and of mass failures have rows of their own.
        let is_detail = text.ends_with(mass_failures::MEANING)
            || pool.scenario.bytes_note().is_some_and(|it| it == *text);
        let is_main = *seeds == 0 || !is_detail && room > 0;
        room -= usize::from(is_main && *seeds > 0);
        let long = format!("{text} (in {seeds} of {all} seeds; figures of seed {first_seed})");
        let text = if all == 1 || *seeds == 0 { text.clone() } else { long };
        // A note about the whole run limits what its figures say.
        let tone = if *seeds == 0 { Tone::Warning } else { Tone::Plain };
        Row::new(is_main, Text::toned(tone, labelled("note", String::new())).and(Tone::Plain, text))
    };
    pool.outcome.notes.iter().take(ROWS_SHOWN).map(row).collect()
}

/// A line of the list of figures.
pub fn labelled(label: &str, text: String) -> String {
    format!("  {label:<16} {text}")
}

/// A reason may be written over several lines in the file.
fn one_line(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}
