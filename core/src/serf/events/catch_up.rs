//! Delivers the user events that a node has missed while it was down or cut off (`catch_up_events`).
//!
//! docs/protocol.md, "Missed events". Every state exchange carries them. A join skips them only if the node is new to the cluster.

use core::ops::Range;
use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::{UserEvents, bit};
use crate::event::UserEvent;
use crate::layer::SwimCx;
use crate::msg::serf::UserEventMessage;
use crate::note::Note;
use crate::paged::IdSet;
use crate::pool::Pool;
use crate::serf::Serf;
use crate::serf::state::OldEvents;
use crate::stats::bump;
use crate::swim::Swim;
use crate::trace::EventPath;
use crate::wire::serf::State;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct CatchUp {
    /// The snapshot says up to which Lamport time events were handled.
    pub(crate) is_resumed: bool,
    /// This process has not exchanged states with another member yet.
    pub(crate) is_new: bool,
    /// The agent has `-replay`.
    #[serde(default)]
    pub(crate) replays: bool,
    /// The event clock of a snapshot that does not say that.
    #[serde(default)]
    pub(crate) foreign_clock: u64,
    /// The newest event from before a leave, until a peer has seen any event. Members that restart together may meet each other first.
    #[serde(default)]
    pub(crate) before_leave: Option<u64>,
    /// The snapshot is this member's, but Serf or an early release wrote it last. Its event clock counts as it does in Serf.
    #[serde(default)]
    pub(crate) has_own_snapshot: bool,
    /// Another member has asked who runs at this seed's address. Only Uwasa's rules do that.
    #[serde(default)]
    pub(crate) is_sought: bool,
    /// Serf would have skipped the events below this Lamport time at a join. Only the catch-up runs one of them.
    #[serde(default)]
    pub(crate) added_below: u64,
    /// The event clock of the established cluster that has dialed this node first.
    #[serde(default)]
    pub(crate) history_below: u64,
    /// So many further push/pulls may bring events of that history which the first peer has lacked.
    #[serde(default)]
    pub(crate) history_merges: u8,
    /// The buffered events that have not run, each as its Lamport time and its position among the events of that time.
    #[serde(default)]
    pub(in crate::serf) withheld: BTreeSet<(u64, usize)>,
    /// The members that this node has neither seen join nor met by a join of its own; see [`super::strangers`].
    #[serde(default)]
    pub(in crate::serf) strangers: IdSet,
}

impl Serf {
    /// Whether a peer that lists this member is in the cluster whose events this node has followed.
    pub(crate) fn shows_own_cluster(&self, name: &str, swim: &Swim, pool: &Pool) -> bool {
        let Some(id) = pool.find(name) else { return false };
        let is_absent = self.departed.is_failed(id) || self.formers().any(|(it, _)| it == id);
        if self.catch_up.is_resumed {
            is_absent || swim.record(id).is_some()
        } else {
            // A live member proves nothing: two new nodes may have met before either joined the cluster.
            is_absent && !self.catch_up.is_new
        }
    }

    /// Whether [`Serf::shows_own_cluster`] can hold for any member.
    pub(crate) fn may_have_missed_events(&self) -> bool {
        self.catch_up.is_resumed || self.absent_len() > 0
    }

    /// The first Lamport time of the events that this node may have missed.
    pub(crate) fn first_missed_event(&self) -> u64 {
        if self.catch_up.is_new { self.events.ltime_min } else { self.events.time() }
    }

    /// Whether a peer's events begin with one that this process has had, and with no other. Then they are no history.
    pub(crate) fn has_first_events_of(&self, state: &State<'_>) -> bool {
        self.has_events_at(1, state)
    }

    /// Whether a peer has events of this Lamport time, and this process has had all of them.
    pub(super) fn has_events_at(&self, ltime: u64, state: &State<'_>) -> bool {
        let Some(own) = self.events.slot(ltime) else { return false };
        let mut events = state.events().flatten().filter(|it| it.0 == ltime).peekable();
        events.peek().is_some()
            && events.all(|(_, name, payload)| {
                own.events.iter().any(|it| *it.0 == *name && it.1 == payload.unwrap_or_default())
            })
    }

    pub(in crate::serf) fn is_history(&self, ltime: u64, old: OldEvents) -> bool {
        let past = &self.catch_up;
        let is_open = || past.withheld.range((ltime, 0)..=(ltime, usize::MAX)).next().is_none();
        ltime < past.history_below
            && (old == OldEvents::Withhold || old == OldEvents::WithholdRest && is_open())
    }

    /// The event that was buffered last at this Lamport time does not run. Returns its place in the buffer.
    pub(in crate::serf) fn unrun(&self, ltime: u64, cx: &mut SwimCx<'_>) -> (u64, usize) {
        cx.stats.events_delivered = cx.stats.events_delivered.saturating_sub(1);
        (ltime, self.events.slot(ltime).map_or(0, |it| it.events.len() - 1))
    }

    /// An event that is still gossiped is no history. It may be the announcement of a host that has just joined another seed.
    pub(in crate::serf) fn run_if_withheld(
        &mut self,
        message: &UserEventMessage<'_>,
        cx: &mut SwimCx<'_>,
    ) {
        if self.catch_up.withheld.is_empty() {
            return;
        }
        let (ltime, payload) = (message.ltime, message.payload.unwrap_or_default());
        let position = self.events.slot(ltime).and_then(|slot| {
            slot.events.iter().position(|it| *it.0 == *message.name && it.1 == payload)
        });
        if let Some(place) = position.and_then(|it| self.catch_up.withheld.take(&(ltime, it))) {
            if message.coalesce {
                // The push/pull did not say so, and a replay of the older events must not undo this one.
                self.events.mark_coalescable(place);
            }
            self.run_withheld(place, message.coalesce, EventPath::Gossip, cx);
        }
    }

    /// Runs the withheld events, except those that would undo a newer one.
    pub(crate) fn replay_withheld(&mut self, cx: &mut SwimCx<'_>) {
        let added_below = core::mem::replace(&mut self.catch_up.added_below, u64::MAX);
        for place in core::mem::take(&mut self.catch_up.withheld) {
            self.run_withheld(place, false, EventPath::PushPull, cx);
        }
        (self.catch_up.added_below, self.catch_up.history_below) = (added_below, 0);
    }

    fn run_withheld(
        &mut self,
        (ltime, position): (u64, usize),
        coalesce: bool,
        path: EventPath,
        cx: &mut SwimCx<'_>,
    ) {
        let oldest = self.events.time().saturating_sub(self.events.slots.into());
        let slot = self.events.slot(ltime).filter(|_| ltime >= oldest);
        if let Some((name, payload)) = slot.and_then(|it| it.events.get(position)).cloned() {
            bump(&mut cx.stats.events_delivered);
            self.deliver_user(UserEvent { ltime, name, payload, coalesce }, path, cx);
        }
    }

    /// The state of a peer was merged. `missed`: the Lamport times that it should have supplied.
    pub(in crate::serf) fn end_catch_up(
        &mut self,
        missed: Option<Range<u64>>,
        cx: &mut SwimCx<'_>,
    ) {
        if let Some(count) = missed.map(|it| self.events.missing(&it)).filter(|it| *it > 0) {
            cx.note(|| Note::EventsLost { count });
        }
        let is_first = core::mem::take(&mut self.catch_up.is_new) && !self.catch_up.is_resumed;
        // The snapshot counts withheld events as handled, or the catch-up of the next process would run them.
        let skipped = self.events.ltime_min.max(self.catch_up.history_below).saturating_sub(1);
        self.record_skipped_events(skipped, is_first, cx);
    }
}

impl UserEvents {
    fn mark_coalescable(&mut self, (ltime, position): (u64, usize)) {
        let index = self.index(ltime);
        if let Some(slot) = &mut self.ring[index] {
            slot.coalescable |= bit(position);
        }
    }

    /// How many of these Lamport times have no event in the buffer.
    fn missing(&self, ltimes: &Range<u64>) -> u64 {
        let found = self.ring.iter().flatten().filter(|slot| ltimes.contains(&slot.ltime));
        ltimes.end.saturating_sub(ltimes.start) - found.count() as u64
    }
}
