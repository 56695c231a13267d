//! Judges the gossip rules and `why` over random scenarios, against Serf's rules and against the true cause.

mod draft;
mod mistakes;
pub(crate) mod pairs;
pub(crate) mod rules;
mod situations;
pub(crate) mod why;
