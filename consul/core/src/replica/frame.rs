//! Frames between replicas: Raft messages, snapshot chunks and their acknowledgements. Each frame carries the cluster
//! id, so that two clusters never mix.

use bytes::{Buf as _, BufMut as _, Bytes};
use serde::{Deserialize, Serialize};

use crate::entry::{self, Membership};
use crate::raft::{self, Vote};
use crate::store::Snapshot;

/// The id of a cluster, drawn at random during bootstrap.
pub type ClusterId = u64;

const MESSAGE: u8 = 1;
const CHUNK: u8 = 2;
const CHUNK_ACK: u8 = 3;
/// Frames of this type are the server's, and do not reach the replica.
pub(crate) const STATE_CHECK: u8 = 4;

/// A chunk of a leader's snapshot.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub(super) struct Chunk {
    /// The leader's term.
    pub(super) term: u64,
    /// The sequence number, starting at 0.
    pub(super) number: u64,
    pub(super) is_last: bool,
    /// The membership at the snapshot's index.
    pub(super) servers: Membership,
    #[serde(rename = "image")]
    pub(super) snapshot: Snapshot,
}

/// The election message in a frame; `None` for any other frame.
#[must_use]
pub fn vote_in(bytes: &Bytes) -> Option<Vote> {
    let (_, rest) = bytes.split_at_checked(8)?;
    (rest.first() == Some(&MESSAGE)).then(|| raft::vote(&bytes.slice(9..)))?
}

#[derive(Clone, PartialEq, Debug)]
pub(super) enum Frame {
    Message(Bytes),
    Chunk(Box<Chunk>),
    /// Acknowledges the first `count` chunks of the snapshot at `index`.
    ChunkAck {
        index: u64,
        count: u64,
    },
}

impl Frame {
    pub(super) fn encode(&self, cluster: ClusterId) -> Bytes {
        let mut out = Vec::with_capacity(32);
        out.put_u64_le(cluster);
        match self {
            Self::Message(bytes) => {
                out.put_u8(MESSAGE);
                out.put_slice(bytes);
            }
            Self::Chunk(chunk) => {
                out.put_u8(CHUNK);
                entry::encode(chunk, &mut out);
            }
            Self::ChunkAck { index, count } => {
                out.put_u8(CHUNK_ACK);
                out.put_u64_le(*index);
                out.put_u64_le(*count);
            }
        }
        out.into()
    }

    /// Decodes a frame; `None` if it is malformed or from another cluster.
    pub(super) fn decode(cluster: ClusterId, mut bytes: Bytes) -> Option<Self> {
        if bytes.len() < 9 || bytes.get_u64_le() != cluster {
            return None;
        }
        match bytes.get_u8() {
            MESSAGE => Some(Self::Message(bytes)),
            CHUNK => entry::decode(&bytes).ok().map(|chunk| Self::Chunk(Box::new(chunk))),
            CHUNK_ACK if bytes.len() == 16 => {
                Some(Self::ChunkAck { index: bytes.get_u64_le(), count: bytes.get_u64_le() })
            }
            _ => None,
        }
    }
}
