//! Whether this server applies the log so late that anti-entropy cannot rely on its state.

use uwasa_core::time::SECOND;

use super::Shared;

/// How long an entry may stay unapplied before a follower counts as lagging. Twice this is less than the time after
/// which anti-entropy compares again.
const LAG_MAX: u64 = SECOND;

impl Shared {
    /// Notes how far a new view has applied the log.
    pub(in crate::agent) fn measure_lag(&mut self) {
        let (applied, last) = (self.view.store.index(), self.view.raft.last_log.index);
        let unapplied = &mut self.unapplied;
        *unapplied = unapplied
            .filter(|(index, _)| applied < *index && *index <= last)
            .or((applied < last).then_some((last, self.now)));
    }

    /// Whether this server follows a leader, but applies the log too late for anti-entropy, as with a slow disk.
    pub(in crate::agent) fn lags(&self) -> bool {
        let is_old = |(_, since)| self.now.nanos_since(since) > LAG_MAX;
        let status = &self.view.status;
        status.leader.is_some_and(|leader| leader != status.id)
            && self.unapplied.is_some_and(is_old)
    }
}
