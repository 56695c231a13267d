//! Diagnostics for logs that change no state: messages received and sent, and exchanges that start or fail.
//!
//! An [`Outbox`](crate::io::Outbox) collects notes only after [`listen`](crate::io::Outbox::listen). The protocol does not depend
//! on them.

use core::net::SocketAddr;

use serde::{Deserialize, Serialize};

use crate::base::ids::{NodeId, StreamId, Vsn};
use crate::command::JoinFailure;
use crate::msg::serf::SerfMessageType;
use crate::msg::swim::MessageType;
use crate::wire::msgpack::DecodeErrorKind;

/// The purpose of the stream.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Purpose {
    /// A peer opened it.
    Inbound,
    /// To ping a member that datagrams do not reach.
    Ping,
    /// To exchange states with a member.
    PushPull,
    /// To join, or to reconnect to a member that has failed or is in the snapshot.
    Join,
}

/// What is wrong with a message that was dropped.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[non_exhaustive]
pub enum Fault {
    /// This message type is unknown, or not allowed on this transport.
    Number(u8),
    /// The body of a message of this type does not decode.
    Body {
        /// Its type.
        kind: MessageType,
        /// The first byte of the body, if it has any.
        first: Option<u8>,
        /// The decoding error.
        error: DecodeErrorKind,
    },
    /// This Serf message type is unknown, or not allowed on this transport.
    SerfNumber(u8),
    /// The body of a Serf message of this type does not decode.
    SerfBody {
        /// Its type.
        kind: SerfMessageType,
        /// The first byte of the body, if it has any.
        first: Option<u8>,
        /// The decoding error.
        error: DecodeErrorKind,
    },
}

/// How a ping over a stream ended.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub enum StreamPing {
    /// The member acked.
    Acked,
    /// No connection was established.
    Unreachable,
    /// The host refused the connection.
    Refused,
    /// The connection was established, and nothing came back in time.
    Silent,
    /// The peer closed the connection without an ack, as it does for a ping with another name.
    Closed,
    /// The peer and this node have no key in common, or only one of them encrypts.
    WrongKey,
}

/// One diagnostic.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Note {
    /// This node's name is invalid, so it stops.
    NameRefused,
    /// The other holder of this node's name does not respond. This node keeps the name and announces itself.
    NameKept {
        /// The other holder's address.
        rival: SocketAddr,
    },
    /// A Serf message arrived, possibly a duplicate.
    Heard {
        /// Its type.
        kind: SerfMessageType,
        /// The name of the member, event or query.
        name: Box<str>,
        /// Its length.
        bytes: usize,
    },
    /// A Serf message was sent in a datagram.
    Said {
        /// Its length.
        bytes: usize,
    },
    /// A message was dropped.
    Dropped(Fault),
    /// A ping came for a member of another name.
    Misdirected {
        /// The name.
        name: Box<str>,
    },
    /// This node refutes an alive message about itself that differs from its profile.
    Contradicted {
        /// The metadata claimed.
        meta: Box<[u8]>,
        /// The versions claimed.
        vsn: Vsn,
    },
    /// This node offers its state on a stream that it has opened.
    Syncing {
        /// The stream's id.
        stream: StreamId,
        /// The purpose of the stream.
        purpose: Purpose,
    },
    /// States were exchanged on a stream that this node has opened.
    Synced {
        /// The stream's id.
        stream: StreamId,
    },
    /// A suspect is pinged before it is declared dead.
    Verifying {
        /// The suspect.
        node: NodeId,
        /// Sequence number of the ping.
        seq_no: u32,
    },
    /// Another member has declared a member dead, and this node waits for its own ping.
    DeathDeferred {
        /// The suspect.
        node: NodeId,
        /// The accuser, if this process knows the name.
        from: Option<NodeId>,
    },
    /// An ack arrived that belongs to no running probe.
    Acked {
        /// Its sequence number.
        seq_no: u32,
    },
    /// A ping over a stream ended.
    StreamPinged {
        /// The member.
        node: NodeId,
        /// The result of the ping.
        outcome: StreamPing,
    },
    /// A relay's nack arrived, in time or not.
    Nacked,
    /// A probe ends without a verdict: its ping could not be sent, and no relay answered.
    ProbeUnsent {
        /// Its target.
        node: NodeId,
    },
    /// A member has acked the full-size ping of [`Node::test_path`](crate::node::Node::test_path).
    PathAcked {
        /// The member.
        node: NodeId,
    },
    /// An agent answers at the address of a seed or a reaped member, but nothing shows that it belongs to this cluster. It is
    /// not joined.
    Stranger {
        /// Where it answers.
        addr: SocketAddr,
        /// The member that had this address.
        former: Option<NodeId>,
    },
    /// This input sends pings of a search for reachable members. Most of them are expected to fail.
    Searching,
    /// A search for reachable members has ended. It began because a probe had failed and most of its relays were silent too.
    Searched {
        /// The pings that it has sent.
        pinged: usize,
        /// The members that have answered.
        answered: usize,
    },
    /// Most members have failed in a short time, or none answers this node's probes. It may be cut off.
    MassFailure {
        /// The members that have failed so far.
        failed: usize,
        /// The other members that still count as live.
        live: usize,
    },
    /// Enough members have returned, left or been replaced.
    MassFailureEnded,
    /// A merge has shown that this node has missed user events, and can no longer get them.
    EventsLost {
        /// The number of events that are newly known to be lost. More may be.
        count: u64,
    },
    /// A user event does not run, because it seems to be from before this node's time. A join with replay runs it.
    EventWithheld,
    /// A missed user event does not run, because a newer coalescable one of its name has arrived first.
    EventSuperseded {
        /// Its name.
        name: Box<str>,
        /// Its Lamport time.
        ltime: u64,
    },
    /// A stream with application messages has failed. They are sent again.
    #[doc(hidden)]
    MessagesDelayed { to: Box<str>, failure: JoinFailure },
    /// Application messages are not sent again. Without a failure, the member is no longer listed, or this node stops.
    #[doc(hidden)]
    MessagesGivenUp { to: Box<str>, count: usize, failure: Option<JoinFailure> },
    /// The application is too far behind to take the messages of this sender now.
    #[doc(hidden)]
    MessagesRefused { from: Box<str> },
    /// A key operation ends.
    Unanswered {
        /// The live members that have not responded.
        nodes: Vec<NodeId>,
    },
    /// No key decrypts the datagram.
    Undecryptable,
    /// A stream ended prematurely.
    Broken {
        /// The stream's id.
        stream: StreamId,
        /// The purpose of the stream.
        purpose: Purpose,
        /// The type byte of the message on it, if one arrived.
        number: Option<u8>,
        /// The reason for the failure.
        failure: JoinFailure,
    },
}
