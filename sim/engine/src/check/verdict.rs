//! What became of an invariant in one run.

use serde::Serialize;
use uwasa_sim_scenario::Nanos;

/// Whether an invariant held in one run.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Standing {
    /// It was put to the test and held.
    Pass,
    /// It was broken.
    Fail,
    /// Nothing in the run put it to the test.
    Unknown,
}

/// One break of an invariant.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct Violation {
    /// The virtual time.
    pub at: Nanos,
    /// What happened, in words with the names of the nodes.
    pub text: String,
}

/// What became of one invariant in one run.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct Invariant {
    /// Its name: `incarnation`.
    pub name: &'static str,
    /// Whether it held.
    pub standing: Standing,
    /// How often it was put to the test.
    pub exercised: u64,
    /// How often it was broken.
    pub violations: u64,
    /// The first break.
    pub first: Option<Violation>,
}
