//! One connection that this node has dialed, from the dial to its end.

use std::sync::Arc;

use crate::base::time::Instant;
use crate::command::JoinFailure;
use crate::io::{StreamId, StreamInput};
use crate::msg::swim::MessageType;
use crate::node::message::env::{BUSY, Env};
use crate::node::message::outflow::Outflow;
use crate::node::message::queue::Queue;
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
    /// The greeting is sent, and the receiver has not answered yet.
    Greeting(StreamReader),
    Open(Outflow),
}

/// Why a connection ends.
#[derive(Debug)]
pub(super) enum Ending {
    /// Another member needs its slot.
    Yielded,
    /// The failure is `Incompatible` if the receiver has answered the greeting without a welcome.
    Failed(JoinFailure),
    /// The receiver has too many connections.
    Busy,
    /// It probably leads to an earlier process of the receiver.
    Stale,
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
    /// The receiver has restarted or joined again, and has sent nothing on this connection since.
    pub(super) may_be_stale: bool,
}

impl Connection {
    pub(super) const fn new(to: Arc<str>, pool: Pool, now: Instant) -> Self {
        Self {
            to,
            pool,
            phase: Phase::Dialing,
            opened_at: now,
            heard_at: now,
            is_idle: false,
            may_be_stale: false,
        }
    }

    pub(super) const fn outflow(&self) -> Option<&Outflow> {
        if let Phase::Open(outflow) = &self.phase { Some(outflow) } else { None }
    }

    /// Whether it has more to send once the network has taken what the driver holds.
    pub(super) fn is_blocked(&self) -> bool {
        self.outflow().is_some_and(Outflow::is_blocked)
    }

    /// Whether a healthy receiver would have answered by now.
    pub(super) fn is_silent(&self, env: &Env<'_>) -> bool {
        !self.is_idle && self.heard_at + env.turn_time() <= env.now
    }

    /// When and why it ends, unless the receiver shows before then that it is there.
    pub(super) fn timeout(&self, env: &Env<'_>) -> (Instant, Ending) {
        if self.may_be_stale {
            (self.heard_at + env.turn_time(), Ending::Stale)
        } else {
            // This is also the end of an idle connection, for which nothing counts as failed.
            (self.heard_at + env.config.tcp_timeout, Ending::Failed(JoinFailure::TimedOut))
        }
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

    pub(super) fn on_drained(&mut self, now: Instant) {
        self.heard_at = now;
        if let Phase::Open(outflow) = &mut self.phase {
            outflow.on_drained();
        }
    }

    pub(super) fn on_stream(
        &mut self,
        id: StreamId,
        event: &StreamInput<'_>,
        queue: &mut Queue,
        env: &mut Env<'_>,
    ) -> Option<Ending> {
        (self.heard_at, self.may_be_stale) = (env.now, false);
        match (event, &mut self.phase) {
            (StreamInput::Connected, Phase::Dialing) => {
                env.send_greeting(id, &self.to);
                self.phase = Phase::Greeting(StreamReader::outbound());
                None
            }
            (StreamInput::Data(bytes), Phase::Open(outflow)) => {
                env.stats.drop(outflow.on_data(bytes, queue, env).err()?);
                Some(Ending::Failed(JoinFailure::Unreadable(UNREADABLE)))
            }
            (StreamInput::Data(bytes), Phase::Greeting(reader)) => {
                match reader.push(bytes, &env.rules) {
                    Ok(reply) => self.on_reply(&reply?, env),
                    Err(error) => {
                        env.stats.drop(error.reason);
                        Some(Ending::Failed(JoinFailure::Unreadable(error.text)))
                    }
                }
            }
            // This is how agents answer a greeting.
            (StreamInput::Finished, Phase::Greeting(reader)) if reader.buffered() == 0 => {
                Some(Ending::Failed(JoinFailure::Incompatible))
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
        match ack.payload.and_then(Welcome::decode) {
            Some(welcome) => {
                (self.phase, self.opened_at) = (Phase::Open(Outflow::new(welcome, env)), env.now);
                None
            }
            None if ack.seq_no == BUSY => Some(Ending::Busy),
            None => Some(Ending::Failed(JoinFailure::Incompatible)),
        }
    }
}
