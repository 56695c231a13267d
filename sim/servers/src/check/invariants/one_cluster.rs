//! One cluster runs at a time, and a new one has every entry that the last one committed. This holds whoever is to blame,
//! unless the scenario declares the damage. Clients choose among clusters as the manual says.

mod clients;
mod successors;

use uwasa_sim_engine::check::Finding;
use uwasa_sim_engine::fact::{Moment, ServerFact};
use uwasa_sim_scenario::{Action, ActionKind, Damage, Nanos, NodeIndex, Role};

use crate::check::server::{ClusterChecker, Truth};

#[derive(Debug, Default)]
pub(super) struct Checker {
    clusters: usize,
    /// The index and term of the last committed entry of the current cluster.
    committed: (u64, u64),
    /// How far the server that is about to begin a cluster has the log of the current one.
    recovered: Option<u64>,
    recoveries: usize,
    has_lost: bool,
    successors: successors::Successors,
    clients: clients::Clients,
}

impl Checker {
    fn begin_cluster(&mut self, at: Nanos, name: &str, truth: &Truth, finding: &mut Finding) {
        let ((committed, _), recovered) =
            (std::mem::take(&mut self.committed), self.recovered.take());
        finding.exercise();
        self.has_lost |= recovered.unwrap_or(0) < committed;
        if self.has_lost && !truth.plan.allowed.contains(&Damage::DataLoss) {
            finding.violate(at, || {
                let loss = match recovered {
                    None => format!("{name} bootstraps a second, empty cluster: its clients lose all {committed} committed entries"),
                    Some(_) => format!("{name} recovers a new cluster that lacks some of the {committed} committed entries"),
                };
                format!("{loss}; if that is intended, add \"data_loss\" to servers.allow")
            });
        }
    }
}

impl ClusterChecker for Checker {
    fn observe(
        &mut self,
        Moment { at, node }: Moment,
        fact: &ServerFact,
        truth: &Truth,
        finding: &mut Finding,
    ) {
        if let Some(flaw) = self.successors.observe(Moment { at, node }, fact, truth) {
            finding.violate(at, || format!("{} {flaw}", truth.name(node)));
        }
        self.clients.observe(Moment { at, node }, fact, truth, finding);
        match *fact {
            ServerFact::Agreed(entry) if truth.is_current(node) => {
                self.committed = self.committed.max((entry.index, entry.term));
            }
            ServerFact::Recovered { index, is_outdated } => {
                let host = truth.host(node);
                self.recoveries += 1;
                let is_cause = |it: &&Action| {
                    matches!(
                        it.kind,
                        ActionKind::Recover
                            | ActionKind::RequestRecovery
                            | ActionKind::CloneDisk(_)
                    )
                };
                let causes = truth.plan.actions.iter().filter(is_cause).flat_map(|it| &it.hosts);
                let is_many = causes.clone().any(|it| *it == Role::Followers.placeholder());
                if !is_many && self.recoveries > causes.count() {
                    finding.violate(at, || format!("{} recovers a new cluster unasked", host.name));
                }
                // A log that ends in an earlier term has other entries at the committed indexes.
                let is_prefix = truth.is_current(node) && host.log_term >= self.committed.1;
                if is_outdated && is_prefix && index >= self.committed.0 {
                    finding.violate(at, || {
                        format!("the recovery of {} has dropped writes that its log had", host.name)
                    });
                }
                self.recovered = Some(if is_prefix { index } else { 0 });
            }
            ServerFact::InCluster(_) if self.clusters < truth.clusters.len() => {
                self.clusters = truth.clusters.len();
                self.begin_cluster(at, truth.name(node), truth, finding);
            }
            ServerFact::Began { .. }
                if truth.servers().any(|(it, host)| host.has_replica && !truth.is_current(it))
                    && !truth.plan.allowed.contains(&Damage::SplitBrain) =>
            {
                let old =
                    truth.servers().filter(|(it, host)| host.has_replica && !truth.is_current(*it));
                let old = Vec::from_iter(old.map(|(it, _)| truth.name(it))).join(", ");
                finding.violate(at, || format!("split brain: a second cluster exists beside that of {old}; if that is intended, add \"split_brain\" to servers.allow"));
            }
            _ => {}
        }
    }

    fn tick(&mut self, at: Nanos, truth: &Truth, finding: &mut Finding) {
        self.clients.tick(at, truth, finding);
    }

    fn obstacle(&self, _: Nanos, _: NodeIndex, truth: &Truth) -> Option<&'static str> {
        let allows = |damage| truth.plan.allowed.contains(&damage);
        let split = !truth.has_one_history() && allows(Damage::SplitBrain);
        let loss = self.has_lost && allows(Damage::DataLoss);
        split.then_some("a declared split brain").or(loss.then_some("a declared data loss"))
    }
}
