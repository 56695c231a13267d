//! What a run measured: metrics, history and expectations. `sim/summary` has the verdict over all seeds.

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
pub mod query_names;
pub mod real;
pub mod routes;
mod run;
pub mod statistic;
pub mod traffic;
pub mod values;
pub mod words;

pub use run::Run;
