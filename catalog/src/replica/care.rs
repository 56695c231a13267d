//! Which server should come, vote or go next, from what gossip tells of them. One change at a time.

use crate::consensus::Consensus;
use crate::entry::{Peer, ServerChange, ServerId, Servers};

/// Entries that a server may lack and still vote at once.
const LAG_MAX: u64 = 250;

/// How a server is, as gossip knows it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Health {
    /// It answers.
    Alive,
    /// It does not answer.
    Failed,
    /// It has said that it goes.
    Left,
}

/// A server that gossip knows.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Known {
    /// Its id.
    pub id: ServerId,
    /// The id of its node.
    pub node_id: String,
    /// The name of its node.
    pub name: String,
    /// How it is.
    pub health: Health,
}

/// The next change, if one is needed. `least`: voters that stay, however dead they are.
pub(super) fn next(
    servers: &Servers,
    known: &[Known],
    least: usize,
    consensus: &Consensus,
) -> Option<ServerChange> {
    let health = |id| known.iter().find(|server| server.id == id).map(|server| server.health);
    let has_caught_up = |id| {
        consensus
            .progress(id)
            // Who has just come counts as heard, and may be dead: gossip needs a while to see that.
            .is_some_and(|(has, is_heard)| {
                is_heard && has > 0 && has + LAG_MAX >= consensus.committed()
            })
    };
    // Who can take a place takes it before another one gives his up.
    for server in known.iter().filter(|server| server.health == Health::Alive) {
        let (node_id, name) = (server.node_id.clone(), server.name.clone());
        match servers.get(server.id) {
            None => {
                let peer = Peer { node_id, name, votes: false };
                return Some(ServerChange::Put(server.id, peer));
            }
            Some(peer) if !peer.votes && has_caught_up(server.id) => {
                return Some(ServerChange::Put(server.id, Peer { node_id, name, votes: true }));
            }
            // Its address is found by its name.
            Some(peer) if (&peer.name, &peer.node_id) != (&name, &node_id) => {
                let peer = Peer { node_id, name, votes: peer.votes };
                return Some(ServerChange::Put(server.id, peer));
            }
            Some(_) => {}
        }
    }
    let voters = servers.voters().count();
    let gone = servers.all().find(|(id, peer)| match health(*id) {
        Some(Health::Left) => !peer.votes || voters > 1,
        Some(Health::Failed) => !peer.votes || voters > least,
        Some(Health::Alive) | None => false,
    });
    gone.map(|(id, _)| ServerChange::Remove(id))
}
