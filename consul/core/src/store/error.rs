//! Errors of applying a change, with the messages that Consul's clients know.

use bytes::Bytes;
use thiserror::Error;
use uuid::Uuid;

use crate::acl::Denied;
use crate::entry::{KeyChange, KeyTest};

/// Why a change cannot be applied.
#[derive(Clone, PartialEq, Eq, Debug, Error)]
pub enum ApplyError {
    /// A KV operation of a transaction has no key.
    #[error("Must provide key")]
    NoKey,
    /// The key to read does not exist.
    #[error("key \"{}\" doesn't exist", shown(.0))]
    Missing(Bytes),
    /// `check-not-exists` found the key.
    #[error("key \"{}\" exists", shown(.0))]
    Exists(Bytes),
    /// A compare-and-set has a stale index.
    #[error("failed to set key \"{}\", index is stale", shown(.0))]
    StaleSet(Bytes),
    /// A conditional delete has a stale index.
    #[error("failed to delete key \"{}\", index is stale", shown(.0))]
    StaleDelete(Bytes),
    /// Another session holds the lock, or a lock delay is active.
    #[error("failed to lock key \"{}\", lock is already held", shown(.0))]
    Locked(Bytes),
    /// The session does not hold the lock that it releases.
    #[error("failed to unlock key \"{}\", lock isn't held, or is held by another session", shown(.0))]
    NotLocked(Bytes),
    /// `check-index` did not find the key.
    #[error("failed to check index, key \"{}\" doesn't exist", shown(.0))]
    NoIndex(Bytes),
    /// `check-index` failed: the key, its modify index and the expected one.
    #[error("failed index check for key \"{key}\", current modify index {1} != {2}", key = shown(.0))]
    OtherIndex(Bytes, u64, u64),
    /// `check-session` did not find the key.
    #[error("failed to check session, key \"{}\" doesn't exist", shown(.0))]
    NoHolder(Bytes),
    /// `check-session` failed: the key, its holder and the expected session.
    #[error(
        "failed session check for key \"{key}\", current session \"{holder}\" != \"{2}\"",
        key = shown(.0),
        holder = .1.map(|id| id.to_string()).unwrap_or_default()
    )]
    OtherSession(Bytes, Option<Uuid>, String),
    /// The session does not exist.
    #[error("invalid session \"{0}\"")]
    NoSession(Uuid),
    /// The session's node is not registered.
    #[error("Missing node registration")]
    NoNode,
    /// A check of the session is not registered.
    #[error("Missing check '{0}' registration")]
    NoCheck(String),
    /// A check of the session is critical.
    #[error("Check '{0}' is in critical state")]
    CriticalCheck(String),
    /// The node name is missing.
    #[error("Must provide node")]
    NoNodeName,
    /// The node address is missing.
    #[error("Must provide address if SkipNodeUpdate is not set")]
    NoAddress,
    /// The service name is missing.
    #[error("Must provide service name with ID")]
    NoServiceName,
    /// The check's service is not registered on this node.
    #[error("failed inserting check: Missing service registration on node \"{0}\"")]
    NoService(String),
    /// A catalog row does not exist: its kind and name.
    #[error("{0} \"{1}\" doesn't exist")]
    NoRow(&'static str, String),
    /// A catalog row has another modify index: the verb, the row's kind and its name.
    #[error("failed to {0} {1} \"{2}\", index is stale")]
    StaleRow(&'static str, &'static str, String),
    /// Another prepared query has the name.
    #[error("name '{0}' aliases an existing query name")]
    QueryName(String),
    /// The prepared query's session does not exist.
    #[error("invalid session \"{0}\"")]
    QuerySession(String),
    /// ACLs refuse the change. An earlier entry in the log may have revoked the caller's right since the proposal.
    #[error(transparent)]
    Denied(#[from] Denied),
    /// Any other error, such as an undecodable snapshot or an invalid operation.
    #[error("{0}")]
    Other(String),
}

/// A key as text, for error messages.
fn shown(key: &Bytes) -> String {
    String::from_utf8_lossy(key).into_owned()
}

impl ApplyError {
    /// The error for a write whose condition was not met.
    pub(super) fn of(key: &Bytes, change: &KeyChange) -> Self {
        let key = key.clone();
        match change {
            KeyChange::Acquire { .. } => Self::Locked(key),
            KeyChange::Release { .. } => Self::NotLocked(key),
            KeyChange::Delete | KeyChange::DeleteIf { .. } | KeyChange::DeleteAll => {
                Self::StaleDelete(key)
            }
            KeyChange::Set { .. } | KeyChange::SetIf { .. } => Self::StaleSet(key),
        }
    }

    /// The error for a read or condition on an absent key.
    pub(super) fn absent(key: &Bytes, test: &KeyTest) -> Self {
        let key = key.clone();
        match test {
            KeyTest::Index(_) => Self::NoIndex(key),
            KeyTest::HeldBy(_) => Self::NoHolder(key),
            KeyTest::Read | KeyTest::ReadAll | KeyTest::Absent => Self::Missing(key),
        }
    }
}
