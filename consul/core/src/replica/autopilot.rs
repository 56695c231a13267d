//! Autopilot: adds, promotes and removes servers according to gossip, one membership change at a time.

use uwasa_core::time::{Instant, duration_nanos};

use super::Replica;
use crate::entry::{AutopilotConfig, Peer, ServerChange, ServerId};

/// A server that gossip does not know counts as failed after this many election timeouts of silence.
const UNKNOWN_TIMEOUTS: u64 = 10;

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

/// The next membership change, if one is needed.
pub(super) fn next(replica: &Replica, now: Instant) -> Option<ServerChange> {
    let config = replica.autopilot().unwrap_or_default();
    let voters_min =
        replica.settings.voters_min.max(usize::try_from(config.min_quorum).unwrap_or(usize::MAX));
    let pilot = Autopilot { replica, config, voters_min, now };
    let alive = || replica.known.iter().filter(|server| server.health == Health::Alive);
    alive()
        .find_map(|server| pilot.promotion(server.id))
        .or_else(|| alive().find_map(|server| pilot.registration(server)))
        .or_else(|| pilot.removal())
}

/// The learner whose former id this change removes.
pub(super) fn replacement(replica: &Replica, change: &ServerChange) -> Option<ServerId> {
    let ServerChange::Remove(former) = change else { return None };
    let former = replica.servers.get(*former).filter(|it| it.votes)?;
    replica.servers.all().find(|(_, it)| !it.votes && is_same_node(it, former)).map(|it| it.0)
}

/// The voter to which a leaving leader should hand over now.
pub(super) fn successor(replica: &Replica, now: Instant) -> Option<ServerId> {
    (replica.is_leaving && !replica.raft.is_changing()).then_some(())?;
    let has_left = |id| replica.known.iter().any(|it| it.id == id && it.health == Health::Left);
    let is_fit = |id: &ServerId| {
        *id != replica.settings.me && !has_left(*id) && !replica.is_silent(*id, 1, now)
    };
    let rank = |id: &ServerId| (replica.raft.progress(*id), replica.contact(*id).map(|it| it.last));
    replica.servers.voters().filter(is_fit).max_by_key(rank)
}

struct Autopilot<'a> {
    replica: &'a Replica,
    config: AutopilotConfig,
    /// Failed voters are removed only while there are more than this, their replacement included.
    voters_min: usize,
    now: Instant,
}

/// A node that has got a new server id never returns with its former one.
fn is_same_node(one: &Peer, other: &Peer) -> bool {
    one.name == other.name || one.node_id == other.node_id
}

impl Autopilot<'_> {
    fn health(&self, id: ServerId) -> Option<Health> {
        let known = &self.replica.known;
        // Gossip forgets a dead server when it is reaped, and when the other servers restart.
        let is_lost =
            || !known.is_empty() && self.replica.is_silent(id, UNKNOWN_TIMEOUTS, self.now);
        let health = known.iter().find(|server| server.id == id).map(|server| server.health);
        health.or_else(|| is_lost().then_some(Health::Failed))
    }

    /// Adds a server as a learner, or records its new name, by which its address is looked up.
    fn registration(&self, server: &GossipMember) -> Option<ServerChange> {
        let GossipMember { id, node_id, name, .. } = server;
        let listed = self.replica.servers.get(*id);
        let votes = listed.is_some_and(|peer| peer.votes);
        listed.is_none_or(|peer| (&peer.name, &peer.node_id) != (name, node_id)).then(|| {
            ServerChange::Put(*id, Peer { node_id: node_id.clone(), name: name.clone(), votes })
        })
    }

    fn has_caught_up(&self, id: ServerId, peer: &Peer) -> bool {
        let Self { replica, config, now, .. } = self;
        // Without any configuration, a learner votes as soon as it has caught up.
        // Nor can a leaving leader wait: it may be the last voter.
        let wait = replica
            .autopilot()
            .filter(|_| !replica.is_leaving)
            .map_or(0, |it| duration_nanos(it.server_stabilization_time));
        // A server that has moved or lost its disk is not new, and the cluster lacks its vote.
        let is_former = |(id, it): (ServerId, &Peer)| {
            it.votes && is_same_node(it, peer) && replica.is_silent(id, 1, *now)
        };
        // A new learner counts as active even if it is dead, so it must also have acknowledged an entry.
        replica.raft.progress(id).is_some_and(|(has, is_active)| {
            is_active
                && has > 0
                && has.saturating_add(config.max_trailing_logs) >= replica.raft.committed()
        }) && (replica.in_contact_for(id, *now) >= wait
            || replica.replacement == Some(id)
            || replica.servers.all().any(is_former))
    }

    /// Promotes a learner, or first removes the dead voter that it replaces: side by side they would raise the quorum.
    /// Gossip takes too long to tell, so Raft's own contacts decide. A voter that returns is added again.
    fn promotion(&self, id: ServerId) -> Option<ServerChange> {
        let (replica, servers) = (self.replica, &self.replica.servers);
        let peer = servers.get(id).filter(|peer| !peer.votes && self.has_caught_up(id, peer))?;
        let others = || servers.all().filter(|(id, it)| it.votes && *id != replica.settings.me);
        let is_silent = |id| replica.is_silent(id, 1, self.now);
        // Operators name voters by node id, so a clone that has kept its original's stays a learner beside it.
        let is_running = |id, it: &Peer| {
            !is_silent(id) || it.name != peer.name && self.health(id) == Some(Health::Alive)
        };
        if servers
            .all()
            .any(|(id, it)| it.votes && it.node_id == peer.node_id && is_running(id, it))
        {
            return None;
        }
        // A voter that has just died is not silent yet. One that only lags must not hold the promotion up for good.
        let is_settled = others().all(|(id, _)| is_silent(id) || replica.raft.has_last_change(id));
        if !is_settled && replica.in_contact_for(id, self.now) < replica.stall_timeout() {
            return None;
        }
        let voters = servers.voters().count();
        let may_clean_up = self.config.cleanup_dead_servers && voters >= self.voters_min;
        let replaced = others()
            .filter(|(id, it)| {
                voters > 2 && is_silent(*id) && (may_clean_up || is_same_node(it, peer))
            })
            .max_by_key(|(id, it)| {
                (is_same_node(it, peer), self.health(*id) != Some(Health::Alive))
            });
        Some(match replaced {
            Some((dead, _)) => ServerChange::Remove(dead),
            None => ServerChange::Put(id, Peer { votes: true, ..peer.clone() }),
        })
    }

    fn removal(&self) -> Option<ServerChange> {
        let servers = &self.replica.servers;
        let voters = servers.voters().count();
        let gone = servers.all().find(|(id, peer)| match self.health(*id) {
            Some(Health::Left) => !peer.votes || voters > 1,
            Some(Health::Failed) => {
                self.config.cleanup_dead_servers && (!peer.votes || voters > self.voters_min)
            }
            Some(Health::Alive) | None => false,
        });
        gone.map(|(id, _)| ServerChange::Remove(id))
    }
}
