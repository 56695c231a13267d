//! Messages from one application to another: docs/protocol.md, "Application messages".
//!
//! A message takes the first of these ways that applies:
//!
//! 1. A message to the node itself is queued, and delivered after the call that sent it. It does not cross the network.
//! 2. A short message leaves in a datagram, unless its receiver has said that it is busy, or the allowance is used up. The allowance is a
//!    burst of 48 KiB and then 128 KiB/s, for all receivers together. Each datagram counts as its payload plus 128 bytes.
//! 3. The message waits in the [`Sender`] until the [`Receiver`] at the other end of a connection has confirmed it, or until it is given
//!    up with a note. The caller bounds what waits: it sees each payload dropped.

mod env;
mod inflow;
mod outflow;
mod queue;
mod receiver;
mod sender;
mod strangers;
mod view;

use core::net::SocketAddr;

use bytes::Bytes;

use super::{Node, Turn, packet_rules};
use crate::base::time::{Instant, SECOND};
use crate::base::timers::TimerKind;
use crate::config::Config;
use crate::event::{MemberEvent, MemberEventKind};
use crate::io::{Cx, Message, StreamId, StreamInput};
use crate::layer::{Send, UserSend};
use crate::stats::{DropReason, bump_by};
use crate::wire::frames::{LONG, SHORT};
use crate::wire::packet::PacketRules;
use env::{DATAGRAM_OVERHEAD, Env, Route, head, take_names};
pub use env::{MESSAGE_BYTES_MAX, RECEIVER_ROOM};
pub(super) use env::{STREAM_TYPE, TYPE};
use receiver::Receiver;
use sender::Sender;
pub use strangers::STRANGERS_MAX;
use strangers::{Evidence, Strangers};
pub use view::MessageView;

/// Nothing tells the sender of a datagram that a queue on its way is full. So datagrams get only this burst and this rate, which
/// ordinary buffers and lines carry, and further messages take a connection.
const DATAGRAM_BURST_BYTES: u64 = 48 << 10;
const DATAGRAM_BYTES_PER_SECOND: u64 = 128 << 10;
/// All deadlines of messages share one timer. No stream has this id.
pub(super) const TIMER: StreamId = StreamId(0);

/// Whether an application message of `len` bytes may go in a datagram.
#[must_use]
pub fn fits_datagram(config: &Config, from: &str, to: &str, len: usize) -> bool {
    len <= config.message_bytes_max(from, to).min(1_024)
}

/// A node has this state only while it has queued messages, connections or strangers.
#[derive(Debug, Default)]
pub(super) struct Messages {
    sender: Sender,
    receiver: Receiver,
    strangers: Strangers,
    /// When [`TIMER`] fires.
    wake_at: Option<Instant>,
}

impl Messages {
    pub(super) fn inbound_len(&self) -> usize {
        self.receiver.connections_len()
    }
}

impl Node {
    /// Runs a step of the sender or the receiver, and then sets the timer and sends the datagrams that it has asked for.
    fn with_messages<T>(
        &mut self,
        turn: &mut Turn<'_>,
        step: impl FnOnce(&mut Sender, &mut Receiver, &mut Env<'_>) -> T,
    ) -> T {
        let Messages { sender, receiver, strangers, wake_at } =
            &mut **self.streams.messages.get_or_insert_default();
        let mut env = Env {
            now: self.now,
            config: &self.config,
            swim: &self.swim,
            pool: turn.pool,
            out: turn.out,
            // LZW of megabytes would delay probes.
            rules: PacketRules { compression: false, ..packet_rules(&self.config, &self.sealer) },
            nonces: self.nonces.as_deref_mut().unwrap_or(&mut self.rng),
            stats: &mut self.stats,
            dialed: &mut self.streams.dialed,
            strangers,
            wake_at: *wake_at,
            datagrams: Vec::new(),
        };
        let result = step(sender, receiver, &mut env);
        if let Some(at) = env.wake_at.filter(|it| Some(*it) != *wake_at) {
            if let Some(before) = wake_at.replace(at) {
                self.timers.cancel(before, TimerKind::Stream(TIMER));
            }
            self.timers.add(at, TimerKind::Stream(TIMER));
        }
        for (to, payload) in env.datagrams {
            self.send_datagram(&to, &payload, turn);
        }
        result
    }

    /// For drivers and the simulator.
    #[doc(hidden)]
    #[must_use]
    pub fn messages(&self) -> MessageView<'_> {
        let messages = self.streams.messages.as_deref();
        MessageView { messages, swim: &self.swim, is_shut_down: self.shut_down }
    }

    /// Sends one datagram to a member, if that is known. It changes no state but that of the nonces.
    pub(super) fn send_to_member(&mut self, to: &str, payload: &[u8], cx: &mut Cx<'_>) {
        if self.shut_down {
            return;
        }
        let mut scratch = cx.out.take_scratch();
        let turn = &mut Turn { pool: cx.pool, out: cx.out, scratch: &mut scratch };
        self.send_datagram(to, payload, turn);
        cx.out.return_scratch(scratch);
    }

    fn send_datagram(&mut self, to: &str, payload: &[u8], turn: &mut Turn<'_>) {
        let Some(Route { addr, profile, .. }) = self.messages().route_to(to, turn.pool) else {
            return;
        };
        let Some(mut message) = head(TYPE, turn.pool.name(self.id()), to) else { return };
        message.extend_from_slice(payload);
        let send = UserSend { to: addr, member: profile, message: message.into() };
        self.send(Send::User(Box::new(send)), turn);
    }

    pub(super) fn send_application_message(&mut self, to: &str, payload: Bytes, cx: &mut Cx<'_>) {
        let Some(route) = self.messages().route_to(to, cx.pool).filter(|_| !self.shut_down) else {
            return env::note_given_up(to, 1, None, cx.out);
        };
        let me = cx.pool.name(self.id());
        let (is_own, is_short) = (to == me, fits_datagram(&self.config, me, to, payload.len()));
        let is_busy = self.streams.messages.as_ref().is_some_and(|it| it.sender.is_busy(to));
        let may_be_datagram = is_short && !is_own && !is_busy;
        if may_be_datagram && self.admit_datagram(payload.len(), cx.now.as_nanos()) {
            return self.send_to_member(to, &payload, cx);
        }
        self.with_turn(cx, |node, turn| {
            node.with_messages(turn, |sender, receiver, env| {
                if is_own {
                    receiver.queue_own(payload, env);
                } else {
                    sender.send(to, route.addr, if is_short { SHORT } else { LONG }, payload, env);
                }
            });
        });
    }

    /// Charges a datagram to the burst, unless that is used up.
    fn admit_datagram(&mut self, len: usize, now: u64) -> bool {
        let time = |bytes: u64| bytes * SECOND / DATAGRAM_BYTES_PER_SECOND;
        let paid_at =
            self.streams.datagrams_paid_at.max(now) + time((len + DATAGRAM_OVERHEAD) as u64);
        let is_admitted = paid_at - now <= time(DATAGRAM_BURST_BYTES);
        if is_admitted {
            self.streams.datagrams_paid_at = paid_at;
        }
        is_admitted
    }

    pub(crate) fn flush(&mut self, begins: bool) -> (usize, bool) {
        let messages = self.streams.messages.as_mut();
        let left = self.serf.flush_events(begins)
            + messages.map_or(0, |it| it.sender.flush(begins) + it.receiver.flush_own(begins));
        (left, left > 0 && self.swim.has_peers())
    }

    pub(super) fn deliver_own_messages(&mut self, cx: &mut Cx<'_>) {
        self.with_turn(cx, |node, turn| {
            node.with_messages(turn, |_, receiver, env| receiver.offer_own(env));
        });
    }

    pub(super) fn on_drained(&mut self, id: StreamId, cx: &mut Cx<'_>) {
        self.with_turn(cx, |node, turn| {
            node.with_messages(turn, |sender, _, env| sender.on_drained(id, env));
        });
    }

    pub(super) fn on_message_stream(
        &mut self,
        id: StreamId,
        event: &StreamInput<'_>,
        turn: &mut Turn<'_>,
    ) {
        if let StreamInput::Data(bytes) = event {
            bump_by(&mut self.stats.stream_bytes_in, bytes.len());
        }
        self.with_messages(turn, |sender, receiver, env| {
            if receiver.has(id) {
                receiver.on_stream(id, event, env);
            } else {
                sender.on_stream(id, event, env);
            }
        });
    }

    pub(super) fn on_message_timer(&mut self, turn: &mut Turn<'_>) {
        let Some(messages) = &mut self.streams.messages else { return };
        messages.wake_at = None;
        self.with_messages(turn, |sender, receiver, env| {
            receiver.on_timer(env);
            sender.on_timer(env);
        });
        // Whatever else this state holds has a deadline.
        self.streams.messages.take_if(|it| it.wake_at.is_none() && it.strangers.is_empty());
    }

    /// Gossip has news of members, so their messages need not wait for an attempt that is based on older knowledge.
    pub(super) fn reroute_messages(&mut self, event: &MemberEvent, turn: &mut Turn<'_>) {
        if self.streams.messages.is_none() || self.shut_down {
            return;
        }
        self.with_messages(turn, |sender, _, env| {
            for member in &event.members {
                let name = env.pool.name(member.node);
                env.strangers.forget(name);
                sender.on_member_event(name, event.kind == MemberEventKind::Join, env);
            }
        });
    }

    /// The node stops.
    pub(super) fn abandon_messages(&mut self, turn: &mut Turn<'_>) {
        if self.streams.messages.is_some() {
            self.with_messages(turn, |sender, receiver, env| {
                receiver.stop(env);
                sender.stop(env);
            });
            self.streams.messages = None;
        }
    }

    /// A stream has begun with [`STREAM_TYPE`]. Returns false if the stream must be reset.
    pub(super) fn on_greeting(
        &mut self,
        id: StreamId,
        mut body: &[u8],
        turn: &mut Turn<'_>,
    ) -> bool {
        let Some(from) = self.take_sender(&mut body, turn) else { return false };
        if !body.is_empty() {
            self.stats.drop(DropReason::Decode);
            return false;
        }
        self.with_messages(turn, |_, receiver, env| receiver.welcome(id, from, env));
        true
    }

    /// `source` is where the datagram came from.
    pub(super) fn on_message_datagram(
        &mut self,
        source: Option<SocketAddr>,
        mut body: &[u8],
        turn: &mut Turn<'_>,
    ) {
        let Some(from) = self.take_sender(&mut body, turn) else { return };
        if let Some(addr) = source.filter(|_| !env::is_alive(from, &self.swim, turn.pool)) {
            let strangers = &mut self.streams.messages.get_or_insert_default().strangers;
            strangers.remember(from, addr, Evidence::Source);
        }
        turn.out.message(Message { from: from.into(), payload: body.into() });
    }

    /// Takes both names from the front of a message, and returns the sender's if the message is for this node.
    fn take_sender<'a>(&mut self, body: &mut &'a [u8], turn: &Turn<'_>) -> Option<&'a str> {
        match take_names(body) {
            Some((from, to)) if to == turn.pool.name(self.id()) => return Some(from),
            // This node has the address of a former member.
            Some(_) => self.stats.drop(DropReason::WrongName),
            None => self.stats.drop(DropReason::Decode),
        }
        None
    }
}
