//! Sessions, which hold KV locks.

use serde::{Deserialize, Serialize};
use uuid::Uuid;

/// What happens to a session's locked keys when it is invalidated.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug, Serialize, Deserialize)]
pub enum Behavior {
    /// The locks are released and the keys stay.
    #[default]
    Release,
    /// The keys are deleted.
    Delete,
}

/// A session.
#[derive(Clone, PartialEq, Eq, Default, Debug, Serialize, Deserialize)]
pub struct Session {
    /// The id, generated before the entry is proposed.
    pub id: Uuid,
    /// The display name; may be empty.
    pub name: String,
    /// The session's node. Deregistering it invalidates the session.
    pub node: String,
    /// How long the session's keys cannot be acquired after it is invalidated, in nanoseconds.
    pub lock_delay: u64,
    /// What happens to the locked keys on invalidation.
    pub behavior: Behavior,
    /// The TTL, as the client wrote it; empty if there is none.
    pub ttl: String,
    /// Node checks that must not be critical.
    pub node_checks: Vec<String>,
    /// Service checks on the node that must not be critical.
    pub service_checks: Vec<String>,
    /// The legacy `Checks` field, which lists checks of both kinds.
    pub old_checks: Vec<String>,
}

impl Session {
    /// The ids of all checks that the session depends on.
    pub fn checks(&self) -> impl Iterator<Item = &str> {
        let all = self.node_checks.iter().chain(&self.service_checks).chain(&self.old_checks);
        all.map(String::as_str)
    }
}
