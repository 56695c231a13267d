//! What a log tells although no state changes: messages as they come and go, exchanges as they begin and fail.
//!
//! An [`Outbox`](crate::io::Outbox) collects notes for whoever listens; nothing depends on them, and a node nobody
//! listens to makes none.

use core::net::SocketAddr;

use crate::command::JoinFailure;
use crate::ids::{NodeId, StreamId, Vsn};
use crate::msg::serf::SerfMessageType;
use crate::msg::swim::MessageType;
use crate::wire::msgpack::DecodeErrorKind;

/// What a stream that ended before its time was for.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Purpose {
    /// A peer opened it.
    Inbound,
    /// To ping a member that datagrams do not reach.
    Ping,
    /// To exchange states with a member.
    PushPull,
    /// To join, or to reach a member that is failed or remembered.
    Join,
}

/// What is wrong with a message that was dropped.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[non_exhaustive]
pub enum Fault {
    /// No message of this number may come this way.
    Number(u8),
    /// The body of a message of this type does not decode.
    Body {
        /// Its type.
        kind: MessageType,
        /// The first byte of the body, if it has any.
        first: Option<u8>,
        /// Why not.
        error: DecodeErrorKind,
    },
    /// No Serf message of this number may come this way.
    SerfNumber(u8),
    /// The body of a Serf message of this type does not decode.
    SerfBody {
        /// Its type.
        kind: SerfMessageType,
        /// The first byte of the body, if it has any.
        first: Option<u8>,
        /// Why not.
        error: DecodeErrorKind,
    },
}

/// How a ping over a stream ended.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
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

/// One of them.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Note {
    /// The own name breaks the rule that is set for names: this node stops.
    NameRefused,
    /// Somebody else held the own name, and does not answer: this node keeps it and announces itself.
    NameKept {
        /// Where nobody answers.
        rival: SocketAddr,
    },
    /// A Serf message came, be it new or not.
    Heard {
        /// Its type.
        kind: SerfMessageType,
        /// Whom or what it is about: a member, an event, a query.
        name: Box<str>,
        /// Its length.
        bytes: usize,
    },
    /// A Serf message leaves with a datagram.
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
    /// Somebody claimed something else about this node than it says itself, which answers.
    Contradicted {
        /// The metadata claimed.
        meta: Box<[u8]>,
        /// The versions claimed.
        vsn: Vsn,
    },
    /// This node offers its state on a stream that it has opened.
    Syncing {
        /// Which stream.
        stream: StreamId,
        /// What for.
        purpose: Purpose,
    },
    /// States were exchanged on a stream that this node has opened.
    Synced {
        /// Which stream.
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
        /// How.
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
    /// A key operation ends.
    Unanswered {
        /// The live members that have not responded.
        nodes: Vec<NodeId>,
    },
    /// No key decrypts the datagram.
    Undecryptable,
    /// A stream ends before its time.
    Broken {
        /// Which stream.
        stream: StreamId,
        /// What it was for.
        purpose: Purpose,
        /// The number of the message that came on it, as far as one came.
        number: Option<u8>,
        /// Why.
        failure: JoinFailure,
    },
}
