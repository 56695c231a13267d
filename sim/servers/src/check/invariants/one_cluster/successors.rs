//! When servers must not begin a cluster from the data of another, even if the scenario allows the damage. Source:
//! docs/consul/operations.md, "Copied and renamed servers"; docs/consul/outage-recovery.md, "Recover from a lost quorum".

use std::collections::BTreeMap;

use uwasa_sim_engine::fact::{HostState, Moment, ServerFact};
use uwasa_sim_scenario::{Nanos, NodeIndex};

use crate::check::server::Truth;

#[derive(Debug, Default)]
pub(super) struct Successors {
    /// Since when each host has had no agent, and when each agent has started.
    stopped: BTreeMap<NodeIndex, Nanos>,
    started: BTreeMap<NodeIndex, Nanos>,
    /// The last recovery: from which cluster, and how many clusters there have been with its own.
    recovery: Option<(Option<u64>, usize)>,
    /// A server has taken an operator's confirmation of its move, or has recovered a cluster.
    is_permitted: bool,
}

impl Successors {
    /// Returns what the server has done wrong.
    pub(super) fn observe(
        &mut self,
        Moment { at, node }: Moment,
        fact: &ServerFact,
        truth: &Truth,
    ) -> Option<String> {
        match fact {
            ServerFact::Host(HostState::Off | HostState::Down) => {
                _ = self.stopped.entry(node).or_insert(at)
            }
            ServerFact::Host(_) if self.stopped.remove(&node).is_some() => {
                _ = self.started.insert(node, at)
            }
            ServerFact::NewClusterId => {
                let missing = truth.name(self.missing_voter(node, truth)?);
                return Some(format!(
                    "goes on under a new cluster id without {missing}, although nobody has confirmed its move"
                ));
            }
            ServerFact::MoveConfirmed => self.is_permitted = true,
            ServerFact::Recovered { .. } => {
                self.is_permitted = true;
                let (host, clusters) = (truth.host(node), truth.clusters.len());
                let before = self.recovery.replace((host.cluster, clusters + 1));
                let sees_leader = truth.leader.is_some_and(|(leader, since)| {
                    since < host.started_at && host.saw_join.contains(&leader)
                });
                return (before == Some((host.cluster, clusters)) && sees_leader)
                    .then(|| "recovers a new cluster, although it reaches one that another server has recovered".into());
            }
            _ => {}
        }
        None
    }

    /// A voter that this server cannot have met since its start. An outdated server may know only an earlier configuration.
    fn missing_voter(&self, node: NodeIndex, truth: &Truth) -> Option<NodeIndex> {
        if self.is_permitted {
            return None;
        }
        let started = self.started.get(&node)?;
        let missing = self.stopped.iter().find(|(host, since)| {
            let mut configurations = truth.membership.history().peekable();
            *since < started
                && configurations.peek().is_some()
                && configurations.all(|it| it.contains(host))
        });
        missing.map(|it| *it.0)
    }
}
