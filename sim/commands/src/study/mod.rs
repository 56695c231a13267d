//! Studies over many runs: sweeps, comparisons, tuning, and the rehearsal of a cluster that a census has described.

pub(crate) mod census;
pub mod compare;
pub(crate) mod rehearsal;
mod scenario_text;
pub mod sweep;
pub(crate) mod tune;
