//! The client metrics of a run with servers.

use uwasa_sim_scenario::Nanos;

use super::Latencies;
use super::impact::Impact;
use super::servers::ServerHistory;

/// What one run with servers measured about them and their clients.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Writes {
    /// Writes that were acknowledged.
    pub acknowledged: u64,
    /// Reads that were answered.
    pub reads: u64,
    /// Requests that got no answer in time.
    pub unanswered: u64,
    /// Terms that had a leader.
    pub leaders: u64,
    /// How long no leader had a quorum, and whether one has at the end.
    pub without_leader: Nanos,
    pub has_leader: bool,
    /// After each loss of a leader, how long it took until a write was acknowledged again. `None`: until the end of the run
    /// none was.
    pub again: Vec<Option<Nanos>>,
    /// What the clients in each zone experienced.
    pub impact: Impact,
    pub latencies: Latencies,
    /// The history of its servers, if one was recorded.
    pub history: Option<ServerHistory>,
}
