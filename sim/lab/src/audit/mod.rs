//! Judges the gossip rules, `why` and `consul doctor` over random scenarios, against Serf's rules and against the true cause.

pub(crate) mod doctor;
mod draft;
mod mistakes;
pub(crate) mod pairs;
pub(crate) mod rules;
mod situations;
pub(crate) mod why;
