//! The Serf part of a full state exchange: clocks, statuses, user events.
//!
//! docs/protocol.md, "Merge". SWIM has merged its own list before, so joins and departures of the exchange are known.

use std::collections::BTreeSet;

use super::events::admit::Offer;
use crate::base::collections::Order as _;
use crate::base::time::{Instant, Moment};
use crate::config::Mutant;
use crate::layer::SwimCx;
use crate::msg::serf::{JoinIntent, LeaveIntent, UserEventMessage};
use crate::pool::{NodeId, Pool};
use crate::serf::{Life, Serf};
use crate::stats::DropReason;
use crate::swim::Swim;
use crate::trace::EventPath;
use crate::wire::serf::{State, StateEncoder, StatusLTimes};

/// What a node knows of the sender of a state.
#[derive(Clone, Copy)]
pub(crate) struct Origin {
    /// Its statuses are those that this node has itself.
    pub(crate) has_same_statuses: bool,
    /// It is this node, which is among its own seeds. That exchange does not make it a member of a cluster.
    pub(crate) is_self: bool,
    /// Serf would skip its events, because of a join without replay.
    pub(crate) serf_skips_events: bool,
    /// In such a join: since when it has been in one cluster with this node, if it is.
    pub(crate) shared_since: Option<Moment>,
    /// It is the first peer of this node, which has resumed, and it belongs to the snapshot's cluster.
    pub(crate) is_back: bool,
}

impl Serf {
    /// Appends the own state, Serf type byte included. `statuses`: the members' as they were written when they were the
    /// same. Returns how many bytes at its end they are.
    pub(crate) fn encode_state(
        &self,
        (now, join): (Instant, bool),
        swim: &Swim,
        pool: &Pool,
        statuses: Option<&[u8]>,
        out: &mut Vec<u8>,
    ) -> usize {
        let encoder = self.encode_up_to_statuses((now, join), pool, out);
        if let Some(statuses) = statuses {
            encoder.known_status_ltimes(swim.records_len(), statuses);
            return statuses.len();
        }
        let ltimes = swim.records().map(|(id, record)| (pool.name(id), record.ltime));
        encoder.status_ltimes(swim.records_len(), ltimes)
    }

    /// Appends all of the own state that precedes the statuses.
    pub(crate) fn encode_up_to_statuses<'o>(
        &self,
        (now, join): (Instant, bool),
        pool: &Pool,
        out: &'o mut Vec<u8>,
    ) -> StateEncoder<'o> {
        let (slots, now) = (self.events.slots(), self.catch_up.moment(now));
        let known = if join { self.catch_up.known.ages(pool, now) } else { Vec::new() };
        let marks = self.catch_up.losses.announced(&self.events.window());
        let mut encoder = StateEncoder::start(out, &known, &marks, self.events.time(), slots.len());
        for slot in slots {
            let Some(slot) = slot.filter(|it| it.offered().next().is_some()) else {
                encoder.empty_slot();
                continue;
            };
            let events = slot.offered().map(|position| {
                let (name, payload) = &slot.events[position];
                let payload = Some(&**payload).filter(|payload| !payload.is_empty());
                (&**name, payload, slot.sent(position).map(|it| now.age_of(it)))
            });
            encoder.slot(slot.ltime, slot.offered().count(), events);
        }
        encoder.member_clock(self.member_clock.time());
        let left = self.departed.left();
        encoder.left_members(left.len(), left.map(|id| pool.name(id)));
        encoder.query_clock(self.queries.time());
        encoder
    }

    /// Merges a remote state. `answer`: how many Lamport times an answer to an unheard leave leaves out; `None`: this node
    /// will announce itself in any case.
    pub(crate) fn merge_state(
        &mut self,
        state: &State<'_>,
        origin: Origin,
        answer: Option<u64>,
        swim: &mut Swim,
        cx: &mut SwimCx<'_>,
    ) {
        let clocks = state.clocks;
        let sane_events = self.events.witness_next(clocks.event);
        // Intents and events carry times of their own, which are looked at one by one.
        let sane = sane_events
            & self.member_clock.witness_next(clocks.member)
            & self.queries.witness_next(clocks.query);
        self.arm_snapshot_clock(cx);
        if !sane {
            cx.stats.drop(DropReason::LamportTime);
        }
        if !origin.has_same_statuses || state.left_members().next().is_some() {
            let unheard = self.merge_statuses(state, swim, cx);
            if unheard
                && let Some(margin) = answer
                && self.life == Life::Alive
                && cx.config.rules().refute_unheard_leaves
            {
                self.member_clock.skip(margin);
                self.refute_leave(swim, cx);
            }
        }
        if origin.serf_skips_events && sane_events {
            self.skip_events(clocks.event, origin.shared_since);
        }
        // A seed list may name this node itself.
        let is_peer = swim.has_peers() && !origin.is_self && sane;
        let is_cluster = is_peer && state.status_ltimes().nth(1).is_some();
        if is_cluster {
            self.note_history(clocks.event);
            if self.catch_up.membership.history_below > 0 && !origin.serf_skips_events {
                self.release_late_events(swim, cx);
            }
        }
        if !cx.config.is_mutant(Mutant::PushPullIgnored) {
            self.merge_events(state, is_cluster, cx);
        }
        if is_peer {
            self.queries.on_peer_state(clocks.query);
            if cx.config.rules().catch_up_events {
                self.end_catch_up(state, origin.is_back, cx);
            }
        }
    }

    /// Delivers the user events that are new here. The state lists them by slot of a ring, which wraps around.
    fn merge_events(&mut self, state: &State<'_>, is_in_cluster_state: bool, cx: &mut SwimCx<'_>) {
        let mut news = Vec::new();
        for event in state.events() {
            let Ok((ltime, name, payload, age)) = event else {
                cx.stats.drop(DropReason::Decode);
                continue;
            };
            // Whether it may be coalesced is not carried, and it is not gossiped again.
            let message = UserEventMessage { ltime, name, payload, coalesce: false, age };
            let offer = Offer { ltime, sent: self.sent_at(age, cx), is_in_cluster_state };
            news.extend(self.take_offer(&message, offer, None, EventPath::PushPull, cx));
        }
        if cx.config.rules().ordered_events {
            news.order_by_key(|event| event.ltime);
        }
        for event in news {
            self.deliver_user(event, EventPath::PushPull, cx);
        }
    }

    /// Those that left first, then everybody else. What comes out of a merge is never passed on.
    ///
    /// True if there is an intent about this node that it does not know. Which kind is not carried: a leave, maybe.
    fn merge_statuses(&mut self, state: &State<'_>, swim: &mut Swim, cx: &mut SwimCx<'_>) -> bool {
        let mut unheard = false;
        let mut left = BTreeSet::new();
        for name in state.left_members() {
            match name {
                Ok(name) => {
                    left.insert(name);
                }
                Err(_) => cx.stats.drop(DropReason::Decode),
            }
        }
        if !left.is_empty() {
            self.merge_left(state, &left, swim, cx);
        }
        // Peers list members mostly in the order of their ids, which here is mostly ours too.
        let mut guess = NodeId(0);
        let mut entries = state.status_ltimes();
        loop {
            // Almost all entries repeat what is known.
            if left.is_empty() && skip_known(&mut entries, guess, swim, cx.pool) {
                guess = NodeId(guess.0.saturating_add(1));
                continue;
            }
            let Some(entry) = entries.next() else { return unheard };
            let Ok((node, ltime)) = entry else {
                cx.stats.drop(DropReason::Decode);
                continue;
            };
            let known = cx.pool.find_near(node, guess);
            guess = NodeId(known.unwrap_or(guess).0.saturating_add(1));
            let record = known.and_then(|id| swim.record(id));
            if record.is_some_and(|record| ltime <= record.ltime) || left.contains(node) {
                continue;
            }
            let intent = JoinIntent { ltime, node };
            let news = self.join_intent(&intent, EventPath::PushPull, swim, cx);
            unheard |= news && known == Some(swim.me());
        }
    }

    fn merge_left(
        &mut self,
        state: &State<'_>,
        left: &BTreeSet<&str>,
        swim: &mut Swim,
        cx: &mut SwimCx<'_>,
    ) {
        let mut ltimes: Vec<(&str, u64)> = left.iter().map(|name| (*name, 0)).collect();
        for (node, ltime) in state.status_ltimes().filter_map(Result::ok) {
            if let Ok(at) = ltimes.binary_search_by_key(&node, |(name, _)| name) {
                ltimes[at].1 = ltime;
            }
        }
        for (node, ltime) in ltimes {
            // The Lamport time of the leave itself is not carried; it is later than the last known status.
            let intent = LeaveIntent { ltime: ltime.saturating_add(1), node, prune: false };
            self.leave_intent(&intent, EventPath::PushPull, swim, cx);
        }
    }
}

/// Steps over an entry about the member with this id, if it says nothing new.
fn skip_known(entries: &mut StatusLTimes<'_>, guess: NodeId, swim: &Swim, pool: &Pool) -> bool {
    let Some(record) = swim.record(guess) else { return false };
    let before = entries.clone();
    match entries.next_about(pool.name(guess)) {
        Some(ltime) if ltime <= record.ltime => true,
        Some(_) => {
            *entries = before;
            false
        }
        None => false,
    }
}
