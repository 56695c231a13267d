//! The commands in the Raft log, and their encoding.
//!
//! Every release can decode the entries of earlier ones: fields are named, new fields have defaults, and the first byte
//! is the format version. All releases know the same variants of [`Change`], so any of them can lead the others. A new
//! kind of entry may be proposed only after every server has announced support for it in its handshake.

mod acl;
mod ca;
mod catalog;
mod check_definition;
mod codec;
mod command;
mod details;
mod key;
mod listeners;
mod mesh;
mod meta;
mod query;
mod servers;
mod session;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use thiserror::Error;
use uuid::Uuid;

pub use acl::AclCommand;
pub(crate) use acl::{ACL_TAG, AclChange, Guard, LoginChange};
pub use ca::{Ca, CaChange};
pub use catalog::{
    Address, CRITICAL, Check, Deregistration, Node, PASSING, Registration, RowVerb, Service,
    WARNING, Weights, folded,
};
pub use check_definition::CheckDefinition;
pub(crate) use command::{CheckWrite, NodeWrite, ServiceWrite, StoreCommand, TxnOp};
pub use details::LocalDetails;
pub(crate) use details::Timing;
pub use details::{Command, Details};
pub use key::{KeyChange, KeyTest};
pub use listeners::Listeners;
pub(crate) use listeners::NamedPort;
pub(crate) use mesh::Mesh;
pub use meta::check_meta;
pub use query::{PreparedQuery, QueryOptions};
pub use servers::{Membership, Peer, ServerChange, ServerId};
pub use session::{Behavior, Session};
pub use uwasa_consul_types::AutopilotConfig;

/// The format version, which is the first byte of an encoded entry.
pub(crate) const FORMAT: u8 = 1;

/// A command in the Raft log.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct Entry {
    /// The cluster time of the proposal, in nanoseconds. It never decreases from one entry to the next.
    pub at: u64,
    /// The change.
    pub change: Change,
}

/// A change of the state store.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub enum Change {
    /// Writes or deletes a key, or deletes a prefix.
    Key {
        /// The key or prefix.
        key: Bytes,
        /// The operation.
        change: KeyChange,
    },
    /// Applies all operations or none.
    Transaction(Vec<Operation>),
    /// Creates a session.
    CreateSession(Session),
    /// Destroys a session. An unknown session is not an error.
    DestroySession(Uuid),
    /// Registers a node, service or checks.
    Register(Registration),
    /// Deregisters a check, a service with its checks, or a node with everything on it.
    Deregister(Deregistration),
    /// Updates network coordinates by node name. Unknown nodes are skipped.
    Coordinates(Vec<(String, Coordinate)>),
    /// Creates a prepared query, or replaces the one with the same id.
    PutQuery(PreparedQuery),
    /// Deletes a prepared query. An unknown id is not an error.
    DeleteQuery(Uuid),
    /// Replaces the state with an encoded [`Snapshot`](crate::store::Snapshot).
    Restore(Bytes),
}

/// A Vivaldi network coordinate.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct Coordinate {
    /// The Euclidean position, in seconds.
    pub vec: Vec<f64>,
    /// The error estimate; lower means more confidence.
    pub error: f64,
    /// An offset to distances, for latency that the position cannot model.
    pub adjustment: f64,
    /// The latency of the node's access link.
    pub height: f64,
}

/// One operation of a transaction.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub enum Operation {
    /// A KV write. An unmet condition fails the transaction.
    Key {
        /// The key or prefix.
        key: Bytes,
        /// The write.
        change: KeyChange,
    },
    /// A KV read or condition.
    Test {
        /// The key or prefix.
        key: Bytes,
        /// The read or condition.
        test: KeyTest,
    },
    /// An operation on a node.
    Node {
        /// The verb.
        verb: RowVerb,
        /// The node. Reads and deletes use only its name.
        node: Node,
    },
    /// An operation on a service instance.
    Service {
        /// The verb.
        verb: RowVerb,
        /// The node name.
        node: String,
        /// The instance. Reads and deletes use only its id.
        service: Service,
    },
    /// An operation on a check.
    Check {
        /// The verb.
        verb: RowVerb,
        /// The node name.
        node: String,
        /// The check. Reads and deletes use only its id.
        check: Check,
    },
    /// An unknown verb, with its error message. It fails the transaction, and is reported with the other failures.
    Wrong(String),
    /// An invalid write, with its error message.
    Refused(String),
}

impl Operation {
    /// Whether the operation is read-only.
    #[must_use]
    pub fn is_read(&self) -> bool {
        match self {
            Self::Key { .. } | Self::Refused(_) => false,
            Self::Test { .. } | Self::Wrong(_) => true,
            Self::Node { verb, .. } | Self::Service { verb, .. } | Self::Check { verb, .. } => {
                *verb == RowVerb::Get
            }
        }
    }
}

/// Why an entry or snapshot cannot be decoded.
#[derive(Clone, PartialEq, Eq, Debug, Error)]
pub enum EncodingError {
    /// The input is empty.
    #[error("nothing where data should be")]
    Empty,
    /// The format version is unknown, so a later release wrote it.
    #[error("data of format {0}, which a later version writes: this one knows {FORMAT}")]
    Format(u8),
    /// The input is corrupt.
    #[error("damaged data: {0}")]
    Damaged(String),
}

/// Appends the format version and the value in MessagePack. Used for what is stored or sent between servers.
///
/// # Panics
/// If the value cannot be serialized.
pub fn encode<T: Serialize>(value: &T, out: &mut Vec<u8>) {
    out.push(FORMAT);
    rmp_serde::encode::write_named(out, value)
        .expect("memory takes it, and every field has a form");
}

/// Decodes what [`encode`] wrote.
///
/// # Errors
/// [`EncodingError`].
pub fn decode<T: for<'a> Deserialize<'a>>(bytes: &[u8]) -> Result<T, EncodingError> {
    let (format, rest) = bytes.split_first().ok_or(EncodingError::Empty)?;
    if *format != FORMAT {
        return Err(EncodingError::Format(*format));
    }
    crate::unpack::from_slice(rest).map_err(|error| EncodingError::Damaged(error.to_string()))
}

impl Entry {
    /// Appends the encoded entry.
    pub fn encode(&self, out: &mut Vec<u8>) {
        encode(self, out);
    }

    /// Decodes an entry.
    ///
    /// # Errors
    /// [`EncodingError`].
    pub fn decode(bytes: &[u8]) -> Result<Self, EncodingError> {
        decode(bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// An entry as the first release encoded it.
    const WRITTEN: &[u8] = b"\x01\x82\xa2at\x07\xa6change\x81\xa3Key\x82\xa3key\xc4\x01a\xa6change\x81\xa3Set\x82\xa5value\xc4\x02\
        \x00\xff\xa5flags\x2a";

    #[test]
    fn an_entry_survives_its_encoding_in_these_very_bytes() {
        let change = KeyChange::Set { value: Bytes::from_static(b"\0\xff"), flags: 42 };
        let entry = Entry { at: 7, change: Change::Key { key: Bytes::from_static(b"a"), change } };
        let mut bytes = Vec::new();
        entry.encode(&mut bytes);
        assert_eq!(bytes, WRITTEN);
        assert_eq!(Entry::decode(&bytes), Ok(entry));
    }

    /// A server skips a variant that it does not know, and its state then diverges from the leader's.
    #[test]
    fn every_kind_of_change_is_one_that_all_releases_know() {
        fn kinds<T: for<'a> Deserialize<'a> + core::fmt::Debug>() -> String {
            let error = decode::<T>(b"\x01\x81\xa1?\xc0").unwrap_err().to_string();
            error.split('`').skip(3).step_by(2).collect::<Vec<_>>().join(" ")
        }
        assert_eq!(
            kinds::<Change>(),
            "Key Transaction CreateSession DestroySession Register Deregister Coordinates PutQuery DeleteQuery Restore"
        );
        assert_eq!(kinds::<Operation>(), "Key Test Node Service Check Wrong Refused");
        assert_eq!(kinds::<KeyChange>(), "Set SetIf Acquire Release Delete DeleteIf DeleteAll");
        assert_eq!(kinds::<ServerChange>(), "Put Remove");
    }

    #[test]
    fn what_is_no_entry_is_told_apart_from_a_later_one() {
        assert_eq!(Entry::decode(b""), Err(EncodingError::Empty));
        assert_eq!(Entry::decode(b"\x02\x80"), Err(EncodingError::Format(2)));
        for cut in 1..WRITTEN.len() {
            let error = Entry::decode(&WRITTEN[..cut]).unwrap_err();
            assert!(matches!(error, EncodingError::Damaged(_)), "{cut}: {error}");
        }
    }
}
