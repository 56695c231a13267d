//! The tables of the page: key numbers over seeds, totals, seed by seed.

use uwasa_sim_base::{count, counted, grouped, thousands, trimmed};
use uwasa_sim_engine::results::analytic;
use uwasa_sim_engine::results::metric_table::{
    BYTE_RATE, EVENT_T50, EVENT_T95, EVENT_T99, EVENT_T100, FALSE_FAILURES, FIRST_SUSPICION,
    FORMED_AT, KNOWN_FIRST, KNOWN_T50, KNOWN_T100, Kind, Metric, RECOVERY, RTT_ERROR,
    SPLIT_DETECTED, WITHOUT_LEADER, WRONG_VERDICTS, walk,
};
use uwasa_sim_engine::results::metrics::SeedResult;
use uwasa_sim_engine::results::query_names::query_names;
use uwasa_sim_engine::results::statistic::Statistic;
use uwasa_sim_summary::PoolSummary;
use uwasa_sim_summary::outcome::WHOLE_AGAIN;

use super::facts::Facts;
use super::markup::{Page, escape};
use super::{accused, events, queries, split_checks, summary};

/// Most seeds with a row of their own.
const SEEDS_SHOWN: usize = 50;
/// Most events and departures with rows of their own.
const ROWS_SHOWN: usize = 24;

/// Figures over all seeds.
pub(super) fn key_numbers(page: &mut Page, pool: &PoolSummary<'_>, facts: &Facts) {
    for it in events::by_name(pool).iter().take(ROWS_SHOWN) {
        page.element("p", &format!("Event {}: {}.", it.name, it.in_words()));
    }
    for it in query_names(&pool.results).iter().take(ROWS_SHOWN) {
        page.element("p", &format!("Query {}: {}.", it.name, queries::in_words(it)));
    }
    declared_failed(page, pool);
    event_numbers(page, pool, facts);
    departure_numbers(page, pool, facts);
    let layout =
        [BYTE_RATE, WRONG_VERDICTS, FALSE_FAILURES, FORMED_AT, RECOVERY, WITHOUT_LEADER, RTT_ERROR];
    let row = |metric: &Metric| {
        let it = pool.quantiles(metric)?;
        let cells = [it.median, it.p90, it.p99, it.max].map(|value| with_unit(value, metric));
        Some(
            [metric.label.to_owned() + &pool.over(metric).lacks("seeds")]
                .into_iter()
                .chain(cells)
                .collect(),
        )
    };
    let rows = Vec::from_iter(walk(&layout).into_iter().filter_map(row));
    page.table(
        &["Over seeds", "#median", "#90th percentile", "#99th percentile", "#largest"],
        &rows,
    );
    if pool.quantiles(RECOVERY).is_some() {
        page.element("p class=\"none\"", WHOLE_AGAIN);
    }
}

/// In a split it is right to declare the other side failed, so the first screen does not open with it.
fn declared_failed(page: &mut Page, pool: &PoolSummary<'_>) {
    let shown = pool.shown_membership().filter(|_| !split_checks::splits(pool).is_empty());
    if let Some((seed, membership)) = shown {
        let it = accused::answer(pool.scenario, seed, &membership.accused);
        let [value, label, note] = [it.value, it.label, it.note].map(|it| escape(&it));
        page.raw(format_args!("<p><b>{value}</b> {label}, also across the cut. {note}</p>\n"));
    }
}

fn event_numbers(page: &mut Page, pool: &PoolSummary<'_>, facts: &Facts) {
    let events = pool.occurrences(Kind::Event);
    if events.is_empty() {
        return;
    }
    let times = |name: String, times: [Option<f64>; 4]| {
        let mut row = vec![name];
        row.extend(times.map(|time| figure(time, 3, " s")));
        row
    };
    let mut rows = Vec::new();
    for event in events.iter().take(ROWS_SHOWN) {
        let all = [EVENT_T50, EVENT_T95, EVENT_T99, EVENT_T100].map(|it| event.over(it));
        rows.push(times(
            format!("{}, median of seeds", event.name),
            all.each_ref().map(|it| it.median),
        ));
        rows.push(times(
            format!("{}, 99th percentile", event.name),
            all.each_ref().map(|it| it.p99),
        ));
    }
    let nodes = count(facts.nodes);
    if facts.gossips() && facts.nodes > 1 {
        let serf = facts.serf(nodes);
        let push = facts.push(nodes);
        rows.push(times("model of Serf's rules".into(), push.milestones().map(Some)));
        if facts.probe > 0.0 {
            let probes = push.with_probes(facts.probe).milestones().map(Some);
            rows.push(times("the same, with piggybacking on probes".into(), probes));
        }
        let points = [0.5, 0.95, 0.99].map(|p| Some(serf.time_of(p)));
        let row = [points[0], points[1], points[2], Some(serf.time_of_all())];
        rows.push(times("Serf’s convergence calculator".into(), row));
    }
    page.table(&["Event", "#half", "#95 %", "#99 %", "#all nodes"], &rows);
    if events.len() > ROWS_SHOWN {
        let more = events.len() - ROWS_SHOWN;
        page.element("p class=\"none\"", &format!("{more} more events are in summary.json."));
    }
    budget(page, facts);
}

/// Why some event may miss a node now and then.
fn budget(page: &mut Page, facts: &Facts) {
    let Ok(nodes) = u32::try_from(facts.nodes) else { return };
    if !facts.gossips() || nodes < 2 {
        return;
    }
    let limit = analytic::transmit_limit(facts.retransmit_mult, nodes);
    let misses = analytic::expected_misses(f64::from(nodes), limit, facts.loss);
    let text = format!(
        "Each node transmits an event {limit} times. By the formula for this limit, gossip misses {} nodes per event on \
         average. They get it later by push/pull, which every node runs every {} s.",
        if misses < 0.001 { "fewer than 0.001".to_owned() } else { format!("{misses:.3}") },
        trimmed(analytic::push_pull_period(facts.push_pull, f64::from(nodes)), 1)
    );
    page.element("p", &text);
}

fn departure_numbers(page: &mut Page, pool: &PoolSummary<'_>, facts: &Facts) {
    let departures = pool.occurrences(Kind::Departure);
    if departures.is_empty() {
        return;
    }
    let mut rows: Vec<Vec<String>> = Vec::new();
    for it in departures.iter().take(ROWS_SHOWN) {
        let suspected = if it.kind == "crash" && pool.real.is_none() {
            figure(it.over(FIRST_SUSPICION).median, 2, " s")
        } else {
            "–".to_owned()
        };
        let times = [KNOWN_FIRST, KNOWN_T50, KNOWN_T100]
            .map(|time| Statistic::from(it.over(time)).median(2, " s", ""));
        let mut row = vec![it.name.to_owned(), it.kind.to_owned(), suspected];
        row.extend(times);
        rows.push(row);
    }
    if departures.iter().any(|it| it.kind == "crash") && facts.probe > 0.0 && !facts.aligned {
        let floor = facts.floor(count(facts.nodes)).time_of(0.5);
        let floor = figure(Some(floor), 2, " s");
        let name = format!("lower bound of the median with {} up", counted(facts.nodes, "node"));
        let row = [name.as_str(), "crash", "–", "–", &floor, "–"];
        rows.push(row.map(str::to_owned).to_vec());
    }
    let head = [
        "Departure",
        "kind",
        "#first suspicion",
        "#first detection",
        "#half of the observers",
        "#all",
    ];
    page.table(&head, &rows);
    if departures.len() > ROWS_SHOWN {
        let more = departures.len() - ROWS_SHOWN;
        page.element("p class=\"none\"", &format!("{more} more departures are in summary.json."));
    }
}

/// Counters of all seeds together.
pub(super) fn totals(page: &mut Page, results: &[SeedResult]) {
    let sum = summary::total(results);
    let rows = [
        ("Engine events", sum.engine_events),
        ("Datagrams sent", sum.datagrams_sent),
        ("Datagrams delivered", sum.datagrams_delivered),
        ("Datagrams lost by the loss model", sum.datagrams_lost),
        ("Datagrams to hosts that were down, partitioned or unknown", sum.datagrams_unreachable),
        ("Datagrams lost to full receive buffers", sum.datagrams_overflowed),
        ("Datagrams delivered twice", sum.datagrams_duplicated),
        ("Bytes in datagrams", sum.datagram_bytes),
        ("Bytes over TCP", sum.stream_bytes),
        ("TCP connections opened", sum.streams),
        ("Probe rounds", sum.probes),
        ("Probe rounds that needed indirect probes", sum.probes_indirect),
        ("Probe rounds that failed", sum.probes_failed),
        ("Suspicions started", sum.suspicions),
        ("Refutations", sum.refutations),
        ("Push/pull exchanges", sum.push_pulls),
        ("Malformed or rejected input", sum.dropped_input),
        ("User events delivered", sum.events_delivered),
    ];
    let seen = sum.hazards().into_iter().chain(sum.serf()).filter(|(_, count)| *count > 0);
    let rows: Vec<Vec<String>> = rows
        .into_iter()
        .chain(seen)
        .map(|(name, count)| vec![name.to_owned(), grouped(count)])
        .collect();
    page.table(&["Counter", "#all seeds"], &rows);
}

/// What each seed did.
pub(super) fn seeds(page: &mut Page, pool: &PoolSummary<'_>) {
    let (results, cold) = (&pool.results, pool.quantiles(FORMED_AT).is_some());
    let headline = results.iter().find_map(|result| result.events.first()).is_some();
    let rows: Vec<Vec<String>> = results
        .iter()
        .zip(&pool.values)
        .take(SEEDS_SHOWN)
        .map(|(result, values)| {
            let held = result.verdicts.iter().filter(|verdict| verdict.held).count();
            let mut row = vec![
                result.seed.to_string(),
                format!("{:016x}", result.trace_hash),
                format!("{held} of {}", result.verdicts.len()),
            ];
            if headline {
                row.extend(
                    [EVENT_T50, EVENT_T95, EVENT_T100].map(|it| figure(values.get(it), 3, " s")),
                );
            }
            row.extend(cold.then(|| with_unit(values.get(FORMED_AT), FORMED_AT)));
            row.push(with_unit(values.get(FALSE_FAILURES), FALSE_FAILURES));
            row
        })
        .collect();
    let mut head = vec!["#Seed", "Trace hash", "#Expectations held"];
    if headline {
        head.extend(["#First event: half", "#95 %", "#all"]);
    }
    if cold {
        head.push("#First converged after");
    }
    head.push("#False positives");
    page.table(&head, &rows);
    if results.len() > SEEDS_SHOWN {
        let more = counted(results.len() - SEEDS_SHOWN, "more seed");
        page.element("p class=\"none\"", &format!("{more} in summary.json."));
    }
}

fn with_unit(value: Option<f64>, metric: &Metric) -> String {
    if value.is_none() && metric == SPLIT_DETECTED {
        return "not by all pairs".into();
    }
    figure(value, metric.unit.decimals(), metric.unit.suffix())
}

/// A number with commas and its unit, or `never`.
pub(super) fn figure(value: Option<f64>, decimals: usize, unit: &str) -> String {
    value.map_or_else(|| "never".into(), |value| format!("{}{unit}", thousands(value, decimals)))
}
