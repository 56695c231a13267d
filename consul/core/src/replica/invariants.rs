//! What holds for a replica between two batches of inputs.

use uwasa_core::time::Instant;

use super::Replica;
use crate::invariant::{Checked, ensure};

impl Replica {
    pub(crate) fn check_invariants(&self, now: Instant) -> Checked {
        let is_settled = self.installing.is_none();
        self.raft.check_invariants(is_settled.then_some(&self.servers))?;
        let (applied, leads) = (self.applied(), self.is_leader());
        let is_applied = !is_settled || self.store.index() == applied.index;
        ensure(is_applied, "the state store is at the applied index")?;
        ensure(leads || self.changes.is_empty(), "only the leader has pending proposals")?;
        let is_pending = self.changes.keys().next().is_none_or(|index| *index > applied.index);
        ensure(is_pending, "every applied proposal is answered")?;
        if !leads {
            return ensure(
                self.session_timers.deadline().is_none(),
                "only the leader ends sessions",
            );
        }
        let has_lease = self.reads.lease().is_some_and(|until| now < until);
        ensure(!(has_lease && self.raft.has_begun_transfer()), "a transfer ends the lease")?;
        let is_ready = self.raft.is_leader() && applied.term == self.raft.term();
        ensure(is_ready, "a leader serves only after it has applied an entry of its term")?;
        ensure(self.servers.voters().any(|id| id == self.settings.me), "the leader is a voter")
    }
}
