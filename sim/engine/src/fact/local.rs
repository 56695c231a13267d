//! What goes into the local state of an agent, and what comes of it.

use uwasa_consul_types::Item;
use uwasa_sim_base::Nanos;
use uwasa_sim_scenario::Edit;

use super::Health;

/// A step of an agent's services and checks. Checks are named by their ids.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum LocalStep {
    /// A process has loaded its files, whose checks begin with this status, at this Unix time.
    Started(Health, Nanos),
    /// It ends at this Unix time.
    Stopped(Nanos),
    /// Whether it handles input and timers on time: it is not paused, blocked or slow. At its start it does.
    Punctual(bool),
    /// The result of a run, or a report to a TTL check.
    Result(String, Health),
    /// A run waits for its timeout.
    Hangs(String),
    /// The agent takes a request; `false` ends a maintenance.
    Edited(Edit, bool),
    /// It answers the request that it took at this time.
    Answered(Edit, Nanos),
    /// It has this item now; `None`: no longer. A service counts as passing.
    Holds(Item, Option<Health>),
}

/// The id of check number `index` of a service, or of the node if `service` is empty.
pub fn check_id(service: &str, index: usize) -> String {
    let number = index + 1;
    if service.is_empty() {
        format!("node:{number}")
    } else {
        format!("service:{service}:{number}")
    }
}

/// The same for the maintenance check.
pub fn maintenance_id(service: &str) -> String {
    if service.is_empty() {
        "_node_maintenance".into()
    } else {
        format!("_service_maintenance:{service}")
    }
}
