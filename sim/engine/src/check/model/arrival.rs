//! Which earlier events and queries a process takes: docs/protocol.md, "Newcomers" and "Missed events".

use uwasa_core::config::Config;
use uwasa_core::internal::Correction;
use uwasa_core::time::duration_nanos;
use uwasa_core::wire::serf::State;

use super::events::Events;
use super::process::Process;
use super::snapshot::Saved;
use super::step::Step;
use super::{Stop, Verdict};

pub(super) struct Arrival {
    knows_events: bool,
    before_leave: Option<u64>,
    knows_queries: bool,
    /// The query clock of the first peer whose state it has merged.
    first_query: Option<u64>,
}

/// What a merge does with the peer's events.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum OldEvents {
    Skipped,
    Delivered,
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
    pub(super) const fn is_new(&self) -> bool {
        self.first_query.is_none()
    }

    pub(super) fn new(
        saved: &Saved,
        is_warm: bool,
        [host, name]: [&str; 2],
        config: &Config,
    ) -> Self {
        let is_foreign =
            Correction::OwnEvents.holds(&config.rules_of(host)) && !saved.is_claimed_by(name);
        Self {
            knows_events: config.snapshot && saved.has_event_clock && !is_foreign,
            before_leave: Some(saved.newest_event).filter(|it| is_foreign && *it > saved.clocks[1]),
            knows_queries: config.snapshot && saved.has_members(),
            first_query: is_warm.then_some(0),
        }
    }
}

impl Process {
    pub(super) fn is_old_query(&self, ltime: u64, step: &Step<'_>) -> bool {
        let intervals =
            self.arrival.first_query.map_or(8, |first| if ltime < first { 32 } else { 0 });
        step.rules.skip_old_queries
            && !self.arrival.knows_queries
            && step.now - self.started_at < intervals * duration_nanos(step.config.gossip_interval)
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
        let me = step.name(self.me);
        let is_member = || {
            state.status_ltimes().flatten().any(|it| it.0 == me)
                && !state.left_members().flatten().any(|it| it == me)
        };
        let is_skipping = if !Correction::OwnEvents.holds(&step.rules) {
            is_asked && concerns_join
        } else if self.arrival.is_new()
            || self.arrival.before_leave.is_some_and(|it| it < state.clocks.event)
        {
            is_asked || !self.commands.has_join(false) && !self.driver.replays
        } else {
            is_asked && is_join && (self.commands.has_first_join() || !is_member())
        };
        let plain = if is_skipping { OldEvents::Skipped } else { OldEvents::Delivered };
        let first = if self.arrival.is_new() { self.events.floor } else { self.events.clock };
        if !step.rules.catch_up_events || !(concerns_join || self.arrival.is_new()) {
            return Ok(plain);
        }
        let lists =
            |is_it: &dyn Fn(&str) -> bool| state.status_ltimes().flatten().any(|it| is_it(it.0));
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

    /// A state was merged.
    pub(super) fn on_arrived(&mut self, state: &State<'_>, step: &Step<'_>) {
        self.arrival.before_leave.take_if(|_| state.clocks.event > 1);
        if self.has_peers() {
            let is_first = self.arrival.first_query.is_none() && !self.arrival.knows_events;
            self.arrival.first_query.get_or_insert(state.clocks.query);
            if step.rules.catch_up_events {
                self.pipeline.record_skipped(self.events.floor.saturating_sub(1), is_first);
            }
        }
    }
}
