//! This agent's view of the servers: the Raft configuration, joined with what gossip knows of each server.

use std::net::SocketAddr;

use uwasa_core::time::Instant;

use super::Agent;
use crate::api::{Cluster, ServerInfo};
use crate::entry::{Peer, ServerId};
use crate::store::AutopilotRow;

impl Agent {
    /// The servers as this agent sees them; none on a client.
    #[must_use]
    pub fn cluster(&self, now: Instant) -> Cluster {
        let status = &self.view.status;
        let describe = |(id, peer): (ServerId, &Peer)| {
            let member = self.members.get(&peer.name);
            let address = if id == status.id {
                Some(SocketAddr::new(self.settings.address, self.settings.server_port))
            } else {
                member.and_then(|member| member.server_addr())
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
        cluster
    }
}
