//! Computes every row of the table of figures from one run. All outputs only select and format these values.

use std::collections::BTreeSet;

use uwasa_core::collections::{CollectTree as _, Order as _};
use uwasa_sim_base::{PPM, count, reached, seconds};
pub use uwasa_sim_scenario::figures::*;
use uwasa_sim_scenario::{Measure, Nanos, P99, Scenario, Start};

use super::cut_events::{Fate, cut_events, fates};
use super::metrics::impact::{Impact, Zone};
use super::metrics::{
    Departure, EventSpread, Progress, QuerySpread, Replies, Requests, Route, SeedResult, Split,
    Standing,
};
use super::query_names::{Share, query_names};
use super::statistic::Sample;
use super::values::{Part, Values};
use crate::observer::Protocol;

/// An event that is sent so shortly before a repair need not arrive before it.
const GRACE: Nanos = 2_000_000_000;

/// The figures of one pool in one run.
pub fn measure(pool: &Scenario, run: &SeedResult) -> Values {
    let mut parts = Vec::from_iter(run.events.iter().map(of_event));
    for it in query_names(std::slice::from_ref(run)) {
        let cells = [(ACKS, it.acks), (RESPONSES, it.responses)]
            .map(|(metric, it)| (metric, known(it.percent())));
        parts.push(Part::new(Subject::Query(it.name.into()), &cells));
    }
    parts.extend(run.departures.iter().map(of_departure));
    let mut own = Part::new(Subject::Pool, &[]);
    for add in [add_membership, add_traffic, add_ending, add_splits, add_work] {
        add(&mut own, pool, run);
    }
    own.cells.order_by_key(|(metric, _)| all().position(|it| it == *metric));
    parts.push(own);
    for it in &run.recovery.cluster_size {
        let at = Subject::Moment(format!("{}s", seconds(it.at)));
        parts.push(Part::new(at, &[(MEMBERS_SEEN, it.seen_median.into())]));
    }
    if let Some(writes) = &run.writes {
        let zones = writes.impact.zones.iter().filter(|it| !it.measures.is_empty());
        parts.extend(zones.map(|it| of_zone(it, &writes.impact)));
        parts.extend(
            writes.again.iter().map(|it| Part::new(Subject::Pool, &[(FAILOVER, time(*it))])),
        );
        parts.extend(Measure::ALL.iter().filter_map(|it| of_requests(*it, &writes.impact)));
    }
    add_sides(&mut parts, pool, run);
    parts.extend(route_names(pool).into_iter().zip(&run.routes).map(of_route));
    Values(parts)
}

fn time(nanos: Option<Nanos>) -> Sample {
    nanos.map(seconds).into()
}

/// A figure that does not apply without a value.
fn known(value: Option<f64>) -> Sample {
    value.map_or(Sample::Absent, Sample::Is)
}

fn of_event(it: &EventSpread) -> Part {
    let until = |delays: &[Nanos], permille| time(reached(delays, it.audience, permille));
    let times = [(EVENT_T50, 500), (EVENT_T95, 950), (EVENT_T99, 990), (EVENT_T100, 1_000)];
    let times = times.map(|(metric, permille)| (metric, until(&it.delays, permille)));
    let mut part = Part::new(Subject::Event(it.name.clone()), &times);
    part.add(EVENT_PACKETS, it.packets_per_node);
    // Real agents do not show when they have a coalesced event.
    let received = it.coalescing.as_ref().map(|it| it.received.as_ref());
    part.add_some(
        EVENT_RECEIVED,
        received.map(|it| it.map_or(Sample::Absent, |it| until(it, 1_000))),
    );
    part
}

fn of_departure(it: &Departure) -> Part {
    // If no node listed the host any more, all knew at once.
    let until = |permille| {
        time(reached(&it.delays, it.observers, permille).or((it.observers == 0).then_some(0)))
    };
    let (subject, suspected) = match it.kind {
        "crash" => (Subject::Crash, time(it.first_suspicion)),
        _ => (Subject::Leave, Sample::Absent),
    };
    let cells = [
        (FIRST_SUSPICION, suspected),
        (KNOWN_FIRST, until(0)),
        (KNOWN_T50, until(500)),
        (KNOWN_T100, until(1_000)),
    ];
    Part { host: it.node.clone(), ..Part::new(subject, &cells) }
}

fn add_membership(own: &mut Part, pool: &Scenario, run: &SeedResult) {
    let (it, totals) = (&run.membership, &run.totals);
    let subjects: BTreeSet<_> = run.false_failures.iter().map(|it| &it.subject).collect_tree();
    let (reachable, paused) =
        (run.false_failures.len() as u64, it.paused_verdicts.values().sum::<u64>());
    own.add(FALSE_FAILED, subjects.len());
    own.add(FALSE_FAILURES, reachable);
    own.add(BY_HEALTHY, run.recovery.false_failures_told_by(false));
    own.add(BY_DEGRADED, run.recovery.false_failures_told_by(true));
    own.add(PAUSED_VERDICTS, paused);
    own.add_some(LATE_VERDICTS, it.splits.as_ref().map(|_| it.late_verdicts));
    own.add(WRONG_VERDICTS, it.late_verdicts + reachable + paused);
    own.add(ACCUSED, it.accused.len());
    own.add(FLAPS, it.flaps);
    own.add(MEMBER_EVENTS, it.member_events as f64 / count(pool.members().len()));
    own.add_some(MEMBERS_MISSING, most_missing(pool, run));
    own.add_some(OWN_NOTICE, run.mass_failures.first_at.map(seconds));
    own.add(FAILED_LISTED, run.scalars.failed_listed);
    own.add(PROBES_FAILED, totals.probes_failed);
    own.add(SUSPICIONS, totals.suspicions);
    own.add(REFUTATIONS, totals.refutations);
    let errors = run.coordinates.last().map(|it| it.own);
    own.add(RTT_ERROR, known(errors.map(|it| 100.0 * it.p50)));
    own.add_some(RTT_ERROR_P95, errors.map(|it| 100.0 * it.p95));
}

/// How many running members the average list lacked in the worst moment from the first fault on.
fn most_missing(pool: &Scenario, run: &SeedResult) -> Option<f64> {
    let first = pool.faults.iter().map(|fault| fault.at).min()?;
    // A seed that draws its own faults may have its first one earlier.
    let first =
        run.converged_at.filter(|_| pool.draws_per_seed()).map_or(first, |it| it.min(first));
    let after = run.convergence.iter().filter(|it| it.at >= first);
    run.convergence.first().map(|_| after.map(|it| it.unlisted()).fold(0.0, f64::max))
}

fn add_traffic(own: &mut Part, pool: &Scenario, run: &SeedResult) {
    let rate = |bytes: u64| bytes as f64 / seconds(pool.duration);
    let (bytes, buckets): (f64, _) = (run.bytes_per_node.iter().sum(), run.bytes_per_node.len());
    own.add(BYTES, bytes);
    own.add(
        BYTE_RATE,
        (buckets > 0).then(|| bytes / (count(buckets) * seconds(pool.series_bucket))),
    );
    own.add(DATAGRAMS, run.totals.datagrams_sent);
    let node_seconds = count(pool.members().len()) * seconds(pool.duration);
    own.add(DATAGRAM_RATE, run.totals.datagrams_sent as f64 / node_seconds);
    own.add(DEEPEST_QUEUE, run.totals.deepest_queue);
    own.add_some(
        CROSS_ZONE_RATE,
        (pool.network.regions.len() > 1).then(|| rate(run.scalars.cross_zone_bytes)),
    );
    let Some(traffic) = &run.traffic else { return };
    own.add(GOSSIP_RATE, rate(traffic.bytes(Protocol::Gossip)));
    own.add(RAFT_RATE, rate(traffic.bytes(Protocol::Raft)));
    own.add(RPC_RATE, rate(traffic.bytes(Protocol::Rpc)));
    own.add_some(WAN_RATE, traffic.wan.map(rate));
    own.add_some(BUSIEST_SERVER, traffic.busiest_server().map(rate));
    own.add(SERVER_PEAK, traffic.server_peak());
}

fn add_ending(own: &mut Part, pool: &Scenario, run: &SeedResult) {
    let last_fault = if pool.draws_per_seed() { run.scalars.last_fault } else { pool.last_fault() };
    let recovery = last_fault.map_or(Sample::Absent, |_| time(run.recovery.whole_again));
    let is_cold = matches!(pool.start, Start::Cold { .. }) && !pool.is_wan;
    own.add_some(FORMED_AT, is_cold.then(|| time(run.scalars.formed_at)));
    own.add(CONVERGED_AT, time(run.converged_at));
    own.add(LAST_FAULT, known(last_fault.map(seconds)));
    own.add(RECOVERY, recovery);
    let exact_since = run.scalars.exact_since;
    let arrived = pool.arrivals.values().max().filter(|_| pool.fault_kinds().next().is_none());
    own.add_some(
        ARRIVALS_LISTED,
        arrived.map(|at| time(exact_since.map(|it| it.saturating_sub(*at)))),
    );
    let is_exact = exact_since.is_some();
    let is_split = splits(run).last().is_some_and(|it| {
        it.has_sides && (!is_repaired(it, pool) || it.progress.merged.is_none() && !is_exact)
    });
    own.add(ENDED_SPLIT, usize::from(is_split));
    own.add(ENDED_CONVERGED, usize::from(is_exact && !is_split && recovery != Sample::Never));
    own.add(HELD, usize::from(run.verdicts.iter().all(|it| it.held)));
    own.add(BROKEN, run.invariants.iter().filter(|it| it.standing == Standing::Fail).count());
}

fn add_splits(own: &mut Part, pool: &Scenario, run: &SeedResult) {
    let all = splits(run);
    let Some(first) = all.first() else { return };
    own.add(SPLIT_BEGAN, seconds(first.at));
    own.add(SPLIT_DETECTED, slowest_detection(run, |it| it.progress.detected));
    own.add(SPLIT_MOSTLY_DETECTED, slowest_detection(run, |it| it.mostly_detected));
    own.add(UNDETECTED, all.iter().filter(|it| it.progress.detected.is_none()).count());
    own.add_some(
        SPLIT_NOTICED,
        all.iter().filter_map(|it| it.progress.noticed_percent()).reduce(f64::min),
    );
    own.add(OWN_SIDE, all.iter().map(|it| it.progress.dropped).sum::<usize>());
    let repaired = all.iter().filter(|it| is_repaired(it, pool));
    let Some(last) = repaired.clone().next_back() else { return };
    own.add(SPLIT_HEALED, time(last.healed));
    own.add(SPLIT_MERGED, slowest_merge(pool, run));
    own.add(UNMERGED, repaired.filter(|it| it.progress.merged.is_none()).count());
}

/// A part for each split, and for each event that was sent during a cut. Each is followed by the same for its sides.
fn add_sides(parts: &mut Vec<Part>, pool: &Scenario, run: &SeedResult) {
    let all = || Subject::Side(ALL_SIDES.into());
    for split in splits(run) {
        // A side that has crashed cannot notice anything.
        let is_noticeable = split.has_sides || split.progress.detected.is_some();
        let of = |subject, it: &Progress| {
            let mut part = Part::new(subject, &[(SIDE_VERDICTS, it.dropped.into())]);
            part.add_some(SIDE_DETECTED, is_noticeable.then(|| time(it.detected)));
            part.add_some(SIDE_NOTICED, it.noticed_percent().filter(|_| is_noticeable));
            part.add_some(SIDE_MERGED, is_repaired(split, pool).then(|| time(it.merged)));
            part
        };
        let mut whole = of(all(), &split.progress);
        whole.add_some(SIDE_MOSTLY_DETECTED, is_noticeable.then(|| time(split.mostly_detected)));
        parts.push(whole);
        let sides = split.ranked_sides().into_iter().enumerate();
        parts.extend(sides.map(|(rank, it)| of(Subject::side(rank), &it.progress)));
    }
    for it in cut_events(run) {
        let sent = it.event.sent_at;
        let is_late = it.repair.is_some_and(|at| it.time > Some(GRACE.max(at - sent)));
        let cells = [(SIDE_DELIVERED, time(it.time)), (SIDE_LATE, usize::from(is_late).into())];
        let split =
            splits(run).iter().rfind(|it| it.at <= sent && it.healed.is_none_or(|end| sent < end));
        let rank = split.zip(it.sender).and_then(|(split, sender)| {
            split.ranked_sides().iter().position(|side| side.hosts.contains(sender))
        });
        let subjects = [all()].into_iter().chain(rank.map(Subject::side));
        parts.extend(subjects.map(|it| Part::new(it, &cells)));
    }
}

/// The figures of all events, queries and requests together.
fn add_work(own: &mut Part, pool: &Scenario, run: &SeedResult) {
    let replied = |kind: fn(&QuerySpread) -> Option<&Replies>| {
        Share::of(&mut run.queries.iter().filter_map(kind)).percent()
    };
    own.add_some(QUERY_ACKS, replied(|it| it.acks.as_ref()));
    own.add_some(QUERY_RESPONSES, replied(|it| it.responses.as_ref()));
    let (fates, during_cuts) = (fates(pool, run), cut_events(run));
    for (metric, fate) in [
        (EVENTS_LOST, Fate::Lost),
        (EVENTS_HELD_BACK, Fate::HeldBack),
        (EVENTS_TRAVELLING, Fate::Travelling),
    ] {
        own.add_some(metric, fates.first().map(|_| fates.iter().filter(|it| **it == fate).count()));
    }
    // One event that has missed a node to which it had a path makes the time "never".
    if let Some(slowest) =
        during_cuts.iter().map(|it| it.time).reduce(|one, other| Some(one?.max(other?)))
    {
        own.add(SPLIT_EVENTS, during_cuts.len());
        own.add(SPLIT_DELIVERED, time(slowest));
    }
    let Some(it) = &run.writes else { return };
    own.add(ENDED_WITH_LEADER, usize::from(it.has_leader));
    own.add(WITHOUT_LEADER, Sample::Is(seconds(it.without_leader)).unended_if(!it.has_leader));
    own.add(LEADERS, it.leaders);
    own.add(WRITES, it.acknowledged);
    own.add(READS, it.reads);
    own.add(UNANSWERED, it.unanswered);
}

fn of_zone(zone: &Zone, impact: &Impact) -> Part {
    let (mut part, mut unresolved) = (Part::new(Subject::Zone(zone.name.clone()), &[]), 0_u64);
    for (&measure, metric) in
        Measure::ALL.iter().zip(OF_CLIENTS).filter(|it| zone.measures.contains(it.0))
    {
        let reading = impact.reading(measure, Some(&zone.name), None);
        part.add(metric, reading.sample(measure));
        part.negligible.extend(reading.is_negligible.then_some(metric));
        unresolved += u64::from(reading.unresolved);
    }
    part.add(UNRESOLVED, unresolved);
    part.add_some(
        CLIENTS,
        zone.measures.contains(&Measure::ClientsAffected).then_some(zone.clients),
    );
    part
}

/// The requests of all zones that have this latency; `None`: there are none.
fn of_requests(measure: Measure, impact: &Impact) -> Option<Part> {
    let subject = Subject::Request(measure.request()?.into());
    let all = Requests::merged(impact.zones.iter().filter_map(|it| it.requests.get(&measure)));
    let mut part =
        Part::new(subject, &[(REQUESTS, all.count.into()), (REQUESTS_FAILED, all.failed.into())]);
    for (metric, ppm) in
        [(LATENCY_P50, 500_000), (LATENCY_P90, 900_000), (LATENCY_P99, P99), (LATENCY_MAX, PPM)]
    {
        part.add(metric, all.latency(measure, ppm).map(|micros| micros as f64 / 1e6));
    }
    (all.count > 0).then_some(part)
}

/// One for each group of the pool's clients that ask other datacenters.
fn route_names(pool: &Scenario) -> Vec<String> {
    let Some((plan, all)) = pool.servers().and_then(|it| Some((it, it.federation.as_ref()?)))
    else {
        return Vec::new();
    };
    let plain = Vec::from_iter(plan.remote.iter().map(|group| {
        let to = Vec::from_iter(group.datacenters.iter().map(|to| all.names[*to].as_str()));
        let verb = group.verb.label().to_lowercase().replace(' ', "_");
        format!("{}.{}.{verb}", all.names[all.index], to.join("+"))
    }));
    let numbered =
        |(at, name): (usize, &String)| match plain[..=at].iter().filter(|it| *it == name).count() {
            1 => name.clone(),
            nth => format!("{name}_{nth}"),
        };
    plain.iter().enumerate().map(numbered).collect()
}

/// The times of failures are zero if no request failed, so that every seed has a value to compare.
fn of_route((name, it): (String, &Route)) -> Part {
    // Clients that could never send a request have no failures and no outage, but they were not served either.
    let served = |sample| if it.requests > 0 { sample } else { Sample::Never };
    let recovery = it.recovery.or((!it.is_unresolved).then_some(0)).filter(|_| !it.never_recovered);
    let cells = [
        (ROUTE_REQUESTS, it.requests.into()),
        (ROUTE_FAILED, served(it.failed.into())),
        (ROUTE_ANSWER, time(it.slowest_answer)),
        (ROUTE_FAILURE, served(time(it.slowest_failure.or(Some(0))))),
        (ROUTE_OUTAGE, served(time(Some(it.outage)).unended_if(it.is_unresolved))),
        (ROUTE_RECOVERY, served(time(recovery))),
        (ROUTE_FAILED_SHARE, served((it.failed as f64 / it.requests as f64).into())),
    ];
    Part::new(Subject::Route(name), &cells)
}

fn splits(run: &SeedResult) -> &[Split] {
    run.membership.splits.as_ref().map_or(&[], |it| &it.splits)
}

/// Whether its network was repaired before the run ended.
pub fn is_repaired(split: &Split, pool: &Scenario) -> bool {
    split.has_sides && split.healed.is_some_and(|at| at < pool.duration)
}

/// `None` also if a split that was not detected is still open, or has lasted longer than that.
fn slowest_detection(run: &SeedResult, time: fn(&Split) -> Option<Nanos>) -> Option<f64> {
    let slowest = splits(run).iter().filter_map(time).max()?;
    let mut missed = splits(run).iter().filter(|it| time(it).is_none());
    missed.all(|it| it.healed.is_some_and(|at| at - it.at <= slowest)).then(|| seconds(slowest))
}

/// `None` also if sides have stayed apart to the end, or for longer than that until the next split.
fn slowest_merge(pool: &Scenario, run: &SeedResult) -> Option<f64> {
    let slowest = splits(run).iter().filter_map(|it| it.progress.merged).max()?;
    let nexts = splits(run).iter().skip(1).map(|it| it.at).chain([Nanos::MAX]);
    let mut missed = splits(run)
        .iter()
        .zip(nexts)
        .filter(|(it, _)| is_repaired(it, pool) && it.progress.merged.is_none());
    missed
        .all(|(it, next)| it.healed.is_some_and(|at| next - at <= slowest))
        .then(|| seconds(slowest))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_without_a_cut_does_not_make_the_recovery_never() {
        let recovery = |is_unresolved| {
            let route = Route { requests: 9, failed: 1, is_unresolved, ..Route::default() };
            of_route((String::new(), &route)).sample(ROUTE_RECOVERY)
        };
        assert_eq!([false, true].map(recovery), [Sample::Is(0.0), Sample::Never]);
    }
}
