//! Joins in which a host meets a *stranger*: a peer that has forgotten the host's cluster, or has never known it. Such a join skips
//! the stranger's events (docs/agent/events.md, "Rare cases"), even if both were once in one cluster.

use std::net::SocketAddr;

use uwasa_core::trace::MemberStatus;
use uwasa_sim_scenario::NodeIndex;

use crate::check::Stage;

/// A stranger among the seeds of a join that is under way.
#[derive(Debug)]
struct Stranger {
    host: NodeIndex,
    op: u64,
    seed: NodeIndex,
    has_answered: bool,
}

#[derive(Debug, Default)]
pub(super) struct ForeignJoins(Vec<Stranger>);

impl ForeignJoins {
    pub(super) fn begin(
        &mut self,
        host: NodeIndex,
        op: u64,
        strangers: impl IntoIterator<Item = NodeIndex>,
    ) {
        let new = |seed| Stranger { host, op, seed, has_answered: false };
        self.0.extend(strangers.into_iter().map(new));
    }

    /// A host has merged the state of `peer` in the push/pull of a join.
    pub(super) fn merged(&mut self, host: NodeIndex, peer: NodeIndex) {
        for it in &mut self.0 {
            it.has_answered |= (it.host, it.seed) == (host, peer);
        }
    }

    /// Returns whether the join has merged the state of a stranger. A seed that does not answer makes it skip nothing.
    pub(super) fn end(&mut self, host: NodeIndex, op: u64) -> bool {
        let ended = self.0.extract_if(.., |it| (it.host, it.op) == (host, op));
        ended.filter(|it| it.has_answered).count() > 0
    }
}

/// The agent at `seed`, if it lists neither this host nor any of its members, except as left.
pub(super) fn stranger_at(
    seed: SocketAddr,
    host: NodeIndex,
    stage: Stage<'_>,
) -> Option<NodeIndex> {
    let scene = stage.scene;
    let node = |index: NodeIndex| scene.nodes[index as usize].as_ref();
    let index = scene.fabric.topology.resolve(host, seed)?.node;
    let peer = node(index)?;
    let members = node(host)?.members(scene.pool);
    let mut listed = members.filter_map(|it| peer.member_status(it.profile.node));
    listed.all(|it| it == MemberStatus::Left).then_some(index)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_join_is_foreign_only_if_a_stranger_has_answered() {
        let answered_by = |peer| {
            let mut joins = ForeignJoins::default();
            joins.begin(0, 7, [2]);
            joins.merged(0, peer);
            joins.end(0, 7)
        };
        assert_eq!([1, 2].map(answered_by), [false, true]);
    }
}
