//! Pins a client to one cluster. A single agent can merge the gossip pools of two clusters; the other clients must not
//! then alternate their writes between them.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use super::known_servers::FILE;
use crate::replica::{ClusterId, Health};
use crate::rpc::Hello;

/// How long a new client waits for a leader, before it tries another cluster. An election of Consul's takes up to that.
pub(super) const LEADER_TIMEOUT: u64 = 10 * uwasa_core::time::SECOND;

#[derive(Default)]
pub(super) struct ClusterPin {
    /// The first cluster id that a server announced.
    pub(super) cluster: Option<ClusterId>,
    /// The client has worked with that cluster. Until then, the pin is not saved, and may move.
    pub(super) is_firm: bool,
    /// The servers that belong to other clusters.
    strangers: BTreeMap<SocketAddr, ClusterId>,
    /// The last of their clusters that has claimed to come from the own one.
    successor: Option<ClusterId>,
    /// The clusters that have run beside the own one, and so are not its successors.
    pub(super) rivals: BTreeSet<ClusterId>,
    /// Whether a server of the own cluster has greeted since the start. Until then, gossip may not know the failed ones.
    has_met: bool,
}

impl ClusterPin {
    pub(super) fn new(cluster: Option<ClusterId>, rivals: BTreeSet<ClusterId>) -> Self {
        Self { cluster, is_firm: cluster.is_some(), rivals, ..Self::default() }
    }

    pub(super) fn is_stranger(&self, addr: SocketAddr) -> bool {
        self.strangers.contains_key(&addr)
    }

    /// Records a server's greeting, and returns whether the client may use that server.
    pub(super) fn admits(&mut self, addr: SocketAddr, hello: &Hello) -> bool {
        let Some(its) = hello.cluster else { return true };
        if *self.cluster.get_or_insert(its) != its {
            self.successor = hello.succeeds(self.cluster).then_some(its).or(self.successor);
            if self.strangers.insert(addr, its) != Some(its) {
                warn(&hello.name);
            }
            return false;
        }
        self.strangers.remove(&addr);
        let is_first = !std::mem::replace(&mut self.has_met, true);
        for (cluster, name) in &hello.other_clusters {
            if self.rivals.insert(*cluster) || is_first {
                warn(name);
            }
        }
        true
    }

    /// Moves the pin to the next cluster in turn; a firm one only to a successor. Returns whether there is one.
    pub(super) fn rotate(&mut self) -> bool {
        let is_open = |it: &ClusterId| {
            !self.is_firm || self.successor == Some(*it) && !self.rivals.contains(it)
        };
        let next = self
            .strangers
            .values()
            .copied()
            .filter(is_open)
            .min_by_key(|it| (Some(*it) < self.cluster, *it));
        if next.is_some() {
            *self = Self { cluster: next, ..Self::default() };
        }
        next.is_some()
    }

    /// Takes the servers in gossip. If all live ones belong to another cluster, the cluster was bootstrapped again or
    /// recovered, and the pin is released. Beside a rival it holds while a failed server may return.
    pub(super) fn update(&mut self, servers: &BTreeMap<String, (SocketAddr, Health)>) {
        let with = |wanted| {
            servers.values().filter(move |(_, health)| *health == wanted).map(|(addr, _)| addr)
        };
        self.strangers.retain(|addr, _| with(Health::Alive).any(|living| living == addr));
        let must_wait = !self.has_met || with(Health::Failed).next().is_some();
        let mut successors =
            self.strangers.values().filter(|cluster| !(must_wait && self.rivals.contains(cluster)));
        if let Some(&successor) = successors.next()
            && with(Health::Alive).all(|addr| self.strangers.contains_key(addr))
        {
            tracing::warn!(target: "agent", "all servers that live are of another cluster than before: this agent goes on with them");
            *self = Self { cluster: Some(successor), is_firm: self.is_firm, ..Self::default() };
        }
    }
}

fn warn(name: &str) {
    tracing::warn!(
        target: "agent",
        "server {name} belongs to another cluster, and is not used: keep the gossip of the two apart. To let this agent choose anew, remove {FILE} from its data directory and restart it"
    );
}
