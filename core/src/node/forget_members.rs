//! Frees what the pool holds of former members.

use super::Node;
use crate::pool::Pool;

impl Node {
    /// Frees the members' superseded profiles. `pool` must serve only this node, the outbox must be empty, and the caller must
    /// hold no profile id.
    pub fn forget_old_profiles(&self, pool: &mut Pool) {
        let held = self.swim.profiles().chain(self.serf.profiles());
        pool.retain_profiles(held.chain(self.streams.profiles()));
    }

    /// The same for names. New members get their ids, so all state that outlives a member's row must be listed here.
    pub(crate) fn forget_old_names(&self, pool: &mut Pool) {
        self.forget_old_profiles(pool);
        let mut held = Vec::new();
        self.swim.hold_names(&mut held);
        self.serf.hold_names(&mut held);
        self.streams.hold_names(&mut held);
        pool.retain_names(&held);
    }
}
