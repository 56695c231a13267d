//! Which earlier events and queries a process takes: docs/protocol.md, "Newcomers" and "Missed events".

use std::collections::BTreeSet;
use std::net::SocketAddr;

use uwasa_core::collections::Order as _;
use uwasa_core::config::Config;
use uwasa_core::event::UserEvent;
use uwasa_core::msg::serf::{QUERY_FLAG_RESENT, QueryMessage, UserEventMessage};
use uwasa_core::pool::NodeId;
use uwasa_core::time::duration_nanos;
use uwasa_core::trace::MemberStatus::Left;
use uwasa_core::wire::serf::State;

use super::events::Events;
use super::process::Process;
use super::snapshot::Saved;
use super::step::Step;
use super::{Stop, Verdict};

pub(super) struct Arrival {
    knows_events: bool,
    before_leave: Option<u64>,
    /// The snapshot lists this member and another, and has no claim.
    has_own_snapshot: bool,
    /// Under Serf's rules, a join would have skipped the events below this Lamport time.
    pub(super) added_below: u64,
    /// The event clock of the established cluster that has dialed it.
    history_below: u64,
    /// The push/pulls that may still fill its gaps.
    merges_left: u8,
    pub(super) withheld: Vec<UserEvent>,
    /// The members that it has neither seen join nor met by a join of its own.
    pub(super) strangers: BTreeSet<NodeId>,
    /// The address that the node has dialed for the stream which it reads now.
    pub(super) dialed: Option<SocketAddr>,
    /// It has answered the ping of a check of seeds.
    pub(super) is_sought: bool,
    knows_queries: bool,
    /// The query clock of the first peer whose state it has merged.
    first_query: Option<u64>,
    /// The event clock of a new node while the state that it reads may be its own.
    own_clock: Option<u64>,
}

/// What a merge does with the peer's events.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum OldEvents {
    Skipped,
    Delivered,
    Withheld,
    /// Only the events that fill a gap in the withheld history are withheld.
    RestWithheld,
    /// The node is back in its cluster, and has missed the events from this Lamport time on.
    MissedSince(u64),
}

impl OldEvents {
    /// The node reports the missed times below the peer's clock `end` for which it has got no event.
    pub(super) fn check_report(self, end: u64, events: &Events, step: &Step<'_>) -> Verdict {
        let start = if let Self::MissedSince(start) = self { start.min(end) } else { end };
        let buffered = events.oldest(step.config).clamp(start, end)..end;
        let mut times =
            Vec::from_iter(events.seen.iter().map(|it| it.0).filter(|it| buffered.contains(it)));
        times.dedup();
        let (found, most) = (step.outputs.lost_events, end - start - times.len() as u64);
        // An unused slot of the buffer may still hold an older event.
        let unused = u64::from(step.config.event_buffer) - times.len() as u64;
        let least = most - unused.min(buffered.start - start);
        ensure!((least..=most).contains(&found), "reports {found} lost events instead of {most}");
        Ok(())
    }
}

impl Arrival {
    /// Takes the history out of the new events of a peer whose event clock is `clock`.
    pub(super) fn withhold(&mut self, news: &mut Vec<UserEvent>, old: OldEvents, clock: u64) {
        if old == OldEvents::Withheld {
            let end = self.before_leave.filter(|_| !self.is_new()).map_or(clock, |it| it + 1);
            (self.history_below, self.merges_left) = (end, 16);
            self.withheld.extend(news.extract_if(.., |it| it.ltime < end));
        } else if old == OldEvents::RestWithheld && self.merges_left > 0 {
            self.merges_left -= 1;
            let is_gap = |it: &mut UserEvent| {
                it.ltime < self.history_below
                    && self.withheld.iter().all(|old| old.ltime != it.ltime)
            };
            let gaps = Vec::from_iter(news.extract_if(.., is_gap));
            self.withheld.extend(gaps);
        }
    }

    pub(super) const fn is_new(&self) -> bool {
        self.first_query.is_none()
    }

    /// Whether the node has been in a cluster, and since its leave has met one that has seen an event.
    pub(super) const fn is_member(&self) -> bool {
        !self.is_new() && self.before_leave.is_none()
    }

    pub(super) fn new(
        saved: &Saved,
        is_warm: bool,
        [host, name]: [&str; 2],
        config: &Config,
    ) -> Self {
        let is_foreign = config.rules_of(host).catch_up_events && !saved.is_claimed_by(name);
        let knows_events = config.snapshot && saved.has_event_clock && !is_foreign;
        Self {
            knows_events,
            has_own_snapshot: config.snapshot && !knows_events && saved.lists_with_others(name),
            added_below: 0,
            history_below: 0,
            merges_left: 0,
            withheld: Vec::new(),
            strangers: BTreeSet::new(),
            dialed: None,
            is_sought: false,
            before_leave: Some(saved.newest_event).filter(|it| is_foreign && *it > saved.clocks[1]),
            knows_queries: config.snapshot && saved.has_members(),
            own_clock: None,
            first_query: is_warm.then_some(0),
        }
    }
}

impl Process {
    pub(super) fn is_old_query(&self, query: &QueryMessage<'_>, step: &Step<'_>) -> bool {
        let intervals =
            self.arrival.first_query.map_or(8, |first| if query.ltime < first { 32 } else { 0 });
        let is_resent = query.flags & QUERY_FLAG_RESENT != 0;
        let window = intervals * duration_nanos(step.config.gossip_interval);
        step.rules.skip_old_queries
            && !self.arrival.knows_queries
            && (step.now - self.started_at < window || is_resent && intervals > 0)
    }

    /// To be called before the merge of a state.
    pub(super) fn old_events(
        &self,
        state: &State<'_>,
        is_join: bool,
        step: &Step<'_>,
    ) -> Verdict<OldEvents> {
        let (is_asked, concerns_join) =
            (self.commands.has_join(true), is_join || self.events.is_newcomer());
        let skips_if = |holds| if holds { OldEvents::Skipped } else { OldEvents::Delivered };
        if !step.rules.catch_up_events {
            return Ok(skips_if(is_asked && concerns_join));
        }
        let me = step.name(self.me);
        let names = || state.status_ltimes().flatten().map(|it| it.0);
        let is_member = || {
            let is_known = |name| self.record(name, step).is_some_and(|it| it.1 != Left);
            let is_left = |name| state.left_members().flatten().any(|it| it == name);
            names().any(|it| (it == me || is_known(it)) && !is_left(it))
        };
        let plain = if self.arrival.is_new()
            || self.arrival.before_leave.is_some_and(|it| it < state.clocks.event)
                && !self.events.has_all_at(1, state)
        {
            let is_unasked = !self.commands.has_join(false) && !self.driver.replays;
            let has_history = names().count() > 1 || self.arrival.is_sought;
            if is_unasked && !self.arrival.has_own_snapshot && has_history {
                let is_back = self.arrival.is_new()
                    && self.arrival.is_sought
                    && state.left_members().flatten().any(|it| it == me);
                if is_back { OldEvents::Skipped } else { OldEvents::Withheld }
            } else {
                skips_if(is_asked)
            }
        } else if is_asked && is_join && (self.commands.has_first_join() || !is_member()) {
            OldEvents::Skipped
        } else if names().count() > 1 {
            OldEvents::RestWithheld
        } else {
            OldEvents::Delivered
        };
        let first = if self.arrival.is_new() { self.events.floor } else { self.events.clock };
        if !concerns_join && !self.arrival.is_new() {
            return Ok(plain);
        }
        let has_left = state.left_members().flatten().any(|it| it == me);
        let lists =
            |is_it: &dyn Fn(&str) -> bool| names().any(|it| !(has_left && it == me) && is_it(it));
        let has_absent = lists(&|name| step.pool.find(name).is_some_and(|id| self.is_absent(id)));
        if !self.arrival.knows_events {
            let is_back = has_absent && !self.arrival.is_new();
            return Ok(if is_back { OldEvents::MissedSince(first) } else { plain });
        }
        if has_absent
            || lists(&|it| self.record(it, step).is_some() || self.restart.addr_of(it).is_some())
        {
            return Ok(OldEvents::MissedSince(first));
        }
        if lists(&|name| self.restart.may_remember(name)) {
            return Err(Stop::Undecided("a join with only erased members of the snapshot"));
        }
        Ok(plain)
    }

    /// A join with replay runs the withheld events that the buffer still has.
    pub(super) fn replay_withheld(&mut self, step: &mut Step<'_>) -> Verdict {
        let mut withheld = std::mem::take(&mut self.arrival.withheld);
        withheld.retain(|it| it.ltime >= self.events.oldest(step.config));
        withheld.order_by_key(|it| it.ltime);
        let added_below = std::mem::replace(&mut self.arrival.added_below, u64::MAX);
        withheld.into_iter().try_for_each(|event| self.tell_event(event, true, step))?;
        (self.arrival.added_below, self.arrival.history_below) = (added_below, 0);
        Ok(())
    }

    /// So does gossip that repeats one of them.
    pub(super) fn run_if_withheld(
        &mut self,
        message: &UserEventMessage<'_>,
        step: &mut Step<'_>,
    ) -> Verdict {
        let wanted = (message.ltime, message.name, message.payload.unwrap_or_default());
        let is_it = |it: &mut UserEvent| (it.ltime, &*it.name, &*it.payload) == wanted;
        let event = self.arrival.withheld.extract_if(.., is_it).next();
        let Some(event) = event.filter(|it| it.ltime >= self.events.oldest(step.config)) else {
            return Ok(());
        };
        self.tell_event(UserEvent { coalesce: message.coalesce, ..event }, false, step)
    }

    /// A message has arrived on a stream. `dialed` is its address, unless the node has accepted it.
    pub(super) fn note_sender(&mut self, dialed: Option<SocketAddr>, step: &Step<'_>) {
        let own = self.own().addr();
        let may_be_own = self.arrival.is_new()
            && step.rules.catch_up_events
            && dialed.map_or(self.streams.is_open_to(own), |it| it == own)
            && self.has_peers();
        self.arrival.dialed = dialed;
        self.arrival.own_clock = may_be_own.then_some(self.events.clock);
    }

    /// A state was merged. Returns whether it was that of a peer.
    pub(super) fn on_arrived(&mut self, state: &State<'_>, step: &Step<'_>) -> bool {
        self.arrival.before_leave.take_if(|_| state.clocks.event > 1);
        let is_peer =
            self.has_peers() && self.arrival.own_clock.is_none_or(|it| it < state.clocks.event);
        if is_peer {
            let is_first = self.arrival.first_query.is_none() && !self.arrival.knows_events;
            self.arrival.first_query.get_or_insert(state.clocks.query);
            if step.rules.catch_up_events {
                let skipped = self.events.floor.max(self.arrival.history_below).saturating_sub(1);
                self.pipeline.record_skipped(skipped, is_first);
            }
        }
        is_peer
    }
}
