//! The Raft membership: voters and learners.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use uwasa_core::collections::CollectTree as _;

use super::EncodingError;

/// A Raft server id. It belongs to a data directory: an empty disk is a new server, whatever its name and address.
pub type ServerId = u64;

/// A member of the Raft cluster. Its address is not stored, because addresses change and gossip knows them.
#[derive(Clone, PartialEq, Eq, Default, Debug, Serialize, Deserialize)]
pub struct Peer {
    /// The node id.
    pub node_id: String,
    /// The node name.
    pub name: String,
    /// Whether the server is a voter. A learner only replicates the log.
    pub votes: bool,
}

/// The Raft membership of a cluster.
#[derive(Clone, PartialEq, Eq, Default, Debug, Serialize, Deserialize)]
pub struct Membership(BTreeMap<ServerId, Peer>);

/// A membership change of one server.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum ServerChange {
    /// Adds or updates the server.
    Put(ServerId, Peer),
    /// Removes the server.
    Remove(ServerId),
}

impl Membership {
    /// A membership in which all servers are voters.
    #[must_use]
    pub fn voting(servers: impl IntoIterator<Item = (ServerId, Peer)>) -> Self {
        Self(
            servers.into_iter().map(|(id, peer)| (id, Peer { votes: true, ..peer })).collect_tree(),
        )
    }

    /// The server with this id.
    #[must_use]
    pub fn get(&self, id: ServerId) -> Option<&Peer> {
        self.0.get(&id)
    }

    /// All servers, ordered by id.
    pub fn all(&self) -> impl Iterator<Item = (ServerId, &Peer)> {
        self.0.iter().map(|(id, peer)| (*id, peer))
    }

    /// The ids of the voters.
    pub fn voters(&self) -> impl Iterator<Item = ServerId> {
        self.all().filter(|(_, peer)| peer.votes).map(|(id, _)| id)
    }

    /// Applies a membership change.
    pub(crate) fn change(&mut self, change: &ServerChange) {
        match change {
            ServerChange::Put(id, peer) => self.0.insert(*id, peer.clone()),
            ServerChange::Remove(id) => self.0.remove(id),
        };
    }
}

impl ServerChange {
    /// The id of the affected server.
    #[must_use]
    pub fn server(&self) -> ServerId {
        match self {
            Self::Put(id, _) | Self::Remove(id) => *id,
        }
    }

    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        super::encode(self, out);
    }

    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, EncodingError> {
        super::decode(bytes)
    }
}
