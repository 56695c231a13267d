//! The greeting with which both ends open a connection.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::acl::DefaultPolicy;
use crate::entry::ServerId;
use crate::replica::ClusterId;

/// What this version adds to the protocol: see [`Hello::level`].
pub const LEVEL: u32 = uwasa_server_types::LEVEL;
/// The level from which a server knows ACLs.
pub(crate) const ACL_LEVEL: u32 = 4;

/// The sender's identity.
#[derive(Clone, PartialEq, Eq, Default, Debug, Serialize, Deserialize)]
#[non_exhaustive]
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
    /// The protocol extensions that the sender supports. 1: chunked backups and restores, and
    /// [`Message::Leaderless`](super::Message::Leaderless). 2: typed API requests. 3: requests for other datacenters.
    /// 4: ACLs. 5: the autopilot configuration, named ports, socket paths, check timings, `get-or-empty`.
    /// 6: the state check, the mesh fields of services, expanded tokens. 7: subscriptions, the load report.
    #[serde(default)]
    pub level: u32,
    /// The sender's datacenter; empty below level 3.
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
    /// The clusters that the sender has continued under a new id as their only voter, each with its last index.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) predecessors: BTreeMap<ClusterId, u64>,
    /// Why the sender takes no part in Raft, and what an operator can do.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) waits: Option<String>,
}

impl Hello {
    /// Whether the sender's cluster has the log of this other one up to `index`.
    pub(crate) fn continues(&self, cluster: ClusterId, index: u64) -> bool {
        self.predecessors.get(&cluster).is_some_and(|last| index <= *last)
    }

    /// Whether the sender belongs to another datacenter than `own`. Agents below level 3 call only their own.
    #[must_use]
    pub fn is_foreign(&self, own: &str) -> bool {
        !self.datacenter.is_empty() && self.datacenter != own
    }

    /// Whether the sender applies the log entries of a chunked restore.
    pub(crate) fn streams_backups(&self) -> bool {
        self.level >= 1
    }

    /// Whether the sender applies ACL entries, and knows the frames about them.
    pub(crate) fn knows_acls(&self) -> bool {
        self.level >= ACL_LEVEL
    }

    /// Whether the sender applies the extensions of an entry.
    pub(crate) fn knows_extensions(&self) -> bool {
        self.level >= 5
    }

    /// Whether the sender is a client that fails over to another server when this one has no leader.
    pub(crate) fn can_fail_over(&self) -> bool {
        self.id == 0 && self.level >= 1
    }
}
