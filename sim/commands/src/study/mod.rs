//! Studies over many runs: sweeps, comparisons, tuning, published experiments and audits.

pub(crate) mod audit;
pub(crate) mod compare;
pub(crate) mod papers;
pub(crate) mod sweep;
pub(crate) mod tune;
