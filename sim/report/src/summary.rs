//! `summary.json`: every figure of one datacenter, over all seeds and for each.

use serde::{Serialize, Serializer};
use uwasa_sim_base::{count, reached, seconds};
use uwasa_sim_engine::check::sample_len;
use uwasa_sim_engine::results::analytic;
use uwasa_sim_engine::results::metric_table::{
    self, EVENT_PACKETS, EVENT_RECEIVED, EVENT_T50, EVENT_T95, EVENT_T99, EVENT_T100, FAILOVER,
    FIRST_SUSPICION, KNOWN_FIRST, KNOWN_T50, KNOWN_T100, Kind, LAST_FAULT, LATENCY_MAX,
    LATENCY_P50, LATENCY_P90, LATENCY_P99, OF_CLIENTS, REQUESTS, REQUESTS_FAILED, VERDICT,
};
use uwasa_sim_engine::results::metrics::impact::{self, Impact, LostLock};
use uwasa_sim_engine::results::metrics::{
    CoordinateSample, Departure, EventSpread, Membership, QuerySpread, Replies, SeedResult, Totals,
};
use uwasa_sim_engine::results::statistic::{Quantiles, Sample};
use uwasa_sim_engine::results::values::Part;
use uwasa_sim_scenario::Scenario;
use uwasa_sim_summary::{Occurrence, PoolSummary};

use super::Configuration;
use super::client_tables::request_measure;
use super::facts::{Facts, places, portable};
use super::servers::time;

/// Version of the file's layout: raised whenever a reader of an older one would misread it. What only some runs have,
/// `coordinates` and `queries`, is left out of the others.
pub const SCHEMA: u32 = 1;
/// Most false failures listed per seed; the count is complete.
const LISTED: usize = 20;

/// A JSON object with its keys in the given order; `json!` would sort them. `key [if condition]: value` is optional.
macro_rules! object {
    ($($(#[$serde:meta])? $key:ident $([if $condition:expr])?: $value:expr,)*) => {{
        #[allow(non_camel_case_types, reason = "each key also names the type of its value")]
        mod fields {
            #[derive(serde::Serialize)]
            pub(super) struct Object<$($key),*> {
                $($(#[$serde])? #[serde(skip_serializing_if = "Option::is_none")] pub(super) $key: Option<$key>,)*
            }
        }
        fields::Object { $($key: Some($value) $(.filter(|_| $condition))?,)* }
    }};
}

/// The text of `summary.json`.
pub(super) fn text(
    pool: &PoolSummary<'_>,
    configuration: &Configuration,
) -> serde_json::Result<String> {
    let PoolSummary { scenario, results, outcome, .. } = pool;
    let (facts, expects) = (Facts::new(scenario), outcome.expects.iter().zip(places(scenario)));
    let sample = sample_len(scenario).filter(|_| !outcome.invariants.is_empty());
    let summary = object! {
        schema: SCHEMA,
        scenario: object! {
            name: &scenario.name,
            title: &scenario.title,
            file: portable(scenario),
            config_hash: &outcome.config_hash,
            duration_s: seconds(scenario.duration),
            nodes: facts.nodes,
            loss: facts.loss,
            fanout: facts.fanout,
            gossip_interval_s: facts.gossip,
            probe_interval_s: facts.probe,
            timers: if facts.aligned { "aligned" } else { "random" },
        },
        configuration [if !configuration.is_empty()]: configuration,
        ended: pool.ending(),
        met: outcome.met,
        caveats [if !outcome.caveats.is_empty()]: &outcome.caveats,
        seeds: &outcome.seeds,
        expectations: Vec::from_iter(expects.enumerate().map(|(index, (it, place))| object! {
            place: place,
            expected: &it.expected,
            reason: &it.reason,
            met: it.met,
            held: it.held,
            seeds: it.seeds,
            seeds_ppm: it.seeds_ppm,
            measured: &it.measured,
            figures: &it.figures,
            misses: &it.misses,
            under_serf [if index < pool.serf_expects.len()]: under_serf(pool, index),
        })),
        invariants [if !outcome.invariants.is_empty()]: &outcome.invariants,
        checkers_off [if !outcome.invariants.is_empty()]: &pool.excuses,
        undecided [if !pool.undecided.is_empty()]: &pool.undecided,
        observers_sampled [if sample.is_some()]: sample,
        bytes_estimated [if scenario.bytes_note().is_some()]: true,
        over_seeds: over_seeds(pool),
        model: model(&facts),
        totals [if pool.real.is_none()]: total(results),
        real [if pool.real.is_some()]: &pool.real,
        notes: &outcome.notes,
        runs: Vec::from_iter((0..results.len()).map(|index| run(pool, index))),
    };
    Ok(serde_json::to_string_pretty(&summary)? + "\n")
}

/// The result of an expectation under Serf's rules, if the seeds ran under them too. `--json` prints it as well.
pub fn under_serf(pool: &PoolSummary<'_>, index: usize) -> Option<impl Serialize> {
    pool.serf_expects.get(index).map(|it| {
        object! {
            met: it.met,
            held: it.held,
            seeds: it.seeds,
            measured: &it.measured,
            figures: &it.figures,
            misses: &it.misses,
        }
    })
}

/// The figures over all seeds. `--json` prints them too.
pub fn over_seeds(pool: &PoolSummary<'_>) -> impl Serialize {
    let last_fault = pool.values.iter().filter_map(|it| it.get(LAST_FAULT)).reduce(f64::max);
    let last = |pick: fn(&CoordinateSample) -> Option<f64>| {
        Quantiles::of(pool.results.iter().map(|it| pick(it.coordinates.last()?)))
    };
    object! {
        events: Vec::from_iter(pool.occurrences(Kind::Event).iter().map(|it| object! {
            name: it.name,
            index: it.index,
            t50: it.over(EVENT_T50),
            t95: it.over(EVENT_T95),
            t99: it.over(EVENT_T99),
            t100: it.over(EVENT_T100),
            packets_per_node: it.over(EVENT_PACKETS),
            coalesced [if it.is_coalesced()]: true,
            received_t100 [if it.seeds[0].sample(EVENT_RECEIVED) != Sample::Absent]: it.over(EVENT_RECEIVED),
        })),
        departures: Vec::from_iter(pool.occurrences(Kind::Departure).iter().map(|it| object! {
            node: it.name,
            kind: it.kind,
            index: it.index,
            first_suspicion: it.over(FIRST_SUSPICION),
            first: it.over(KNOWN_FIRST),
            t50: it.over(KNOWN_T50),
            t100: it.over(KNOWN_T100),
        })),
        coordinates [if pool.results.iter().any(|it| !it.coordinates.is_empty())]: object! {
            error_p50: last(|it| Some(it.own.p50)),
            error_p95: last(|it| Some(it.own.p95)),
            cached_error_p50: last(|it| Some(it.cached?.p50)),
        },
        last_fault_s [if last_fault.is_some()]: last_fault,
        #[serde(flatten)]
        figures: Statistics(pool),
        writes_again_s [if pool.writes.is_some()]: pool.quantiles(FAILOVER).unwrap_or_default(),
        cluster_size: &pool.cluster_size,
        zones [if pool.writes.is_some()]: Vec::from_iter(pool.occurrences(Kind::Zone).into_iter().map(|it| object! {
            name: it.name,
            #[serde(flatten)]
            figures: ZoneStatistics(it),
        })),
        requests [if pool.writes.is_some()]: Vec::from_iter(pool.occurrences(Kind::Request).iter().map(|it| object! {
            measure: request_measure(it.name),
            count: it.total(REQUESTS),
            failed: it.total(REQUESTS_FAILED),
            p50_s: it.over(LATENCY_P50).max,
            p90_s: it.over(LATENCY_P90).max,
            p99_s: it.over(LATENCY_P99).max,
            max_s: it.over(LATENCY_MAX).max,
        })),
    }
}

/// The quantiles of the figures of a zone, by key.
struct ZoneStatistics<'a>(Occurrence<'a>);

impl Serialize for ZoneStatistics<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(OF_CLIENTS.iter().filter(|it| self.0.has(it)).map(|it| {
            let figure = object! {
                #[serde(flatten)]
                quantiles: self.0.over(it),
                unresolved: self.0.unresolved(it),
            };
            (it.json_key(), figure)
        }))
    }
}

/// The quantiles of the figures of the pool, by key.
struct Statistics<'a>(&'a PoolSummary<'a>);

impl Serialize for Statistics<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let all =
            metric_table::of_kind(Kind::Pool).filter(|it| !it.is(VERDICT) && *it != LAST_FAULT);
        serializer.collect_map(all.filter_map(|it| Some((it.json_key(), self.0.quantiles(it)?))))
    }
}

fn run(pool: &PoolSummary<'_>, index: usize) -> impl Serialize {
    let (result, values) = (&pool.results[index], &pool.values[index]);
    object! {
        seed: result.seed,
        trace_hash [if pool.real.is_none()]: format!("{:016x}", result.trace_hash),
        #[serde(flatten)]
        figures: values.parts(Kind::Pool).next(),
        #[serde(flatten)]
        writes: pool.writes.as_ref().and_then(|it| it.seeds.get(index)).map(|it| object! {
            writes_again_s: Vec::from_iter(it.again.iter().map(|time| time.map(seconds))),
            zones: zones(pool.scenario, &it.impact, &Vec::from_iter(values.parts(Kind::Zone))),
            requests: Vec::from_iter(values.parts(Kind::Request).map(|it| object! {
                measure: request_measure(it.subject.words().1),
                #[serde(flatten)]
                figures: it,
            })),
            locks_lost: locks(pool.scenario, &it.impact),
            lock_overlaps: super::overlaps::json(pool.scenario, &it.impact),
        }),
        false_failures_listed: Vec::from_iter(result.false_failures.iter().take(LISTED).map(|it| object! {
            at_s: seconds(it.at),
            observer: &it.observer,
            subject: &it.subject,
        })),
        events: Vec::from_iter(result.events.iter().zip(values.parts(Kind::Event)).enumerate().map(|(at, it)| {
            let Membership { reachable, held_back, .. } = &result.membership;
            event(it, reachable.get(at).and_then(Option::as_ref), held_back.get(at) == Some(&true))
        })),
        queries [if !result.queries.is_empty()]: Vec::from_iter(result.queries.iter().map(query)),
        departures: Vec::from_iter(result.departures.iter().zip(values.parts(Kind::Departure)).map(departure)),
        sides [if values.parts(Kind::Side).next().is_some()]: Vec::from_iter(values.parts(Kind::Side).map(|it| object! {
            name: it.subject.words().1,
            #[serde(flatten)]
            figures: it,
        })),
        coordinates [if !result.coordinates.is_empty()]: result.coordinates.last().map(rtt_errors),
        verdicts: &result.verdicts,
        notes: &result.notes,
        totals: &result.totals,
    }
}

/// What the formulas predict for one event in this cluster with every node up, in seconds.
fn model(facts: &Facts) -> Option<impl Serialize> {
    if !facts.gossips() || facts.nodes < 2 || facts.probe <= 0.0 {
        return None;
    }
    let nodes = count(facts.nodes);
    let (serf, push) = (facts.serf(nodes), facts.push(nodes));
    let probes = push.with_probes(facts.probe);
    let limit = analytic::transmit_limit(facts.retransmit_mult, u32::try_from(facts.nodes).ok()?);
    // A microsecond is far below anything a formula can promise, and keeps the numbers readable.
    let short = |value: f64| libm::round(value * 1e6) / 1e6;
    Some(object! {
        serf_simulator: [0.5, 0.95, 0.99].map(|p| short(serf.time_of(p))),
        random_phases: push.milestones().map(short),
        random_phases_with_probes: probes.milestones().map(short),
        transmit_limit: limit,
        expected_misses: short(analytic::expected_misses(nodes, limit, facts.loss)),
        push_pull_period_s: analytic::push_pull_period(facts.push_pull, nodes),
        detection_median_floor_s: short(facts.floor(nodes).time_of(0.5)),
    })
}

fn event<'a>(
    (event, figures): (&'a EventSpread, &'a Part),
    reachable: Option<&Replies>,
    is_held_back: bool,
) -> impl Serialize {
    object! {
        name: &event.name,
        from: &event.from,
        sent_at_s: seconds(event.sent_at),
        audience: event.audience,
        delivered: event.delays.len(),
        reachable [if reachable.is_some()]: reachable.map(|it| object! {
            audience: it.audience,
            delivered: it.delays.len(),
            t100_s: reached(&it.delays, it.audience, 1_000).map(seconds),
        }),
        held_back [if is_held_back]: true,
        by_push_pull: event.by_push_pull,
        #[serde(flatten)]
        figures: figures,
        coalesced [if event.coalescing.is_some()]: event.coalescing.as_ref().map(|it| object! {
            received_t100_s [if it.received.is_some()]: figures.sample(EVENT_RECEIVED).value(),
            replaced: it.replaced,
        }),
    }
}

fn query(query: &QuerySpread) -> impl Serialize {
    object! {
        name: &query.name,
        from: &query.from,
        sent_at_s: seconds(query.sent_at),
        ended_after_s: query.ended_after.map(seconds),
        refused: query.refused,
        acks: query.acks.as_ref().map(replies),
        answers: query.responses.as_ref().map(replies),
        duplicates: query.duplicates,
    }
}

fn replies(replies: &Replies) -> impl Serialize {
    let time = |permille| reached(&replies.delays, replies.audience, permille).map(seconds);
    object! {
        audience: replies.audience,
        came: replies.delays.len(),
        t50_s: time(500),
        t95_s: time(950),
        t100_s: time(1_000),
    }
}

fn rtt_errors(sample: &CoordinateSample) -> impl Serialize {
    object! {
        at_s: seconds(sample.at),
        pairs: sample.own.pairs,
        error_p50: sample.own.p50,
        error_p95: sample.own.p95,
        cached_pairs: sample.cached.map_or(0, |cached| cached.pairs),
        cached_error_p50: sample.cached.map(|cached| cached.p50),
        cached_error_p95: sample.cached.map(|cached| cached.p95),
    }
}

fn departure<'a>((departure, figures): (&'a Departure, &'a Part)) -> impl Serialize {
    object! {
        node: &departure.node,
        kind: departure.kind,
        at_s: seconds(departure.at),
        observers: departure.observers,
        marked: departure.delays.len(),
        #[serde(flatten)]
        figures: figures,
    }
}

/// The totals of all seeds together.
pub(super) fn total(results: &[SeedResult]) -> Totals {
    let mut sum = Totals::default();
    for result in results {
        sum.add(&result.totals);
    }
    sum
}

fn zones<'a>(
    scenario: &Scenario,
    impact: &Impact,
    parts: &[&'a Part],
) -> Vec<impl Serialize + use<'a>> {
    let host = |host| scenario.node_name(host).to_owned();
    let text = |text: &String| Some(text.clone()).filter(|text| !text.is_empty());
    let outage = |it: &impact::Outage| {
        object! {
            measure: it.measure,
            service: text(&it.service),
            from_s: time(it.from),
            until_s: time(it.until),
            unresolved: it.unresolved,
            clients: it.clients,
            longest_s: time(it.longest),
            host: host(it.host),
            instance: it.instance.map(host),
            error: text(&it.error),
        }
    };
    let zone = |((index, zone), figures): ((u16, &impact::Zone), &&'a Part)| {
        object! {
            name: zone.name.clone(),
            #[serde(flatten)]
            figures: *figures,
            outages: impact.outages.iter().filter(|it| it.zone == index).map(outage).collect::<Vec<_>>(),
        }
    };
    (0..)
        .zip(&impact.zones)
        .filter(|(_, zone)| !zone.measures.is_empty())
        .zip(parts)
        .map(zone)
        .collect()
}

fn locks(scenario: &Scenario, impact: &Impact) -> Vec<impl Serialize> {
    let lock = |it: &LostLock| {
        let (stopped, holder_cause) = it.stopped.clone().unzip();
        let (ended, session_cause) = it.session_ended.clone().unzip();
        object! {
            key: it.key.clone(),
            host: scenario.node_name(it.host).to_owned(),
            zone: impact.zone_name(it.zone).to_owned(),
            acquired_s: time(it.acquired),
            lost_s: time(it.at),
            why: it.why(),
            holder_stopped_s: stopped.map(time),
            holder_cause: holder_cause,
            session_ended_s: ended.map(time),
            session_cause: session_cause,
            next_holder: it.next.map(|(_, host)| scenario.node_name(host).to_owned()),
            handover_s: it.next.map(|_| time(it.handover)),
        }
    };
    impact.locks_lost.iter().map(lock).collect()
}
