//! The members that a node has not seen join, and whose events may be history for it: docs/protocol.md, "Missed events".

use uwasa_core::internal::Correction;
use uwasa_core::wire::serf::State;

use super::arrival::OldEvents;
use super::process::Process;
use super::step::Step;

impl Process {
    /// Corrects `old` for a peer that lists a stranger. To be called after the merge of SWIM's entries, before they get a status.
    pub(super) fn beware_of_strangers(
        &self,
        old: OldEvents,
        state: &State<'_>,
        is_join: bool,
        step: &Step<'_>,
    ) -> OldEvents {
        let applies = Correction::Strangers.holds(&step.rules)
            && is_join
            && self.commands.has_join(true)
            && matches!(old, OldEvents::Delivered | OldEvents::RestWithheld);
        let is_stranger = |name| {
            let row = step.pool.find(name).and_then(|id| self.table.get(id));
            row.filter(|it| it.profile.node != self.me).is_some_and(|it| match it.status {
                Some(_) => self.arrival.strangers.contains(&it.profile.node),
                None => it.state.is_some(),
            })
        };
        if !applies || !state.status_ltimes().flatten().any(|it| is_stranger(it.0)) {
            return old;
        }
        let floor = self.events.floor.max(self.events.oldest(step.config));
        let oldest = state.events().flatten().map(|it| it.0).filter(|it| *it >= floor).min();
        if oldest.is_some_and(|it| self.events.has_all_at(it, state)) {
            old
        } else {
            OldEvents::Skipped
        }
    }

    /// The member of this name is no stranger any more.
    pub(super) fn introduce(&mut self, name: &str, step: &Step<'_>) {
        step.pool.find(name).iter().for_each(|id| _ = self.arrival.strangers.remove(id));
    }

    /// A state is merged. During the node's own join, it introduces the members with an intent, and the only one without.
    pub(super) fn note_join(&mut self, state: &State<'_>, is_join: bool, step: &Step<'_>) {
        if is_join {
            self.recent.joined_at = Some(step.now);
        }
        if !is_join || !self.commands.has_join(false) {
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
