//! The greeting with which both ends open a connection.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use uwasa_core::text::shown;

use crate::acl::DefaultPolicy;
use crate::entry::ServerId;
use crate::replica::ClusterId;
use crate::replica::bootstrap::Succession;
use crate::store::restore::Origin;

/// The protocol level of this release: see [`Hello::level`].
pub const LEVEL: u32 = 9;
/// The lowest level of a peer with which this release works. It is the level of 0.2.0.
const LEVEL_MIN: u32 = 9;

/// The sender's identity.
#[derive(Clone, PartialEq, Eq, Default, Debug, Serialize, Deserialize)]
pub struct Hello {
    /// The server id; 0 for a client agent, and for a server that calls another datacenter.
    pub id: ServerId,
    /// The node name.
    pub name: String,
    /// The node id.
    pub node_id: String,
    /// The cluster id, once the sender belongs to a cluster.
    pub cluster: Option<ClusterId>,
    /// The sender's `bootstrap_expect`.
    pub expect: usize,
    /// The sender's protocol level. A release raises it when it adds a message, a log entry or a field of the state that earlier
    /// releases cannot ignore. The greeting of 0.1.1 has no level.
    #[serde(default)]
    pub level: u32,
    /// The sender's datacenter.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub datacenter: String,
    /// The sender's default policy; `None` if it has ACLs off.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub acl: Option<DefaultPolicy>,
    /// The server id in the sender's data directory, while it does not vote because that may be a copy.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) stored_id: Option<ServerId>,
    /// The other clusters in the sender's gossip pool, each with the name of one of its servers.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) other_clusters: BTreeMap<ClusterId, String>,
    /// The former clusters that 0.1.4 has stored in the sender's data directory. Later changes are in `successions`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) predecessors: BTreeMap<ClusterId, u64>,
    /// Why the sender takes no part in Raft, and what an operator can do.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) waits: Option<String>,
    /// A hash of the sender's name, node id, address and directory.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) place: Option<u64>,
    /// The sender's applied and last log index, while it has no leader and it or another server waits after a move.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) halted_at: Option<(u64, u64)>,
    /// The sender waits after a move, and an operator has declared that its original is gone.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_confirmed: bool,
    /// The sender's files are damaged. It greets as an empty server, but may recover its data.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_damaged: bool,
    /// The changes of the sender's cluster id, oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) successions: Vec<Succession>,
    /// The sender has joined a cluster, but no leader has sent it the state yet.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_empty: bool,
    /// The sender's cluster has no data, and refuses requests until a backup of Consul is restored.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) awaits_restore: bool,
    /// The names of the servers of Consul whose data the sender's cluster waits for, each with whether an operator has released it.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) consul_servers: BTreeMap<String, bool>,
    /// The servers of Consul that a client's gossip lists, alive or not. A server repeats the names that clients have sent.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) named_consul_servers: BTreeSet<String>,
    /// The sender is a client whose gossip lists such servers.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) lists_consul_servers: bool,
    /// The cluster whose backup was last restored into the sender's. Only clients act on it: a restore into a test cluster must
    /// not affect the servers of the original.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) origin: Option<Box<Origin>>,
}

impl Hello {
    /// Why this release opens no connection with the sender; `None` if it does. Both agents log the text.
    ///
    /// A server of a lower level would skip the log entries that it does not know, and its state would diverge.
    #[must_use]
    pub fn refusal(&self) -> Option<String> {
        (self.level < LEVEL_MIN).then(|| {
            format!(
                "agent {} runs a release before 0.1.6, which cannot work with this one: upgrade all agents to 0.1.7, and then to 0.2.0. \
                 See docs/consul/upgrade.md",
                shown(&self.name, "")
            )
        })
    }

    /// Whether the sender's cluster has no data, and refuses requests until a backup of Consul is restored.
    #[must_use]
    pub const fn awaits_restore(&self) -> bool {
        self.awaits_restore
    }

    /// Whether the sender names this server of Consul as one whose data a new cluster must wait for.
    #[must_use]
    pub fn awaits_data_of(&self, name: &str) -> bool {
        let is_released = self.consul_servers.get(name);
        is_released.map_or_else(|| self.named_consul_servers.contains(name), |it| !it)
    }

    /// Whether the server with this greeting and applied index may follow the sender into its cluster under this id.
    pub(crate) fn is_open_to(&self, server: &Self, id: ServerId, index: u64) -> bool {
        let Some(cluster) = server.cluster.filter(|it| Some(*it) != self.cluster) else {
            return false;
        };
        let first = self.successions.iter().position(|it| it.from == cluster);
        let last =
            first.map(|at| self.successions[at].last).or(self.predecessors.get(&cluster).copied());
        let mut heirs = self.successions[first.unwrap_or(0)..].iter().map(|it| it.heirs.get(&id));
        last.is_some_and(|last| index <= last)
            && heirs.all(|heir| heir.map_or(id == server.id, |place| *place == server.place))
            && (id == server.id || first.is_some())
    }

    /// Whether the sender's cluster has come from this one, by a move, a copy or a recovery.
    pub(crate) fn succeeds(&self, cluster: Option<ClusterId>) -> bool {
        self.successions.iter().any(|it| Some(it.from) == cluster)
    }

    /// Whether both have a cluster, and not the same.
    pub(crate) fn is_stranger_to(&self, cluster: Option<ClusterId>) -> bool {
        self.cluster.zip(cluster).is_some_and(|(its, own)| its != own)
    }

    /// Whether the sender belongs to another datacenter than `own`.
    #[must_use]
    pub fn is_foreign(&self, own: &str) -> bool {
        !self.datacenter.is_empty() && self.datacenter != own
    }
}
