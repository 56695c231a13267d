//! Sends own user events, with back-pressure (`pace_events`).
//!
//! docs/protocol.md, "Back-pressure". Receivers refuse an event that is more than `event_buffer` Lamport times old. A burst
//! within that window is safe. Beyond it an event gets its Lamport time, and its command completes, only when earlier ones are sent.
//!
//! A node accepts an event at once while fewer than `event_buffer` own events follow the oldest one that is still queued. Beyond that it
//! is a flood, in which an event is accepted only while fewer than `event_buffer` / 4 own events are queued. The flood is over when no
//! event has had to wait for 5 s.
//!
//! Relayed events do not count, nor do events that were sent while the node had no peers. One event per second is always sent. Beyond
//! 65,536 waiting events, the oldest are sent regardless.

use std::collections::VecDeque;

use bytes::Bytes;

use crate::base::ids::OpId;
use crate::base::time::{Instant, SECOND};
use crate::command::{OpError, Reply};
use crate::config::Config;
use crate::layer::SwimCx;
use crate::queue::Ticket;
use crate::serf::leave::done;
use crate::serf::{Life, Serf};
use crate::swim::Swim;
use crate::trace::{EventPath, QueueKind};

/// During a flood the queue may hold this fraction of the Lamport window. The rest is for receivers that lag behind.
const WINDOW_DIVISOR: usize = 4;
/// One event per this time is always sent, so that a queue that does not drain cannot block the sender.
const DELAY_MAX: u64 = SECOND;
/// A flood is over when no event had to wait for this long.
const FLOOD_PAUSE: u64 = 5 * SECOND;
/// Most events that wait. Beyond it the oldest are sent regardless.
const DELAYED_MAX: usize = 65_536;

/// An event whose command has not completed.
#[derive(Clone, Debug)]
pub(super) struct Delayed {
    op: OpId,
    name: Box<str>,
    payload: Bytes,
    coalesce: bool,
}

/// Own events that wait for room in the queue.
#[derive(Clone, Debug, Default)]
pub(super) struct Pace {
    pub(super) delayed: VecDeque<Delayed>,
    /// From then on the next event is sent whatever the queue holds.
    free_at: Instant,
    /// Own events from the oldest one that is still queued on; `None` for those that no longer are.
    sent: VecDeque<Option<Ticket>>,
    /// How many of them are still queued.
    queued: usize,
    flood_until: Instant,
    pub(super) unsent: Option<Box<super::flush::Unsent>>,
}

impl Pace {
    /// An own event has left the queue.
    fn release(&mut self, ticket: Ticket) {
        self.queued -= 1;
        if let Some(slot) = self.sent.iter_mut().find(|slot| **slot == Some(ticket)) {
            *slot = None;
        }
        while self.sent.front() == Some(&None) {
            self.sent.pop_front();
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
            self.pace.flood_until = cx.now.plus_nanos(FLOOD_PAUSE);
            self.pace.delayed.push_back(event);
        }
    }

    /// Sends the waiting events for which there is room now.
    pub(crate) fn send_delayed_events(&mut self, swim: &Swim, cx: &mut SwimCx<'_>) {
        while self.pace.queued > 0
            && let Some(ticket) = self.outgoing.events_mut().next_released()
        {
            self.pace.release(ticket);
        }
        if !self.pace.delayed.is_empty() {
            self.pace.flood_until = cx.now.plus_nanos(FLOOD_PAUSE);
        }
        while !self.pace.delayed.is_empty() && self.may_send_event(swim, cx) {
            let Some(event) = self.pace.delayed.pop_front() else { return };
            self.send_event(event, swim, cx);
            if self.pace.delayed.is_empty() {
                self.pace.delayed = VecDeque::new();
            }
        }
    }

    fn is_paced(&self, swim: &Swim, config: &Config) -> bool {
        let is_drained =
            swim.has_peers() && config.gossip_nodes > 0 && !config.gossip_interval.is_zero();
        config.rules().pace_events && is_drained && self.life == Life::Alive
    }

    fn may_send_event(&self, swim: &Swim, cx: &SwimCx<'_>) -> bool {
        let (config, pace) = (cx.config, &self.pace);
        if !self.is_paced(swim, config) {
            return true;
        }
        let capacity = config.queue_limit(swim.records_len()).max(1);
        let burst = (config.event_buffer as usize).min(capacity);
        let flood = (config.event_buffer as usize / WINDOW_DIVISOR).clamp(1, capacity);
        let has_room =
            pace.sent.len() < burst && (pace.flood_until <= cx.now || pace.queued < flood);
        has_room || pace.free_at <= cx.now || pace.delayed.len() > DELAYED_MAX
    }

    /// Counts an own event until it leaves the queue.
    fn track(&mut self, ticket: Ticket, config: &Config) {
        self.outgoing.events_mut().watch(ticket);
        self.pace.queued += 1;
        self.pace.sent.push_back(Some(ticket));
        // Events that were forced out have pushed the oldest one beyond the window.
        if self.pace.sent.len() > config.event_buffer as usize
            && let Some(&Some(oldest)) = self.pace.sent.front()
        {
            self.outgoing.events_mut().unwatch(oldest);
            self.pace.release(oldest);
        }
    }

    fn send_event(&mut self, event: Delayed, swim: &Swim, cx: &mut SwimCx<'_>) {
        let Delayed { op, name, payload, coalesce } = event;
        let date = self.date_own_event(swim, cx);
        let sent = self.events.send(name, payload, coalesce, date, cx.config, cx.stats);
        let mut queued = None;
        let result = sent.map(|(event, message)| {
            let ltime = event.ltime;
            self.pace.free_at = cx.now.plus_nanos(DELAY_MAX);
            queued = self.broadcast(QueueKind::Event, message, swim, cx);
            if let Some(ticket) = queued
                && self.is_paced(swim, cx.config)
            {
                self.track(ticket, cx.config);
            }
            self.record_own_event(&event, cx.config);
            self.deliver_user(event, EventPath::Local, cx);
            Reply::EventSent { ltime }
        });
        if cx.config.is_embedded {
            self.note_own_event(queued);
        }
        done(op, result, cx);
    }
}
