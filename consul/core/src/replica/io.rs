//! The inputs and outputs of a [`Replica`](super::Replica).

use core::time::Duration;

use bytes::Bytes;
use uuid::Uuid;

use super::{ClusterId, GossipMember};
use crate::entry::{Change, Membership, Peer, ServerChange, ServerId};
use crate::store::{Applied, Snapshot, Store};

/// The caller's id for a request. The answer carries it.
pub type AskId = u64;

/// Settings of a server.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Settings {
    /// This server's Raft id.
    pub me: ServerId,
    /// This server's node id and name.
    pub peer: Peer,
    /// The id of the cluster.
    pub cluster: ClusterId,
    /// The election timeout.
    pub election: Duration,
    /// Autopilot removes no failed voter if that would leave fewer than this.
    pub voters_min: usize,
    /// Least number of entries kept for lagging followers. A follower that is further behind gets a snapshot.
    pub kept: usize,
}

/// An event for a replica.
#[derive(Clone, Debug)]
#[expect(clippy::large_enum_variant, reason = "it lives as long as one request")]
pub enum Input {
    /// The deadline has passed.
    Timeout,
    /// A frame has arrived from a peer.
    Peer {
        /// The sender.
        from: ServerId,
        /// The encoded frame.
        bytes: Bytes,
    },
    /// The WAL write with this token, and every earlier one, is synced.
    Stored(u64),
    /// A client request.
    Ask {
        /// The id that the answer will carry.
        id: AskId,
        /// The request.
        ask: Ask,
    },
    /// The client has gone, so its request needs no answer.
    Forget(AskId),
    /// The servers in the gossip pool, for autopilot.
    Known(Vec<GossipMember>),
}

/// A request to the leader.
#[derive(Clone, PartialEq, Debug)]
#[expect(clippy::large_enum_variant, reason = "it lives as long as one request")]
pub enum Ask {
    /// Commits and applies a change of the state store.
    Change(Change),
    /// Returns the index that a state store must reach to serve a current read. Uses the lease if it is valid, else
    /// ReadIndex.
    Read,
    /// Renews a session's TTL.
    Renew(Uuid),
    /// Changes the membership.
    Servers(ServerChange),
    /// Transfers leadership to this server; `None`: to the most up-to-date voter.
    Transfer(Option<ServerId>),
}

/// The result of a successful request.
#[derive(Clone, PartialEq, Debug)]
pub enum Answer {
    /// The change is committed and applied, with this result.
    Applied(Applied),
    /// The read index: a state store that has applied it is current.
    Index(u64),
    /// The request succeeded and has no result.
    Done,
}

/// Why a request failed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Failure {
    /// This server is not the leader; the value is the leader, if known. The request had no effect.
    NotLeader(Option<ServerId>),
    /// The leader cannot take the request now, as during another membership change. The request had no effect.
    Busy,
    /// Leadership was lost after the proposal. The change may still be committed.
    Unknown,
}

/// An effect for the driver to carry out. The order of outputs matters.
#[derive(Clone, Debug)]
pub enum Output {
    /// Sends a frame to a peer.
    Send {
        /// The recipient.
        to: ServerId,
        /// The encoded frame.
        bytes: Bytes,
    },
    /// Appends records to the WAL.
    Store {
        /// To be reported with [`Input::Stored`] after the fsync; `None` if the write needs none.
        token: Option<u64>,
        /// The index of the first entry in `records`; 0 if there is none.
        first: u64,
        /// The encoded records.
        records: Vec<u8>,
    },
    /// Replaces the stored snapshot and WAL with this snapshot. The token of the following [`Output::Store`] covers it.
    Replace(Box<Snapshot>),
    /// Answers a request.
    Answer {
        /// The id of the request.
        id: AskId,
        /// The result.
        result: Result<Answer, Failure>,
    },
}

/// A copy-on-write view of a server's state. It is cheap to take, and can be encoded on another thread.
#[derive(Clone, Debug)]
pub struct SnapshotView {
    pub(super) store: Store,
    pub(super) term: u64,
    pub(super) servers: Membership,
}

impl SnapshotView {
    /// Copies the view into a snapshot.
    #[must_use]
    pub fn snapshot(&self) -> Snapshot {
        let mut snapshot = Snapshot::of(&self.store);
        (snapshot.term, snapshot.servers) = (self.term, self.servers.clone());
        snapshot
    }
}
