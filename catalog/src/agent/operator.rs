//! This agent's view of the servers: the Raft configuration, joined with what gossip knows of each server.

use std::net::SocketAddr;
use std::sync::Arc;

use uwasa_core::time::Instant;

use super::Agent;
use super::task::{Task, Wait};
use crate::api::{Cluster, Format, ServerInfo};
use crate::entry::{Peer, ServerId};
use crate::rpc::{RpcRequest, RpcResponse};
use crate::server::{self, ROUND_TIMEOUT, Request};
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
        cluster
    }

    /// Runs a state check. It may have to wait for a round that has begun before it.
    pub(super) fn verify_replicas(&mut self, mut task: Box<Task>) {
        self.tell_server(server::Input::Request(task.next_number(), Request::Verify));
        self.park(task, Wait::Verdict, self.now.plus_nanos(2 * ROUND_TIMEOUT + self.hold()));
    }

    pub(super) fn report_verdict(&mut self, task: Box<Task>) {
        let pretty = matches!(&*task.request, RpcRequest::Api(request) if request.pretty);
        let body = self.cluster(self.now).verdict_report(Format::new(&self.datacenter, pretty));
        self.finish(task, Ok(RpcResponse::Api(body.into()).into()));
    }
}
