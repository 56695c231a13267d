//! The commands that an application gives a node, and their replies and errors.

use core::fmt;
use core::net::SocketAddr;
use core::time::Duration;
use std::collections::BTreeMap;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::base::ids::{QueryId, StreamFailure};
use crate::tags::Tags;

/// A request of the application.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Command {
    /// Joins a cluster by a push/pull with every seed. Replies with the number of seeds reached, and fails if there is none.
    Join {
        /// The addresses to try, in order. The next attempt starts when one ends or stalls briefly.
        seeds: Vec<SocketAddr>,
        /// Deliver user events that happened before the join.
        replay_events: bool,
    },
    /// Leaves the cluster: broadcasts the leave intent and the departure, then waits for them to spread. Takes at most twice
    /// `broadcast_timeout` plus `leave_propagate_delay`. The node responds until it is dropped, but cannot join again.
    Leave,
    /// Marks a failed member as left. Completes when the broadcast reaches its transmit limit, or at once if there is no peer. An
    /// unknown name is not an error.
    ForceLeave {
        /// The member's name.
        name: Box<str>,
        /// Erase its record too.
        prune: bool,
    },
    /// Replaces this node's tags. Completes when the broadcast reaches its transmit limit, or at once if there is no peer.
    SetTags(Tags),
    /// Broadcasts a user event, and replies with its Lamport time. With `pace_events` the reply waits for space in the event
    /// queue. Fails if the event is too large.
    UserEvent {
        /// The event's name.
        name: Box<str>,
        /// The event's payload.
        payload: Bytes,
        /// Whether receivers may coalesce it.
        coalesce: bool,
    },
    /// Queries every member that passes the filters. Acks and responses arrive as events; `Done` follows at the deadline.
    Query(QueryParams),
    /// Responds to a query that was delivered to this node.
    Respond {
        /// The query's id.
        query: QueryId,
        /// The response.
        payload: Bytes,
    },
    /// Changes or lists the keys of every member. `Done` follows when all have responded, or at the query's deadline.
    Keys {
        /// The key operation.
        op: KeyOp,
        /// How many members relay each reply, in addition to the direct copy.
        relay_factor: u8,
    },
    /// Reports whether the keyring of an `Event::KeyringChanged` with `answers` was stored.
    KeyringStored {
        /// The query whose response is pending.
        query: QueryId,
        /// Why it could not be stored. The change is undone.
        error: Option<Box<str>>,
    },
}

/// A query to send.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct QueryParams {
    /// The query's name. Nodes handle names that start with `_serf_` themselves, and never deliver them to the application.
    pub name: Box<str>,
    /// The query's payload.
    pub payload: Bytes,
    /// Only members with these names; empty: all.
    pub filter_nodes: Vec<Box<str>>,
    /// Only members whose tag matches an expression (Go's RE2 dialect, searched, not anchored); all must match.
    pub filter_tags: Vec<TagFilter>,
    /// Ask for acks.
    pub ack: bool,
    /// How many members relay each reply, in addition to the direct copy.
    pub relay_factor: u8,
    /// How long to wait; zero: the default for the cluster's size.
    pub timeout: Duration,
}

/// A condition on one tag. A missing tag is the empty string.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct TagFilter {
    /// Name of the tag.
    pub tag: Box<str>,
    /// Regular expression.
    pub expr: Box<str>,
}

/// An operation on the keyrings of all members.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum KeyOp {
    /// Add a key.
    Install(Bytes),
    /// Make an installed key primary.
    Use(Bytes),
    /// Remove a key that is not primary.
    Remove(Bytes),
    /// Report all keys.
    List,
}

impl fmt::Debug for KeyOp {
    /// Never prints a key.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Install(_) => "Install(..)",
            Self::Use(_) => "Use(..)",
            Self::Remove(_) => "Remove(..)",
            Self::List => "List",
        })
    }
}

/// The result of a successful command.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Reply {
    /// The join succeeded.
    Joined {
        /// The number of seeds reached, at least 1.
        contacted: u32,
    },
    /// The node has left.
    Left,
    /// The forced leave was broadcast.
    LeaveForced,
    /// The new tags are in effect and were broadcast.
    TagsSet,
    /// The event was accepted and queued.
    EventSent {
        /// Its Lamport time.
        ltime: u64,
    },
    /// The query is over.
    QueryDone(QueryReport),
    /// The response to a query was sent.
    Responded,
    /// Every member carried out the key operation.
    Keys(Box<KeyReport>),
    /// The pending response was sent.
    KeyringStored,
}

/// How a query ended.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct QueryReport {
    /// The query's id on the wire.
    pub id: QueryId,
    /// Members that acked.
    pub acks: u32,
    /// Members that answered.
    pub responses: u32,
}

/// The members' responses to a key operation.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct KeyReport {
    /// Members that were alive when it was sent.
    pub nodes: u32,
    /// Responses received.
    pub responses: u32,
    /// Responses that reported a failure.
    pub errors: u32,
    /// The messages in the responses, by member name.
    pub messages: BTreeMap<Box<str>, Box<str>>,
    /// How many members hold each key, by the key in base64.
    pub keys: BTreeMap<Box<str>, u32>,
    /// How many members use each primary key, by the key in base64. Operations other than a listing count under the empty string.
    pub primary_keys: BTreeMap<Box<str>, u32>,
}

impl fmt::Display for KeyReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.errors > 0 {
            write!(f, "{}/{} nodes reported failure", self.errors, self.nodes)
        } else {
            write!(f, "{}/{} nodes reported success", self.responses, self.nodes)
        }
    }
}

/// Why joining one seed failed.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum JoinFailure {
    /// The stream could not be opened, or broke.
    Stream(StreamFailure),
    /// The seed ended the stream before its reply was complete.
    Closed,
    /// `tcp_timeout` passed.
    TimedOut,
    /// The reply cannot be decoded: the seed has another key, or is not a Serf agent.
    Unreadable(&'static str),
    /// The seed replied with an error, or the admission rule refuses a member of its pool.
    Refused(Box<str>),
    /// The seed's state does not decode, or it holds members that speak no common protocol version.
    Incompatible,
}

/// A refused or failed request. State is unchanged unless a variant says otherwise.
#[derive(Clone, PartialEq, Eq, Debug, Error)]
pub enum OpError {
    /// No seed answered, or none agreed to exchange state. State unchanged.
    #[error("no seed answered the join (0 of {})", failures.len())]
    JoinFailed {
        /// Every seed, in order, and what went wrong.
        failures: Vec<(SocketAddr, JoinFailure)>,
    },
    /// The join named no seed. State unchanged.
    #[error("a join needs at least one seed address")]
    NoSeeds,
    /// The node has left or is leaving. State unchanged.
    #[error("the node has left the cluster")]
    NotAlive,
    /// A leave is under way. State unchanged.
    #[error("a leave is already in progress")]
    LeaveInProgress,
    /// Event too large. State unchanged, no Lamport time was used.
    #[error("user event is {size} bytes, the limit is {limit} bytes: shorten name or payload")]
    EventTooLarge {
        /// The size in bytes of name plus payload, or of the encoded message.
        size: usize,
        /// The limit that was exceeded.
        limit: usize,
    },
    /// A Lamport clock is exhausted, which takes forged times. State unchanged.
    #[error("the Lamport clock has reached its limit; restart the cluster's nodes")]
    LamportTimeExhausted,
    /// Tags too large. State unchanged.
    #[error("encoded tags are {size} bytes, the limit is {limit} bytes: shorten or remove some")]
    TagsTooLarge {
        /// The encoded size in bytes.
        size: usize,
        /// The limit: 512 bytes.
        limit: usize,
    },
    /// The broadcast did not reach its transmit limit within `broadcast_timeout`. The change is in effect locally, and keeps
    /// spreading by gossip and push/pull.
    #[error("timed out waiting for the broadcast; it goes on spreading")]
    BroadcastTimeout,
    /// Query too large. State unchanged, no Lamport time was used.
    #[error("query is {size} bytes, the limit is {limit} bytes: shorten name, payload or filters")]
    QueryTooLarge {
        /// Size of the encoded message, filters included.
        size: usize,
        /// `query_bytes_max`.
        limit: usize,
    },
    /// Queries need Serf protocol 4. State unchanged.
    #[error("queries need serf_protocol_version 4 or more, this node speaks {version}")]
    QueryUnsupported {
        /// This node's Serf protocol version.
        version: u8,
    },
    /// A filter's expression is not understood by every member. State unchanged.
    #[error("filter on tag \"{}\": expression \"{}\" is refused: {reason}", filter.tag, filter.expr)]
    BadFilter {
        /// The filter.
        filter: Box<TagFilter>,
        /// What is wrong with it.
        reason: Box<str>,
    },
    /// This node has too many queries in progress. State unchanged.
    #[error("{limit} queries are under way already: wait for one to end")]
    QueriesFull {
        /// The limit.
        limit: usize,
    },
    /// Response too large. State unchanged: a shorter one may follow.
    #[error("response is {size} bytes, the limit is {limit} bytes: shorten it")]
    ResponseTooLarge {
        /// Size of the encoded message.
        size: usize,
        /// `query_response_bytes_max`.
        limit: usize,
    },
    /// The direct copy was sent, but the copy for relays is too large. A second response is allowed.
    #[error(
        "response is sent, but is {size} bytes with its relay header, the limit is {limit} bytes: \
         no member relays it"
    )]
    RelayTooLarge {
        /// Size of the encoded message with its header.
        size: usize,
        /// `query_response_bytes_max`.
        limit: usize,
    },
    /// This node answered the query before. State unchanged.
    #[error("response already sent")]
    AlreadyAnswered,
    /// The query was never delivered here, or its deadline has passed. State unchanged.
    #[error("the query is unknown or its deadline has passed")]
    QueryOver,
    /// Some member refused the key operation or did not answer. Others may have carried it out.
    #[error("{0}")]
    KeysFailed(Box<KeyReport>),
    /// The node has shut itself down. State unchanged.
    #[error("the node has shut down")]
    ShutDown,
}
