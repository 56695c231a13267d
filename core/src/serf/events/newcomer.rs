//! User events that reach a node before it knows whether it was there when they were sent.
//!
//! Who answers a join knows the newcomer a moment before the newcomer has the answer, and may gossip to it at once. So a
//! node to which no state exchange has happened yet holds user events back until one is merged, and judges them by the
//! clocks that came with it.
//!
//! The node holds them for 1 s after its start, and for 10 s after each join attempt without replay. An event with an age waits only
//! while such a join is under way.
//!
//! Serf's agents gossip an event for about a second. So if the cluster contacts the node first, an event that has arrived later than
//! that after the start is no part of the cluster's history, and runs.

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::base::collections::CollectTree as _;
use crate::base::ids::QueryId;
use crate::base::time::{Instant, Moment, SECOND};
use crate::base::timers::{TimerKind, Timers};
use crate::config::Config;
use crate::layer::SwimCx;
use crate::msg::serf::UserEventMessage;
use crate::serf::Serf;
use crate::stats::{DropReason, Stats};
use crate::swim::Swim;
use crate::wire::serf::{decode_user_event, encode_user_event};

/// How long after its start a node holds events: longer than an application needs to ask for a join.
const START: u64 = SECOND;
/// How long after an attempt to join it does: longer than a seed needs to answer.
const ATTEMPT: u64 = 10 * SECOND;
/// Most events that are held. Beyond it the oldest go: they are the least likely to be new.
const HELD_MAX: usize = 512;
/// Most bytes of held messages.
const HELD_BYTES_MAX: usize = 1_024 * 1_024;

/// The timer of held events. Programs match the kinds of timers, so that there is no new one for it: no query has this
/// number, and a forged one that does changes nothing.
const HELD: TimerKind = TimerKind::QueryExpiry(QueryId { ltime: 0, id: 0 });

/// What a node holds back that no state exchange has made a member of a cluster yet.
#[derive(Clone, Debug)]
pub(crate) struct Newcomer {
    /// Until then events are held: nobody seems to answer.
    settles_at: Instant,
    /// For when the timer is set, if it is.
    timer: Option<Instant>,
    /// Messages by Lamport time, each without its age, and when it was sent.
    held: BTreeMap<(u64, Bytes), Option<Moment>>,
    /// The held messages that first arrived later than [`START`] after the start.
    late: Vec<(u64, Bytes)>,
    bytes: usize,
}

impl Newcomer {
    pub(crate) fn new(now: Instant) -> Self {
        let (held, late) = Default::default();
        Self { settles_at: now.plus_nanos(START), timer: None, held, late, bytes: 0 }
    }

    fn hold(&mut self, key: (u64, Bytes), sent: Option<Moment>, is_late: bool, stats: &mut Stats) {
        self.held.entry(key).or_insert_with_key(|key| {
            self.bytes += key.1.len();
            self.late.extend(is_late.then(|| key.clone()));
            sent
        });
        while self.held.len() > HELD_MAX || self.bytes > HELD_BYTES_MAX {
            let Some((oldest, _)) = self.held.pop_first() else { return };
            self.bytes -= oldest.1.len();
            self.late.retain(|it| *it != oldest);
            stats.drop(DropReason::EventsFull);
        }
    }

    /// Events are to be released when this node does not count as a newcomer any more.
    fn set_timer(&mut self, timers: &mut Timers) {
        self.clear_timer(timers);
        timers.add(self.settles_at, HELD);
        self.timer = Some(self.settles_at);
    }

    fn clear_timer(&mut self, timers: &mut Timers) {
        if let Some(at) = self.timer.take() {
            timers.cancel(at, HELD);
        }
    }

    fn take(&mut self) -> BTreeMap<(u64, Bytes), Option<Moment>> {
        self.bytes = 0;
        self.late.clear();
        core::mem::take(&mut self.held)
    }

    fn take_late(&mut self) -> BTreeMap<(u64, Bytes), Option<Moment>> {
        self.bytes -= self.late.iter().map(|it| it.1.len()).sum::<usize>();
        self.late.drain(..).filter_map(|it| self.held.remove_entry(&it)).collect_tree()
    }
}

impl Serf {
    /// This node starts. With the event clock of a snapshot it knows what is old; without one it has to find out.
    pub(crate) fn arrive(&mut self, now: Instant, has_snapshot: bool, config: &Config) {
        self.catch_up.is_new = true;
        if config.rules().catch_up_events && !config.replays {
            self.catch_up.membership.started = self.catch_up.moment(now);
        }
        if !has_snapshot && config.rules().skip_old_queries {
            self.queries.start_without_snapshot(now);
        }
        if self.events.time() <= 1 {
            self.newcomer = Some(Box::new(Newcomer::new(now)));
        }
    }

    /// A member for long, as many tests want one.
    #[cfg(test)]
    pub(crate) fn is_at_home(&mut self) {
        self.queries.on_peer_state(0);
        self.newcomer = None;
    }

    /// Whether no state exchange has happened to this node yet.
    pub(crate) fn is_newcomer(&self) -> bool {
        self.newcomer.is_some()
    }

    /// A seed is asked to let this node join, which does not want old events.
    pub(crate) fn expect_state(&mut self, cx: &mut SwimCx<'_>) {
        let Some(newcomer) = &mut self.newcomer else { return };
        newcomer.settles_at = cx.now.plus_nanos(ATTEMPT);
        if newcomer.timer.is_some() {
            newcomer.set_timer(cx.timers);
        }
    }

    /// Holds the message of a user event back if it is too early to judge it. If its age is known, only a join that is under way
    /// can still decide against it.
    pub(in crate::serf) fn holds_event(
        &mut self,
        event: &UserEventMessage<'_>,
        message: &[u8],
        is_joining: bool,
        cx: &mut SwimCx<'_>,
    ) -> bool {
        let (ltime, sent) = (event.ltime, self.sent_at(event.age, cx));
        let newcomer = self.newcomer.as_mut().filter(|newcomer| cx.now < newcomer.settles_at);
        let Some(newcomer) = newcomer.filter(|_| sent.is_none() || is_joining) else {
            return false;
        };
        // What this node sends meanwhile is later than what it has received.
        if !self.events.witness(ltime) {
            cx.stats.drop(DropReason::LamportTime);
            return true;
        }
        let mut copy = Vec::new();
        if sent.is_some() {
            // The copies of one event differ in their ages.
            encode_user_event(&UserEventMessage { age: None, ..*event }, &mut copy);
        } else {
            copy.extend_from_slice(message);
        }
        let age = self.catch_up.moment(cx.now).nanos_since(self.catch_up.membership.started);
        newcomer.hold((ltime, copy.into()), sent, age >= START, cx.stats);
        newcomer.set_timer(cx.timers);
        true
    }

    /// A state exchange has happened: events are judged when they come, and those that were held now.
    pub(crate) fn settle_in(&mut self, swim: &Swim, cx: &mut SwimCx<'_>) {
        self.release_events(swim, cx);
        self.newcomer = None;
    }

    /// The timer of [`HELD`] has fired, or one of a query that carries the same number.
    pub(in crate::serf) fn on_held_events_due(
        &mut self,
        query: QueryId,
        swim: &Swim,
        cx: &mut SwimCx<'_>,
    ) {
        let due = self.newcomer.as_ref().is_some_and(|newcomer| newcomer.settles_at <= cx.now);
        if due && TimerKind::QueryExpiry(query) == HELD {
            self.release_events(swim, cx);
        }
    }

    /// Takes the events that were held as if they came now.
    pub(in crate::serf) fn release_events(&mut self, swim: &Swim, cx: &mut SwimCx<'_>) {
        let held = self.newcomer.as_mut().map(|newcomer| {
            newcomer.clear_timer(cx.timers);
            newcomer.take()
        });
        self.take_held(held.unwrap_or_default(), swim, cx);
    }

    /// The state of the first peer is about to be merged, and its events without an age will count as history.
    pub(in crate::serf) fn release_late_events(&mut self, swim: &Swim, cx: &mut SwimCx<'_>) {
        let late = self.newcomer.as_mut().map(|it| it.take_late());
        self.take_held(late.unwrap_or_default(), swim, cx);
    }

    fn take_held(
        &mut self,
        held: BTreeMap<(u64, Bytes), Option<Moment>>,
        swim: &Swim,
        cx: &mut SwimCx<'_>,
    ) {
        for ((_, message), sent) in held {
            let body = message.get(1..).unwrap_or_default();
            if let Ok(event) = decode_user_event(body) {
                self.take_user_event(&event, &message, [sent, None], swim, cx);
            }
        }
    }
}
