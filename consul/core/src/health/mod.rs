//! The health of services over time: what `consul health`, the gauges of services and the leader's log say.
//!
//! Every server observes its instances as it applies the log, and keeps their changes in memory. So that needs no Raft entry and no
//! file, and a server knows nothing from before its start.

mod counts;
mod past;
mod recorder;
mod report;
#[cfg(test)]
mod tests;
mod transition_log;

pub use counts::{ServiceCounts, count_instances};
pub(crate) use past::Past;
pub(crate) use recorder::{Recorder, Update};
pub use report::{Instance, Outage, Question, Report, Service};

pub use crate::store::Health;
