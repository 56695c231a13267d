//! The events that a node delivers to the application.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use smallvec::SmallVec;

use crate::base::ids::{MemberStatus, NodeId, OpId, ProfileId, QueryId};
use crate::base::time::Instant;
use crate::keyring::Keyring;

/// One application event, in causal order.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Event {
    /// Members changed.
    Members(MemberEvent),
    /// A user event.
    User(UserEvent),
    /// A query from any member, this one included. Respond with `Command::Respond`.
    Query(Box<QueryEvent>),
    /// A member acked a query of this node.
    QueryAck {
        /// The id of the command that sent the query.
        op: OpId,
        /// The sender's name; not authenticated.
        from: Box<str>,
    },
    /// A member responded to a query of this node.
    QueryResponse {
        /// The id of the command that sent the query.
        op: OpId,
        /// The sender's name; not authenticated.
        from: Box<str>,
        /// The response.
        payload: Bytes,
    },
    /// A key query or a rollback changed the keyring. An application that persists the keyring must write it now.
    KeyringChanged {
        /// The new ring.
        keyring: Keyring,
        /// With `Options::keyring_file`, the query whose response waits for `Command::KeyringStored`.
        answers: Option<QueryId>,
    },
    /// This node stopped itself. It ignores all further input; peers will see it fail.
    ShutDown(ShutDownReason),
}

/// The kind of a membership change.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
#[repr(u8)]
pub enum MemberEventKind {
    /// Joined, came back, or was seen to join again.
    Join = 0,
    /// Left gracefully, or was forced to leave after it failed.
    Leave = 1,
    /// Was declared dead without a leave intent.
    Failed = 2,
    /// Changed tags or address.
    Update = 3,
    /// Its record was erased: pruned, or failed or left for too long.
    Reap = 4,
}

/// A change of one member, or of several after coalescing.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct MemberEvent {
    /// The kind of change.
    pub kind: MemberEventKind,
    /// The affected members: one, or several after coalescing.
    pub members: SmallVec<[EventMember; 1]>,
}

/// A member as it was when the event happened.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct EventMember {
    /// The member's id.
    pub node: NodeId,
    /// The member's address, versions and tags.
    pub profile: ProfileId,
    /// Its status after the event; a join may show `Leaving`.
    pub status: MemberStatus,
}

/// A delivered user event.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct UserEvent {
    /// Event-clock Lamport time.
    pub ltime: u64,
    /// The event's name.
    pub name: Box<str>,
    /// Payload, possibly empty.
    pub payload: Bytes,
    /// Whether it may be coalesced.
    pub coalesce: bool,
}

/// A delivered query.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct QueryEvent {
    /// The id to pass to `Command::Respond`.
    pub id: QueryId,
    /// The query's name.
    pub name: Box<str>,
    /// Payload, possibly empty.
    pub payload: Bytes,
    /// The originator's name; empty from very old peers.
    pub source: Box<str>,
    /// Responses after this time are refused.
    pub deadline: Instant,
}

/// Why a node stopped itself.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ShutDownReason {
    /// Another node has the same name and won the vote. With [`Note::NameRefused`] and no responses, it means instead that this
    /// node's name is invalid under `Options::validate_node_names`; `Identity::check_name` detects that beforehand.
    ///
    /// [`Note::NameRefused`]: crate::note::Note::NameRefused
    NameConflict {
        /// Members that answered the vote.
        responses: u32,
        /// Responses that map the name to this node.
        matching: u32,
    },
}
