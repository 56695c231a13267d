//! The cluster that a client belongs to. One agent that changes sides merges the gossip of two: the other clients must not
//! write here today and there tomorrow.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use uwasa_catalog::replica::ClusterId;

use super::frames::Hello;

#[derive(Default)]
pub(super) struct Home {
    /// That of the first server that named one.
    cluster: Option<ClusterId>,
    /// Where servers of other clusters have answered.
    strangers: BTreeSet<SocketAddr>,
}

impl Home {
    /// A server says who it is. Returns whether it may be asked.
    pub(super) fn admits(&mut self, addr: SocketAddr, hello: &Hello) -> bool {
        let Some(its) = hello.cluster else { return true };
        let is_own = *self.cluster.get_or_insert(its) == its;
        if is_own {
            self.strangers.remove(&addr);
        } else {
            self.strangers.insert(addr);
        }
        is_own
    }

    /// These servers live. If all are strangers, the cluster was founded anew or recovered: the client goes with them.
    pub(super) fn look(&mut self, living: &[SocketAddr]) {
        self.strangers.retain(|addr| living.contains(addr));
        if !living.is_empty() && living.iter().all(|addr| self.strangers.contains(addr)) {
            tracing::warn!(target: "agent", "all servers that live are of another cluster than before: this agent goes on with them");
            *self = Self::default();
        }
    }
}
