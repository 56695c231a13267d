//! The topics that blocking queries watch.

use bytes::Bytes;
use uuid::Uuid;

use super::Store;

/// A part of the state with its own modify index. A blocking query waits until that exceeds the client's index.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Topic {
    /// One key.
    Key(Bytes),
    /// All keys with this prefix.
    Tree(Bytes),
    /// The list of nodes.
    Nodes,
    /// A node with its services and checks, by its folded name or its id.
    Node(String),
    /// The list of services.
    Services,
    /// The instances of a service with their nodes and checks, by its folded name.
    Service(String),
    /// All checks.
    Checks,
    /// The list of sessions.
    Sessions,
    /// The sessions of a node, by its folded name.
    SessionsOn(String),
    /// One session.
    Session(Uuid),
    /// All coordinates.
    Coordinates,
    /// The prepared queries.
    Queries,
    /// The whole state. As a change, it means that all tables were replaced.
    All,
}

/// What a blocking query waits for, and what an entry changes.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Watched {
    Rows(Topic),
    Acls,
    Ca,
}

impl Store {
    pub(super) fn mark_changed(&mut self, topics: impl IntoIterator<Item = Topic>) {
        self.changed.extend(topics.into_iter().map(Watched::Rows));
    }

    pub(crate) fn watched_index(&self, watched: &Watched) -> u64 {
        match watched {
            Watched::Rows(topic) => self.topic_index(topic),
            Watched::Ca => self
                .ca
                .as_ref()
                .map_or(1, |it| it.modify_index)
                .max(self.restored_at().unwrap_or(0)),
            Watched::Acls if self.has_acls() => self.acls().index.max(1),
            // Before the first ACL entry, all releases report the index of a service that does not exist.
            Watched::Acls => self.services.index_of("").max(1),
        }
    }

    /// The modify index of a topic. It is at least 1, because a query with index 0 does not block.
    #[must_use]
    pub fn topic_index(&self, topic: &Topic) -> u64 {
        let index = match topic {
            Topic::Key(key) => self.keys.index_of(key),
            Topic::Tree(prefix) => self.keys.index_of_all(prefix),
            Topic::Nodes => self.nodes.index(),
            Topic::Node(name) => self.nodes.index_of(name),
            Topic::Services => self.services.index(),
            Topic::Service(name) => self.services.index_of(name),
            Topic::Checks => self.checks.index(),
            Topic::Sessions => self.sessions.index(),
            Topic::SessionsOn(node) => self.sessions.index_on(node),
            Topic::Session(id) => self.sessions.index_of(*id),
            Topic::Coordinates => self.coordinates.index(),
            Topic::Queries => self.queries.index(),
            Topic::All => self.modify_index(),
        };
        index.max(1)
    }
}
