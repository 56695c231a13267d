//! What one run measured. Plain data: `run` fills it, expectations and reports read it.

pub mod impact;
mod latencies;
mod requests;
mod route;
pub mod servers;
mod writes;

use std::collections::BTreeMap;

use serde::Serialize;
use uwasa_sim_scenario::{Nanos, NodeIndex, Scenario};

use super::history::Document;
use super::mass_failures::MassFailures;
use super::statistic::Sample;
use super::traffic::Traffic;
use crate::check::oracle::Scalars;
use crate::check::{Excuses, RareStates};

pub use crate::check::oracle::measurements::{
    Aftermath, ClusterSize, Coalescing, ConvergencePoint, CoordinateErrors, CoordinateSample,
    Departure, EventSpread, FalseFailure, Membership, Progress, QuerySpread, Replies, Side, Split,
    SplitHistory, SplitPoint,
};
pub use crate::check::{Invariant, Standing, Violation};
pub use crate::totals::Totals;
pub use latencies::{Interval, Latencies};
pub use requests::Requests;
pub use route::Route;
pub use writes::Writes;

/// What one seed measured in one datacenter, or in the WAN pool.
#[derive(Clone, Debug, Default)]
pub struct SeedResult {
    /// The seed.
    pub seed: u64,
    /// Running 64-bit xxh3 over every effect of every node in order: equal exactly when two runs did the same.
    pub trace_hash: u64,
    /// Engine and protocol totals.
    pub totals: Totals,
    /// One entry per sent user event, in order of sending.
    pub events: Vec<EventSpread>,
    /// One entry per query of the workload that was sent, in order of sending.
    pub queries: Vec<QuerySpread>,
    /// One entry per crash or leave of a node.
    pub departures: Vec<Departure>,
    /// Share of (observer, subject) pairs of live nodes that see each other alive, over time.
    pub convergence: Vec<ConvergencePoint>,
    /// First time at which every live node saw exactly the live nodes and it stayed so until the next fault; `None`: never.
    pub converged_at: Option<Nanos>,
    /// Declared dead although up and reachable.
    pub false_failures: Vec<FalseFailure>,
    /// Errors of the network coordinates over time; empty if they are off or the run is too short for them.
    pub coordinates: Vec<CoordinateSample>,
    /// Mean bytes sent per live node in each bucket (datagrams and streams, wire payload without IP and UDP/TCP headers).
    pub bytes_per_node: Vec<f64>,
    /// Verdict for each expectation, in order of the scenario.
    pub verdicts: Vec<Verdict>,
    /// The value that each `figure` expectation has judged, by its position.
    pub bounded: BTreeMap<usize, Sample>,
    /// What the groups in `Servers::remote` saw; empty without other datacenters.
    pub routes: Vec<Route>,
    /// Verdict for each invariant; empty if nobody checked them.
    pub invariants: Vec<Invariant>,
    /// Observations worth a sentence in the summary (wrong address announced, and the like).
    pub notes: Vec<String>,
    /// Those of a WAN pool include its datacenters.
    pub excuses: Excuses,
    /// `None` without servers. Those of a WAN pool are those of its datacenters.
    pub rare: Option<RareStates>,
    pub scalars: Scalars,
    /// The restarts that this seed has drawn; `None`: they are those of the scenario.
    pub restarts: Option<Vec<(NodeIndex, Nanos)>>,
    pub mass_failures: MassFailures,
    pub recovery: Aftermath,
    pub membership: Membership,
    /// `None` without servers.
    pub writes: Option<Writes>,
    /// `None` without servers.
    pub traffic: Option<Traffic>,
    /// `None` unless it was recorded.
    pub history: Option<Document>,
}

impl SeedResult {
    /// Keeps what a summary must know of the faults that this seed has drawn.
    pub fn note_faults(&mut self, drawn: &Scenario) {
        self.scalars.last_fault = drawn.last_fault();
        self.restarts = drawn.is_drawn().then(|| drawn.restarts());
        self.notes.extend(drawn.draw_note().map(String::from));
    }
}

/// Verdict on one expectation.
#[derive(Clone, Debug, Serialize, PartialEq, Eq)]
pub struct Verdict {
    /// Whether it held in this seed.
    pub held: bool,
    /// What was measured, in words with units: `97 of 97 nodes after 0.612 s`.
    pub measured: String,
    /// When the needed share was reached: after sending (`event_coverage`, `query`), after the crash or leave
    /// (`detected`), after the start of the run (all others). `None`: never, or there is no such moment. Of several events or
    /// departures, that of the slowest.
    #[serde(rename = "at_s", serialize_with = "in_seconds")]
    pub at: Option<Nanos>,
}

fn in_seconds<S: serde::Serializer>(
    value: &Option<Nanos>,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    value.map(uwasa_sim_base::seconds).serialize(serializer)
}
