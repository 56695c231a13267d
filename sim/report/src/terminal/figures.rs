//! The figures of gossip. A figure is a main row if the scenario is about it and no expectation shows it, or if it is alarming.

use uwasa_core::collections::Order as _;
use uwasa_sim_base::{counted, grouped, reached, seconds};
use uwasa_sim_engine::results::metric_table::{
    BYTE_RATE, EVENT_T50, EVENT_T95, EVENT_T99, EVENT_T100, FIRST_SUSPICION, FLAPS, KNOWN_FIRST,
    KNOWN_T50, KNOWN_T100, Kind, LAST_FAULT, LATE_VERDICTS, Metric, OWN_SIDE, QUERY_ACKS,
    QUERY_RESPONSES, RECOVERY, RTT_ERROR, RTT_ERROR_P95, SPLIT_DELIVERED, SPLIT_NOTICED, Subject,
    UNDETECTED, UNMERGED, is_repaired, walk,
};
use uwasa_sim_engine::results::metrics::Departure;
use uwasa_sim_engine::results::query_names::query_names;
use uwasa_sim_engine::results::statistic::Quantiles;
use uwasa_sim_engine::results::words::figure;
use uwasa_sim_scenario::ExpectKind;
use uwasa_sim_summary::{Occurrence, PoolSummary};

use super::{ROWS_SHOWN, Row, labelled, splits};
use crate::missing::Returns;
use crate::wrong_verdicts::WrongVerdicts;
use crate::{events, notice, queries};

/// Most names of events or of queries among the main rows.
const NAMES_MAIN: usize = 3;

/// With servers, a scenario is about their clients.
pub(super) fn is_about_gossip(pool: &PoolSummary<'_>) -> bool {
    crate::zones::measured(pool).is_none()
}

fn expects(pool: &PoolSummary<'_>, is_wanted: &dyn Fn(&ExpectKind) -> bool) -> bool {
    pool.scenario.expects.iter().any(|it| is_wanted(&it.kind))
}

/// The figures of a scenario with one gossip pool.
pub(super) fn of_pool(pool: &PoolSummary<'_>) -> Vec<Row> {
    let (outcome, over, is_topic) = (&pool.outcome, median(pool), is_about_gossip(pool));
    let mut rows = Vec::from_iter(splits::rows(pool).into_iter().map(|it| it.main_if(is_topic)));
    let [events, departures] = [Kind::Event, Kind::Departure].map(|it| pool.occurrences(it));
    for it in events.iter().take(ROWS_SHOWN) {
        rows.push(Row::detail(event(it) + over));
        rows.extend(coverage(pool, it.index).map(|text| Row::detail(labelled("", text + over))));
    }
    rows.extend(departures.iter().take(ROWS_SHOWN).map(|it| departure_row(it, pool)));
    let more =
        events.len().saturating_sub(ROWS_SHOWN) + departures.len().saturating_sub(ROWS_SHOWN);
    let text = format!("and {more} more events, crashes and leaves in the report");
    rows.extend((more > 0).then(|| Row::detail(labelled("", text))));
    rows.extend(all_departures(pool, &departures).into_iter().map(|it| it.main_if(is_topic)));
    rows.extend(event_names(pool));
    rows.extend(query_rows(pool));
    rows.extend(notice::in_words(pool).map(|it| {
        Row::new(is_topic && notice::is_usual(pool), labelled("own notice", it)).screen_only()
    }));
    // A cluster that stays split cannot converge.
    let splits = crate::split_checks::splits(pool);
    let stays_split = splits.iter().any(|it| it.has_sides && !is_repaired(it, pool.scenario));
    rows.extend(recovery(pool).map(|it| Row::new(is_topic && !stays_split, it)));
    rows.extend(pool.members_seen().map(|words| Row::detail(labelled("members seen", words))));
    let has_bound = expects(pool, &|it| matches!(it, ExpectKind::Coordinates { .. }));
    rows.extend(coordinates(pool).map(|it| Row::new(has_bound, it)));
    let found =
        pool.false_positives().map(|(count, details)| format!("{} {details}", grouped(count)));
    rows.push(wrong_verdicts(pool, is_topic));
    // Scripts may read the parts of that figure from these two lines.
    let false_positives = labelled("false positives", found.unwrap_or_else(|| "0".into()));
    rows.push(Row::detail(false_positives).pipe_only());
    rows.extend(late_verdicts(pool).map(|it| Row::detail(it).pipe_only()));
    rows.extend(
        metric_row(pool, BYTE_RATE, "bytes per node", " sent")
            .map(|it| it.main_if(is_topic && splits.is_empty())),
    );
    rows.extend(other_metrics(pool));
    let steps = labelled("engine events", grouped(outcome.engine_events));
    rows.extend(pool.real.is_none().then(|| Row::detail(steps)));
    rows
}

/// The figures of one of several datacenters.
pub(super) fn of_datacenter(pool: &PoolSummary<'_>) -> Vec<Row> {
    let mut rows = [event_names(pool), query_rows(pool)].concat();
    rows.extend(splits::rows(pool).into_iter().map(|it| it.main_if(is_about_gossip(pool))));
    rows.push(wrong_verdicts(pool, false));
    rows.extend(late_verdicts(pool).map(|it| Row::detail(it).pipe_only()));
    rows.extend(
        notice::in_words(pool).map(|it| Row::detail(labelled("own notice", it)).screen_only()),
    );
    rows.extend(other_metrics(pool));
    rows
}

/// One row for each name. In a pipe it has a label that the lines of single events do not match.
fn event_names(pool: &PoolSummary<'_>) -> Vec<Row> {
    let all = events::by_name(pool);
    let (shown, rest) = all.split_at(all.len().min(ROWS_SHOWN));
    let lost: usize = rest.iter().map(events::Named::lost).sum();
    let more =
        format!("and {}, with {} lost", counted(rest.len(), "more name"), counted(lost, "event"));
    let of_name = |(index, it): (usize, &events::Named<'_>)| {
        let is_expected = expects(
            pool,
            &|kind| matches!(kind, ExpectKind::EventCoverage { event, .. } if event == it.name),
        );
        let piped = labelled(&format!("every {}", it.name), it.in_words());
        let shown = labelled(&format!("event {}", it.name), it.in_brief());
        Row::new(
            it.lost() + it.travelling > 0
                || index < NAMES_MAIN && (!is_expected || it.is_coalesced()),
            piped,
        )
        .on_screen(shown)
    };
    let more = (!rest.is_empty()).then(|| Row::new(lost > 0, labelled("", more)));
    shown.iter().enumerate().map(of_name).chain(more).collect()
}

/// One row for each name.
fn query_rows(pool: &PoolSummary<'_>) -> Vec<Row> {
    let all = query_names(&pool.results);
    let (shown, rest) = all.split_at(all.len().min(ROWS_SHOWN));
    let more = format!("and {} in summary.json", counted(rest.len(), "more name"));
    let rows = shown.iter().enumerate().map(|(index, it)| {
        Row::new(index < NAMES_MAIN, labelled(&format!("query {}", it.name), queries::in_words(it)))
    });
    rows.chain((!rest.is_empty()).then(|| Row::detail(labelled("", more)))).collect()
}

/// A fault that names a role, or draws its victim, hits another host in each seed. A terminal says in how many.
fn departure_row(it: &Occurrence<'_>, pool: &PoolSummary<'_>) -> Row {
    let (text, seeds) = (departure(it, pool), pool.results.len());
    let row = Row::detail(text.clone() + median(pool));
    if it.seeds.len() == seeds {
        return row;
    }
    row.on_screen(format!(
        "{text} (median of the {} of {seeds} seeds in which it was this host)",
        it.seeds.len()
    ))
}

/// A leave is announced and a crash must be detected, so each kind has its own row. A pipe gets them only if the lines of the
/// single departures leave something out.
fn all_departures(pool: &PoolSummary<'_>, each: &[Occurrence<'_>]) -> Vec<Row> {
    let is_incomplete =
        each.len() > ROWS_SHOWN || each.iter().any(|it| it.over(KNOWN_T100).never > 0);
    let mut kinds = vec![(Subject::Crash, "all crashes"), (Subject::Leave, "all leaves")];
    kinds.retain(|(subject, _)| each.iter().any(|it| it.kind == subject.words().0));
    let of_kind = |(subject, label): &(Subject, &str)| {
        let (times, kind) = (pool.over_all(subject, KNOWN_T100), subject.words().0);
        let text = format!("until all knew: {}{}", times.range(2, " s"), times.lacks("cases"))
            + &restarted(pool, &|it| it.kind == kind);
        let hosts = Vec::from_iter(each.iter().filter(|it| it.kind == kind).map(|it| it.name));
        let is_expected = hosts.iter().all(|host| {
            expects(pool, &|it| matches!(it, ExpectKind::Detected { node, .. } if pool.scenario.node_name(*node) == *host))
        });
        let name =
            if let [only] = hosts[..] { format!("{kind} {only}") } else { (*label).to_owned() };
        let piped = labelled(if kinds.len() == 1 { "all departures" } else { label }, text.clone());
        let row = Row::new(!is_expected || times.quantiles().never > 0, piped)
            .on_screen(labelled(&name, text));
        if is_incomplete { row } else { row.screen_only() }
    };
    kinds.iter().map(of_kind).collect()
}

fn wrong_verdicts(pool: &PoolSummary<'_>, is_topic: bool) -> Row {
    let it = WrongVerdicts::of(pool);
    Row::new(is_topic || it.count > 0, labelled("wrong verdicts", it.in_words()))
}

/// `None` if no seed has any.
fn late_verdicts(pool: &PoolSummary<'_>) -> Option<String> {
    let most = pool.values.iter().map(|it| it.count(LATE_VERDICTS)).max().filter(|it| *it > 0)?;
    let (most, seed) =
        (grouped(most as u64), if pool.values.len() > 1 { " in the worst seed" } else { "" });
    Some(labelled(
        LATE_VERDICTS.label,
        format!("{most}{seed}, not false: the cut dropped their last ping"),
    ))
}

/// The median of a metric, with its unit and `words`. A terminal also gets the range.
fn metric_row(pool: &PoolSummary<'_>, metric: &Metric, label: &str, words: &str) -> Option<Row> {
    let (all, unit) = (pool.over(metric), metric.unit);
    let it = Some(all.quantiles()).filter(|it| it.seeds > 0)?;
    let [least, most] = [it.min, it.max].map(|it| crate::tables::figure(it, unit.decimals(), ""));
    let line = |remark: &str| {
        labelled(label, all.median(unit.decimals(), unit.suffix(), &format!("{words}{remark}")))
    };
    let row = Row::main(line(median(pool)));
    Some(if least == most {
        row
    } else {
        row.on_screen(line(&format!(" (median; from {least} to {most})")))
    })
}

fn other_metrics(pool: &PoolSummary<'_>) -> Vec<Row> {
    // Other rows say the same as these.
    let hidden = [UNDETECTED, UNMERGED, SPLIT_NOTICED, OWN_SIDE, SPLIT_DELIVERED, LATE_VERDICTS];
    // A host flaps without a wrong verdict if others could not talk to it, as with a wrong key or address.
    let has_flaps = pool.total(FLAPS) > 0
        && WrongVerdicts::of(pool).count == 0
        && is_about_gossip(pool)
        && crate::split_checks::splits(pool).is_empty();
    let of_metric = |it: &Metric| {
        // The column of labels is narrow.
        let (label, rest) =
            it.label.strip_suffix(" per node").map_or((it.label, ""), |it| (it, " per node"));
        let row = metric_row(pool, it, label, rest)?.main_if(has_flaps && it == FLAPS);
        Some(if [QUERY_ACKS, QUERY_RESPONSES].contains(&it) { row.pipe_only() } else { row })
    };
    walk(&[]).into_iter().filter(|it| !hidden.contains(it)).filter_map(of_metric).collect()
}

/// The remark after a figure over several seeds.
pub(super) fn median(pool: &PoolSummary<'_>) -> &'static str {
    if pool.results.len() == 1 { "" } else { " (median)" }
}

/// The only time, or the median and the tail of several.
pub(super) fn times(it: &Quantiles) -> String {
    let [median, p99, worst] = [it.median, it.p99, it.max].map(|time| figure(time, 2, " s"));
    if it.seeds == 1 { median } else { format!("median {median}, p99 {p99}, worst {worst}") }
}

fn recovery(pool: &PoolSummary<'_>) -> Option<String> {
    // Seeds that draw their own faults differ in the last one, and some may have none.
    let faults = || pool.values.iter().filter_map(|it| it.get(LAST_FAULT));
    let [first, last] = [faults().reduce(f64::min)?, faults().reduce(f64::max)?];
    let (it, [first, last]) =
        (pool.quantiles(RECOVERY)?, [first, last].map(|at| format!("{at:.1}")));
    let at = if first == last { last } else { format!("{first} to {last}") };
    let only = match faults().count() {
        all if all == pool.values.len() => String::new(),
        some => format!("; only {some} of {} seeds had a fault", pool.values.len()),
    };
    let after = format!("after the last fault (at {at} s{only})");
    let text = match it.never {
        0 => format!("{} {after}", times(&it)),
        all if all == it.seeds => format!("never {after}"),
        some => format!("{} {after}; never in {some} of {} seeds", times(&it), it.seeds),
    };
    Some(labelled("converged", text))
}

fn event(it: &Occurrence<'_>) -> String {
    let time =
        |metric: &Metric| format!("{} {}", metric.key, figure(it.over(metric).median, 3, " s"));
    let times = [EVENT_T50, EVENT_T95, EVENT_T99, EVENT_T100].map(time).join(", ");
    let until = if it.is_coalesced() { " until handlers ran" } else { "" };
    labelled(&format!("event {}", it.name), times + until)
}

/// How many of the live and of the reachable nodes an event came to, unless it came to all and all were reachable.
fn coverage(pool: &PoolSummary<'_>, index: usize) -> Option<String> {
    let seeds = pool.results.iter().filter_map(|result| {
        let event = result.events.get(index)?;
        let (live, reachable) =
            ((&event.delays, event.audience), result.membership.reachable.get(index)?.as_ref());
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

fn departure(it: &Occurrence<'_>, pool: &PoolSummary<'_>) -> String {
    let [suspected, first, half, all] =
        [FIRST_SUSPICION, KNOWN_FIRST, KNOWN_T50, KNOWN_T100].map(|metric| {
            it.over(metric)
                .median
                .map_or_else(|| "never".into(), |time| format!("after {time:.2} s"))
        });
    let mut text = format!("first detected {first}, by half {half}, by all {all}");
    // Real programs do not report their suspicions.
    if it.kind == "crash" && pool.real.is_none() {
        text = format!("first suspected {suspected}, {text}");
    }
    text += &restarted(pool, &|other| other.kind == it.kind && other.node == it.name);
    // A fault of "the leader" hits another host in each seed, and the rows must not look as if all of them had crashed.
    if it.seeds.len() < pool.results.len() {
        text += &format!("; in {} of {} seeds", it.seeds.len(), pool.results.len());
    }
    labelled(&format!("{} {}", it.kind, it.name), text)
}

/// Explains a "never" that is no alarm: nobody should declare a host failed that is back.
fn restarted(pool: &PoolSummary<'_>, is_meant: &dyn Fn(&Departure) -> bool) -> String {
    match Returns::back_first(pool, is_meant) {
        [0, _] => String::new(),
        [back, all] if back == all => "; restarted before all had noticed".into(),
        [back, all] => format!("; restarted before all had noticed in {back} of {all} cases"),
    }
}

fn coordinates(pool: &PoolSummary<'_>) -> Option<String> {
    let [p50, p95] =
        [RTT_ERROR, RTT_ERROR_P95].map(|it| Some(figure(pool.quantiles(it)?.median, 1, " %")));
    let errors = format!("{} (median pair), {} (95th percentile)", p50?, p95?);
    Some(labelled("coordinates", format!("RTT estimation error in the last sample: {errors}")))
}
