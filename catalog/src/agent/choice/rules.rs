//! The one decision about which cluster a client uses. docs/consul/two-clusters.md has it as a table.

use std::collections::BTreeSet;

use super::doubt::{Doubt, Reason};
use crate::agent::known_servers::{Cluster, KnownServers};
use crate::replica::ClusterId;

/// A cluster that has a live server.
#[derive(Clone, Debug)]
pub(super) struct Sighting {
    pub(super) cluster: Cluster,
    /// The names of its live servers.
    pub(super) servers: Vec<String>,
    /// It has shown this client no leader for longer than an election takes.
    pub(super) is_down: bool,
    /// The clusters from which it was moved, recovered or copied.
    pub(super) predecessors: BTreeSet<ClusterId>,
    /// It has no data yet, and waits for a backup of Consul.
    pub(super) awaits_restore: bool,
    /// Its servers have the names and addresses of all those that the client remembers of its own cluster.
    pub(super) is_in_place: bool,
}

impl Sighting {
    fn succeeds(&self, cluster: Cluster) -> bool {
        cluster.id().is_some_and(|id| self.predecessors.contains(&id))
    }

    /// A restore does not record where its backup came from, so any cluster of Uwasa may hold the data of Consul's.
    fn may_succeed(&self, cluster: Cluster) -> bool {
        self.succeeds(cluster) || cluster == Cluster::Consul && self.cluster != cluster
    }
}

/// What gossip and the servers say now.
#[derive(Clone, Default, Debug)]
pub(super) struct Scene {
    pub(super) clusters: Vec<Sighting>,
    /// The servers that may be of yet another cluster, and still have time to answer.
    pub(super) unheard: Vec<String>,
    /// The servers that have failed in gossip. `None` if the client has not reached its own cluster since it started, because
    /// gossip may then never have heard of that cluster's servers.
    pub(super) failed: Option<Vec<String>>,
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
    let is_own = |it: &&Sighting| Some(it.cluster) == memory.own;
    let has_data = scene.clusters.iter().any(|it| !it.awaits_restore);
    let others = scene.clusters.iter().filter(|it| !(is_own(it) || has_data && it.awaits_restore));
    let others = Vec::from_iter(others);
    match scene.clusters.iter().find(is_own) {
        Some(own) => beside_own(own, &others, memory, scene),
        None => without_own(&others, memory, scene),
    }
}

fn beside_own(
    own: &Sighting,
    others: &[&Sighting],
    memory: &KnownServers,
    scene: &Scene,
) -> Choice {
    let doubt =
        |reason, other: &Sighting| Doubt::new(reason, own.servers.clone(), other.servers.clone());
    let is_successor = |it: &&Sighting| {
        it.may_succeed(own.cluster) && !it.awaits_restore && memory.is_new(it.cluster)
    };
    let successors = Vec::from_iter(others.iter().copied().filter(is_successor));
    if !scene.is_steady {
        if let Some(first) = successors.first() {
            return match only_working(&successors) {
                Some(it) if own.is_down && it.succeeds(own.cluster) => Choice::Use(it.cluster),
                _ => Choice::Wait(doubt(Reason::MayHaveMoved, first)),
            };
        }
        if !scene.unheard.is_empty() {
            return wait_for_unheard(scene);
        }
    }
    match others.iter().find(|it| own.is_down && !it.is_down && !it.awaits_restore) {
        Some(other) => Choice::Stay(own.cluster, doubt(Reason::OwnHasNoLeader, other)),
        None => Choice::Use(own.cluster),
    }
}

fn without_own(others: &[&Sighting], memory: &KnownServers, scene: &Scene) -> Choice {
    let open = others.iter().copied().filter(|it| obstacle(it, memory, scene).is_none());
    match &Vec::from_iter(open)[..] {
        [] => {
            let refused = others.iter().find_map(|it| obstacle(it, memory, scene));
            refused.map_or(Choice::Search, Choice::Wait)
        }
        _ if !scene.unheard.is_empty() => wait_for_unheard(scene),
        [only] => Choice::Use(only.cluster),
        open @ [one, other, ..] => match only_working(open) {
            Some(it) => Choice::Use(it.cluster),
            None => {
                Choice::Wait(Doubt::new(Reason::Two, one.servers.clone(), other.servers.clone()))
            }
        },
    }
}

/// Why a client that has lost its own cluster does not go to this one.
fn obstacle(other: &Sighting, memory: &KnownServers, scene: &Scene) -> Option<Doubt> {
    let own = memory.own?;
    let remembered = memory.addresses.keys().filter(|it| !other.servers.contains(it));
    let doubt = |reason| Doubt::new(reason, remembered.cloned().collect(), other.servers.clone());
    let id = other.cluster.id();
    if id.is_some_and(|it| memory.predecessors.contains(&it)) {
        return Some(doubt(Reason::Retired));
    }
    let Some(id) = id.filter(|it| !memory.left.contains(it)) else {
        // Only an operator puts a former cluster back on the very servers, as on the way back to Consul.
        return (!other.is_in_place).then(|| doubt(Reason::Retired));
    };
    // Retired servers take a new cluster id when they are renamed or recovered, but their data is as old as before.
    let is_retired = |it| memory.left.contains(it) || memory.predecessors.contains(it);
    let is_sibling = !other.succeeds(own) && other.predecessors.iter().any(is_retired);
    match &scene.failed {
        _ if !is_sibling && !memory.rivals.contains(&id) => None,
        None => Some(doubt(Reason::OwnIsUnknown)),
        Some(failed) if failed.is_empty() => None,
        Some(failed) => Some(doubt(Reason::OwnHasFailed).with_failed(failed.clone())),
    }
}

/// The only cluster that is not down, unless one of the others may have come from it.
fn only_working<'a>(clusters: &[&'a Sighting]) -> Option<&'a Sighting> {
    let mut working = clusters.iter().copied().filter(|it| !it.is_down);
    let first = working.next()?;
    let is_superseded = clusters.iter().any(|it| it.may_succeed(first.cluster));
    (working.next().is_none() && !is_superseded).then_some(first)
}

fn wait_for_unheard(scene: &Scene) -> Choice {
    Choice::Wait(Doubt::new(Reason::Unheard, Vec::new(), scene.unheard.clone()))
}
