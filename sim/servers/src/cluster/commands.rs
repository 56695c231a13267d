//! The commands with which an operator asks about the servers or changes them: `verify`, `ready`, `remove-peer`, and a new CA.

use std::sync::Arc;

use serde::Deserialize;
use uuid::Uuid;
use uwasa_consul_core::agent::{ClusterError, Response};
use uwasa_consul_core::api::Body;
use uwasa_consul_core::http::{self, Parsed, target::encode};
use uwasa_consul_core::rpc::RpcRequest;
use uwasa_sim_engine::fact::ServerFact;
use uwasa_sim_engine::fact::guard::{CertificateFact, StateFact, Verified};
use uwasa_sim_scenario::{Nanos, NodeIndex};

use super::host::{Caller, Task};
use super::{Cluster, Event, SECOND};

/// What an answer is reported as.
#[derive(Clone, Copy)]
pub(super) enum Command {
    Verify {
        began: Nanos,
    },
    Ready,
    /// Only its effect matters.
    Other,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Verification {
    servers: Vec<VerifiedServer>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct VerifiedServer {
    node: String,
    hash: Option<String>,
    status: String,
}

impl Cluster {
    /// Sends an HTTP request for the servers to the agent of a host, with its default token.
    pub(super) fn call(&mut self, host: NodeIndex, caller: Caller, request: [&str; 3]) {
        let [method, target, body] = request;
        let request = http::Request { method, target, body: body.to_owned().into() };
        let context = &self.hosts[host as usize].context;
        let Parsed::Servers(request) =
            http::parse_with_acls(&request, context, None, &mut Uuid::nil)
        else {
            unreachable!("{method} {target} is a request to the servers")
        };
        self.submit(host, caller, Arc::new(RpcRequest::Api(request)));
    }

    pub(super) fn submit(&mut self, host: NodeIndex, caller: Caller, request: Arc<RpcRequest>) {
        self.give(host, Task::Submit(caller, Box::new(Arc::unwrap_or_clone(request))));
    }

    pub(super) fn verify(&mut self, host: NodeIndex) {
        let caller = Caller::Command(Command::Verify { began: self.facts.now });
        self.call(host, caller, ["POST", "/v1/operator/raft/verify", ""]);
    }

    /// Asks a server whether it is ready, and again each second until the action ends.
    pub(super) fn ask_ready(&mut self, host: NodeIndex, action: u32) {
        self.call(host, Caller::Command(Command::Ready), ["GET", "/v1/status/ready", ""]);
        let next = self.facts.now.saturating_add(SECOND);
        if self.plan.actions[action as usize].until.is_none_or(|until| next < until) {
            self.queue.push(next, Event::AskReady { host, action });
        }
    }

    pub(super) fn remove_peer(&mut self, peer: NodeIndex) {
        let Some(leader) = self.leader() else { return };
        let name = encode(self.hosts[peer as usize].context.node.as_bytes(), true);
        self.facts.emit(peer, ServerFact::RemovalAsked);
        let target = format!("/v1/operator/raft/peer?id={name}");
        self.call(leader, Caller::Command(Command::Other), ["DELETE", &target, ""]);
    }

    pub(super) fn replace_ca(&mut self, host: NodeIndex) {
        self.facts.emit(host, ServerFact::Certificate(CertificateFact::DeletionAsked));
        let request = ["DELETE", "/v1/operator/auto-encrypt/ca", ""];
        self.call(host, Caller::Command(Command::Other), request);
    }

    pub(super) fn end_command(
        &mut self,
        host: NodeIndex,
        command: Command,
        result: Result<Response, ClusterError>,
    ) {
        let reply = result.ok().and_then(|it| it.render().into_reply());
        let fact = match (command, reply.and_then(|it| it.result.ok())) {
            (Command::Ready, Some(body)) => ServerFact::Ready(matches!(body, Body::Json(_))),
            (Command::Verify { began }, Some(Body::Json(json))) => {
                let all: Verification = serde_json::from_slice(&json).expect("the manual's form");
                let read = |it: VerifiedServer| {
                    let (has_hash, is_diverged) = (it.hash.is_some(), it.status == "diverged");
                    Some(Verified {
                        host: self.ledger.host_named(&it.node)?,
                        has_hash,
                        is_diverged,
                    })
                };
                let servers = all.servers.into_iter().filter_map(read).collect();
                ServerFact::State(StateFact::Verified { began, servers })
            }
            _ => return,
        };
        self.facts.emit(host, fact);
    }
}
