//! Which live members can find each other, and so must converge.
//!
//! docs/sim/checkers.md, "Members that have forgotten each other".

use uwasa_core::config::StateRules;
use uwasa_core::pool::{NodeId, Vsn};
use uwasa_core::time::{SECOND, duration_nanos};
use uwasa_core::trace::MemberStatus;
use uwasa_sim_scenario::{Nanos, NodeIndex};

use super::phase::{Phase, Process};
use crate::fact::{Moment, WorldView};

/// So long after its start, plus one attempt to connect, a node may know a name from its snapshot without having a record of it.
const RESTORING: Nanos = 15 * SECOND;

/// A host, and another whose address it has.
type Link = (NodeIndex, NodeIndex);

#[derive(Debug)]
pub(super) struct Groups {
    /// A union-find forest of the links that hold whatever the other side answers.
    firm: Vec<u32>,
    /// The links that only a snapshot has told of.
    remembered: Vec<Link>,
    /// The smallest index in the group of each host.
    roots: Vec<u32>,
}

impl Groups {
    /// Who can find whom: by a record of a member that is not gone for good, or by a join that was answered.
    pub(super) fn new(phase: &Phase, joined: &[Link], world: WorldView<'_>) -> Self {
        let mut firm: Vec<u32> = (0..).take(world.scenario.nodes.len()).collect();
        let mut remembered = Vec::new();
        let calls = !world.scenario.config.reconnect_interval.is_zero();
        let live = || phase.members().filter(|&one| phase.is_live(one));
        let mut apart = live().count();
        for one in live() {
            let Some(node) = world.nodes[one as usize].as_ref() else { continue };
            if apart <= 1 {
                // All live nodes are in one group already.
                break;
            }
            for other in live().filter(|&other| other != one) {
                let Some(view) = node.member(NodeId(other), world.pool) else { continue };
                let knows = match view.status {
                    MemberStatus::Alive | MemberStatus::Leaving => true,
                    MemberStatus::Failed => calls,
                    MemberStatus::Left => false,
                };
                // A record with a former address, or with that of a duplicate, does not reach the node.
                if !knows || view.profile.socket_addr() != world.fabric.topology.advertise(other) {
                    continue;
                }
                // A snapshot stores no versions.
                if view.profile.vsn == Vsn::default() {
                    remembered.push((one, other));
                } else if unite(&mut firm, one, other) {
                    apart -= 1;
                }
            }
        }
        for &(one, other) in joined {
            if phase.is_live(one) && phase.is_live(other) {
                unite(&mut firm, one, other);
            }
        }
        remembered.retain(|&(one, other)| root(&firm, one) != root(&firm, other));
        Self { roots: roots(&firm, &remembered), firm, remembered }
    }

    pub(super) fn connected(&self, one: NodeIndex, other: NodeIndex) -> bool {
        self.roots[one as usize] == self.roots[other as usize]
    }

    /// Drops the links that this host must no longer follow. Either side may find other peers long after the last disturbance.
    pub(super) fn review(&mut self, moment: Moment, processes: &[Process], world: WorldView<'_>) {
        let is_restored = |host: NodeIndex| {
            moment.at - processes[host as usize].started_at
                > RESTORING + duration_nanos(world.scenario.config.tcp_timeout)
        };
        let before = self.remembered.len();
        self.remembered.retain(|&(one, other)| {
            !(one == moment.node && is_restored(other) && looks_foreign(one, other, world))
        });
        if self.remembered.len() < before {
            self.roots = roots(&self.firm, &self.remembered);
        }
    }
}

/// Whether `one` cannot tell `other` from a node of another cluster with a reused name and address: docs/protocol.md, "Same cluster".
fn looks_foreign(one: NodeIndex, other: NodeIndex, world: WorldView<'_>) -> bool {
    let node = |host: NodeIndex| world.nodes[host as usize].as_ref();
    let Some((caller, callee)) = node(one).zip(node(other)) else { return false };
    let scenario = world.scenario;
    let rules = |host: NodeIndex| scenario.config.rules_of(&scenario.nodes[host as usize].name);
    let addr = world.fabric.topology.advertise(one);
    let knows_caller =
        callee.member_status(NodeId(one)).is_some() || callee.dialing().any(|(_, to)| to == addr);
    let is_fresh = callee.members_len() == 1 && callee.dialing().all(|(id, _)| id.is_none());
    !knows_caller
        && !is_fresh
        && caller.alive_len() > 1
        && caller
            .member(NodeId(other), world.pool)
            .is_none_or(|it| it.profile.vsn == Vsn::default())
        && rules(one).heal_partitions
        && !rules(one).legacy_rules
        && rules(other) != StateRules::serf()
}

fn roots(firm: &[u32], links: &[Link]) -> Vec<u32> {
    let mut all = firm.to_vec();
    for &(one, other) in links {
        unite(&mut all, one, other);
    }
    (0..).take(all.len()).map(|node| root(&all, node)).collect()
}

fn root(roots: &[u32], mut node: u32) -> u32 {
    while roots[node as usize] != node {
        node = roots[node as usize];
    }
    node
}

/// Makes one group of those of two hosts; false: they are in the same.
fn unite(roots: &mut [u32], one: u32, other: u32) -> bool {
    let (one, other) = (root(roots, one), root(roots, other));
    roots[one.max(other) as usize] = one.min(other);
    one != other
}

#[cfg(test)]
mod tests {
    use uwasa_sim_scenario::Spec;

    use crate::check::Standing;
    use crate::run::{Options, run};

    const RESTART_WHILE_SPLIT: &str = "
title = 't'
nodes = 4
duration = '500s'
config.snapshot = true
fault = [
  { at = '1s', for = '60s', partition = [['host1', 'host2'], ['host3', 'host4']] },
  { at = '2s', restart = ['*'], every = '100ms', snapshot = 'kept' },
]
";

    fn standing(text: &str) -> Standing {
        let all = run(&Spec::of(text), 1, &Options::default()).into_root().result.invariants;
        all.iter().find(|it| it.name == "convergence").expect("it applies").standing
    }

    #[test]
    fn sides_that_have_each_other_in_their_snapshots_must_merge() {
        assert_eq!(standing(RESTART_WHILE_SPLIT), Standing::Pass);
        let planted = format!("config.mutant = 'reconnect_never'{RESTART_WHILE_SPLIT}");
        assert_eq!(standing(&planted), Standing::Fail);
    }
}
