//! The summary for the terminal: verdicts, key figures, and the commands that replay a failure.

mod clients;
mod splits;
mod verdict;

use uwasa_core::collections::Order as _;
use uwasa_sim_base::{counted, grouped, nanos_text, percent, reached, real_time, seconds};
use uwasa_sim_engine::results::metric_table::{
    BYTE_RATE, LAST_FAULT, LATE_VERDICTS, Metric, OWN_SIDE, QUERY_ACKS, QUERY_RESPONSES, RECOVERY,
    SPLIT_DELIVERED, SPLIT_DETECTED, SPLIT_MERGED, SPLIT_NOTICED, UNDETECTED, UNMERGED, walk,
};
use uwasa_sim_engine::results::metrics::{FalseFailure, SeedResult};
use uwasa_sim_engine::results::outcome::{
    CoordinateFigures, DepartureFigures, EventFigures, ExpectOutcome, InvariantOutcome, Note,
    Outcome, Quantiles, RouteFigures, figure,
};
use uwasa_sim_engine::results::query_names::query_names;
use uwasa_sim_engine::results::statistic::{Sample, Statistic};
use uwasa_sim_engine::results::{PoolSummary, Summary};
use uwasa_sim_scenario::format_duration;

use super::{events, queries, real};
pub use verdict::Verdict;

/// Most missed seeds that are named one by one.
const SEEDS_SHOWN: usize = 12;
/// Most events, departures and failures that are listed.
const ROWS_SHOWN: usize = 12;

/// Who reads a summary.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Style {
    /// Perhaps a script, so every released line stays.
    Piped,
    /// A person at a terminal, with or without `--verbose`.
    Verbose,
    Brief,
}

/// Summary of a run over seeds.
pub fn of_run(summary: &Summary<'_>, sets: &[String], style: Style) -> Vec<String> {
    let PoolSummary { results, outcome, .. } = summary.root();
    let mut lines = head(summary, style);
    if summary.wan.is_some() {
        lines.extend(summary.datacenters.iter().flat_map(|it| of_datacenter(it, sets, style)));
        lines.push("all datacenters".into());
        lines.extend(invariants(summary.root(), sets, style));
        lines.extend(notes(outcome));
        lines.extend(route_lines(&summary.routes));
        lines.push(String::new());
        if let [only] = &results[..]
            && style != Style::Brief
        {
            lines.push(row("trace hash", format!("{:016x}", only.trace_hash)));
        }
        lines.push(speed(outcome));
        return lines;
    }
    for expect in &outcome.expects {
        lines.extend(expectation(expect, summary.root(), sets));
    }
    if outcome.expects.is_empty() {
        lines.push("  (the scenario has no expectations)".into());
    }
    lines.extend(invariants(summary.root(), sets, style));
    match &summary.root().real {
        Some(it) => lines.extend([real::problems(it), real::lines(it)].concat()),
        None => lines.push(String::new()),
    }
    lines.extend(key_figures(summary.root(), style));
    lines
}

/// Summary of one of several datacenters: its expectations, and what its clients saw.
fn of_datacenter(pool: &PoolSummary<'_>, sets: &[String], style: Style) -> Vec<String> {
    let PoolSummary { scenario, outcome, .. } = pool;
    let nodes = counted(scenario.members().len(), "node");
    let mut lines = vec![format!("datacenter {}, {nodes}", scenario.name)];
    lines.extend(outcome.expects.iter().flat_map(|it| expectation(it, pool, sets)));
    lines.extend(clients::by_zone(pool));
    lines.pop_if(|line| line.is_empty());
    lines.extend(clients::cluster(pool));
    lines.extend(event_names(pool, style));
    lines.extend(query_lines(pool));
    lines.extend(splits::lines(pool));
    lines.extend(late_verdicts(pool));
    lines.extend(other_metrics(pool, style));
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
fn invariants(pool: &PoolSummary<'_>, sets: &[String], style: Style) -> Vec<String> {
    let PoolSummary { outcome, excuses, .. } = pool;
    let all = &outcome.invariants;
    if all.is_empty() {
        return Vec::new();
    }
    let names = |wanted: fn(&&InvariantOutcome) -> bool| -> Vec<&str> {
        let decided = all.iter().filter(|it| it.fail > 0 || !pool.undecided.contains_key(it.name));
        decided.filter(wanted).map(|it| it.name).collect()
    };
    let held = all.iter().filter(|it| pool.has_held(it)).count();
    let (mut text, idle) = if style == Style::Piped {
        (format!("{held} of {} held", counted(all.len(), "invariant")), "not exercised")
    } else {
        (format!("{} held", counted(held, "invariant")), "nothing in this scenario tests")
    };
    for (what, which) in [
        ("violated", names(|it| it.fail > 0)),
        (idle, names(|it| it.pass + it.fail == 0 && !it.unchecked)),
    ] {
        if !which.is_empty() {
            text.push_str(&format!("; {what}: {}", which.join(", ")));
        }
    }
    let word = match (all.iter().any(|it| it.fail > 0), held) {
        (true, _) => "FAIL",
        (false, 0) => "NONE",
        (false, _) => "PASS",
    };
    let mut lines = vec![format!("  {word}  {text}")];
    let remarks =
        [super::invariants::caveats(pool), super::invariants::off_lines(excuses)].concat();
    lines.extend(remarks.iter().map(|it| format!("        {it}")));
    for broken in all {
        let Some(first) = &broken.first else { continue };
        let at = nanos_text(first.at);
        lines.push(format!("  FAIL  invariant {}", broken.name));
        lines.push(format!(
            "        violated in {} of {}",
            broken.fail,
            counted(outcome.seeds.len(), "seed")
        ));
        lines.push(format!("        seed {} at {at}: {}", first.seed, first.text));
        lines.push(format!("        replay: {}", pool.replay_command(first.seed, sets)));
    }
    lines
}

/// Summary of one seed, with more detail.
pub fn of_seed(summary: &Summary<'_>) -> Vec<String> {
    let PoolSummary { results, outcome, recoveries, .. } = summary.root();
    let style = Style::Piped;
    let (None, [result]) = (&summary.wan, &results[..]) else { return of_run(summary, &[], style) };
    let mut lines = head(summary, style);
    for (expect, verdict) in outcome.expects.iter().zip(&result.verdicts) {
        let word = if verdict.held { "PASS" } else { "MISS" };
        lines.push(format!("  {word}  {}", expect.expected));
        lines.push(format!("        {} ({})", verdict.measured, expect.place));
        if !verdict.held && !expect.reason.is_empty() {
            lines.push(format!("        reason: {}", one_line(&expect.reason)));
        }
    }
    lines.extend(invariants(summary.root(), &[], style));
    lines.push(String::new());
    lines.push(row("trace hash", format!("{:016x}", result.trace_hash)));
    lines.extend(key_figures(summary.root(), style));
    lines.push(String::new());
    lines.extend(totals(result));
    lines.extend(false_positives(&result.false_failures, &recoveries[0].told_by_sick));
    lines
}

fn head(summary: &Summary<'_>, style: Style) -> Vec<String> {
    let PoolSummary { scenario, outcome, .. } = summary.root();
    let seeds = match outcome.seeds.as_slice() {
        [only] => format!("seed {only}"),
        many => counted(many.len(), "seed"),
    };
    let time = match &summary.root().real {
        Some(real) => format!("on {}", real.programs.join(" and ")),
        None => "of virtual time".to_owned(),
    };
    vec![
        format!("{}: {}", outcome.scenario, outcome.title),
        format!(
            "  {}, {} {time}, {seeds}{}",
            counted(summary.spec.members_len(), "node"),
            format_duration(scenario.duration),
            if style == Style::Brief {
                String::new()
            } else {
                format!(", config {}", outcome.config_hash)
            }
        ),
        String::new(),
    ]
}

fn expectation(expect: &ExpectOutcome, pool: &PoolSummary<'_>, sets: &[String]) -> Vec<String> {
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
    lines.push(format!("        replay: {}", pool.replay_command(first.seed, sets)));
    lines
}

fn key_figures(pool: &PoolSummary<'_>, style: Style) -> Vec<String> {
    let (outcome, over, is_full) = (&pool.outcome, median(pool), style != Style::Brief);
    let mut lines = [clients::by_zone(pool), clients::cluster(pool), splits::lines(pool)].concat();

    let events = if is_full { &outcome.events[..] } else { &[] };
    for it in events.iter().take(ROWS_SHOWN) {
        lines.push(event(it) + over);
        lines.extend(coverage(pool, it.index).map(|text| row("", text + over)));
    }
    lines.extend(outcome.departures.iter().take(ROWS_SHOWN).map(|it| departure(it, pool) + over));
    let more = events.len().saturating_sub(ROWS_SHOWN)
        + outcome.departures.len().saturating_sub(ROWS_SHOWN);
    if more > 0 {
        lines.push(row("", format!("and {more} more events, crashes and leaves in the report")));
    }
    let is_incomplete = outcome.departures.len() > ROWS_SHOWN
        || outcome.departures.iter().any(|it| it.t100.never > 0);
    lines.extend(is_incomplete.then(|| all_departures(pool)).into_iter().flatten());
    lines.extend(event_names(pool, style));
    lines.extend(query_lines(pool));
    lines.extend(recovery(pool));
    lines.extend(pool.members_seen().map(|words| row("members seen", words)));
    lines.extend(outcome.coordinates.as_ref().filter(|_| is_full).map(coordinates));
    let found =
        pool.false_positives().map(|(count, details)| format!("{} {details}", grouped(count)));
    lines.push(row("false positives", found.unwrap_or_else(|| "0".into())));
    lines.extend(late_verdicts(pool));
    lines.extend(value(pool, BYTE_RATE, " sent", style).map(|it| row("bytes per node", it)));
    lines.extend(other_metrics(pool, style));
    if pool.real.is_none() {
        lines.extend(is_full.then(|| row("engine events", grouped(outcome.engine_events))));
        lines.push(speed(outcome));
    }
    lines.extend(notes(outcome));
    lines
}

/// One line for each name. Beside the lines of single events, it has a label that those do not match.
fn event_names(pool: &PoolSummary<'_>, style: Style) -> Vec<String> {
    let (all, word) =
        (events::by_name(pool), if style == Style::Brief { "event" } else { "every" });
    let (shown, rest) = all.split_at(all.len().min(ROWS_SHOWN));
    let lost: usize = rest.iter().map(events::Named::lost).sum();
    let more =
        format!("and {}, with {} lost", counted(rest.len(), "more name"), counted(lost, "event"));
    let lines = shown.iter().map(|it| row(&format!("{word} {}", it.name), it.in_words()));
    lines.chain((!rest.is_empty()).then(|| row("", more))).collect()
}

/// One line for each name.
fn query_lines(pool: &PoolSummary<'_>) -> Vec<String> {
    let all = query_names(&pool.results);
    let (shown, rest) = all.split_at(all.len().min(ROWS_SHOWN));
    let more = format!("and {} in summary.json", counted(rest.len(), "more name"));
    let lines = shown.iter().map(|it| row(&format!("query {}", it.name), queries::in_words(it)));
    lines.chain((!rest.is_empty()).then(|| row("", more))).collect()
}

/// A leave is announced and a crash must be detected, so each kind has its own line if there are both.
fn all_departures(pool: &PoolSummary<'_>) -> Vec<String> {
    let all = || pool.results.iter().flat_map(|it| &it.departures);
    let mut kinds = vec![("crash", "all crashes"), ("leave", "all leaves")];
    kinds.retain(|(kind, _)| all().any(|it| it.kind == *kind));
    let line = |(kind, label): &(&str, &str)| {
        let times = Statistic::of(&mut all().filter(|it| it.kind == *kind).map(|it| {
            match it.observers {
                // No node listed it any more.
                0 => Sample::Is(0.0),
                observers => reached(&it.delays, observers, 1_000).map(seconds).into(),
            }
        }));
        let text = format!("until all knew: {}{}", times.range(2, " s"), times.lacks("cases"));
        row(if kinds.len() == 1 { "all departures" } else { label }, text)
    };
    kinds.iter().map(line).collect()
}

/// `None` if no seed has any.
fn late_verdicts(pool: &PoolSummary<'_>) -> Option<String> {
    let most = pool.values.iter().map(|it| it.count(LATE_VERDICTS)).max().filter(|it| *it > 0)?;
    let (most, seed) =
        (grouped(most as u64), if pool.values.len() > 1 { " in the worst seed" } else { "" });
    Some(row(
        LATE_VERDICTS.label,
        format!("{most}{seed}, not false: the cut dropped their last ping"),
    ))
}

/// The median of a metric, with its unit and `words`. People also get the range.
fn value(pool: &PoolSummary<'_>, metric: &Metric, words: &str, style: Style) -> Option<String> {
    let (all, unit) = (metric.over(&pool.values), metric.unit);
    let it = all.quantiles();
    let [least, most] = [it.min, it.max].map(|it| super::tables::figure(it, unit.decimals(), ""));
    let remark = if style == Style::Piped || least == most {
        format!("{words}{}", median(pool))
    } else {
        format!("{words} (median; from {least} to {most})")
    };
    (it.seeds > 0).then(|| all.median(unit.decimals(), unit.suffix(), &remark))
}

fn other_metrics(pool: &PoolSummary<'_>, style: Style) -> impl Iterator<Item = String> {
    // Other lines say the same. Those that scripts may read stay for them.
    let mut hidden =
        vec![UNDETECTED, UNMERGED, SPLIT_NOTICED, OWN_SIDE, SPLIT_DELIVERED, LATE_VERDICTS];
    hidden.extend([SPLIT_DETECTED, SPLIT_MERGED].iter().filter(|_| style == Style::Brief));
    hidden.extend([QUERY_ACKS, QUERY_RESPONSES].iter().filter(|_| style != Style::Piped));
    walk(&[])
        .into_iter()
        .filter(move |it| hidden.iter().all(|other| other.key != it.key))
        .filter_map(move |it| {
            // The column of labels is narrow.
            let (label, rest) =
                it.label.strip_suffix(" per node").map_or((it.label, ""), |it| (it, " per node"));
            Some(row(label, value(pool, it, rest, style)?))
        })
}

fn speed(Outcome { timing, .. }: &Outcome) -> String {
    let (factor, jobs) = (real_time(timing.virtual_per_wall), counted(timing.jobs, "seed"));
    row("speed", format!("{:.2} s wall time, {factor}, {jobs} at a time", timing.wall_s))
}

fn notes(outcome: &Outcome) -> impl Iterator<Item = String> {
    outcome.notes.iter().take(ROWS_SHOWN).map(|Note { text, first_seed, seeds }| {
        let all = outcome.seeds.len();
        let long = format!("{text} (in {seeds} of {all} seeds; figures of seed {first_seed})");
        row("note", if all == 1 || *seeds == 0 { text.clone() } else { long })
    })
}

/// The remark after a figure over several seeds.
fn median(pool: &PoolSummary<'_>) -> &'static str {
    if pool.results.len() == 1 { "" } else { " (median)" }
}

/// The only time, or the median and the tail of several.
fn times(it: &Quantiles) -> String {
    let [median, p99, worst] = [it.median, it.p99, it.max].map(|time| figure(time, 2, " s"));
    if it.seeds == 1 { median } else { format!("median {median}, p99 {p99}, worst {worst}") }
}

fn recovery(pool: &PoolSummary<'_>) -> Option<String> {
    let (it, fault) = (pool.quantiles(RECOVERY)?, pool.quantiles(LAST_FAULT)?.max?);
    let after = format!("after the last fault (at {fault:.1} s)");
    let text = match it.never {
        0 => format!("{} {after}", times(&it)),
        all if all == it.seeds => format!("never {after}"),
        some => format!("{} {after}; never in {some} of {} seeds", times(&it), it.seeds),
    };
    Some(row("converged", text))
}

fn event(EventFigures { name, t50, t95, t99, t100, .. }: &EventFigures) -> String {
    let [t50, t95, t99, t100] = [t50, t95, t99, t100].map(|it| figure(it.median, 3, " s"));
    row(&format!("event {name}"), format!("t50 {t50}, t95 {t95}, t99 {t99}, t100 {t100}"))
}

/// How many of the live and of the reachable nodes an event came to, unless it came to all and all were reachable.
fn coverage(pool: &PoolSummary<'_>, index: usize) -> Option<String> {
    let seeds = pool.results.iter().zip(&pool.memberships);
    let seeds = seeds.filter_map(|(result, it)| {
        let event = result.events.get(index)?;
        let (live, reachable) =
            ((&event.delays, event.audience), it.reachable.get(index)?.as_ref());
        Some([live, reachable.map_or(live, |it| (&it.delays, it.audience))])
    });
    let mut seeds = Vec::from_iter(seeds);
    seeds
        .order_by_key(|[live, reachable]| (live.0.len(), reached(reachable.0, reachable.1, 1_000)));
    let &[(delays, live), (within, reachable)] = seeds.get(seeds.len() / 2)?;
    let share = |delays: &[u64], of: u32| {
        format!("{} of {}", grouped(delays.len() as u64), grouped(of.into()))
    };
    let mut text = format!("reached {} live nodes", share(delays, live));
    if reachable < live {
        let time = figure(reached(within, reachable, 1_000).map(seconds), 3, " s");
        text += &format!("; {} reachable when it was sent, t100 {time}", share(within, reachable));
    }
    (reachable < live || delays.len() < live as usize).then_some(text)
}

fn departure(it: &DepartureFigures, pool: &PoolSummary<'_>) -> String {
    let [suspected, first, half, all] = [&it.first_suspicion, &it.first, &it.t50, &it.t100]
        .map(|it| it.median.map_or_else(|| "never".into(), |time| format!("after {time:.2} s")));
    let mut text = format!("first detected {first}, by half {half}, by all {all}");
    // Real programs do not report their suspicions.
    if it.kind == "crash" && pool.real.is_none() {
        text = format!("first suspected {suspected}, {text}");
    }
    row(&format!("{} {}", it.kind, it.node), text)
}

fn coordinates(CoordinateFigures { error_p50, error_p95, .. }: &CoordinateFigures) -> String {
    let [p50, p95] = [error_p50, error_p95].map(|it| figure(it.scaled(100.0).median, 1, " %"));
    let errors = format!("{p50} (median pair), {p95} (95th percentile)");
    row("coordinates", format!("RTT estimation error in the last sample: {errors}"))
}

fn totals(result: &SeedResult) -> Vec<String> {
    let it = &result.totals;
    let line = |label, parts: &[(u64, &str)]| {
        row(
            label,
            parts.iter().map(|(count, text)| format!("{} {text}", grouped(*count))).collect(),
        )
    };
    let datagrams = [
        (it.datagrams_sent, "sent, "),
        (it.datagrams_delivered, "delivered, "),
        (it.datagrams_lost, "lost, "),
        (it.datagrams_unreachable, "unreachable, "),
        (it.datagrams_overflowed, "overflowed, "),
        (it.datagrams_duplicated, "duplicated"),
    ];
    let bytes = [
        (it.datagram_bytes, "in datagrams, "),
        (it.stream_bytes, "on "),
        (it.streams, "TCP streams"),
    ];
    let probes = [
        (it.probes, "rounds, "),
        (it.probes_indirect, "needed indirect probes, "),
        (it.probes_failed, "failed"),
    ];
    let suspicions = [
        (it.suspicions, "started, "),
        (it.refutations, "refuted; "),
        (it.push_pulls, "push/pulls; "),
        (it.dropped_input, "inputs rejected"),
    ];
    let mut lines = vec![
        line("datagrams", &datagrams),
        line("bytes", &bytes),
        line("probes", &probes),
        line("suspicions", &suspicions),
    ];
    let nonzero = |(what, count)| (count > 0).then(|| format!("{what}: {}", grouped(count)));
    lines.extend(it.hazards().into_iter().filter_map(nonzero).map(|text| row("hazards", text)));
    let serf = it.serf().into_iter().filter_map(nonzero).enumerate();
    lines.extend(serf.map(|(index, text)| row(if index == 0 { "serf" } else { "" }, text)));
    let since =
        |at| format!("at {}, and stayed so until the next fault or the end", nanos_text(at));
    lines.push(row("first converged", result.converged_at.map_or_else(|| "never".into(), since)));
    lines
}

fn false_positives(all: &[FalseFailure], by_degraded: &[bool]) -> impl Iterator<Item = String> {
    let lines = all.iter().zip(by_degraded).take(ROWS_SHOWN).map(|(it, is_degraded)| {
        let (at, state) = (nanos_text(it.at), if *is_degraded { " (degraded)" } else { "" });
        let text = format!("{} declared failed by {}{state} at {at}", it.subject, it.observer);
        row("false positive", text)
    });
    let more = all.len().saturating_sub(ROWS_SHOWN);
    lines.chain((more > 0).then(|| row("", format!("and {more} more"))))
}

fn row(label: &str, text: String) -> String {
    format!("  {label:<16} {text}")
}

/// A reason may be written over several lines in the file.
fn one_line(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}
