//! What a run measured: metrics, history, expectations, and the verdict over all seeds.

pub mod analytic;
pub(crate) mod availability;
pub mod cut_events;
pub mod expect;
pub mod failover;
pub mod figure_bounds;
pub mod history;
pub mod mass_failures;
pub(crate) mod member_lists;
pub mod metric_table;
pub mod metrics;
pub(crate) mod notes;
pub mod outcome;
pub mod query_names;
pub mod real;
pub mod routes;
mod run;
pub mod statistic;
mod summary;
pub(crate) mod traffic;

pub use run::Run;
pub use summary::{PoolSummary, Summary};
