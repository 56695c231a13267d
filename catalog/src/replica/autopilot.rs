//! Autopilot: adds, promotes and removes servers according to gossip, one membership change at a time.

use uwasa_core::time::{Instant, duration_nanos};

use super::Replica;
use crate::entry::{AutopilotConfig, Peer, ServerChange, ServerId};

/// The gossip status of a server.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Health {
    /// The server responds.
    Alive,
    /// The failure detector has declared the server dead.
    Failed,
    /// The server has left gracefully.
    Left,
}

/// A server in the gossip pool.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct GossipMember {
    /// The Raft server id.
    pub id: ServerId,
    /// The node id.
    pub node_id: String,
    /// The node name.
    pub name: String,
    /// The gossip status.
    pub health: Health,
}

impl Replica {
    /// The stored configuration, else that of this server's files, if there is either.
    pub(super) fn autopilot(&self) -> Option<AutopilotConfig> {
        self.store.autopilot().map(|row| row.config).or(self.initial_autopilot)
    }
}

/// The next membership change, if one is needed. Failed voters are removed only while there are more than `voters_min`.
pub(super) fn next(replica: &Replica, now: Instant) -> Option<ServerChange> {
    let Replica { servers, known, raft, .. } = replica;
    // Without any configuration, a learner votes as soon as it has caught up.
    let wait = replica.autopilot().map_or(0, |it| duration_nanos(it.server_stabilization_time));
    let config = replica.autopilot().unwrap_or_default();
    let voters_min =
        replica.settings.voters_min.max(usize::try_from(config.min_quorum).unwrap_or(usize::MAX));
    let health = |id| known.iter().find(|server| server.id == id).map(|server| server.health);
    let has_caught_up = |id| {
        raft.progress(id)
            // A new learner counts as active even if it is dead, so it must also have acknowledged an entry.
            .is_some_and(|(has, is_heard)| {
                is_heard
                    && has > 0
                    && has.saturating_add(config.max_trailing_logs) >= raft.committed()
            })
            && (wait == 0 || replica.in_contact_for(id, now) >= wait)
    };
    // Additions and promotions come before removals.
    for server in known.iter().filter(|server| server.health == Health::Alive) {
        let (node_id, name) = (server.node_id.clone(), server.name.clone());
        match servers.get(server.id) {
            None => {
                let peer = Peer { node_id, name, votes: false };
                return Some(ServerChange::Put(server.id, peer));
            }
            Some(peer) if !peer.votes && has_caught_up(server.id) => {
                // The same node with its former disk never returns. Beside its successor it would raise the quorum.
                let is_former = |id: &ServerId| {
                    health(*id) == Some(Health::Failed)
                        && servers.get(*id).is_some_and(|it| it.name == name)
                };
                if let Some(former) =
                    servers.voters().find(is_former).filter(|_| servers.voters().count() > 2)
                {
                    return Some(ServerChange::Remove(former));
                }
                return Some(ServerChange::Put(server.id, Peer { node_id, name, votes: true }));
            }
            // Addresses are looked up by node name, so a rename must be recorded.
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
        Some(Health::Failed) => config.cleanup_dead_servers && (!peer.votes || voters > voters_min),
        Some(Health::Alive) | None => false,
    });
    gone.map(|(id, _)| ServerChange::Remove(id))
}
