//! This agent's view of the servers: the Raft configuration, joined with what gossip and the greetings say of each server.

use std::net::SocketAddr;
use std::sync::Arc;

use uwasa_core::time::Instant;

use super::Shared;
use super::choice::ClaimError;
use super::readiness::NotReady;
use crate::agent::io::ClusterError;
use crate::api::{Cluster, ServerInfo};
use crate::entry::{Peer, ServerId};
use crate::replica::ClusterId;
use crate::store::{AutopilotRow, Store};

pub(in crate::agent) fn is_server_node(store: &Store, node: &str) -> bool {
    store.services().get(node, "consul").is_some()
}

/// Whether a state holds only what its servers have registered of themselves. Releases before 0.1.4 let a cluster serve its
/// catalog without a restore, and such a cluster keeps doing so.
pub(in crate::agent) fn is_unused(store: &Store) -> bool {
    store.is_blank()
        && !store.keys().has_tombstones()
        && store.sessions().all().next().is_none()
        && store.queries().all().next().is_none()
        && store.services().all().all(|row| is_server_node(store, &row.node))
}

impl Shared {
    /// See [`Hello::awaits_restore`](crate::rpc::Hello::awaits_restore).
    pub(in crate::agent) fn lacks_restore(&self) -> bool {
        self.expects_restore() && self.view.has_state() && is_unused(&self.view.store)
    }

    pub(in crate::agent) fn claiming_cluster(&self) -> Result<ClusterId, ClaimError> {
        if !self.is_server() {
            return Err(ClaimError::Client);
        }
        self.hello.cluster.ok_or(ClaimError::NoCluster)
    }

    pub(in crate::agent) fn unavailable(&self) -> ClusterError {
        if let Some(doubt) = self.discovery.chooser.doubt() {
            ClusterError::ServerWaits(doubt)
        } else if let Some(names) = self.discovery.successors_of(self.hello.cluster) {
            ClusterError::ServerWaits(NotReady::Succeeded(names).to_string())
        } else if self.knows_servers() {
            let obstacle = || self.obstacles.explain(&self.links, self.is_server(), self.now);
            self.waiting_servers().next().map_or_else(obstacle, ClusterError::ServerWaits)
        } else {
            ClusterError::NoServer
        }
    }

    /// The servers as this agent sees them; none on a client.
    pub(in crate::agent) fn cluster(&self, now: Instant) -> Cluster {
        let status = &self.view.status;
        let describe = |(id, peer): (ServerId, &Peer)| {
            let member = self.members.get(&peer.name);
            let address = if id == status.id {
                Some(SocketAddr::new(self.settings.address, self.settings.server_port))
            } else {
                self.last_address(&peer.name)
            };
            let address = address.map(|address| address.to_string()).unwrap_or_default();
            ServerInfo::new(
                id,
                peer.clone(),
                address,
                member.map_or("none", |member| member.status.as_str()),
            )
        };
        let servers = status.servers.all().map(describe).collect();
        let mut cluster =
            Cluster::new(status.id, status.leader, servers, self.view.raft.clone(), now);
        let initial = self.settings.server.as_ref().and_then(|it| it.autopilot).unwrap_or_default();
        cluster.autopilot = self.view.store.autopilot().unwrap_or(AutopilotRow::initial(initial));
        cluster.verdict = Arc::clone(&self.view.verdict);
        cluster.cannot_commit = self.cannot_commit(now);
        cluster
    }

    /// What this server and the connected ones say of why they take no part in Raft.
    pub(in crate::agent) fn waiting_servers(&self) -> impl Iterator<Item = String> {
        let others =
            self.links.dialled.values().filter_map(|it| Some((&it.name, &it.open.as_ref()?.waits)));
        let all = [(&self.hello.name, &self.hello.waits)].into_iter().chain(others);
        all.filter_map(|(name, why)| Some(format!("server {name} waits: {}", why.as_ref()?)))
    }
}
