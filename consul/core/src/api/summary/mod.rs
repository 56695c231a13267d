//! The views of the web UI. The server filters, sorts and pages, so a reply stays small whatever the size of the state.

mod keys;
mod nodes;
mod overview;
mod search;
mod services;
mod sessions;
mod status;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::Error;
use crate::entry::folded;
use crate::store::{Scope, Store, Topic};
use search::Search;
use status::Status;

/// Most rows of a page.
pub(crate) const LIMIT_MAX: usize = 500;

/// What a summary is about.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Subject {
    /// The checks that fail.
    Overview,
    Services,
    /// The instances of a service.
    Service(String),
    Nodes,
    /// The instances on a node.
    Node(String),
    /// The keys with a prefix, up to the next slash; with a search, all that match.
    Keys(Bytes),
    Key(Bytes),
    Sessions,
}

/// One page of a view. An empty filter lets everything pass.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Summary {
    pub(crate) subject: Subject,
    /// Text that a row must contain, in any case.
    pub(crate) search: String,
    pub(crate) status: String,
    pub(crate) tag: String,
    pub(crate) offset: usize,
    pub(crate) limit: usize,
}

impl Summary {
    pub(crate) fn validate(&self) -> Result<(), Error> {
        let wrong = if !(1..=LIMIT_MAX).contains(&self.limit) {
            format!("Invalid limit {}: use 1 to {LIMIT_MAX}", self.limit)
        } else if !self.status.is_empty() && self.wanted_status().is_none() {
            format!(
                "Invalid status {:?}: use passing, warning, critical or maintenance",
                self.status
            )
        } else if self.search.len() > search::BYTES_MAX {
            format!("The search has {} bytes: use at most {}", self.search.len(), search::BYTES_MAX)
        } else {
            return Ok(());
        };
        Err(Error::Invalid(wrong))
    }

    /// The parts of the state that it shows.
    fn topics(&self) -> Vec<Topic> {
        match &self.subject {
            Subject::Overview | Subject::Services | Subject::Nodes => {
                vec![Topic::Nodes, Topic::Services, Topic::Checks]
            }
            Subject::Service(name) => vec![Topic::Service(folded(name))],
            Subject::Node(name) => {
                vec![Topic::Node(folded(name)), Topic::SessionsOn(folded(name)), Topic::Coordinates]
            }
            Subject::Keys(prefix) => vec![Topic::Tree(prefix.clone())],
            Subject::Key(key) => vec![Topic::Key(key.clone())],
            Subject::Sessions => vec![Topic::Sessions, Topic::Tree(Bytes::new())],
        }
    }

    /// The key that it is about, and whether that is a prefix.
    pub(super) fn key(&self) -> Option<(&[u8], bool)> {
        match &self.subject {
            Subject::Keys(prefix) => Some((prefix, true)),
            Subject::Key(key) => Some((key, false)),
            _ => None,
        }
    }

    /// The rows that it looks at.
    pub(super) fn scopes(&self) -> Vec<Scope<'_>> {
        match &self.subject {
            Subject::Overview | Subject::Services | Subject::Nodes => vec![Scope::Catalog],
            Subject::Service(name) => vec![Scope::Service(name)],
            Subject::Node(name) => {
                vec![
                    Scope::Node(name),
                    Scope::SessionsOn(name),
                    Scope::Locks(b""),
                    Scope::Coordinates,
                ]
            }
            Subject::Keys(prefix) => vec![Scope::Keys(prefix), Scope::Sessions],
            Subject::Key(key) => vec![Scope::Locks(key), Scope::Sessions],
            Subject::Sessions => vec![Scope::Sessions, Scope::Locks(b"")],
        }
    }

    /// The topic whose changes wake it.
    pub(super) fn topic(&self) -> Topic {
        match <[Topic; 1]>::try_from(self.topics()) {
            // A key is shown with the other locks of its holder.
            Ok([Topic::Key(_)]) | Err(_) => Topic::All,
            Ok([only]) => only,
        }
    }

    pub(super) fn index(&self, store: &Store) -> u64 {
        let shows_locks = match &self.subject {
            Subject::Node(name) => store.sessions().of_node(name).next().is_some(),
            Subject::Key(key) => store.keys().get(key).is_some_and(|row| row.session.is_some()),
            _ => false,
        };
        let locks = if shows_locks { store.keys().locks_index() } else { 1 };
        self.topics().iter().map(|topic| store.topic_index(topic)).fold(locks, u64::max)
    }

    pub(super) fn answer(&self, store: &Store) -> Value {
        match &self.subject {
            Subject::Overview => overview::overview(store, self),
            Subject::Services => services::list(store, self),
            Subject::Service(name) => services::one(store, name, self),
            Subject::Nodes => nodes::list(store, self),
            Subject::Node(name) => nodes::one(store, name, self),
            Subject::Keys(prefix) => keys::list(store, prefix, self),
            Subject::Key(key) => keys::one(store, key),
            Subject::Sessions => sessions::list(store, self),
        }
    }

    fn wanted_status(&self) -> Option<Status> {
        Status::ALL.into_iter().find(|status| status.name() == self.status)
    }

    fn searcher(&self) -> Search {
        Search::new(&self.search)
    }

    /// The wanted part of the matching rows. An offset past the end gives the last page, because rows come and go.
    fn page<T>(&self, rows: &[T], shape: impl Fn(&T) -> Value) -> Value {
        let limit = self.limit.max(1);
        let offset = if self.offset < rows.len() {
            self.offset
        } else {
            rows.len().saturating_sub(1) / limit * limit
        };
        let shown: Vec<Value> = rows.iter().skip(offset).take(limit).map(shape).collect();
        json!({"Matching": rows.len(), "Offset": offset, "Limit": limit, "Rows": shown})
    }
}

/// The first `most` items, and how many there are.
fn some<T: Serialize>(all: impl IntoIterator<Item = T>, most: usize) -> Value {
    let mut all = all.into_iter();
    let shown: Vec<T> = all.by_ref().take(most).collect();
    json!({"Total": shown.len() + all.count(), "Items": shown})
}
