//! The members that a node has not seen join, and whose events may be history for it: docs/protocol.md, "Missed events".

use uwasa_core::wire::serf::State;

use super::arrival::OldEvents;
use super::process::Process;
use super::step::Step;

impl Process {
    /// Corrects `old` for a peer that lists a stranger. To be called after the merge of SWIM's entries, before they get a status.
    ///
    /// Unless that peer knows only itself, the join then skips at its remaining seeds too.
    pub(super) fn beware_of_strangers(
        &mut self,
        old: OldEvents,
        state: &State<'_>,
        is_join: bool,
        step: &Step<'_>,
    ) -> OldEvents {
        let applies = step.rules.catch_up_events
            && is_join
            && self.commands.has_join(true)
            && matches!(old, OldEvents::Delivered | OldEvents::RestWithheld | OldEvents::Skipped);
        let is_stranger = |name| {
            let row = step.pool.find(name).and_then(|id| self.table.get(id));
            row.filter(|it| it.profile.node != self.me).is_some_and(|it| match it.status {
                Some(_) => self.arrival.strangers.contains(&it.profile.node),
                None => it.state.is_some(),
            })
        };
        if !applies {
            return old;
        }
        let floor = self.events.floor.max(self.events.oldest(step.config));
        let oldest = state.events().flatten().map(|it| it.0).filter(|it| *it >= floor).min();
        let seed = oldest.and(self.seed_in(state, step));
        let counts = |(name, ltime)| is_stranger(name) && seed.is_none_or(|it| ltime <= it.1);
        if !state.status_ltimes().flatten().any(counts)
            || oldest.is_some_and(|it| self.events.has_all_at(it, state))
        {
            return old;
        }
        if state.status_ltimes().flatten().count() > 1 {
            self.commands.count_joins_as_first();
        }
        OldEvents::Skipped
    }

    /// The entry of `state` for the live member that the node has dialed.
    fn seed_in<'a>(&self, state: &State<'a>, step: &Step<'_>) -> Option<(&'a str, u64)> {
        state.status_ltimes().flatten().find(|(name, _)| {
            let row = step.pool.find(name).and_then(|id| self.table.get(id));
            row.is_some_and(|it| it.is_live() && Some(it.addr()) == self.arrival.dialed)
        })
    }

    /// The member of this name is no stranger any more.
    pub(super) fn introduce(&mut self, name: &str, step: &Step<'_>) {
        step.pool.find(name).iter().for_each(|id| _ = self.arrival.strangers.remove(id));
    }

    /// A state is merged. During the node's own join, it introduces the seed. Unless that join has delivered events which it could
    /// have skipped, it also introduces the members with an intent, and the only one without.
    pub(super) fn note_join(
        &mut self,
        state: &State<'_>,
        is_join: bool,
        old: OldEvents,
        step: &Step<'_>,
    ) {
        if is_join {
            self.recent.joined_at = Some(step.now);
        }
        if !is_join || !self.commands.has_join(false) {
            return;
        }
        self.seed_in(state, step).iter().for_each(|it| self.introduce(it.0, step));
        if self.commands.has_join(true)
            && !matches!(old, OldEvents::Skipped | OldEvents::MissedSince(_))
        {
            return;
        }
        let others = state.status_ltimes().flatten().filter(|it| it.0 != step.name(self.me));
        let (mut known, silent): (Vec<_>, Vec<_>) = others.partition(|it| it.1 > 0);
        if let [founder] = silent[..] {
            known.push(founder);
        }
        known.iter().for_each(|it| self.introduce(it.0, step));
    }
}
