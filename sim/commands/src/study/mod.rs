//! Studies over many runs: sweeps, comparisons and tuning.

pub mod compare;
pub mod sweep;
pub(crate) mod tune;
