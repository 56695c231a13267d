//! The headline figures at the top of the page, chosen by what the scenario does.

use std::collections::BTreeSet;

use uwasa_core::collections::{CollectTree as _, Order as _};
use uwasa_sim_base::{counted, grouped, reached, seconds, trimmed};
use uwasa_sim_engine::results::cut_events::Fate;
use uwasa_sim_engine::results::metric_table::{
    BYTE_RATE, FORMED_AT, KNOWN_FIRST, KNOWN_T100, MEMBERS_MISSING, Metric, RECOVERY, RTT_ERROR,
    Subject, Unit, is_repaired,
};
use uwasa_sim_engine::results::metrics::SeedResult;
use uwasa_sim_engine::results::query_names::query_names;
use uwasa_sim_engine::results::statistic::Quantiles;
use uwasa_sim_scenario::{ExpectKind, FaultKind, Nanos, Scenario, Start, named};
use uwasa_sim_summary::PoolSummary;

use super::events::{Sending, sendings};
use super::missing::{self, Returns};
use super::split_checks::splits;
use super::tables::figure;
use super::wrong_verdicts::WrongVerdicts;
use super::{accused, writes};

/// Most answers on the first screen.
const ANSWERS_MAX: usize = 4;
/// How many answers the first topic gives before others have their turn.
const FIRST: usize = 3;
/// From so many nodes on that are restarted one after the other, a cluster is being updated.
const ROLLING: usize = 3;

/// One figure and what it measures.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Answer {
    /// The figure with its unit, or a word.
    pub(super) value: String,
    /// What exactly it says.
    pub(super) label: String,
    /// Over which runs, and how far they differ.
    pub(super) note: String,
}

impl Answer {
    pub(super) fn new(value: &str, label: &str, note: String) -> Self {
        Self { value: value.into(), label: label.into(), note }
    }
}

/// What a scenario is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Topic {
    /// Servers agree on what clients write.
    Servers,
    /// Nodes are restarted one after the other.
    Rolling,
    /// Something goes wrong for a while: partitions, lossy links, degraded hosts.
    Trouble,
    /// User events are sent.
    Event,
    /// Nodes crash or leave.
    Departure,
    /// Queries are sent.
    Query,
    /// Nothing special.
    Quiet,
}

impl Topic {
    /// What a scenario is about, the most important first. Of events, departures and queries the first to happen counts.
    pub(super) fn all(scenario: &Scenario, results: &[SeedResult]) -> Vec<Self> {
        let rolling = |kind: &FaultKind| {
            kind.restarted().is_some() && !matches!(kind, FaultKind::Restart { running: false, .. })
        };
        let restarts: BTreeSet<Nanos> =
            scenario.faults.iter().filter(|it| rolling(&it.kind)).map(|it| it.at).collect_tree();
        let mut topics = Vec::new();
        if scenario.servers().is_some() {
            topics.push(Self::Servers);
        }
        if restarts.len() >= ROLLING {
            topics.push(Self::Rolling);
        }
        // Gossip never reads the time of day.
        let is_trouble = |kind: &FaultKind| {
            !kind.nature().ends.is_empty() && !matches!(kind, FaultKind::WallClock { .. })
        };
        if scenario.faults.iter().any(|fault| is_trouble(&fault.kind)) {
            topics.push(Self::Trouble);
        }
        let first = |of: fn(&SeedResult) -> Option<Nanos>| results.iter().filter_map(of).min();
        let mut others = [
            (first(|it| Some(it.events.first()?.sent_at)), Self::Event),
            (first(|it| Some(it.departures.first()?.at)), Self::Departure),
            (first(|it| Some(it.queries.first()?.sent_at)), Self::Query),
        ];
        others.order_by_key(|(at, _)| *at);
        let happened = others.into_iter().filter(|(at, _)| at.is_some()).map(|(_, topic)| topic);
        // Leaves are part of a rolling restart.
        topics.extend(happened.filter(|it| restarts.len() < ROLLING || *it != Self::Departure));
        if topics.is_empty() {
            topics.push(Self::Quiet);
        }
        topics
    }

    /// The figure that shows it, by the name of its file.
    pub(super) fn picture(self, scenario: &Scenario) -> &'static str {
        match self {
            Self::Servers => writes::STEM,
            Self::Rolling | Self::Trouble => missing::STEM,
            Self::Event => "convergence",
            Self::Departure => "detection",
            Self::Query => "queries",
            Self::Quiet if measures_distances(scenario) => "coordinates",
            Self::Quiet if matches!(scenario.start, Start::Cold { .. }) => "formation",
            Self::Quiet => "bytes",
        }
    }
}

fn measures_distances(scenario: &Scenario) -> bool {
    scenario.expects.iter().any(|it| matches!(it.kind, ExpectKind::Coordinates { .. }))
}

/// The answers for the first screen, the most important first.
pub(super) fn all(pool: &PoolSummary<'_>) -> Vec<Answer> {
    if pool.results.is_empty() {
        return vec![Answer::new("no results", "because no run finished", String::new())];
    }
    let topics = Topic::all(pool.shown_scenario(), &pool.results);
    let mut each: Vec<std::vec::IntoIter<Answer>> =
        topics.iter().map(|topic| about(*topic, pool).into_iter()).collect();
    let mut answers: Vec<Answer> =
        each.first_mut().into_iter().flat_map(|it| it.take(FIRST)).collect();
    let mut add = |answer: Answer| {
        if answers.len() < ANSWERS_MAX && !answers.contains(&answer) {
            answers.push(answer);
        }
    };
    // The others in turn, each with its most important one first; what is left of the first topic comes last.
    each.rotate_left(1);
    while each.iter().any(|it| !it.as_slice().is_empty()) {
        each.iter_mut().filter_map(Iterator::next).for_each(&mut add);
    }
    // General figures fill the remaining places.
    quiet(pool).into_iter().for_each(add);
    answers
}

fn about(topic: Topic, pool: &PoolSummary<'_>) -> Vec<Answer> {
    let recovery = of_metric(pool, RECOVERY, "until the cluster converged after the last fault");
    match topic {
        Topic::Servers => writes::answers(pool),
        Topic::Rolling => {
            let noticed = pool.results.iter().any(|it| !it.departures.is_empty());
            let noticed = noticed.then(|| departures(pool).into_iter().next()).flatten();
            [away(pool), wrong_verdicts(pool)].into_iter().chain(recovery).chain(noticed).collect()
        }
        // The split checks say who was declared failed, and a cluster that stays split cannot converge.
        Topic::Trouble if !splits(pool).is_empty() => {
            let stays =
                splits(pool).iter().any(|it| it.has_sides && !is_repaired(it, pool.scenario));
            recovery.filter(|_| !stays).into_iter().collect()
        }
        Topic::Trouble => {
            let called = pool
                .shown_membership()
                .map(|(seed, it)| accused::answer(pool.scenario, seed, &it.accused));
            let has_any = WrongVerdicts::of(pool).count > 0;
            let (first, last) =
                (has_any.then(|| wrong_verdicts(pool)), (!has_any).then(|| wrong_verdicts(pool)));
            called
                .into_iter()
                // Only the first few are shown.
                .chain(first)
                .chain(recovery)
                .chain(last)
                .chain(unseen(pool))
                .collect()
        }
        Topic::Event => events(pool),
        Topic::Departure => departures(pool),
        Topic::Query => queries(pool),
        Topic::Quiet => quiet(pool),
    }
}

/// The median of some figures, and how far they differ; `things` are what was measured, `runs` or `events`.
fn spread(it: &Quantiles, decimals: usize, unit: &str, things: &str) -> (String, String) {
    let words = |value| figure(value, decimals, unit);
    let counts = |count: usize| grouped(count as u64);
    let note = match it.seeds {
        0 => return ("not measured".into(), String::new()),
        1 => String::new(),
        all if it.never > 0 => {
            format!("Median of {} {things}; never in {}.", counts(all), counts(it.never))
        }
        all => format!("Median of {} {things}; worst: {}.", counts(all), words(it.max)),
    };
    (words(it.median), note)
}

fn timed(it: &Quantiles, label: String, things: &str) -> Answer {
    // Eager gossip takes a few milliseconds, which two decimals would show as zero.
    let is_short = it.median.is_some_and(|median| median > 0.0 && median < 0.1);
    let (value, note) = spread(it, if is_short { 3 } else { 2 }, " s", things);
    Answer { value, label, note }
}

fn events(pool: &PoolSummary<'_>) -> Vec<Answer> {
    let sent = || pool.results.iter().flat_map(|result| &result.events);
    let names: BTreeSet<&str> = sent().map(|event| event.name.as_str()).collect_tree();
    let (event, things) = match names.first() {
        Some(only) if names.len() == 1 => (format!("the event “{}”", named(only)), "events"),
        _ => ("an event".to_owned(), "events"),
    };
    let sendings = sendings(pool);
    let limit = if sendings.iter().any(|it| it.fate == Fate::HeldBack) {
        ", as far as the cut allowed"
    } else {
        ""
    };
    let after = |permille, who: &str| {
        // An event that is still travelling has no time yet, which is not "never".
        let timed_ones =
            sendings.iter().filter(|it| it.fate != Fate::Travelling || it.time(permille).is_some());
        let times = Quantiles::of(timed_ones.map(|it| it.time(permille).map(seconds)));
        timed(&times, format!("until {who} received {event}{limit}"), things)
    };
    if sendings.iter().any(|it| it.event.coalescing.is_some()) {
        let times =
            Quantiles::of(sendings.iter().map(|it| it.time_to_handlers(1_000).map(seconds)));
        let label = format!("until all handlers ran for {event}{limit}, which expectations judge");
        let is_shown = !sendings.iter().any(Sending::hides_receipt);
        let received = is_shown.then(|| after(1_000, "every node"));
        return [timed(&times, label, things)].into_iter().chain(received).collect();
    }
    // The runs under Serf's rules do not tell which events a cut holds back.
    let second = if pool.under_serf.is_empty() || !limit.is_empty() {
        after(950, "95 % of the nodes")
    } else {
        let sent = pool.under_serf.iter().flat_map(|result| &result.events);
        let times =
            Quantiles::of(sent.map(|it| reached(&it.delays, it.audience, 1_000).map(seconds)));
        timed(&times, "until every node received it under Serf's rules".into(), things)
    };
    let mut answers = vec![after(1_000, "every node"), second];
    answers.dedup_by(|one, other| one.value == other.value);
    answers
}

fn departures(pool: &PoolSummary<'_>) -> Vec<Answer> {
    let all = || pool.results.iter().flat_map(|result| &result.departures);
    // Crashes matter more than leaves.
    let kind = if all().any(|it| it.kind == "crash") { "crash" } else { "leave" };
    if let Some(answer) = back_first(pool, kind) {
        return vec![answer, wrong_verdicts(pool)];
    }
    let of_kind = || all().filter(|it| it.kind == kind);
    let names: BTreeSet<&str> = of_kind().map(|it| it.node.as_str()).collect_tree();
    let who = match names.first() {
        Some(only) if names.len() == 1 => named(only),
        _ if kind == "crash" => "a crashed node".to_owned(),
        _ => "a leaving node".to_owned(),
    };
    let (state, things) = if kind == "crash" { ("failed", "crashes") } else { ("left", "leaves") };
    let subject = if kind == "crash" { Subject::Crash } else { Subject::Leave };
    let [all, first] =
        [KNOWN_T100, KNOWN_FIRST].map(|it| pool.over_all(&subject, it).quantiles().clone());
    vec![
        timed(&all, format!("until every live node saw {who} as {state}"), things),
        wrong_verdicts(pool),
        timed(&first, format!("until the first node saw {who} as {state}"), things),
    ]
}

/// The answer if most nodes that departed in this way were back before all had noticed. Nobody should declare such a node
/// failed, so the median time to detect it would be an alarming "never".
fn back_first(pool: &PoolSummary<'_>, kind: &str) -> Option<Answer> {
    let [back, all] = Returns::back_first(pool, &|it| it.kind == kind);
    let [part, whole] = [back, all].map(|it| grouped(it as u64));
    let things = if kind == "crash" { "crashes" } else { "leaves" };
    let label = format!("{things} ended with a restart before every node had noticed");
    (2 * back > all).then(|| Answer::new(&format!("{part} of {whole}"), &label, String::new()))
}

/// The responses to each name first, and then the acks.
fn queries(pool: &PoolSummary<'_>) -> Vec<Answer> {
    let names = query_names(&pool.results);
    let responses = names.iter().map(|it| (it, it.responses, "response to"));
    let all = responses.chain(names.iter().map(|it| (it, it.acks, "ack of")));
    all.filter_map(|(it, share, what)| {
        let value = format!("{} %", trimmed(share.percent()?, 1));
        let label = format!("of the queried nodes whose {what} “{}” arrived", named(it.name));
        let [came, owed, sent] = [share.came, share.owed, it.sent].map(|it| grouped(it as u64));
        Some(Answer { value, label, note: format!("{came} of {owed}; {sent} sent.") })
    })
    .collect()
}

fn quiet(pool: &PoolSummary<'_>) -> Vec<Answer> {
    let answers = [
        of_metric(pool, FORMED_AT, "until the cluster first converged"),
        of_metric(pool, BYTE_RATE, "sent by the average node"),
        of_metric(pool, RTT_ERROR, "RTT estimation error (median pair, end of the run)"),
    ];
    answers.into_iter().flatten().chain([wrong_verdicts(pool)]).collect()
}

fn of_metric(pool: &PoolSummary<'_>, metric: &Metric, label: &str) -> Option<Answer> {
    let (it, unit) = (pool.quantiles(metric)?, metric.unit);
    if unit == Unit::Seconds {
        return Some(timed(&it, label.into(), "runs"));
    }
    let (value, note) = spread(&it, unit.decimals(), unit.suffix(), "runs");
    Some(Answer::new(&value, label, note))
}

fn wrong_verdicts(pool: &PoolSummary<'_>) -> Answer {
    let it = WrongVerdicts::of(pool);
    let note = match (it.details().split_at_checked(1), pool.results.len()) {
        (Some((first, rest)), _) => format!("{}{rest}.", first.to_uppercase()),
        (None, 1) => String::new(),
        (None, runs) => format!("None in {runs} runs."),
    };
    Answer::new(&grouped(it.count), "wrong verdicts that a running node had failed", note)
}

/// How many nodes of an update are away at a time.
fn away(pool: &PoolSummary<'_>) -> Answer {
    let returns = Returns::new(pool);
    let most = |result: &SeedResult| returns.away(result).into_iter().map(|(_, it)| it).max();
    let worst = pool.results.iter().filter_map(most).max().unwrap_or(0);
    let nodes = counted(pool.scenario.members().len(), "node");
    let (value, note) = if worst == 0 {
        ("0 nodes".to_owned(), "Each process was restarted instantly.".to_owned())
    } else {
        (format!("{worst} of {nodes}"), "Stopped or leaving, and not yet restarted.".to_owned())
    };
    Answer { value, label: "down at the same time, at most".into(), note }
}

fn unseen(pool: &PoolSummary<'_>) -> Option<Answer> {
    let label = "live members missing from the average member list, at worst";
    let (value, note) = spread(&pool.quantiles(MEMBERS_MISSING)?, 1, "", "runs");
    Some(Answer::new(value.trim_end_matches(".0"), label, note))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_few_milliseconds_are_not_rounded_to_zero() {
        let shown = |time| timed(&Quantiles::of([Some(time)]), String::new(), "").value;
        assert_eq!([0.003, 0.0, 8.981].map(shown), ["0.003 s", "0.00 s", "8.98 s"]);
    }
}
