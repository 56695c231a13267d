//! What a real run measures beyond a simulated one, and what it cannot measure.

use std::path::PathBuf;

use serde::Serialize;

/// Why an invariant is not checked in a real run.
pub const NEEDS_INSIDE: &str = "not checked, because a real program does not show its inside";

/// How one real run went, apart from what the scenario measures.
#[derive(Clone, Debug, Serialize)]
pub struct Conditions {
    pub seed: u64,
    /// The longest that a packet or a timer of the runner was late.
    pub lateness_s: f64,
    /// The CPU time of the router, as a share of one core.
    pub router_cpu: f64,
    /// Why this run has no verdict: the machine was too busy, or the check of the history gave up.
    pub inconclusive: Option<String>,
    /// The machine was too busy, so the times of this run say nothing about the programs.
    #[serde(skip)]
    pub is_busy: bool,
    /// The agents that have exited although the scenario did not ask for it, or have crashed while they shut down.
    pub exits: Vec<String>,
    /// `None`: no client has used a key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub history: Option<CheckedHistory>,
}

/// The calls that the clients of a real run have made on keys.
#[derive(Clone, Debug, Serialize)]
pub struct CheckedHistory {
    pub file: PathBuf,
    pub calls: usize,
    /// How long the check of linearizability took.
    pub check_s: f64,
    /// The first violation of linearizability.
    pub anomaly: Option<Anomaly>,
}

/// A few calls on one key that no order explains.
#[derive(Clone, Debug, Serialize)]
pub struct Anomaly {
    pub key: String,
    pub explanation: String,
    /// In the order of their starts.
    pub calls: Vec<AnomalousCall>,
}

/// One call of an [`Anomaly`].
#[derive(Clone, Debug, Serialize)]
pub struct AnomalousCall {
    /// The host of its client.
    pub host: String,
    /// For example, `compare-and-set 4 to 7`.
    pub call: String,
    /// `done`, `refused` or `unknown`.
    pub outcome: &'static str,
    pub began_s: f64,
    /// `None`: the outcome is unknown, so the call may take effect at any later time.
    pub ended_s: Option<f64>,
}
