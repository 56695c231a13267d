//! This agent's view of the servers: the Raft configuration, joined with what gossip knows of each server.

use std::net::SocketAddr;
use std::sync::Arc;

use serde_json::json;
use uwasa_core::time::Instant;

use super::before_restore::is_unused;
use super::leave::Leave;
use super::readiness::{self, NotReady};
use super::task::{Task, Wait};
use super::{Agent, Member, MemberStatus};
use crate::api::{Body, Cluster, Format, ServerInfo};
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

    /// What this server and the connected ones say of why they take no part in Raft.
    pub(super) fn waiting_servers(&self) -> impl Iterator<Item = String> {
        let others =
            self.links.dialled.values().filter_map(|it| Some((&it.name, &it.open.as_ref()?.waits)));
        let all = [(&self.hello.name, &self.hello.waits)].into_iter().chain(others);
        all.filter_map(|(name, why)| Some(format!("server {name} waits: {}", why.as_ref()?)))
    }

    pub(super) fn report_readiness(&mut self, task: Box<Task>, pretty: bool) {
        let is_up =
            |id, peer: &Peer| self.links.to(id).is_some() && self.discovery.is_alive(&peer.name);
        let runs_consul = |it: &Member| it.consul.is_some() && it.status == MemberStatus::Alive;
        let successors = self.discovery.successors_of(self.hello.cluster);
        let verdict = match (&self.settings.server, successors) {
            (None, _) => Err(NotReady::Client),
            _ if self.leave != Leave::NotBegun => Err(NotReady::Leaving),
            _ if self.members.all().any(runs_consul) && is_unused(&self.view.store) => {
                Err(NotReady::AmongConsul)
            }
            (_, Some(names)) => Err(NotReady::Succeeded(names)),
            (Some(server), None) => readiness::check(&self.view, server.expect, &is_up),
        };
        let reason = verdict.as_ref().err().map(ToString::to_string).unwrap_or_default();
        let waiting = Vec::from_iter(self.waiting_servers());
        let report = json!({"Ready": verdict.is_ok(), "Reason": reason, "Waiting": waiting});
        let report = crate::json::write(&report, pretty).into();
        let body = if verdict.is_ok() { Body::Json(report) } else { Body::Unhealthy(report) };
        self.finish(task, Ok(RpcResponse::Api(body.into()).into()));
    }

    /// Makes this server's state differ from that of the others, for a simulation.
    #[doc(hidden)]
    pub fn diverge(&mut self) {
        self.server.iter_mut().for_each(|server| server.diverge());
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
