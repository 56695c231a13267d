//! What the log carries: one variant for each kind of change, and its encoding.
//!
//! Every entry that was ever written opens in every later release: fields have names, new ones have defaults, and the first
//! byte is the number of the format. All releases know the same kinds of change, and may lead each other. A further kind may
//! be written only when every server has said in its greeting that it knows it.

mod catalog;
mod key;
mod query;
mod servers;
mod session;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use thiserror::Error;
use uuid::Uuid;

pub use catalog::{
    Address, CRITICAL, Check, Deregistration, Node, PASSING, Registration, RowVerb, Service,
    WARNING, Weights, folded,
};
pub use key::{KeyChange, KeyTest};
pub use query::PreparedQuery;
pub use servers::{Peer, ServerChange, ServerId, Servers};
pub use session::{Behavior, Session};

/// The first byte of an encoded entry.
const FORMAT: u8 = 1;

/// One change, as all servers make it.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct Entry {
    /// When it was made, in nanoseconds of the cluster's time. It never falls from one entry to the next.
    pub at: u64,
    /// What changes.
    pub change: Change,
}

/// What an entry changes.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub enum Change {
    /// One key, or all with a prefix.
    Key {
        /// The key or prefix.
        key: Bytes,
        /// What becomes of it.
        change: KeyChange,
    },
    /// All of these or none.
    Transaction(Vec<Operation>),
    /// A session begins.
    CreateSession(Session),
    /// A session ends. That it has ended before is no error.
    DestroySession(Uuid),
    /// A node with services and checks, or parts of it.
    Register(Registration),
    /// A check, a service with its checks, or a node with all it has.
    Deregister(Deregistration),
    /// Where nodes are in the space of round trip times. Unknown nodes are left out.
    Coordinates(Vec<(String, Coordinate)>),
    /// A prepared query, new or in the place of the one with its id.
    PutQuery(PreparedQuery),
    /// A prepared query goes. That it is absent is no error.
    DeleteQuery(Uuid),
    /// All tables become those of an encoded [`Image`](crate::store::Image).
    Restore(Bytes),
}

/// A network coordinate.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct Coordinate {
    /// Position.
    pub vec: Vec<f64>,
    /// How sure it is.
    pub error: f64,
    /// What the position cannot tell.
    pub adjustment: f64,
    /// Distance to the space in which all meet.
    pub height: f64,
}

/// One step of a transaction.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub enum Operation {
    /// Changes a key, or all with a prefix; fails where the same change alone would be refused.
    Key {
        /// The key or prefix.
        key: Bytes,
        /// What becomes of it.
        change: KeyChange,
    },
    /// Looks at a key, and may fail for what it finds.
    Test {
        /// The key or prefix.
        key: Bytes,
        /// What is asked.
        test: KeyTest,
    },
    /// A node.
    Node {
        /// What becomes of it.
        verb: RowVerb,
        /// The node, of which only the name counts unless it is written.
        node: Node,
    },
    /// An instance of a service.
    Service {
        /// What becomes of it.
        verb: RowVerb,
        /// Its node.
        node: String,
        /// The instance, of which only the id counts unless it is written.
        service: Service,
    },
    /// A check.
    Check {
        /// What becomes of it.
        verb: RowVerb,
        /// Its node.
        node: String,
        /// The check, of which only the id counts unless it is written.
        check: Check,
    },
    /// A verb that does not exist, and what is said of it: the transaction fails with it, and with whatever else is wrong.
    Wrong(String),
    /// A change that makes no sense, and why.
    Refused(String),
}

impl Operation {
    /// Whether it only looks.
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

/// Why bytes are no entry, or no image.
#[derive(Clone, PartialEq, Eq, Debug, Error)]
pub enum EncodingError {
    /// There are none.
    #[error("nothing where data should be")]
    Empty,
    /// A later release wrote it.
    #[error("data of format {0}, which a later version writes: this one knows {FORMAT}")]
    Format(u8),
    /// It is damaged.
    #[error("damaged data: {0}")]
    Damaged(String),
}

/// Appends a value with the number of the format: whatever is stored, or travels between servers.
///
/// # Panics
/// If the value has no form in this format, such as a map whose keys are no texts.
pub fn encode<T: Serialize>(value: &T, out: &mut Vec<u8>) {
    out.push(FORMAT);
    rmp_serde::encode::write_named(out, value)
        .expect("memory takes it, and every field has a form");
}

/// Reads back what [`encode`] wrote.
///
/// # Errors
/// [`EncodingError`].
pub fn decode<T: for<'a> Deserialize<'a>>(bytes: &[u8]) -> Result<T, EncodingError> {
    let (format, rest) = bytes.split_first().ok_or(EncodingError::Empty)?;
    if *format != FORMAT {
        return Err(EncodingError::Format(*format));
    }
    rmp_serde::from_slice(rest).map_err(|error| EncodingError::Damaged(error.to_string()))
}

impl Entry {
    /// Appends the encoded entry.
    pub fn encode(&self, out: &mut Vec<u8>) {
        encode(self, out);
    }

    /// Reads an entry back.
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

    /// The first entry of this format that was ever written.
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

    /// A server passes over a kind that it does not know, and has other tables than its leader from then on.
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
