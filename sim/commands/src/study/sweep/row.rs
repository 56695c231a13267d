//! What a sweep stores of one run: a line of JSON. Times are in seconds, and `null` means never.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;
use uwasa_sim_base::{count, reached, seconds};
use uwasa_sim_engine::check::Standing;
use uwasa_sim_engine::results::Run;
use uwasa_sim_engine::results::metric_table::{
    BY_DEGRADED, BY_HEALTHY, BYTE_RATE, CONVERGED_AT, DATAGRAMS, FALSE_FAILED, FALSE_FAILURES,
    LAST_FAULT, Metric, PROBES_FAILED, RECOVERY, REFUTATIONS, SUSPICIONS, Values, walk,
};
use uwasa_sim_engine::results::metrics::{self, ClusterSize, Departure, EventSpread, SeedResult};
use uwasa_sim_engine::results::query_names::{QueryName, query_names};
use uwasa_sim_scenario::{Scenario, Spec};

use super::clients::{ClientRow, RouteRow};
use super::convergence::Curve;
use super::expectations::Expectation;

/// The metrics that every release has stored.
pub(crate) const REQUIRED: [&Metric; 8] = [
    FALSE_FAILED,
    FALSE_FAILURES,
    BYTE_RATE,
    DATAGRAMS,
    CONVERGED_AT,
    PROBES_FAILED,
    SUSPICIONS,
    REFUTATIONS,
];

/// A line of `results.jsonl`.
#[derive(Serialize, Deserialize)]
pub(crate) struct Line {
    /// The index of the point times the number of seeds, plus the index of the seed.
    pub(crate) unit: usize,
    pub(crate) point: BTreeMap<String, Value>,
    pub(crate) seed: u64,
    #[serde(flatten)]
    pub(crate) run: RunRow,
    /// Rows of releases up to 0.2.0 have none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) curves: Vec<Curve>,
}

impl Line {
    /// Whether a datacenter sent an event.
    pub(super) fn has_events(&self) -> bool {
        let mut pools = self.run.datacenters.iter().map(|it| &it.pool);
        match pools.len() {
            0 => !self.run.root.events.is_empty(),
            _ => pools.any(|it| !it.events.is_empty()),
        }
    }
}

/// The figures of a [`Run`].
#[derive(Serialize, Deserialize)]
pub(crate) struct RunRow {
    /// The only datacenter, or the WAN pool with the trace hash, the verdicts and the invariants of the whole run.
    #[serde(flatten)]
    pub(crate) root: PoolRow,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) datacenters: Vec<DatacenterRow>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) routes: Vec<RouteRow>,
    /// One for each of the root's verdicts. Rows of releases up to 0.1.6 have none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) expectations: Vec<Expectation>,
    /// Only rows of 0.1.7 have it. It says that all seeds shared the faults which the scenario left to chance.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) warning: Option<String>,
}

#[derive(Serialize, Deserialize)]
pub(super) struct DatacenterRow {
    pub(super) name: String,
    #[serde(flatten)]
    pub(super) pool: PoolRow,
}

/// The figures of a [`SeedResult`]. Rows of older sweeps lack some metrics and the optional fields.
#[derive(Serialize, Deserialize)]
pub(crate) struct PoolRow {
    pub(crate) config_hash: String,
    pub(crate) trace_hash: String,
    pub(crate) nodes: usize,
    pub(crate) duration_s: f64,
    /// Whether every expectation held.
    pub(crate) held: bool,
    pub(crate) verdicts: Vec<Verdict>,
    pub(crate) invariants: Vec<Invariant>,
    pub(crate) events: Vec<Event>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) queries: Vec<QueryRow>,
    pub(crate) departures: Vec<Gone>,
    #[serde(flatten)]
    pub(crate) values: Values,
    pub(crate) cluster_size: Option<Sizes>,
    #[serde(flatten)]
    pub(crate) clients: Option<ClientRow>,
}

/// The replies to all queries of one name, in percent of those that were owed; `None`: none were.
#[derive(Serialize, Deserialize)]
pub(crate) struct QueryRow {
    pub(super) name: String,
    pub(super) acks: Option<f64>,
    pub(super) responses: Option<f64>,
}

impl RunRow {
    pub(crate) fn of(spec: &Spec, run: Run) -> Self {
        let pools = spec.datacenters.iter().zip(&run.datacenters).filter(|_| spec.wan.is_some());
        let rows = pools
            .map(|(it, run)| DatacenterRow { name: it.name.clone(), pool: PoolRow::of(it, run) });
        let root = PoolRow::of(spec.root(), run.root());
        let (datacenters, routes) = (rows.collect(), RouteRow::all(spec, &run));
        let expectations = Expectation::all(spec, run);
        Self { root, datacenters, routes, expectations, warning: None }
    }

    /// Whether each kind of request succeeded at least once, in every datacenter and on every route; `None`: there are no clients.
    pub(crate) fn is_answered(&self) -> Option<bool> {
        let pools = self.datacenters.iter().map(|it| &it.pool).chain([&self.root]);
        let local = pools.filter_map(|it| it.clients.as_ref()?.is_answered());
        let remote = self.routes.iter().map(|it| it.failed < it.requests);
        local.chain(remote).reduce(|one, other| one && other)
    }
}

impl PoolRow {
    pub(crate) fn of(pool: &Scenario, run: &SeedResult) -> Self {
        let verdict = |it: &metrics::Verdict| Verdict { held: it.held, at_s: it.at.map(seconds) };
        let layout = [&REQUIRED[..], &[BY_HEALTHY, BY_DEGRADED, LAST_FAULT, RECOVERY]].concat();
        Self {
            config_hash: format!("{:016x}", pool.config_hash),
            trace_hash: format!("{:016x}", run.trace_hash),
            nodes: pool.members().len(),
            duration_s: seconds(pool.duration),
            held: run.verdicts.iter().all(|verdict| verdict.held),
            verdicts: run.verdicts.iter().map(verdict).collect(),
            invariants: run.invariants.iter().map(invariant).collect(),
            events: run.events.iter().map(event).collect(),
            queries: query_names(std::slice::from_ref(run)).iter().map(query).collect(),
            departures: run.departures.iter().map(gone).collect(),
            values: Values::of(pool, run).select(&walk(&layout)),
            cluster_size: Some(Sizes::of(&run.recovery.cluster_size)),
            clients: run.writes.as_ref().map(ClientRow::of),
        }
    }

    pub(crate) fn datagrams_per_node_second(&self) -> f64 {
        let node_seconds = (count(self.nodes) * self.duration_s).max(f64::MIN_POSITIVE);
        count(self.values.count(DATAGRAMS)) / node_seconds
    }

    /// The number of violated invariants.
    pub(crate) fn broken(&self) -> usize {
        self.invariants.iter().filter(|invariant| invariant.standing == "fail").count()
    }
}

/// Samples of the size of the cluster, a list for each figure.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Sizes {
    /// Time of the run.
    pub at_s: Vec<f64>,
    /// Members that live.
    pub living: Vec<u64>,
    /// The fewest that a living member sees, itself included.
    pub seen_least: Vec<u64>,
    /// The number that the median member sees.
    pub seen_median: Vec<u64>,
    /// The most that one sees.
    pub seen_most: Vec<u64>,
}

impl Sizes {
    pub(crate) fn of(samples: &[ClusterSize]) -> Self {
        let column =
            |pick: fn(&ClusterSize) -> u64| -> Vec<u64> { samples.iter().map(pick).collect() };
        Self {
            at_s: samples.iter().map(|it| seconds(it.at)).collect(),
            living: column(|it| it.living),
            seen_least: column(|it| it.seen_least),
            seen_median: column(|it| it.seen_median),
            seen_most: column(|it| it.seen_most),
        }
    }
}

/// Verdict on one expectation.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Verdict {
    /// Whether it held.
    pub held: bool,
    /// When the needed share was reached, where there is such a moment.
    pub at_s: Option<f64>,
}

/// Verdict on one invariant.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Invariant {
    /// Its name.
    pub name: String,
    /// `pass`, `fail` or `unknown`.
    pub standing: String,
}

/// How one user event spread: times after sending until this share of the nodes had it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Event {
    /// Its name.
    pub name: String,
    /// Half of the nodes.
    pub t50: Option<f64>,
    /// 95 %.
    pub t95: Option<f64>,
    /// 99 %.
    pub t99: Option<f64>,
    /// All.
    pub t100: Option<f64>,
    /// Datagrams per node while it spread.
    pub packets_per_node: f64,
}

/// How one crash or leave was detected: times after it happened.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Gone {
    /// The node that crashed or left.
    pub node: String,
    /// `crash` or `leave`.
    pub kind: String,
    /// First suspicion (crashes only).
    pub first_suspicion: Option<f64>,
    /// First observer that marked it.
    pub first: Option<f64>,
    /// Half of the observers.
    pub t50: Option<f64>,
    /// Every observer.
    pub t100: Option<f64>,
}

fn invariant(invariant: &uwasa_sim_engine::check::Invariant) -> Invariant {
    let standing = match invariant.standing {
        Standing::Pass => "pass",
        Standing::Fail => "fail",
        Standing::Unknown => "unknown",
    };
    Invariant { name: invariant.name.to_owned(), standing: standing.into() }
}

fn event(event: &EventSpread) -> Event {
    let until = |permille| reached(&event.delays, event.audience, permille).map(seconds);
    Event {
        name: event.name.clone(),
        t50: until(500),
        t95: until(950),
        t99: until(990),
        t100: until(1_000),
        packets_per_node: event.packets_per_node,
    }
}

fn query(it: &QueryName<'_>) -> QueryRow {
    QueryRow { name: it.name.into(), acks: it.acks.percent(), responses: it.responses.percent() }
}

fn gone(gone: &Departure) -> Gone {
    let until = |permille| reached(&gone.delays, gone.observers, permille).map(seconds);
    Gone {
        node: gone.node.clone(),
        kind: gone.kind.to_owned(),
        first_suspicion: gone.first_suspicion.map(seconds),
        first: gone.delays.first().copied().map(seconds),
        t50: until(500),
        t100: until(1_000),
    }
}
