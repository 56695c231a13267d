//! What holds for a server between two batches of inputs.

use uwasa_core::time::Instant;

use super::Server;
use crate::invariant::{Checked, ensure};

impl Server {
    /// Evaluates the assertions of the server, its replica, Raft and the WAL.
    pub fn check_invariants(&self, now: Instant) -> Checked {
        let Some(replica) = self.replica() else {
            return ensure(!self.view.status.leads, "a server without a cluster does not lead");
        };
        replica.check_invariants(now)?;
        let view = &self.view;
        ensure(view.store.index() == replica.store().index(), "readers see all that is applied")?;
        let is_frozen = self.disk.has_failed() && replica.is_sole_voter();
        let is_same =
            (view.status.leads, view.lease_expiry) == (replica.is_leader(), replica.lease_expiry());
        ensure(is_frozen || is_same, "readers see the role and the lease of the replica")?;
        let written = (self.disk.unwritten.len() == 0).then(|| replica.last().index);
        self.disk.writer.as_ref().map_or(Ok(()), |writer| writer.check_invariants(written))
    }
}
