//! Which earlier events and queries a process takes: docs/protocol.md, "Newcomers" and "Missed events".

use uwasa_core::config::Config;
use uwasa_core::internal::Correction;
use uwasa_core::time::duration_nanos;
use uwasa_core::wire::serf::State;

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
        let is_foreign = Correction::OwnEvents.holds(&config.rules_of(host))
            && !(saved.has_event_clock && saved.owner.as_deref() == Some(name));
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

    /// Whether the merge of a state skips its events. To be called before it.
    pub(super) fn skips_events(
        &self,
        state: &State<'_>,
        is_join: bool,
        step: &Step<'_>,
    ) -> Verdict<bool> {
        let (is_asked, is_join) =
            (self.commands.has_join(true), is_join || self.events.is_newcomer());
        let me = step.name(self.me);
        let is_member = || {
            state.status_ltimes().flatten().any(|it| it.0 == me)
                && !state.left_members().flatten().any(|it| it == me)
        };
        let is_skipping = if !Correction::OwnEvents.holds(&step.rules) {
            is_asked && is_join
        } else if self.arrival.is_new()
            || self.arrival.before_leave.is_some_and(|it| it < state.clocks.event)
        {
            is_asked || !self.commands.has_join(false)
        } else {
            is_asked && is_join && (self.commands.has_first_join() || !is_member())
        };
        if !is_skipping || !step.rules.catch_up_events || !(is_join || self.arrival.is_new()) {
            return Ok(is_skipping);
        }
        let lists =
            |is_it: &dyn Fn(&str) -> bool| state.status_ltimes().flatten().any(|it| is_it(it.0));
        let has_absent = lists(&|name| step.pool.find(name).is_some_and(|id| self.is_absent(id)));
        if !self.arrival.knows_events {
            return Ok(!has_absent || self.arrival.first_query.is_none());
        }
        if has_absent
            || lists(&|it| self.record(it, step).is_some() || self.restart.addr_of(it).is_some())
        {
            return Ok(false);
        }
        if lists(&|name| self.restart.may_remember(name)) {
            return Err(Stop::Undecided("a join with only erased members of the snapshot"));
        }
        Ok(true)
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
