//! Studies over many runs: sweeps, comparisons, tuning, published experiments and audits.

pub(crate) mod audit;
pub mod compare;
pub mod papers;
pub mod sweep;
pub(crate) mod tune;
