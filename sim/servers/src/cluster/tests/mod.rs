//! Regression tests of the `consul` agent that a scenario file cannot express: they send single requests, look into replicas,
//! or need gossip to report a member at an exact moment.
#![allow(clippy::wildcard_enum_match_arm, reason = "a test looks at few variants")]

mod agents;
mod choices;
mod faults;
mod mistakes;
mod operations;
mod replicas;
mod returns;
mod routine;
pub(super) mod script;
mod sessions;
mod testbed;
mod watchers;

fn is_heavy() -> bool {
    std::env::var_os("UWASA_HEAVY").is_some()
}

/// The number of runs: one in `cargo test`, `full` in a campaign, and ten times that with `UWASA_HEAVY=1`.
fn runs(full: u64) -> u64 {
    if is_heavy() { 10 * full } else { uwasa_testkit::campaign::size(1, full) }
}
