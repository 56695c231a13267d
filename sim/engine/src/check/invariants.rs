//! The checkers of the gossip invariants. To add one, define it in the scenario's list of invariants, and name its checker here.

mod ack_identity;
mod bounds;
mod calm;
mod causes;
mod clusters_apart;
mod convergence;
mod delivery;
mod detection;
mod dissemination;
mod drained;
mod edges;
mod incarnation;
mod isolation;
mod lamport;
mod leave;
mod profile;
mod query;
mod resurrection;
mod self_view;
mod tombstone;

use uwasa_sim_scenario::Scenario;

use super::GossipChecker;

pub(super) fn checker(name: &str, scenario: &Scenario) -> Box<dyn GossipChecker> {
    match name {
        "incarnation" => Box::<incarnation::Checker>::default(),
        "edges" => Box::<edges::Checker>::default(),
        "resurrection" => Box::<resurrection::Checker>::default(),
        "self_view" => Box::<self_view::Checker>::default(),
        "profile" => Box::<profile::Checker>::default(),
        "lamport" => Box::new(lamport::Checker::new(scenario)),
        "delivery" => Box::new(delivery::Checker::new(scenario)),
        "query" => Box::<query::Checker>::default(),
        "bounds" => Box::new(bounds::Checker::new(scenario)),
        "causes" => Box::<causes::Checker>::default(),
        "leave" => Box::<leave::Checker>::default(),
        "tombstone" => Box::new(tombstone::Checker::new(scenario)),
        "ack_identity" => Box::new(ack_identity::Checker::new(scenario)),
        "clusters_apart" => Box::new(clusters_apart::Checker::new(scenario)),
        "isolation" => Box::<isolation::Checker>::default(),
        "convergence" => Box::new(convergence::Checker::new(scenario)),
        "detection" => Box::<detection::Checker>::default(),
        "dissemination" => Box::<dissemination::Checker>::default(),
        "calm" => Box::new(calm::Checker::new(scenario)),
        "drained" => Box::<drained::Checker>::default(),
        _ => unreachable!("the invariant {name} has no checker"),
    }
}
