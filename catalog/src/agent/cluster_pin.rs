//! Pins a client to one cluster. A single agent can merge the gossip pools of two clusters; the other clients must not
//! then alternate their writes between them.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use crate::replica::ClusterId;
use crate::rpc::Hello;

#[derive(Default)]
pub(super) struct ClusterPin {
    /// The first cluster id that a server announced.
    cluster: Option<ClusterId>,
    /// The addresses of servers that belong to other clusters.
    strangers: BTreeSet<SocketAddr>,
}

impl ClusterPin {
    /// Records a server's greeting, and returns whether the client may use that server.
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

    /// Takes the addresses of the live servers. If all belong to another cluster, the cluster was bootstrapped again or
    /// recovered, and the pin is released.
    pub(super) fn update(&mut self, living: &[SocketAddr]) {
        self.strangers.retain(|addr| living.contains(addr));
        if !living.is_empty() && living.iter().all(|addr| self.strangers.contains(addr)) {
            tracing::warn!(target: "agent", "all servers that live are of another cluster than before: this agent goes on with them");
            *self = Self::default();
        }
    }
}
