//! Dates user events, and applies [`admit`] to those that other members offer (`catch_up_events`).
//!
//! docs/protocol.md, "Missed events".
//!
//! A join without replay still skips as in Serf if the node is new, or if it has no common member with the peer. A node is new until its
//! first push/pull with another node, unless it has *resumed*: started from a snapshot whose event clock it has claimed. A join of its
//! own advertised address does not count as that push/pull. A common member is one that both list, and neither as left. On the node's
//! side, the reaped members that it still dials count too, and so do the members of the snapshot from which it has resumed. A member's
//! own check of its seeds counts as a join with replay, like Serf's reconnect.
//!
//! For all other events that are new to the node, [`admit`] decides. A process that has asked for a replay, or has a snapshot that Serf
//! wrote for it, withholds nothing for being older than its start. A join with replay delivers the withheld events, unless a newer
//! coalescable event has replaced them.
//!
//! The node reports the events that it has [lost](super::losses) at the end of each merge.

use bytes::Bytes;

use super::admit::{Admission, Membership, Offer, admit};
use super::known::Known;
use super::losses::{Losses, Receipt};
use crate::base::time::{Instant, Moment};
use crate::config::Config;
use crate::event::UserEvent;
use crate::layer::SwimCx;
use crate::msg::serf::{EventMark, UserEventMessage};
use crate::note::Note;
use crate::pool::NodeId;
use crate::serf::Serf;
use crate::serf::outgoing::fits_packet;
use crate::stats::{DropReason, bump};
use crate::swim::Swim;
use crate::trace::EventPath;
use crate::wire::serf::{State, decode_user_event, encode_user_event, user_event_len};

#[derive(Clone, Debug, Default)]
pub(crate) struct CatchUp {
    pub(crate) membership: Membership,
    pub(crate) known: Known,
    /// It stays empty under Serf's rules.
    pub(in crate::serf) losses: Losses,
    /// This process has not exchanged states with another member yet.
    pub(crate) is_new: bool,
    /// The event clock of a snapshot that does not say up to which Lamport time events were handled.
    pub(crate) foreign_clock: u64,
    /// Serf would have skipped the events below this Lamport time at a join. Only the catch-up runs one of them.
    pub(crate) added_below: u64,
    /// The nanoseconds that the node's clock has not counted since the start, because the machine was suspended.
    pub(crate) lost_time: i64,
    /// The greatest Lamport time of a withheld event.
    newest_withheld: u64,
    /// An own event waits for the first peer to get its date.
    has_lone_events: bool,
}

impl CatchUp {
    pub(in crate::serf) fn new(is_resumed: bool) -> Self {
        Self { membership: Membership { is_resumed, ..Membership::default() }, ..Self::default() }
    }

    /// The time on the clock that measures ages.
    pub(crate) fn moment(&self, now: Instant) -> Moment {
        Moment::of(now, self.lost_time)
    }
}

impl Serf {
    /// Buffers an event of another member if it is new, and returns it if it is to run. It is dated `assumed` if it has no age.
    pub(in crate::serf) fn take_offer(
        &mut self,
        message: &UserEventMessage<'_>,
        offer: Offer,
        assumed: Option<Moment>,
        path: EventPath,
        cx: &mut SwimCx<'_>,
    ) -> Option<UserEvent> {
        let admission = admit(&self.catch_up.membership, offer, self.catch_up.moment(cx.now));
        let received = if admission == Admission::Refuse {
            cx.stats.drop(DropReason::EventTooOld);
            None
        } else {
            self.events.receive(message, cx.stats)
        };
        let Some((event, stamp)) = received else {
            // Most offers are duplicates, which need no digest.
            let is_duplicate =
                message.ltime >= self.events.window().start && self.events.is_buffered(message);
            if admission != Admission::Run || !is_duplicate {
                self.record_offer(message, offer, admission, Receipt::Refused, cx.config);
            }
            return None;
        };
        stamp.sent = offer.sent.or(assumed);
        stamp.is_withheld = admission != Admission::Run;
        stamp.is_skipped = admission == Admission::Skip;
        let receipt = if path == EventPath::PushPull { Receipt::PushPull } else { Receipt::Gossip };
        self.record_offer(message, offer, admission, receipt, cx.config);
        if admission != Admission::Run {
            self.catch_up.newest_withheld = self.catch_up.newest_withheld.max(event.ltime);
            cx.note(|| Note::EventWithheld);
            return None;
        }
        bump(&mut cx.stats.events_delivered);
        Some(event)
    }

    fn record_offer(
        &mut self,
        event: &UserEventMessage<'_>,
        offer: Offer,
        admission: Admission,
        receipt: Receipt,
        config: &Config,
    ) {
        // The clock has not passed a Lamport time that is implausible.
        if config.rules().catch_up_events && event.ltime < self.events.time() {
            let mark = EventMark::of(event.ltime, event.name, event.payload.unwrap_or_default());
            self.catch_up.losses.on_offer(mark, offer.sent, admission, receipt);
        }
    }

    /// Remembers an own event, so that its return from a peer is no loss.
    pub(in crate::serf) fn record_own_event(&mut self, event: &UserEvent, config: &Config) {
        if config.rules().catch_up_events {
            let mark = EventMark::of(event.ltime, &event.name, &event.payload);
            self.catch_up.losses.on_sent(mark);
        }
    }

    /// When a peer's event was sent, if its age counts under these rules.
    pub(in crate::serf) fn sent_at(&self, age: Option<u64>, cx: &SwimCx<'_>) -> Option<Moment> {
        let age = age.filter(|_| cx.config.rules().catch_up_events)?;
        Some(self.catch_up.moment(cx.now).before(age))
    }

    /// The date of an own event that is sent now.
    pub(in crate::serf) fn date_own_event(
        &mut self,
        swim: &Swim,
        cx: &SwimCx<'_>,
    ) -> Option<Moment> {
        let is_alone = self.catch_up.is_new && !swim.has_peers();
        self.catch_up.has_lone_events |= is_alone;
        self.sent_at(Some(0), cx).map(|now| if is_alone { Moment::NOT_YET } else { now })
    }

    /// The message of an event with its present age. Its length does not depend on the time, so a queue can account for it.
    pub(crate) fn with_age(&self, message: &Bytes, now: Instant, config: &Config) -> Option<Bytes> {
        let event = decode_user_event(message.get(1..)?).ok()?;
        let age = self.catch_up.moment(now).age_of(self.events.sent(&event)?);
        let aged = UserEventMessage { age: Some(age), ..event };
        // Gossip without the age is better than none.
        let age = aged.age.filter(|_| fits_packet(user_event_len(&aged), config));
        let mut copy = Vec::with_capacity(user_event_len(&aged));
        encode_user_event(&UserEventMessage { age, ..event }, &mut copy);
        Some(copy.into())
    }

    /// A member is alive that was unknown or gone. To be called before its record says so.
    pub(in crate::serf) fn note_peer(&mut self, id: NodeId, swim: &Swim, cx: &SwimCx<'_>) {
        if id == swim.me() {
            return;
        }
        let has_returned = self.has_lost(id);
        if has_returned {
            self.catch_up.losses.on_return();
        }
        let is_recent = !self.catch_up.is_new && swim.record(id).is_none() && !has_returned;
        let (now, past) = (self.catch_up.moment(cx.now), &mut self.catch_up);
        if core::mem::take(&mut past.has_lone_events) {
            let stamps = self.events.ring.iter_mut().flatten().flat_map(|it| &mut it.stamps);
            stamps.flat_map(|it| &mut it.sent).for_each(|sent| *sent = now.min(*sent));
        }
        if is_recent && cx.config.rules().catch_up_events {
            past.known.add(id, now);
        }
    }

    /// A join without replay has reached a peer with this event clock. `shared_since` is `None` for a peer of another cluster.
    pub(in crate::serf) fn skip_events(&mut self, clock: u64, shared_since: Option<Moment>) {
        let CatchUp { membership, added_below, .. } = &mut self.catch_up;
        *added_below = clock.max(*added_below);
        match shared_since {
            None => self.events.ignore_before(clock),
            Some(_) if membership.is_resumed => {}
            Some(since) => {
                membership.joined_below = clock.max(membership.joined_below);
                membership.joined_since = since.max(membership.joined_since);
            }
        }
    }

    /// A peer that knows another member has shown this event clock. If it is the first peer, the earlier events are its history.
    pub(in crate::serf) fn note_history(&mut self, clock: u64) {
        let member = &mut self.catch_up.membership;
        if self.catch_up.is_new && !member.is_resumed && member.started > Moment::LONG_AGO {
            member.history_below = clock;
        }
    }

    /// A join asks for a replay. Runs the withheld events, except those that would undo a newer one.
    pub(crate) fn replay_withheld(&mut self, cx: &mut SwimCx<'_>) {
        let added_below = core::mem::replace(&mut self.catch_up.added_below, u64::MAX);
        for event in self.events.take_withheld() {
            bump(&mut cx.stats.events_delivered);
            self.deliver_user(event, EventPath::PushPull, cx);
        }
        let past = &mut self.catch_up;
        let Membership { is_resumed, entered, .. } = past.membership;
        past.membership = Membership { is_resumed, entered, ..Membership::default() };
        past.added_below = added_below;
    }

    /// The state of a peer was merged. `is_back`: it is the first peer of a resumed node, and belongs to the snapshot's cluster.
    pub(in crate::serf) fn end_catch_up(
        &mut self,
        state: &State<'_>,
        is_back: bool,
        cx: &mut SwimCx<'_>,
    ) {
        self.report_losses(state, is_back, cx);
        let (now, past) = (self.catch_up.moment(cx.now), &mut self.catch_up);
        let is_first = core::mem::take(&mut past.is_new);
        if is_first {
            (past.membership.entered, past.known.others) = (Some(now), now);
        }
        // The snapshot counts skipped events as handled, or the catch-up of the next process would run them.
        let Membership { is_resumed, history_below, joined_below, .. } = past.membership;
        let below = self.events.ltime_min().max(history_below).max(joined_below);
        let skipped = below.saturating_sub(1).max(past.newest_withheld);
        self.record_skipped_events(skipped, is_first && !is_resumed, cx);
    }

    fn report_losses(&mut self, state: &State<'_>, is_back: bool, cx: &mut SwimCx<'_>) {
        let now = self.catch_up.moment(cx.now);
        let window = self.events.window();
        let CatchUp { losses, membership, is_new, .. } = &mut self.catch_up;
        losses.skip_below(self.events.ltime_min());
        if *is_new && !is_back {
            // The membership begins now. But a resumed node may already have heard from its own cluster, which has moved its clock.
            losses.skip_below(if membership.is_resumed { state.clocks.event } else { window.end });
        }
        let count = losses.end_merge(state.marks(), &window, membership, now);
        if count > 0 {
            cx.note(|| Note::EventsLost { count });
        }
    }
}
