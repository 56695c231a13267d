//! KV operations.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

/// A write to a key.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum KeyChange {
    /// Writes the key. An existing lock is kept.
    Set {
        /// The new value.
        value: Bytes,
        /// The new flags, which are opaque to the server.
        flags: u64,
    },
    /// Compare-and-set: writes the key if it has this modify index.
    SetIf {
        /// The new value.
        value: Bytes,
        /// The new flags.
        flags: u64,
        /// The expected modify index; 0 if the key must be absent.
        index: u64,
    },
    /// Writes the key and acquires its lock, unless another session holds it or a lock delay is active.
    Acquire {
        /// The new value.
        value: Bytes,
        /// The new flags.
        flags: u64,
        /// The acquiring session.
        session: Uuid,
    },
    /// Writes the key and releases its lock, if this session holds it.
    Release {
        /// The new value.
        value: Bytes,
        /// The new flags.
        flags: u64,
        /// The holding session.
        session: Uuid,
    },
    /// Deletes the key. An absent key is not an error.
    Delete,
    /// Deletes the key if it has this modify index.
    DeleteIf {
        /// The expected modify index.
        index: u64,
    },
    /// Deletes every key with this prefix.
    DeleteAll,
}

/// A read or condition on a key within a transaction.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum KeyTest {
    /// Reads the key; fails if it is absent.
    Read,
    /// Reads every key with this prefix.
    ReadAll,
    /// Fails unless the key exists with this modify index.
    Index(u64),
    /// Fails unless this session holds the lock.
    HeldBy(String),
    /// Fails if the key exists.
    Absent,
}
