//! What a run measured: metrics, history, expectations, and the verdict over all seeds.

pub(crate) mod analytic;
pub(crate) mod availability;
pub(crate) mod expect;
pub(crate) mod failover;
pub(crate) mod history;
pub(crate) mod metric_table;
pub(crate) mod metrics;
pub(crate) mod notes;
pub(crate) mod outcome;
pub(crate) mod routes;
mod run;
mod summary;
pub(crate) mod tally;
pub(crate) mod traffic;

pub(crate) use run::PoolRun;
pub use run::Run;
pub(crate) use summary::{PoolSummary, Summary};
