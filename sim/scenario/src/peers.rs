//! `peers`: the other members of the cluster whose host `takes` an address.
//!
//! They follow that host in the list of nodes. Each takes an address from itself, which makes it a stranger too.

use super::field::Table;
use super::problem::Problems;
use crate::{Claim, Claimed, NodeIndex, NodeSpec, Scenario};

const PEERS_MAX: u64 = 100;
/// The owner in the claim of a peer that has no index yet.
pub(super) const ITSELF: NodeIndex = NodeIndex::MAX;

/// Reads `peers`, which only a host that takes an address has.
pub(super) fn read(table: &mut Table<'_>, what: Claimed, problems: &mut Problems<'_>) -> u64 {
    let field = if what == Claimed::Address { table.field("peers") } else { None };
    field.and_then(|it| it.integer(0, PEERS_MAX, problems)).unwrap_or(0)
}

/// The host, followed by so many peers.
pub(super) fn with(host: NodeSpec, peers: u64) -> Vec<NodeSpec> {
    let claim = host.claim.map(|it| Claim { owner: ITSELF, ..it });
    let peer = |number| NodeSpec { name: format!("{}-{number}", host.name), claim, ..host.clone() };
    std::iter::once(host.clone()).chain((1..=peers).map(peer)).collect()
}

impl Scenario {
    /// The host that a peer joins; `None`: the node is no peer.
    pub fn seed_of_peer(&self, node: NodeIndex) -> Option<NodeIndex> {
        let is_peer =
            |host: NodeIndex| self.nodes[host as usize].claim.is_some_and(|it| it.owner == host);
        is_peer(node).then(|| (0..node).rfind(|host| !is_peer(*host)))?
    }

    /// Whether some host is of another cluster.
    pub fn has_strangers(&self) -> bool {
        (self.members_len()..)
            .take(self.nodes.len() - self.members().len())
            .any(|it| self.is_stranger(it))
    }
}
