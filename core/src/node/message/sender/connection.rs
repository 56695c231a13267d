//! One connection that this node has dialed, from the dial to its end.

use core::time::Duration;
use std::sync::Arc;

use crate::command::JoinFailure;
use crate::io::{StreamId, StreamInput};
use crate::msg::swim::MessageType;
use crate::node::message::env::{BUSY, Env};
use crate::node::message::legacy::{Batch, Release};
use crate::node::message::outflow::Outflow;
use crate::node::message::queue::Queue;
use crate::time::Instant;
use crate::wire::frames::Welcome;
use crate::wire::stream::{StreamMessage, StreamReader, UNREADABLE};
use crate::wire::swim::{decode_ack, decode_error_reply};

/// Which slots a member competes for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Pool {
    Main,
    /// For members that are not alive, or whose last attempt has got no answer.
    Doubtful,
}

#[derive(Debug)]
enum Phase {
    Dialing,
    /// The greeting is sent. The answer tells whether the receiver keeps connections.
    Greeting(StreamReader),
    Open(Outflow),
    /// The receiver runs an earlier release, and answers only if it refuses the batch.
    Batch(Batch, StreamReader),
}

/// Why a connection ends.
#[derive(Debug)]
pub(super) enum Ending {
    /// Another member needs its slot.
    Yielded,
    Failed(JoinFailure),
    /// The answer to the greeting is that of an earlier release.
    Earlier(Release),
    /// A member of an earlier release has no room.
    Busy,
    /// A member of an earlier release has taken the batch. The next one may follow after this pause.
    Taken(Duration),
}

#[derive(Debug)]
pub(super) struct Connection {
    pub(super) to: Arc<str>,
    pub(super) pool: Pool,
    phase: Phase,
    opened_at: Instant,
    /// When the receiver last showed that it is there, or when the connection ceased to be idle.
    pub(super) heard_at: Instant,
    /// It is open, and the receiver has taken all messages.
    pub(super) is_idle: bool,
}

impl Connection {
    pub(super) const fn new(to: Arc<str>, pool: Pool, now: Instant) -> Self {
        Self { to, pool, phase: Phase::Dialing, opened_at: now, heard_at: now, is_idle: false }
    }

    pub(super) const fn outflow(&self) -> Option<&Outflow> {
        if let Phase::Open(outflow) = &self.phase { Some(outflow) } else { None }
    }

    /// Whether it has more to send once the network has taken what the driver holds.
    pub(super) fn is_blocked(&self) -> bool {
        match &self.phase {
            Phase::Open(outflow) => outflow.is_blocked(),
            Phase::Batch(batch, _) => batch.is_blocked(),
            Phase::Dialing | Phase::Greeting(_) => false,
        }
    }

    /// Whether a healthy receiver would have answered by now.
    pub(super) fn is_silent(&self, env: &Env<'_>) -> bool {
        !self.is_idle && self.heard_at + env.turn_time() <= env.now
    }

    /// A turn lasts until the first message is taken, unless the receiver is busy, so that each turn achieves something.
    pub(super) fn has_had_its_turn(&self, env: &Env<'_>) -> bool {
        self.opened_at + env.turn_time() <= env.now
            && self.outflow().is_some_and(|it| it.has_delivered() || it.is_busy)
    }

    pub(super) fn pump(
        &mut self,
        id: StreamId,
        queue: &Queue,
        others_wait: bool,
        env: &mut Env<'_>,
    ) {
        let may_begin = !(others_wait && self.has_had_its_turn(env));
        let Phase::Open(outflow) = &mut self.phase else { return };
        outflow.pump(id, queue, may_begin, env);
        if self.is_idle && queue.needs_connection() {
            self.heard_at = env.now;
        }
        self.is_idle = !queue.needs_connection();
    }

    pub(super) fn on_drained(&mut self, id: StreamId, env: &mut Env<'_>) {
        self.heard_at = env.now;
        match &mut self.phase {
            Phase::Open(outflow) => outflow.on_drained(),
            Phase::Batch(batch, _) => batch.send_next(id, env),
            Phase::Dialing | Phase::Greeting(_) => {}
        }
    }

    /// `release` is that of the receiver, if it is known to be an earlier one.
    pub(super) fn on_stream(
        &mut self,
        id: StreamId,
        event: &StreamInput<'_>,
        queue: &mut Queue,
        release: Option<Release>,
        env: &mut Env<'_>,
    ) -> Option<Ending> {
        self.heard_at = env.now;
        match (event, &mut self.phase) {
            (StreamInput::Connected, Phase::Dialing) => {
                self.phase = if let Some(release) = release {
                    let mut batch = Batch::new(&self.to, release, queue, env);
                    batch.send_next(id, env);
                    Phase::Batch(batch, StreamReader::outbound())
                } else {
                    let greeting = env.greeting(&self.to, &[]);
                    env.send_bytes(id, &greeting);
                    Phase::Greeting(StreamReader::outbound())
                };
                None
            }
            (StreamInput::Data(bytes), Phase::Open(outflow)) => {
                env.stats.drop(outflow.on_data(bytes, queue, env).err()?);
                Some(Ending::Failed(JoinFailure::Unreadable(UNREADABLE)))
            }
            (StreamInput::Data(bytes), Phase::Greeting(reader) | Phase::Batch(_, reader)) => {
                match reader.push(bytes, &env.rules) {
                    Ok(reply) => self.on_reply(&reply?, env),
                    Err(error) => {
                        env.stats.drop(error.reason);
                        Some(Ending::Failed(JoinFailure::Unreadable(error.text)))
                    }
                }
            }
            (StreamInput::Finished, Phase::Greeting(reader)) if reader.buffered() == 0 => {
                Some(Ending::Earlier(Release::Older))
            }
            (StreamInput::Finished, Phase::Batch(batch, reader))
                if !batch.is_blocked() && reader.buffered() == 0 =>
            {
                Some(Ending::Taken(batch.confirm(queue)))
            }
            (StreamInput::Finished, _) => Some(Ending::Failed(JoinFailure::Closed)),
            (StreamInput::Failed(failure), _) => {
                Some(Ending::Failed(JoinFailure::Stream(*failure)))
            }
            (StreamInput::Accepted { .. } | StreamInput::Connected | StreamInput::Data(_), _) => {
                None
            }
        }
    }

    fn on_reply(&mut self, reply: &StreamMessage, env: &Env<'_>) -> Option<Ending> {
        let Some(ack) = decode_ack(reply.body()).ok().filter(|_| reply.kind() == MessageType::Ack)
        else {
            let error = decode_error_reply(reply.body()).ok();
            let error = error.filter(|_| reply.kind() == MessageType::Err);
            let refusal = error.map(|it| JoinFailure::Refused(it.error.into()));
            return Some(Ending::Failed(refusal.unwrap_or(JoinFailure::Incompatible)));
        };
        match (&self.phase, ack.payload.and_then(Welcome::decode)) {
            (Phase::Greeting(_), Some(welcome)) => {
                (self.phase, self.opened_at) = (Phase::Open(Outflow::new(welcome, env)), env.now);
                None
            }
            _ if ack.seq_no == BUSY => Some(Ending::Busy),
            (Phase::Greeting(_), None) => Some(Ending::Earlier(Release::V0_1_6)),
            _ => Some(Ending::Failed(JoinFailure::Incompatible)),
        }
    }
}
