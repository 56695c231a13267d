//! Sends own user events, with back-pressure (`pace_events`).
//!
//! docs/protocol.md, "Back-pressure". Receivers refuse an event that is more than `event_buffer` Lamport times old. So an
//! event gets its Lamport time, and its command completes, only when the event queue has room.

use std::collections::VecDeque;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::command::{OpError, Reply};
use crate::ids::OpId;
use crate::layer::SwimCx;
use crate::serf::leave::done;
use crate::serf::{Life, Serf};
use crate::swim::Swim;
use crate::time::{Instant, SECOND};
use crate::trace::{EventPath, QueueKind};
use crate::wire::redact::Redactor;

/// The queue may hold this fraction of the Lamport window. The rest is for receivers that lag behind.
const WINDOW_DIVISOR: usize = 4;
/// One event per this time is always sent, so that the flood of another member cannot block this node's events.
const DELAY_MAX: u64 = SECOND;
/// Most events that wait. Beyond it the oldest are sent regardless.
const DELAYED_MAX: usize = 65_536;

/// An event whose command has not completed.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Delayed {
    op: OpId,
    name: Box<str>,
    payload: Bytes,
    coalesce: bool,
}

/// Own events that wait for room in the queue.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Pace {
    delayed: VecDeque<Delayed>,
    /// From then on the next event is sent whatever the queue holds.
    free_at: Instant,
}

impl Pace {
    pub(super) fn redact(&mut self, redactor: &Redactor) {
        for event in &mut self.delayed {
            event.payload = redactor.secret(&event.payload);
        }
    }

    /// The node stops: the commands that wait.
    pub(super) fn abort(&mut self) -> impl Iterator<Item = OpId> {
        self.delayed.drain(..).map(|event| event.op)
    }
}

impl Serf {
    /// Command: send a user event.
    pub(crate) fn user_event(
        &mut self,
        op: OpId,
        name: Box<str>,
        payload: Bytes,
        coalesce: bool,
        swim: &Swim,
        cx: &mut SwimCx<'_>,
    ) {
        let (size, limit) = (name.len() + payload.len(), cx.config.user_event_bytes_max);
        let event = Delayed { op, name, payload, coalesce };
        if self.pace.delayed.is_empty() && self.may_send_event(swim, cx) {
            self.send_event(event, swim, cx);
        } else if size > limit {
            done(op, Err(OpError::EventTooLarge { size, limit }), cx);
        } else {
            self.pace.delayed.push_back(event);
        }
    }

    /// Sends the waiting events for which there is room now.
    pub(crate) fn send_delayed_events(&mut self, swim: &Swim, cx: &mut SwimCx<'_>) {
        while !self.pace.delayed.is_empty() && self.may_send_event(swim, cx) {
            let Some(event) = self.pace.delayed.pop_front() else { return };
            self.send_event(event, swim, cx);
            if self.pace.delayed.is_empty() {
                self.pace.delayed = VecDeque::new();
            }
        }
    }

    fn may_send_event(&self, swim: &Swim, cx: &SwimCx<'_>) -> bool {
        let config = cx.config;
        let window = (config.event_buffer as usize / WINDOW_DIVISOR)
            .clamp(1, config.queue_limit(swim.records_len()).max(1));
        let is_drained =
            swim.has_peers() && config.gossip_nodes > 0 && !config.gossip_interval.is_zero();
        !(config.rules().pace_events && is_drained && self.life == Life::Alive)
            || self.outgoing.len(QueueKind::Event) < window
            || self.pace.free_at <= cx.now
            || self.pace.delayed.len() > DELAYED_MAX
    }

    fn send_event(&mut self, event: Delayed, swim: &Swim, cx: &mut SwimCx<'_>) {
        let Delayed { op, name, payload, coalesce } = event;
        let sent = self.events.send(name, payload, coalesce, cx.config, cx.stats);
        let result = sent.map(|(event, message)| {
            let ltime = event.ltime;
            self.pace.free_at = cx.now.plus_nanos(DELAY_MAX);
            self.outgoing.push(QueueKind::Event, message, swim, cx);
            self.deliver_user(event, EventPath::Local, cx);
            Reply::EventSent { ltime }
        });
        done(op, result, cx);
    }
}
