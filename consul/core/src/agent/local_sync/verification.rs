//! Compares the catalog with the local state a second time, when the first comparison may have read old rows.

use uwasa_core::time::SECOND;

use super::LocalSync;
use crate::agent::shared::Timer;

/// How long after a write, or after a change of leader, the rows are compared again.
pub(super) const VERIFY_DELAY: u64 = 3 * SECOND;

impl LocalSync<'_> {
    /// Marks what is due to be compared again.
    pub(super) fn mark_for_verification(&mut self) {
        let state = &mut self.anti_entropy;
        if std::mem::take(&mut state.verifies_all) {
            self.shared.local.compare_local();
        }
        while state.written.front().is_some_and(|(due, _)| *due <= self.now) {
            let changes = state.written.pop_front().into_iter().flat_map(|(_, changes)| changes);
            changes.for_each(|change| self.shared.local.compare_again(&change));
        }
        if !state.written.is_empty() {
            // At most one round per delay, however many have written.
            self.shared.advance_timer(Timer::VerifyWritten, VERIFY_DELAY);
        }
    }

    /// A new leader may commit writes of which this agent, or its previous process, never learned the outcome.
    pub(in crate::agent) fn verify_all_soon(&mut self) {
        self.shared.set_timer(Timer::VerifyAll, VERIFY_DELAY);
    }

    fn reaches_leader(&self) -> bool {
        self.shared.view.status.leader.is_some()
            || !self.shared.is_server() && self.shared.links.has_leader(self.now)
    }

    /// The first round after an outage is a full one, and the server whose rows it reads may not have caught up yet.
    pub(super) fn note_old_rows(&mut self) {
        let is_full = self.anti_entropy.round.as_ref().is_some_and(|it| it.is_full);
        let may_be_old = !self.reaches_leader() || is_full && !self.shared.is_leader();
        if may_be_old && self.shared.local.has_changes() {
            self.anti_entropy.has_compared_old_rows = true;
            self.shared.advance_timer(Timer::VerifyAll, VERIFY_DELAY);
        }
    }

    pub(in crate::agent) fn verify_all(&mut self) {
        self.anti_entropy.verifies_all = true;
        let is_full =
            self.reaches_leader() && std::mem::take(&mut self.anti_entropy.has_compared_old_rows);
        if self.anti_entropy.has_compared_old_rows {
            self.verify_all_soon();
        }
        self.request_sync(is_full);
    }
}
