//! The one decision about which cluster a client uses. docs/consul/two-clusters.md explains its three rules to operators:
//!
//! 1. A client keeps its own cluster while that has a live server. Otherwise it uses the cluster that it finds.
//! 2. It refuses a cluster that it knows to be the wrong one, unless that has taken the place of its own.
//! 3. Of several clusters, it uses the only one with a leader if that is a successor. Otherwise it waits.

use std::collections::BTreeSet;

use super::doubt::{Doubt, Reason};
use crate::agent::shared::known_servers::{Cluster, KnownServers};
use crate::replica::ClusterId;

/// A cluster that has a live server.
#[derive(Clone, Debug)]
pub(super) struct Sighting {
    pub(super) cluster: Cluster,
    /// The names of its live servers.
    pub(super) servers: Vec<String>,
    /// It has shown this client no leader for longer than an election takes.
    pub(super) is_down: bool,
    /// The ids that its data directories had before they were moved, recovered or copied.
    pub(super) former_ids: BTreeSet<ClusterId>,
    /// Those, and the cluster whose backup it has restored.
    pub(super) predecessors: BTreeSet<ClusterId>,
    /// The index of that restore, or 0 if there was none.
    pub(super) restored_at: u64,
    /// Node ids of Consul's servers: the live ones if this cluster is Consul's, and else those whose backup it has restored.
    pub(super) consul_servers: BTreeSet<String>,
    /// On Uwasa's servers: the node ids of those that have greeted.
    pub(super) node_ids: BTreeSet<String>,
    /// The node ids of Uwasa's servers whose backup it has restored, if that backup did not name its cluster.
    pub(super) origin_servers: BTreeSet<String>,
    /// It has no data yet, and waits for a backup of Consul.
    pub(super) awaits_restore: bool,
    /// Its servers have the names and addresses of all those that the client remembers of its own cluster.
    pub(super) is_in_place: bool,
}

impl Sighting {
    fn succeeds(&self, other: &Self) -> bool {
        match other.cluster {
            _ if self.cluster == other.cluster => false,
            Cluster::Consul => !self.consul_servers.is_disjoint(&other.consul_servers),
            Cluster::Uwasa(_) if other.has_restored(self.cluster, self.restored_at) => false,
            Cluster::Uwasa(id) => {
                self.predecessors.contains(&id) || !self.origin_servers.is_disjoint(&other.node_ids)
            }
        }
    }

    /// Whether it has restored a backup of a cluster after that cluster's own restore, which has this index.
    fn has_restored(&self, cluster: Cluster, index: u64) -> bool {
        let is_origin = |id| self.predecessors.contains(&id) && !self.former_ids.contains(&id);
        cluster.id().is_some_and(is_origin) && self.restored_at > index
    }

    /// Whether it has restored a backup of the client's own cluster, as in a fail-back. Then it is not retired any more.
    pub(super) fn has_restored_own(&self, memory: &KnownServers) -> bool {
        // The file of an earlier release has no index, and its restore may have been the later one.
        memory.own.zip(memory.restored_at).is_some_and(|(own, index)| self.has_restored(own, index))
    }

    /// Any cluster of Uwasa may hold the data of Consul's without saying so: an export of keys names no origin, and servers
    /// before 0.1.7 recorded none.
    fn may_succeed(&self, other: &Self) -> bool {
        self.succeeds(other) || other.cluster == Cluster::Consul && self.cluster != Cluster::Consul
    }

    /// Whether the client knows that this cluster is retired, a copy, or somebody else's.
    pub(super) fn is_wrong(&self, memory: &KnownServers) -> bool {
        let Some(own) = memory.own.filter(|it| *it != self.cluster) else { return false };
        let Some(id) = self.cluster.id() else {
            return !self.consul_servers.is_disjoint(&memory.consul_servers);
        };
        // Retired servers take a new cluster id when they are moved or recovered, but their data is as old as before.
        let was_retired = !self.former_ids.is_disjoint(&memory.predecessors)
            || !self.node_ids.is_disjoint(&memory.origin_servers);
        let is_retired = memory.predecessors.contains(&id)
            || was_retired && !own.id().is_some_and(|it| self.former_ids.contains(&it));
        is_retired && !self.has_restored_own(memory) || memory.rivals.contains(&id)
    }
}

/// What gossip and the servers say now.
#[derive(Clone, Default, Debug)]
pub(super) struct Scene {
    pub(super) clusters: Vec<Sighting>,
    /// The servers that may be of yet another cluster, and still have time to answer.
    pub(super) unheard: Vec<String>,
    /// The client's own cluster has served it without a break for a while, so that cluster has not moved.
    pub(super) is_steady: bool,
}

#[derive(Clone, PartialEq, Eq, Default, Debug)]
pub(super) enum Choice {
    /// No server has named its cluster. The client dials any of Uwasa's servers.
    #[default]
    Search,
    Use(Cluster),
    /// The client keeps its own cluster, which has no leader, although another one has.
    Stay(Cluster, Doubt),
    /// The client uses no server.
    Wait(Doubt),
}

impl Choice {
    pub(super) const fn cluster(&self) -> Option<Cluster> {
        match self {
            Self::Use(cluster) | Self::Stay(cluster, _) => Some(*cluster),
            Self::Search | Self::Wait(_) => None,
        }
    }

    pub(super) const fn doubt(&self) -> Option<&Doubt> {
        match self {
            Self::Stay(_, doubt) | Self::Wait(doubt) => Some(doubt),
            Self::Search | Self::Use(_) => None,
        }
    }
}

pub(super) fn choose(memory: &KnownServers, scene: &Scene) -> Choice {
    let own = scene.clusters.iter().find(|it| Some(it.cluster) == memory.own);
    let has_data = scene.clusters.iter().any(|it| !it.awaits_restore);
    let is_candidate = |it: &&Sighting| match own {
        Some(own) if own.cluster == it.cluster => true,
        _ if has_data && it.awaits_restore => false,
        // A successor that appears beside a cluster that has kept working is a copy.
        Some(own) => !scene.is_steady && it.may_succeed(own) && !it.is_wrong(memory),
        // Only an operator puts another cluster on the very servers, as on the way back to Consul.
        None => it.is_in_place || !it.is_wrong(memory),
    };
    let candidates = Vec::from_iter(scene.clusters.iter().filter(is_candidate));
    match candidates[..] {
        [] => refuse(memory, scene),
        _ if !scene.is_steady && !scene.unheard.is_empty() => {
            Choice::Wait(Doubt::new(Reason::Unheard, Vec::new(), scene.unheard.clone()))
        }
        [only] => {
            let is_stuck = own.is_some_and(|it| it.is_down);
            match scene.clusters.iter().find(|it| is_stuck && !it.is_down && !it.awaits_restore) {
                Some(other) => Choice::Stay(only.cluster, doubt(Reason::NoLeader, only, other)),
                None => Choice::Use(only.cluster),
            }
        }
        [one, other, ..] => {
            // A leader alone proves nothing, because the right cluster may have lost its quorum beside a stray server.
            let is_successor = |it: &&Sighting| match own {
                // The client leaves its own cluster only for one that is certain to have its data.
                Some(own) => it.succeeds(own),
                None => {
                    memory.own.and_then(Cluster::id).is_some_and(|id| it.predecessors.contains(&id))
                        || candidates.iter().all(|other| !other.is_down || it.may_succeed(other))
                }
            };
            match only_working(&candidates).filter(is_successor) {
                Some(it) => Choice::Use(it.cluster),
                None => Choice::Wait(doubt(Reason::Two, one, other)),
            }
        }
    }
}

fn doubt(reason: Reason, one: &Sighting, other: &Sighting) -> Doubt {
    Doubt::new(reason, one.servers.clone(), other.servers.clone())
}

/// The choice of a client that finds no cluster which it may use.
fn refuse(memory: &KnownServers, scene: &Scene) -> Choice {
    let Some(wrong) = scene.clusters.iter().find(|it| it.is_wrong(memory)) else {
        return Choice::Search;
    };
    let own = memory.addresses.keys().filter(|name| !wrong.servers.contains(name));
    let has_moved = memory.own == Some(Cluster::Consul) && !wrong.consul_servers.is_empty();
    let reason = if has_moved { Reason::EarlierMove } else { Reason::Refused };
    Choice::Wait(Doubt::new(reason, own.cloned().collect(), wrong.servers.clone()))
}

/// The only cluster that is not down, unless one of the others may have come from it.
fn only_working<'a>(clusters: &[&'a Sighting]) -> Option<&'a Sighting> {
    let mut working = clusters.iter().copied().filter(|it| !it.is_down);
    let first = working.next()?;
    let is_superseded = clusters.iter().any(|it| it.may_succeed(first));
    (working.next().is_none() && !is_superseded).then_some(first)
}
