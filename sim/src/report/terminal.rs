//! The outcome in words: what was expected, what was measured, how to look closer.

mod clients;

use crate::base::{counted, grouped, percent};
use crate::results::metrics::SeedResult;
use crate::results::outcome::{
    Aftermath, CoordinateFigures, DepartureFigures, EventFigures, ExpectOutcome, FalsePositives,
    InvariantOutcome, Outcome, Quantiles, RouteFigures, WriteFigures, figure, size_in_words,
};
use crate::results::{PoolSummary, Summary};
use crate::scenario::{Nanos, Scenario, format_duration};

/// Most missed seeds that are named one by one.
const SEEDS_SHOWN: usize = 12;
/// Most events, departures and failures that are listed.
const ROWS_SHOWN: usize = 12;

/// What came of a run; the last if there are servers.
pub(crate) type Judged<'a> = (&'a Outcome, &'a Aftermath, Option<&'a WriteFigures>);

/// Summary of a run over seeds.
pub(crate) fn of_run(summary: &Summary<'_>, sets: &[String]) -> Vec<String> {
    let PoolSummary { scenario, results, outcome, recovery, writes, .. } = summary.root();
    let (judged, mut lines) = ((outcome, recovery, writes.as_ref()), head(summary));
    if summary.wan.is_some() {
        lines.extend(summary.datacenters.iter().flat_map(|it| of_datacenter(it, sets)));
        lines.push("all datacenters".into());
        lines.extend(invariants(outcome, sets));
        lines.extend(notes(outcome));
        lines.extend(route_lines(&summary.routes));
        lines.push(String::new());
        if let [only] = &results[..] {
            lines.push(row("trace hash", format!("{:016x}", only.trace_hash)));
        }
        lines.push(speed(outcome));
        return lines;
    }
    for expect in &outcome.expects {
        lines.extend(expectation(expect, outcome, sets));
    }
    if outcome.expects.is_empty() {
        lines.push("  (the scenario has no expectations)".into());
    }
    lines.extend(invariants(outcome, sets));
    lines.push(String::new());
    lines.extend(key_figures(scenario, judged, results));
    lines
}

/// Summary of one of several datacenters: its expectations, and what its clients saw.
fn of_datacenter(pool: &PoolSummary<'_>, sets: &[String]) -> Vec<String> {
    let PoolSummary { scenario, results, outcome, writes, .. } = pool;
    let nodes = counted(scenario.members().len(), "node");
    let mut lines = vec![format!("datacenter {}, {nodes}", scenario.name)];
    lines.extend(outcome.expects.iter().flat_map(|it| expectation(it, outcome, sets)));
    if let Some(writes) = writes {
        lines.extend(clients::by_zone(scenario, (outcome, results), writes));
        lines.pop_if(|line| line.is_empty());
        lines.extend(clients::cluster(writes));
    }
    lines.extend(notes(outcome));
    lines.push(String::new());
    lines
}

fn route_lines(routes: &[RouteFigures]) -> Vec<String> {
    let Some(width) = routes.iter().map(|it| it.heading().chars().count()).max() else {
        return Vec::new();
    };
    let line = |heading: &str, cells: [String; 5]| {
        let cell = |(cell, label): (&String, &str)| format!("  {cell:>0$}", label.len());
        format!(
            "  {heading:<width$}{}",
            cells.iter().zip(RouteFigures::LABELS).map(cell).collect::<String>()
        )
    };
    let head = [String::new(), line("clients", RouteFigures::LABELS.map(String::from))];
    let rows = routes.iter().map(|it| line(&it.heading(), it.cells()));
    head.into_iter().chain(rows).chain(["  Times are the worst of all seeds.".into()]).collect()
}

/// One line if all held, and what broke them otherwise.
pub(crate) fn invariants(outcome: &Outcome, sets: &[String]) -> Vec<String> {
    let all = &outcome.invariants;
    if all.is_empty() {
        return Vec::new();
    }
    let names = |wanted: fn(&&InvariantOutcome) -> bool| -> Vec<&str> {
        all.iter().filter(wanted).map(|it| it.name).collect()
    };
    let held = names(|it| it.fail == 0 && it.pass > 0).len();
    let mut text = format!("{held} of {} held", counted(all.len(), "invariant"));
    for (what, which) in [
        ("violated", names(|it| it.fail > 0)),
        ("not exercised", names(|it| it.pass + it.fail == 0 && !it.unchecked && !it.too_large)),
        ("unchecked by the scenario", names(|it| it.unchecked)),
        ("not checked at this cluster size", names(|it| it.too_large)),
    ] {
        if !which.is_empty() {
            text.push_str(&format!("; {what}: {}", which.join(", ")));
        }
    }
    let word = match (all.iter().any(|it| it.fail > 0), held) {
        (true, _) => "MISS",
        (false, 0) => "NONE",
        (false, _) => "PASS",
    };
    let mut lines = vec![format!("  {word}  {text}")];
    for broken in all {
        let Some(first) = &broken.first else { continue };
        let at = milliseconds(first.at);
        lines.push(format!("  MISS  invariant {}", broken.name));
        lines.push(format!(
            "        violated in {} of {}",
            broken.fail,
            counted(outcome.seeds.len(), "seed")
        ));
        lines.push(format!("        seed {} at {at}: {}", first.seed, first.text));
        lines.push(format!("        replay: {}", outcome.replay_command(first.seed, sets)));
    }
    lines
}

/// Summary of one seed, with more detail.
pub(crate) fn of_seed(summary: &Summary<'_>) -> Vec<String> {
    let PoolSummary { scenario, results, outcome, recovery: aftermath, writes, .. } =
        summary.root();
    let (None, [result]) = (&summary.wan, &results[..]) else { return of_run(summary, &[]) };
    let (judged, mut lines) = ((outcome, aftermath, writes.as_ref()), head(summary));
    for (expect, verdict) in outcome.expects.iter().zip(&result.verdicts) {
        let word = if verdict.held { "PASS" } else { "MISS" };
        lines.push(format!("  {word}  {}", expect.expected));
        lines.push(format!("        {} ({})", verdict.measured, expect.place));
        if !verdict.held && !expect.reason.is_empty() {
            lines.push(format!("        reason: {}", one_line(&expect.reason)));
        }
    }
    lines.extend(invariants(outcome, &[]));
    lines.push(String::new());
    lines.push(row("trace hash", format!("{:016x}", result.trace_hash)));
    lines.extend(key_figures(scenario, judged, std::slice::from_ref(result)));
    lines.push(String::new());
    lines.extend(totals(result));
    lines.extend(wrongly_failed(result, aftermath));
    lines
}

fn head(summary: &Summary<'_>) -> Vec<String> {
    let PoolSummary { scenario, outcome, .. } = summary.root();
    let seeds = match outcome.seeds.as_slice() {
        [only] => format!("seed {only}"),
        many => counted(many.len(), "seed"),
    };
    vec![
        format!("{}: {}", outcome.scenario, outcome.title),
        format!(
            "  {}, {} of virtual time, {seeds}, config {}",
            counted(summary.spec.members_len(), "node"),
            format_duration(scenario.duration),
            outcome.config_hash
        ),
        String::new(),
    ]
}

fn expectation(expect: &ExpectOutcome, outcome: &Outcome, sets: &[String]) -> Vec<String> {
    let word = if expect.met { "PASS" } else { "MISS" };
    let mut lines = vec![format!("  {word}  {}", expect.expected)];
    let allowed = match (expect.misses_allowed, expect.seeds_ppm) {
        (_, 1_000_000) => String::new(),
        (0, ppm) => format!(" ({} required: with so few seeds, all)", percent(ppm)),
        (allowed, ppm) => format!(" ({} required: {allowed} may miss)", percent(ppm)),
    };
    let held = if expect.seeds == 1 {
        String::new()
    } else {
        format!("in {} of {}{allowed}: ", expect.held, counted(expect.seeds, "seed"))
    };
    lines.push(format!("        {held}{}", expect.measured));
    let Some(first) = expect.misses.first().filter(|_| !expect.met) else { return lines };
    let more = expect.misses.len().saturating_sub(SEEDS_SHOWN);
    let seeds: Vec<String> =
        expect.misses.iter().take(SEEDS_SHOWN).map(|miss| miss.seed.to_string()).collect();
    let more = if more > 0 { format!(" and {more} more") } else { String::new() };
    lines.push(format!("        where:  {}", expect.place));
    lines.push(format!("        seeds:  {}{more}", seeds.join(", ")));
    lines.push(format!("        seed {}: {}", first.seed, first.measured));
    if !expect.reason.is_empty() {
        lines.push(format!("        reason: {}", one_line(&expect.reason)));
    }
    lines.push(format!("        replay: {}", outcome.replay_command(first.seed, sets)));
    lines
}

fn key_figures(
    scenario: &Scenario,
    (outcome, aftermath, writes): Judged<'_>,
    results: &[SeedResult],
) -> Vec<String> {
    let over = median(outcome);
    let mut lines = Vec::new();
    if let Some(writes) = writes {
        lines.extend(clients::by_zone(scenario, (outcome, results), writes));
        lines.extend(clients::cluster(writes));
    }
    lines.extend(outcome.events.iter().take(ROWS_SHOWN).map(|it| event(it) + over));
    lines.extend(outcome.departures.iter().take(ROWS_SHOWN).map(|it| departure(it) + over));
    let more = outcome.events.len().saturating_sub(ROWS_SHOWN)
        + outcome.departures.len().saturating_sub(ROWS_SHOWN);
    if more > 0 {
        lines.push(row("", format!("and {more} more events, crashes and leaves in the report")));
    }
    lines.extend(whole_again(aftermath));
    lines.extend(size_in_words(&aftermath.cluster_size).map(|words| row("members seen", words)));
    lines.extend(outcome.coordinates.as_ref().map(coordinates));
    let found = FalsePositives::of(results, Some(aftermath));
    let text = format!("{} {}", grouped(found.verdicts as u64), found.details());
    lines.push(row("false positives", text.trim_end().to_owned()));
    let bytes = figure(outcome.bytes_per_node_second.median, 0, " B/s");
    lines.push(row("bytes per node", format!("{bytes} sent{}", median(outcome))));
    lines.push(row("engine events", grouped(outcome.engine_events)));
    lines.push(speed(outcome));
    lines.extend(notes(outcome));
    lines
}

pub(crate) fn speed(Outcome { timing, .. }: &Outcome) -> String {
    row(
        "speed",
        format!(
            "{:.2} s wall time, {}x real time, {} at a time",
            timing.wall_s,
            grouped(whole(timing.virtual_per_wall)),
            counted(timing.jobs, "seed")
        ),
    )
}

pub(crate) fn notes(outcome: &Outcome) -> Vec<String> {
    let mut lines = Vec::new();
    for note in outcome.notes.iter().take(ROWS_SHOWN) {
        let seeds = if outcome.seeds.len() == 1 || note.seeds == 0 {
            String::new()
        } else {
            format!(
                " (in {} of {} seeds; figures of seed {})",
                note.seeds,
                outcome.seeds.len(),
                note.first_seed
            )
        };
        lines.push(row("note", format!("{}{seeds}", note.text)));
    }
    lines
}

/// What a figure over several seeds is.
fn median(outcome: &Outcome) -> &'static str {
    if outcome.seeds.len() == 1 { "" } else { " (median)" }
}

/// How long the cluster took to be whole again; nothing if there is no time after the last fault.
fn whole_again(aftermath: &Aftermath) -> Option<String> {
    let (it, fault) = (aftermath.whole_again_s.as_ref()?, aftermath.last_fault_s?);
    let after = format!("after the last fault (at {fault:.1} s)");
    let time = |value: Option<f64>| figure(value, 2, " s");
    let text = match (it.median, it.seeds) {
        (Some(only), 1) => format!("{only:.2} s {after}"),
        _ if it.never == it.seeds => format!("never {after}"),
        _ => format!(
            "median {}, p99 {}, worst {} {after}{}",
            time(it.median),
            time(it.p99),
            time(it.max),
            match it.never {
                0 => String::new(),
                never => format!("; never in {never} of {} seeds", it.seeds),
            }
        ),
    };
    Some(row("converged", text))
}

fn event(event: &EventFigures) -> String {
    let at = |quantiles: &Quantiles| figure(quantiles.median, 3, " s");
    row(
        &format!("event {}", event.name),
        format!(
            "t50 {}, t95 {}, t99 {}, t100 {}",
            at(&event.t50),
            at(&event.t95),
            at(&event.t99),
            at(&event.t100)
        ),
    )
}

fn departure(departure: &DepartureFigures) -> String {
    let at = |quantiles: &Quantiles| {
        quantiles.median.map_or_else(|| "never".into(), |time| format!("after {time:.2} s"))
    };
    let suspicion = if departure.kind == "crash" {
        format!("first suspected {}, ", at(&departure.first_suspicion))
    } else {
        String::new()
    };
    row(
        &format!("{} {}", departure.kind, departure.node),
        format!(
            "{suspicion}first detected {}, by half {}, by all {}",
            at(&departure.first),
            at(&departure.t50),
            at(&departure.t100)
        ),
    )
}

fn coordinates(figures: &CoordinateFigures) -> String {
    let off = |quantiles: &Quantiles| figure(quantiles.scaled(100.0).median, 1, " %");
    row(
        "coordinates",
        format!(
            "RTT estimation error in the last sample: {} (median pair), {} (95th percentile)",
            off(&figures.error_p50),
            off(&figures.error_p95)
        ),
    )
}

fn totals(result: &SeedResult) -> Vec<String> {
    let totals = &result.totals;
    let mut lines = vec![
        row(
            "datagrams",
            format!(
                "{} sent, {} delivered, {} lost, {} unreachable, {} overflowed, {} duplicated",
                grouped(totals.datagrams_sent),
                grouped(totals.datagrams_delivered),
                grouped(totals.datagrams_lost),
                grouped(totals.datagrams_unreachable),
                grouped(totals.datagrams_overflowed),
                grouped(totals.datagrams_duplicated)
            ),
        ),
        row(
            "bytes",
            format!(
                "{} in datagrams, {} on {} TCP streams",
                grouped(totals.datagram_bytes),
                grouped(totals.stream_bytes),
                grouped(totals.streams)
            ),
        ),
        row(
            "probes",
            format!(
                "{} rounds, {} needed indirect probes, {} failed",
                grouped(totals.probes),
                grouped(totals.probes_indirect),
                grouped(totals.probes_failed)
            ),
        ),
        row(
            "suspicions",
            format!(
                "{} started, {} refuted; {} push/pulls; {} inputs rejected",
                grouped(totals.suspicions),
                grouped(totals.refutations),
                grouped(totals.push_pulls),
                grouped(totals.dropped_input)
            ),
        ),
    ];
    let hazards = totals.hazards().into_iter().filter(|(_, count)| *count > 0);
    lines
        .extend(hazards.map(|(what, count)| row("hazards", format!("{what}: {}", grouped(count)))));
    let serf = totals.serf().into_iter().filter(|(_, count)| *count > 0);
    let labels = std::iter::once("serf").chain(std::iter::repeat(""));
    lines.extend(
        serf.zip(labels)
            .map(|((what, count), label)| row(label, format!("{what}: {}", grouped(count)))),
    );
    lines.push(row(
        "first converged",
        match result.converged_at {
            Some(at) => {
                format!("at {}, and stayed so until the next fault or the end", milliseconds(at))
            }
            None => "never".into(),
        },
    ));
    lines
}

fn wrongly_failed(result: &SeedResult, aftermath: &Aftermath) -> Vec<String> {
    let all = &result.false_failures;
    let told_by_sick = aftermath.seeds.iter().flat_map(|seed| &seed.told_by_sick);
    let mut lines: Vec<String> = all
        .iter()
        .zip(told_by_sick)
        .take(ROWS_SHOWN)
        .map(|(it, sick)| {
            let at = milliseconds(it.at);
            let who = if *sick { " (degraded)" } else { "" };
            row(
                "false positive",
                format!("{} declared failed by {}{who} at {at}", it.subject, it.observer),
            )
        })
        .collect();
    if all.len() > ROWS_SHOWN {
        lines.push(row("", format!("and {} more", all.len() - ROWS_SHOWN)));
    }
    lines
}

fn row(label: &str, text: String) -> String {
    format!("  {label:<16} {text}")
}

#[expect(clippy::cast_possible_truncation, reason = "casts of floats saturate")]
#[expect(clippy::cast_sign_loss, reason = "a speed is not negative")]
fn whole(value: f64) -> u64 {
    value.round() as u64
}

/// `7.123 s`: what happens in a run happens at odd nanoseconds that nobody wants to read.
fn milliseconds(nanos: Nanos) -> String {
    format!("{}.{:03} s", nanos / 1_000_000_000, nanos / 1_000_000 % 1_000)
}

/// A reason may be written over several lines in the file.
fn one_line(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}
