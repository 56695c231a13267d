//! User events: Lamport order and the ring that remembers them.
//!
//! docs/protocol.md, "User events". An event is a duplicate if Lamport time, name and payload are equal.

pub(crate) mod admit;
pub(crate) mod catch_up;
pub(crate) mod known;
pub(crate) mod losses;
pub(crate) mod newcomer;

use core::ops::Range;

use bytes::Bytes;
use smallvec::SmallVec;

use super::clock::LamportClock;
use crate::base::collections::Order as _;
use crate::base::time::Moment;
use crate::command::OpError;
use crate::config::{Config, USER_EVENT_BYTES_CEILING};
use crate::event::UserEvent;
use crate::msg::serf::UserEventMessage;
use crate::stats::{DropReason, Stats, bump};
use crate::trace::EventPath;
use crate::wire::serf::{encode_user_event, user_event_len};

/// The events of one Lamport time.
#[derive(Clone, Debug, Default)]
pub(crate) struct Slot {
    pub(crate) ltime: u64,
    pub(crate) events: SmallVec<[(Box<str>, Bytes); 1]>,
    /// One bit for each of the first 64 events: it is known to allow coalescing.
    coalescable: u64,
    /// One for each event.
    stamps: SmallVec<[Stamp; 1]>,
}

/// What a node has noted about an event when it buffered it.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Stamp {
    sent: Option<Moment>,
    is_withheld: bool,
    /// The node's state leaves the event out.
    is_skipped: bool,
}

const fn bit(index: usize) -> u64 {
    if index < 64 { 1 << index } else { 0 }
}

impl Slot {
    /// When the event at this position was sent, if that is known.
    pub(crate) fn sent(&self, position: usize) -> Option<Moment> {
        self.stamps.get(position)?.sent
    }

    /// The positions of the events that the node passes on in its state.
    pub(crate) fn offered(&self) -> impl Iterator<Item = usize> + Clone {
        (0..self.events.len()).filter(|it| self.stamps.get(*it).is_none_or(|it| !it.is_skipped))
    }

    fn position(&self, event: &UserEventMessage<'_>) -> Option<usize> {
        let payload = event.payload.unwrap_or_default();
        self.events.iter().position(|it| *it.0 == *event.name && it.1 == payload)
    }

    fn bytes(&self) -> usize {
        self.events.iter().map(|(name, payload)| name.len() + payload.len()).sum()
    }
}

/// Most different events of one Lamport time that are kept. Honest senders share a time only by chance.
const SLOT_EVENTS_MAX: usize = 256;
/// Most bytes of names and payloads in the ring: all of it travels in every push/pull, whose user state peers refuse
/// above 20 MiB.
const RING_BYTES_MAX: usize = 8 * 1_024 * 1_024;

/// User-event state of one node.
#[derive(Clone, Debug)]
pub(crate) struct UserEvents {
    clock: LamportClock,
    /// Events before this time are not wanted (set by a join that ignores old events).
    ltime_min: u64,
    slots: u32,
    /// Slot number is Lamport time modulo `slots`. As long as what was used of it: most nodes never see many events.
    ring: Vec<Option<Box<Slot>>>,
    /// Bytes of all names and payloads in the ring.
    ring_bytes: usize,
}

impl UserEvents {
    pub(crate) fn new(slots: u32) -> Self {
        Self {
            clock: LamportClock::default(),
            ltime_min: 0,
            slots,
            ring: Vec::new(),
            ring_bytes: 0,
        }
    }

    /// The event clock: the time the next own event will carry.
    pub(crate) fn time(&self) -> u64 {
        self.clock.time()
    }

    /// The Lamport times that the buffer has room for.
    pub(crate) fn window(&self) -> Range<u64> {
        self.time().saturating_sub(self.slots.into())..self.time()
    }

    /// Events before this time are not wanted.
    pub(crate) fn ltime_min(&self) -> u64 {
        self.ltime_min
    }

    /// Moves the event clock past a seen value; false if that is absurd.
    pub(crate) fn witness(&mut self, ltime: u64) -> bool {
        self.clock.witness(ltime)
    }

    /// A peer's event clock showed `next`.
    pub(crate) fn witness_next(&mut self, next: u64) -> bool {
        self.clock.witness_next(next)
    }

    /// Goes on from `last`, the last time used before a restart; older events were delivered then. Returns what was
    /// believed of it.
    pub(crate) fn restore(&mut self, last: u64) -> u64 {
        let last = self.clock.restore(last);
        self.ltime_min = last + 1;
        last
    }

    /// Events older than `ltime` are not wanted.
    pub(crate) fn ignore_before(&mut self, ltime: u64) {
        self.ltime_min = self.ltime_min.max(ltime);
    }

    /// Every ring slot in order, `None` for unused ones.
    pub(crate) fn slots(&self) -> impl ExactSizeIterator<Item = Option<&Slot>> {
        let used = self.ring.len();
        (0..self.slots as usize).map(
            move |index| {
                if index < used { self.ring[index].as_deref() } else { None }
            },
        )
    }

    /// Accepts an own event: checks sizes, remembers it, gives the message for the others. Nothing changes on error.
    pub(crate) fn send(
        &mut self,
        name: Box<str>,
        payload: Bytes,
        coalesce: bool,
        sent: Option<Moment>,
        config: &Config,
        stats: &mut Stats,
    ) -> Result<(UserEvent, Bytes), OpError> {
        let limit = config.user_event_bytes_max.min(USER_EVENT_BYTES_CEILING);
        if self.clock.is_exhausted() {
            return Err(OpError::LamportTimeExhausted);
        }
        let ltime = self.clock.time();
        let message = UserEventMessage {
            ltime,
            name: &name,
            payload: Some(&*payload).filter(|bytes| !bytes.is_empty()),
            coalesce,
            age: None,
        };
        for size in [name.len() + payload.len(), user_event_len(&message)] {
            if size > limit {
                return Err(OpError::EventTooLarge { size, limit });
            }
        }
        let mut bytes = Vec::with_capacity(user_event_len(&message));
        encode_user_event(&message, &mut bytes);
        self.clock.increment();
        self.remember(ltime, &name, &payload, coalesce).sent = sent;
        bump(&mut stats.events_delivered);
        Ok((UserEvent { ltime, name, payload, coalesce }, bytes.into()))
    }

    /// Looks at an event of the network; buffers and returns it if it is new and wanted.
    pub(crate) fn receive(
        &mut self,
        message: &UserEventMessage<'_>,
        stats: &mut Stats,
    ) -> Option<(UserEvent, &mut Stamp)> {
        // Witnessed before any other check: the clock moves even for events that are refused.
        if !self.clock.witness(message.ltime) {
            stats.drop(DropReason::LamportTime);
            return None;
        }
        if message.ltime < self.ltime_min || message.ltime < self.window().start {
            stats.drop(DropReason::EventTooOld);
            return None;
        }
        let payload = message.payload.unwrap_or_default();
        let bytes = message.name.len() + payload.len();
        if bytes > USER_EVENT_BYTES_CEILING {
            stats.drop(DropReason::Invalid);
            return None;
        }
        if self.is_buffered(message) {
            bump(&mut stats.event_duplicates);
            return None;
        }
        let crowded =
            self.slot(message.ltime).is_some_and(|slot| slot.events.len() >= SLOT_EVENTS_MAX);
        self.make_room(message.ltime, bytes);
        if crowded || self.ring_bytes + bytes > RING_BYTES_MAX {
            stats.drop(DropReason::EventsFull);
            return None;
        }
        let payload = Bytes::copy_from_slice(payload);
        let &UserEventMessage { ltime, name, coalesce, .. } = message;
        let stamp = self.remember(ltime, name, &payload, coalesce);
        Some((UserEvent { ltime, name: name.into(), payload, coalesce }, stamp))
    }

    /// Whether a coalescable event has arrived after a newer one of its name. A push/pull does not say which events are
    /// coalescable, so there the newer one tells.
    pub(super) fn is_superseded(&self, event: &UserEvent, path: EventPath) -> bool {
        let supersedes = |slot: &Slot| {
            slot.events.iter().enumerate().any(|(index, (name, _))| {
                *name == event.name && (event.coalesce || slot.coalescable & bit(index) != 0)
            })
        };
        let newer = (event.ltime + 1..self.clock.time()).rev().take(self.slots as usize);
        (event.coalesce || path == EventPath::PushPull)
            && newer.filter_map(|it| self.slot(it)).any(supersedes)
    }

    /// When a buffered event was sent, if that is known.
    pub(crate) fn sent(&self, event: &UserEventMessage<'_>) -> Option<Moment> {
        let slot = self.slot(event.ltime)?;
        slot.sent(slot.position(event)?)
    }

    /// The withheld events that can still be compared with others, in order. They are not withheld any more.
    fn take_withheld(&mut self) -> Vec<UserEvent> {
        let oldest = self.window().start;
        let mut events = Vec::new();
        for slot in self.ring.iter_mut().flatten().filter(|it| it.ltime >= oldest) {
            for ((name, payload), stamp) in slot.events.iter().zip(&mut slot.stamps) {
                stamp.is_skipped = false;
                if core::mem::take(&mut stamp.is_withheld) {
                    let (name, payload) = (name.clone(), payload.clone());
                    events.push(UserEvent { ltime: slot.ltime, name, payload, coalesce: false });
                }
            }
        }
        events.order_by_key(|it| it.ltime);
        events
    }

    fn is_buffered(&self, event: &UserEventMessage<'_>) -> bool {
        self.slot(event.ltime).is_some_and(|slot| slot.position(event).is_some())
    }

    fn slot(&self, ltime: u64) -> Option<&Slot> {
        let slot = self.ring.get(self.index(ltime))?.as_deref()?;
        (slot.ltime == ltime).then_some(slot)
    }

    /// Gives up what no event can be compared with any more, if the bytes are needed.
    fn make_room(&mut self, ltime: u64, bytes: usize) {
        if self.ring_bytes + bytes <= RING_BYTES_MAX {
            return;
        }
        let oldest = self.window().start;
        for place in &mut self.ring {
            let gone = place.take_if(|slot| slot.ltime < oldest && slot.ltime != ltime);
            self.ring_bytes -= gone.map_or(0, |slot| slot.bytes());
        }
    }

    fn remember(&mut self, ltime: u64, name: &str, payload: &Bytes, coalesce: bool) -> &mut Stamp {
        let index = self.index(ltime);
        if self.ring.len() <= index {
            self.ring.resize_with(index + 1, || None);
        }
        let place = &mut self.ring[index];
        self.ring_bytes -= place.take_if(|slot| slot.ltime != ltime).map_or(0, |slot| slot.bytes());
        self.ring_bytes += name.len() + payload.len();
        let slot = place.get_or_insert_with(|| Box::new(Slot { ltime, ..Slot::default() }));
        let position = slot.events.len();
        slot.coalescable |= u64::from(coalesce) * bit(position);
        slot.events.push((name.into(), payload.clone()));
        slot.stamps.resize(position + 1, Stamp::default());
        &mut slot.stamps[position]
    }

    fn index(&self, ltime: u64) -> usize {
        usize::try_from(ltime % u64::from(self.slots)).expect("below a u32")
    }
}

#[cfg(test)]
mod tests;
