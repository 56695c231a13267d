//! Whether gossip has delivered the new address or id of a server. Nothing here affects the run.

use uwasa_core::pool::NodeId;
use uwasa_core::time::SECOND;
use uwasa_core::trace::MemberStatus;
use uwasa_sim_engine::fact::{HostState, Knowledge};
use uwasa_sim_engine::world::World;
use uwasa_sim_scenario::{FaultKind, Nanos, NodeIndex};

use super::Federation;

/// How long gossip may take for it.
const RENEWAL: Nanos = 90 * SECOND;

/// The hosts that have got a new address or a new server within [`RENEWAL`]. `None` stands for any host.
fn renewed<'a>(world: &'a World<'_>) -> impl Iterator<Item = Option<NodeIndex>> + 'a {
    let now = world.now();
    let recent =
        world.scenario.faults.iter().filter(move |it| it.at <= now && now - it.at < RENEWAL);
    recent.filter_map(|fault| {
        if let FaultKind::Move { node, .. } = fault.kind {
            Some(Some(node))
        } else {
            fault.kind.makes_servers().then_some(None)
        }
    })
}

impl Federation<'_> {
    /// Whether an agent of a datacenter still has the former record of one of its servers.
    pub(super) fn is_renewing(&self, datacenter: usize) -> bool {
        let (world, plan) = (&self.datacenters[datacenter].world, self.plans[datacenter]);
        let is_known = |server: NodeIndex| {
            let record = |observer| {
                Some(
                    world
                        .node(observer)?
                        .member(NodeId(server), &world.pool)
                        .map(|it| (it.profile, it.status)),
                )
            };
            record(server).is_none_or(|own| {
                (0..world.scenario.members_len()).filter_map(record).all(|it| it == own)
            })
        };
        renewed(world).any(|host| {
            (0..plan.hosts()).any(|server| host.is_none_or(|it| it == server) && !is_known(server))
        })
    }

    /// Whether each running server of `from` has the WAN address of one in `to`.
    pub(super) fn knowledge(&self, from: usize, to: usize) -> Knowledge {
        let up = |datacenter| {
            let seats = (0..).zip(&self.seats);
            seats
                .filter(move |(_, it)| {
                    it.datacenter == datacenter && it.seen.state == HostState::Up
                })
                .map(|(node, _)| node)
        };
        let knows = |one, other| {
            let record = self.wan.node(one).and_then(|it| it.member(NodeId(other), &self.wan.pool));
            record.is_some_and(|it| {
                it.status != MemberStatus::Left
                    && it.profile.socket_addr() == self.wan.fabric.topology.addr(other)
            })
        };
        if up(from).all(|one| up(to).any(|other| knows(one, other))) {
            return Knowledge::Known;
        }
        let has_moved = renewed(&self.wan)
            .flatten()
            .any(|it| [from, to].contains(&self.seats[it as usize].datacenter));
        let has_new_server =
            |it: usize| renewed(&self.datacenters[it].world).any(|host| host.is_none());
        if has_moved || has_new_server(from) || has_new_server(to) {
            Knowledge::Spreading
        } else {
            Knowledge::Missing
        }
    }
}
