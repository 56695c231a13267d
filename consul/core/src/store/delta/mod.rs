//! Deltas: what brings a subscriber's partial store from one index to another. A snapshot is the delta from an empty store.
//!
//! These types travel on the server port. They are tuples, because a small delta would otherwise be mostly field names.
//!
//! A server keeps nothing for each subscriber: it computes the delta from the subscriber's index and a journal. If the journal is too
//! short, or the index comes from another server, the server adds a checksum of the topic. The subscriber asks for a snapshot only if its own
//! checksum differs, so an election or a restart causes no snapshot.

mod apply;
mod collect;
#[cfg(test)]
pub(crate) mod tests;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::restore::Committed;
use super::{CheckRow, NodeRow, Row, ServiceRow, Store, Topic};
use crate::entry::{self, CheckDefinition, Listeners, Timing};

/// The rows that an agent can subscribe to. Names are folded.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub enum Subject {
    /// The instances of a service, with their nodes and checks.
    Service(String),
    /// The row of one node.
    Node(String),
    Nodes,
    /// The names of all services, with their tags.
    Services,
    /// The keys with a prefix.
    Tree(Bytes),
}

impl Subject {
    pub(crate) fn topic(&self) -> Topic {
        match self {
            Self::Service(name) => Topic::Service(name.clone()),
            Self::Node(name) => Topic::Node(name.clone()),
            Self::Nodes => Topic::Nodes,
            Self::Services => Topic::Services,
            Self::Tree(prefix) => Topic::Tree(prefix.clone()),
        }
    }
}

/// The state that a delta leads to: the index of its topic, the log index, the cluster time and the last restore.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Position(u64, u64, u64, Option<Committed>);

impl Position {
    pub(crate) const fn with_topic_index(self, index: u64) -> Self {
        Self(index, self.1, self.2, self.3)
    }
}

/// One step of a delta. Nodes go by their folded names.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Patch {
    /// `None` deletes the key.
    Key(Bytes, Option<Row>),
    Node(Box<NodeRow>),
    NoNode(String),
    Instance(Box<(ServiceRow, Option<Listeners>)>),
    /// Removes an instance by node and id, with its checks. A node goes with its last instance.
    NoInstance(String, String),
    /// All checks of an instance by node and id; with an empty id, those of the node.
    Checks(String, String, Vec<(CheckPatch, Option<Timing>)>),
    /// The spellings of a service's name, each with its tags.
    Tags(String, Vec<(String, Vec<String>)>),
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum CheckPatch {
    /// The subscriber has the check with this id.
    Same(String),
    New(Box<(CheckRow, Option<CheckDefinition>)>),
}

#[derive(Default)]
pub(crate) struct Delta {
    pub(crate) patches: Vec<Patch>,
    /// It may lack changes, so the subscriber must verify the result.
    pub(crate) is_uncertain: bool,
    /// Whether ACLs hide rows of the subject; `None` if that has not changed.
    pub(crate) is_filtered: Option<bool>,
}

impl Delta {
    /// The patches on the wire; nothing if there are none.
    pub(crate) fn encode(&self) -> Bytes {
        let mut bytes = Vec::new();
        if !self.patches.is_empty() {
            entry::encode(&self.patches, &mut bytes);
        }
        bytes.into()
    }
}

/// The checksum of an encoded snapshot.
pub(crate) fn checksum(snapshot: &[u8]) -> u64 {
    xxhash_rust::xxh3::xxh3_64(snapshot)
}

impl Store {
    pub(crate) fn position(&self, subject: &Subject) -> Position {
        Position(self.topic_index(&subject.topic()), self.index, self.at, self.restores.last)
    }
}
