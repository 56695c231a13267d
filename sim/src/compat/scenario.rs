//! Released items of `scenario`.

use std::path::Path;

use uwasa_sim_scenario::{Scenario, ScenarioErrors, Spec};

pub const INVARIANTS: [&str; 18] = [
    "incarnation",
    "edges",
    "resurrection",
    "self_view",
    "profile",
    "lamport",
    "delivery",
    "query",
    "bounds",
    "causes",
    "leave",
    "tombstone",
    "ack_identity",
    "convergence",
    "detection",
    "dissemination",
    "calm",
    "drained",
];
pub const SERVER_INVARIANTS: [&str; 5] =
    ["one_leader", "acknowledged", "linearizable", "one_holder", "indexes"];
pub const CLUSTER_INVARIANTS: &[&str] =
    &["replicas_equal", "blocking_queries", "catalog_converges", "progress", "restarts"];
pub const ACL_INVARIANTS: &[&str] = &["revocation"];
pub const WAN_INVARIANTS: &[&str] =
    &["right_datacenter", "at_most_once", "fails_fast", "wan_recovers"];

pub fn load(file: &Path, sets: &[String]) -> Result<Scenario, ScenarioErrors> {
    parse(&crate::whole::WHOLE.library.read(file)?, file, sets)
}

pub fn parse(text: &str, file: &Path, sets: &[String]) -> Result<Scenario, ScenarioErrors> {
    Ok(Spec::parse(text, file, sets)?.root().scenario.clone())
}
