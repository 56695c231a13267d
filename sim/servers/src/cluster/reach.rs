//! Ground truth about who can reach whom: the servers that are cut off, and the hosts that reach a quorum.

use uwasa_sim_engine::fact::{HostState, ServerFact};
use uwasa_sim_scenario::NodeIndex;

use super::super::tcp::is_path;
use super::{Cluster, Context};

impl Cluster {
    /// Reports both, where they have changed.
    pub(super) fn follow_reach(&mut self, context: &Context<'_>) {
        self.ledger.has_new_voters = false;
        let (fabric, servers) = (&*context.fabric, 0..self.plan.hosts());
        for from in servers.clone() {
            let is_cut =
                |to: &NodeIndex| *to != from && fabric.topology.is_stream_blocked(from, *to);
            let cut: Vec<_> = servers.clone().filter(is_cut).collect();
            if self.hosts[from as usize].cut_off != cut {
                self.hosts[from as usize].cut_off.clone_from(&cut);
                self.facts.emit(from, ServerFact::CutOff(cut));
            }
        }
        let voters = self.ledger.voters();
        let is_voting = |host: &NodeIndex| {
            let it = &self.hosts[*host as usize];
            let is_voter = it.server().is_some_and(|agent| voters.contains(&agent.hello().id));
            is_voter && it.state == HostState::Up && it.disk.works()
        };
        let voting: Vec<_> = servers.filter(is_voting).collect();
        let has_quorum = |host: &&NodeIndex| {
            2 * voting.iter().filter(|other| is_path(fabric, **host, **other)).count()
                > voters.len()
        };
        let centers: Vec<_> = voting.iter().filter(has_quorum).collect();
        for (host, it) in (0..).zip(&mut self.hosts) {
            let reaches =
                it.state == HostState::Up && centers.iter().any(|to| is_path(fabric, host, **to));
            if std::mem::replace(&mut it.reaches_quorum, reaches) != reaches {
                self.facts.emit(host, ServerFact::ReachesQuorum(reaches));
            }
        }
    }
}
