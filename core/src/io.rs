//! The inputs and outputs of a node.

use core::net::SocketAddr;
use core::ops::Range;
use std::collections::VecDeque;

use bytes::Bytes;

pub use crate::base::ids::{OpId, QueryId, StreamFailure, StreamId};
use crate::base::time::Instant;
use crate::command::{Command, OpError, Reply};
use crate::event::Event;
use crate::layer::Action;
use crate::note::Note;
use crate::pool::{NodeId, Pool};
use crate::queue::Taken;
use crate::snapshot::Record;
use crate::snapshot::past::Past;
use crate::swim::{Baseline, PackedFact};
use crate::trace::Trace;
use crate::wire::frames::cost;
use crate::wire::lzw::Cache;
use crate::wire::packet::{Packer, Unpacked};
use crate::wire::sampler::Sampler;
use crate::wire::told::Tables;

/// The context of one call to a node: the time, the pool and the outbox.
#[derive(Debug)]
pub struct Cx<'a> {
    /// The current time, or a datagram's arrival time. The node clamps it, so its clock never runs backwards.
    pub now: Instant,
    /// Interned names and profiles: one per process, shared by every node in it.
    pub pool: &'a mut Pool,
    /// Effects, in the order they must happen. The caller drains it after every call.
    pub out: &'a mut Outbox,
}

/// One input of a node.
#[derive(Debug)]
pub enum Input<'a> {
    /// The deadline has come. Early or repeated calls change nothing.
    Timeout,
    /// One UDP payload, at most 65,507 bytes. A bad one is counted in `Stats`, never an error.
    Datagram {
        /// Source address as the socket reports it.
        from: SocketAddr,
        /// The payload.
        bytes: &'a [u8],
    },
    /// Progress on a byte stream; chunk boundaries carry no meaning.
    Stream {
        /// The stream's id.
        id: StreamId,
        /// The event on the stream.
        event: StreamInput<'a>,
    },
    /// A command of the application. Exactly one `Output::Done` with the same `op` follows, now or later.
    Command {
        /// Chosen by the caller.
        op: OpId,
        /// The command.
        command: Command,
    },
    /// Something that only the driver knows or decides.
    Control(Control<'a>),
}

/// What a driver tells its node about the machine, the process and the sockets.
///
/// Each public variant has a method of `Node` as a shorthand, whose documentation has the details. `PingUnsent`, `LostTime`, `Entropy`
/// and `SendsBlock` have no outputs, so a driver may pass them while it drains the outbox.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum Control<'a> {
    /// Stop without leaving: `Node::stop`.
    Stop,
    /// The driver now listens on this address: `Node::move_to`.
    MoveTo(SocketAddr),
    /// Join the configured seeds that are no live members: `Node::rejoin_seeds`.
    RejoinSeeds {
        /// The id of the `Output::Done` that follows.
        op: OpId,
        /// The addresses of the seeds.
        seeds: &'a [SocketAddr],
        /// Whether to run the user events from before the join.
        replay: bool,
    },
    /// Ping this member with a datagram of full size, and over a stream: `Node::test_path`.
    TestPath(NodeId),
    /// The system has refused to send the ping of a probe: `Node::ping_unsent`.
    PingUnsent,
    /// The clock has missed so many nanoseconds: `Node::add_lost_time`.
    LostTime(i64),
    /// Fresh random bytes for the nonces: `Node::renew_nonces`.
    Entropy(&'a [u8; 32]),
    /// Whether sends block from now on: `Node::set_sends_block`.
    SendsBlock(bool),
    /// What the snapshot of a node that has just started says of earlier events.
    #[doc(hidden)]
    Recall(&'a Past),
    /// An application message of up to `MESSAGE_BYTES_MAX`. The node keeps the payload until it has left in a datagram, its receiver
    /// has taken it from a connection, or it is given up.
    #[doc(hidden)]
    SendMessage { to: &'a str, payload: &'a Bytes },
    /// An application message that always goes in one datagram.
    #[doc(hidden)]
    SendDatagram { to: &'a str, payload: &'a [u8] },
    /// The network has taken all that the node has sent on this stream.
    #[doc(hidden)]
    Drained(StreamId),
    /// Deliver the node's messages to itself now, provided that the clock has moved. A real timer would take a millisecond.
    #[doc(hidden)]
    DeliverOwnMessages,
    /// From now on, `internal::unflushed` counts the own events and messages from before this moment.
    #[doc(hidden)]
    BeginFlush,
}

/// Progress on one stream.
#[derive(Debug)]
pub enum StreamInput<'a> {
    /// A peer opened this stream (odd id, numbered by the driver).
    Accepted {
        /// The remote address, which does not identify the member.
        from: SocketAddr,
    },
    /// A dial succeeded.
    Connected,
    /// Bytes arrived.
    Data(&'a [u8]),
    /// The peer closed its sending side. This node may still send.
    Finished,
    /// The stream broke, or the dial failed.
    Failed(StreamFailure),
}

/// One effect of a node.
#[derive(Debug)]
pub enum Output<'a> {
    /// Send now, best effort.
    Datagram {
        /// Destination.
        to: SocketAddr,
        /// Payload.
        bytes: &'a [u8],
    },
    /// Act on a stream.
    Stream {
        /// The stream's id.
        id: StreamId,
        /// The action to carry out.
        action: StreamAction<'a>,
    },
    /// For the application, in causal order.
    Event(Event),
    /// A command has completed.
    Done {
        /// The id that the caller chose.
        op: OpId,
        /// The reply or error.
        result: Result<Reply, OpError>,
    },
    /// A line to append to the snapshot, if `Options::snapshot` is set. The protocol tolerates the loss of the last lines.
    Persist(Record),
    /// A state change, for oracles, metrics and logs. Only when `Options::trace` is set.
    Trace(Trace),
}

/// An effect on one stream.
#[derive(Debug, PartialEq, Eq)]
pub enum StreamAction<'a> {
    /// Open it.
    Dial {
        /// Destination.
        to: SocketAddr,
    },
    /// Append bytes.
    Send(&'a [u8]),
    /// Close the sending side. The driver closes the stream once the peer has finished too. If the peer does not, the node resets
    /// an accepted stream, and the driver must time out a dialed one.
    Finish,
    /// End both directions and forget the id. No further input for it is expected; late ones are ignored.
    Reset,
}

#[derive(Debug)]
pub(crate) enum Stored {
    Datagram { to: SocketAddr, bytes: Range<usize> },
    Dial { id: StreamId, to: SocketAddr },
    Send { id: StreamId, bytes: Range<usize> },
    Finish { id: StreamId },
    Reset { id: StreamId },
    Event(Event),
    Done { op: OpId, result: Result<Reply, OpError> },
    Persist(Record),
    Trace(Trace),
}

/// The facts of the next datagram, before they are encoded.
#[derive(Debug, Default)]
pub(crate) struct Held {
    pub(crate) facts: Vec<PackedFact>,
    pub(crate) taken: Taken,
    /// How many messages precede them.
    pub(crate) at: usize,
}

impl Held {
    pub(crate) fn clear(&mut self) {
        self.facts.clear();
        (self.taken, self.at) = Default::default();
    }
}

/// Buffers a node works with during one call. They live with the caller's outbox, so that thousands of nodes share one
/// warm set.
#[derive(Debug, Default)]
pub(crate) struct Scratch {
    pub(crate) actions: Vec<Action>,
    pub(crate) unpacked: Unpacked,
    pub(crate) packer: Packer,
    pub(crate) message: Vec<u8>,
    pub(crate) user_state: Vec<u8>,
    pub(crate) cache: Cache,
    pub(crate) held: Held,
    pub(crate) name: String,
    /// `None`: every message gets its wire bytes.
    pub(crate) sampler: Option<Box<Sampler>>,
    pub(crate) tables: Tables,
    /// What abridged states refer to.
    pub(crate) baseline: Baseline,
}

/// Effects of one `handle` call, in order, with one arena for their bytes. Owned by the caller and reused.
#[derive(Debug, Default)]
pub struct Outbox {
    queue: VecDeque<Stored>,
    arena: Vec<u8>,
    scratch: Option<Box<Scratch>>,
    /// What those who listen have not taken yet.
    notes: Option<VecDeque<Note>>,
    messages: Option<VecDeque<Message>>,
    /// The cost of `messages`.
    messages_cost: u64,
    /// The cost of the messages that the application has not read yet, as the driver has last reported it.
    pub(crate) application_backlog: u64,
}

/// A message from the application of another member.
#[doc(hidden)]
#[derive(Debug)]
pub struct Message {
    pub from: String,
    pub payload: Vec<u8>,
}

impl Outbox {
    /// An empty outbox.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Caches up to `bytes` of compressed messages, so that equal ones are compressed and decompressed once. The output is
    /// unchanged.
    ///
    /// This helps a driver that runs many nodes with one outbox, since they send many identical messages.
    pub fn cache_compressed(&mut self, bytes: usize) {
        self.scratch.get_or_insert_default().cache.set_room(bytes);
    }

    /// The effects that were not popped yet.
    pub(crate) fn effects(&self) -> impl Iterator<Item = &Stored> {
        self.queue.iter()
    }

    /// The notes that were not taken yet.
    pub(crate) fn notes(&self) -> impl Iterator<Item = &Note> {
        self.notes.iter().flatten()
    }

    /// Whether nothing is left to pop.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.queue.is_empty()
    }

    /// The next effect, borrowing the arena; `None` means empty, and makes the arena reusable.
    pub fn pop(&mut self) -> Option<Output<'_>> {
        let Some(stored) = self.queue.pop_front() else {
            self.arena.clear();
            return None;
        };
        Some(match stored {
            Stored::Datagram { to, bytes } => Output::Datagram { to, bytes: &self.arena[bytes] },
            Stored::Dial { id, to } => Output::Stream { id, action: StreamAction::Dial { to } },
            Stored::Send { id, bytes } => {
                Output::Stream { id, action: StreamAction::Send(&self.arena[bytes]) }
            }
            Stored::Finish { id } => Output::Stream { id, action: StreamAction::Finish },
            Stored::Reset { id } => Output::Stream { id, action: StreamAction::Reset },
            Stored::Event(event) => Output::Event(event),
            Stored::Done { op, result } => Output::Done { op, result },
            Stored::Persist(record) => Output::Persist(record),
            Stored::Trace(trace) => Output::Trace(trace),
        })
    }

    /// Enables notes. Drain them after every call.
    pub fn listen(&mut self) {
        self.notes.get_or_insert_default();
    }

    /// The next note in order, if notes are enabled.
    pub fn take_note(&mut self) -> Option<Note> {
        self.notes.as_mut()?.pop_front()
    }

    pub(crate) fn note(&mut self, note: impl FnOnce() -> Note) {
        if let Some(notes) = &mut self.notes {
            notes.push_back(note());
        }
    }

    /// Enables application messages, which are otherwise dropped. Drain them after every call.
    #[doc(hidden)]
    pub fn accept_messages(&mut self) {
        self.messages.get_or_insert_default();
    }

    #[doc(hidden)]
    #[inline]
    pub fn take_message(&mut self) -> Option<Message> {
        let message = self.messages.as_mut()?.pop_front()?;
        self.messages_cost -= cost(message.payload.len());
        Some(message)
    }

    /// The cost of the messages that the application has not read, including those that the driver has not taken yet.
    pub(crate) fn message_backlog(&self) -> u64 {
        self.application_backlog + self.messages_cost
    }

    pub(crate) fn accepts_messages(&self) -> bool {
        self.messages.is_some()
    }

    pub(crate) fn message(&mut self, message: Message) {
        self.messages_cost += cost(message.payload.len());
        self.messages.get_or_insert_default().push_back(message);
    }

    pub(crate) fn scratch_mut(&mut self) -> &mut Scratch {
        self.scratch.get_or_insert_default()
    }

    pub(crate) fn take_scratch(&mut self) -> Box<Scratch> {
        self.scratch.take().unwrap_or_default()
    }

    pub(crate) fn return_scratch(&mut self, scratch: Box<Scratch>) {
        self.scratch = Some(scratch);
    }

    pub(crate) fn datagram(&mut self, to: SocketAddr, payload: &[u8]) {
        let bytes = self.store(payload);
        self.queue.push_back(Stored::Datagram { to, bytes });
    }

    pub(crate) fn datagram_with(&mut self, to: SocketAddr, encode: impl FnOnce(&mut Vec<u8>)) {
        let start = self.arena.len();
        encode(&mut self.arena);
        self.queue.push_back(Stored::Datagram { to, bytes: start..self.arena.len() });
    }

    pub(crate) fn stream(&mut self, id: StreamId, action: &StreamAction<'_>) {
        let stored = match action {
            StreamAction::Dial { to } => Stored::Dial { id, to: *to },
            StreamAction::Send(payload) => Stored::Send { id, bytes: self.store(payload) },
            StreamAction::Finish => Stored::Finish { id },
            StreamAction::Reset => Stored::Reset { id },
        };
        self.queue.push_back(stored);
    }

    /// Sends on a stream what `encode` appends, written where it is popped from: full states are large.
    pub(crate) fn stream_send(&mut self, id: StreamId, encode: impl FnOnce(&mut Vec<u8>)) -> usize {
        let start = self.arena.len();
        encode(&mut self.arena);
        let bytes = start..self.arena.len();
        let len = bytes.len();
        self.queue.push_back(Stored::Send { id, bytes });
        len
    }

    pub(crate) fn event(&mut self, event: Event) {
        self.queue.push_back(Stored::Event(event));
    }

    pub(crate) fn done(&mut self, op: OpId, result: Result<Reply, OpError>) {
        self.queue.push_back(Stored::Done { op, result });
    }

    pub(crate) fn persist(&mut self, record: Record) {
        self.queue.push_back(Stored::Persist(record));
    }

    pub(crate) fn trace(&mut self, trace: Trace) {
        self.queue.push_back(Stored::Trace(trace));
    }

    fn store(&mut self, payload: &[u8]) -> Range<usize> {
        let start = self.arena.len();
        self.arena.extend_from_slice(payload);
        start..self.arena.len()
    }
}
