//! What the layers of the protocol share: the context of a call, and the effects that [`crate::swim`] and [`crate::serf`]
//! push and [`crate::node`] carries out.
//!
//! `Node::handle` processes one input without callbacks or locks:
//!
//! 1. `node/receive.rs` unwraps the datagram, decodes each message and validates it.
//! 2. `swim` updates the member table, queues broadcasts and emits actions in causal order. Serf's messages go directly to `serf`.
//! 3. `node/mod.rs` executes the actions. Upcalls go to `serf`, which emits actions of its own. Traces, events and snapshot records go to
//!    the outbox.
//! 4. `node/send.rs` builds the packets.
//!
//! The code keeps these invariants:
//!
//! - Time enters only as an argument (`Cx::now`). Randomness enters only as seeds: the node's own, and that of its nonces
//!   (`Node::renew_nonces`).
//! - Only an accepted `alive` message or push/pull entry creates a member record. The exception is a member of the snapshot that has been
//!   silent since the restart, which is recorded as failed.
//! - No input causes a panic. `Stats` counts each dropped packet by reason.
//! - Effects leave in the order in which they must happen, and the simulator hashes them in that order.
//! - `wire/msgpack.rs` and its writer hold the msgpack tag bytes. Other code uses them only where it must tell types apart as Go does:
//!   coordinates, key payloads, Serf state and the agent's RPC.
//! - SWIM and Serf share one row per member. It is pinned to 16 bytes, because 10,000 simulated nodes may hold 100 million rows.
//! - Push/pull writes and recognizes entries from cached templates (`NodeTemplate`), because most entries repeat what both sides know. A
//!   node does not parse a state that equals the one it last wrote, if its table has not changed since.
//! - `Trace` records which message, probe or timer caused each state change.
//!
//! A node acts only on an input or a timer. Timers run only while they have work, so gossip, reaping, reconnecting and queue checks cost
//! an idle node nothing.

use core::net::SocketAddr;

use bytes::Bytes;

use crate::base::ids::{OpId, QueryId};
use crate::base::rng::Rng;
use crate::base::time::Instant;
use crate::base::timers::Timers;
use crate::command::{OpError, Reply};
use crate::config::Config;
use crate::event::{Event, ShutDownReason};
use crate::keyring::Keyring;
use crate::note::Note;
use crate::pool::{NodeId, Pool, ProfileId, WireAddr};
use crate::snapshot::Record as SnapshotRecord;
use crate::stats::Stats;
use crate::trace::Trace;

/// What one call may touch besides the layers themselves.
pub(crate) struct SwimCx<'a> {
    pub(crate) now: Instant,
    pub(crate) config: &'a Config,
    pub(crate) pool: &'a mut Pool,
    pub(crate) rng: &'a mut Rng,
    pub(crate) stats: &'a mut Stats,
    pub(crate) timers: &'a mut Timers,
    pub(crate) actions: &'a mut Vec<Action>,
}

impl SwimCx<'_> {
    pub(crate) fn trace(&mut self, trace: Trace) {
        if self.config.trace {
            self.actions.push(Action::Trace(trace));
        }
    }

    pub(crate) fn note(&mut self, note: impl FnOnce() -> Note) {
        if self.config.trace {
            self.actions.push(Action::Note(Box::new(note())));
        }
    }

    pub(crate) fn send(&mut self, send: Send) {
        self.actions.push(Action::Send(send));
    }
}

/// A member's name as a message carries it: only accepted members have an id.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Name {
    Known(NodeId),
    Unknown(Box<str>),
}

impl Name {
    pub(crate) fn new(pool: &Pool, name: &str) -> Self {
        pool.find(name).map_or_else(|| Self::Unknown(name.into()), Self::Known)
    }

    pub(crate) fn known(&self) -> Option<NodeId> {
        match self {
            Self::Known(id) => Some(*id),
            Self::Unknown(_) => None,
        }
    }

    pub(crate) fn as_str<'a>(&'a self, pool: &'a Pool) -> &'a str {
        match self {
            Self::Known(id) => pool.name(*id),
            Self::Unknown(name) => name,
        }
    }
}

/// An effect, in causal order.
#[derive(Debug)]
pub(crate) enum Action {
    Trace(Trace),
    Note(Box<Note>),
    Event(Event),
    Send(Send),
    /// News for the layer above.
    Upcall(Upcall),
    /// A line for the snapshot.
    Persist(SnapshotRecord),
    /// The keyring changed; the answer to the query may wait until it is stored.
    KeyringChanged {
        keyring: Keyring,
        answers: Option<QueryId>,
    },
    /// Try to reach a failed member.
    Reconnect {
        to: SocketAddr,
    },
    /// Ask by name whether a failed or reaped member answers at this address, and join it if so.
    Seek {
        node: NodeId,
        to: SocketAddr,
    },
    /// The node stops itself.
    ShutDown(ShutDownReason),
    /// A command is done.
    Done {
        op: OpId,
        result: Result<Reply, OpError>,
    },
}

/// What SWIM tells the Serf layer, in order.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Upcall {
    /// A member became alive: it is new, or was dead or left.
    Joined(NodeId),
    /// A member became dead or left; the two are not told apart here.
    Departed(NodeId),
    /// The metadata of a member that is not dead or left changed.
    Updated(NodeId),
    /// Somebody claims the name of `existing` from another address.
    Conflict { existing: NodeId, rival: Rival },
}

/// Something to send; `node` turns it into bytes.
#[derive(Debug)]
pub(crate) enum Send {
    Ping {
        target: ProfileId,
        seq_no: u32,
    },
    /// A ping to a suspect together with the suspicion, so that it can refute at once (Lifeguard, buddy system).
    PingSuspect {
        target: ProfileId,
        seq_no: u32,
        incarnation: u32,
    },
    /// A ping that carries no broadcasts. Those about the own name would start a quarrel with another holder of that name, and
    /// those on the pings of a search would mostly be lost.
    Look {
        target: ProfileId,
        seq_no: u32,
    },
    IndirectPing {
        relay: ProfileId,
        target: ProfileId,
        seq_no: u32,
        nack: bool,
    },
    /// A ping on behalf of somebody else.
    RelayedPing {
        to: SocketAddr,
        name: Name,
        seq_no: u32,
    },
    Ack {
        to: SocketAddr,
        seq_no: u32,
        /// Carry the own coordinate; acks passed on for others carry none.
        coordinate: bool,
    },
    /// A message of the Serf layer to one member, in a datagram of its own.
    User(Box<UserSend>),
    Nack {
        to: SocketAddr,
        seq_no: u32,
    },
    Gossip {
        to: ProfileId,
    },
    StreamPing {
        target: ProfileId,
        seq_no: u32,
        deadline: Instant,
    },
    PushPull {
        to: ProfileId,
    },
}

/// One message to one member.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct UserSend {
    pub(crate) to: SocketAddr,
    /// The member, if it is known: decides about the checksum.
    pub(crate) member: Option<ProfileId>,
    pub(crate) message: Bytes,
}

/// Who claims the own name.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Rival {
    pub(crate) addr: WireAddr,
    pub(crate) port: u16,
    /// Of the claim: whatever ends it must not be older.
    pub(crate) incarnation: u32,
}

impl Rival {
    pub(crate) fn socket_addr(&self) -> SocketAddr {
        SocketAddr::new(self.addr.ip(), self.port)
    }
}
