//! A client asks for its certificate when [`Renewal`](uwasa_consul_core::auto_encrypt::Renewal) says so, and follows the CA.

use std::net::SocketAddr;

use uwasa_consul_core::agent::{ClusterError, Input, LinkId, Response};
use uwasa_consul_core::api::{self, Body, Operation, Read};
use uwasa_consul_core::auto_encrypt::{Clocks, Names, client_uri};
use uwasa_consul_core::http::TokenKind;
use uwasa_consul_core::rpc::RpcRequest;
use uwasa_sim_engine::fact::guard::CertificateFact;
use uwasa_sim_scenario::{Nanos, NodeIndex};

use super::super::host::{Caller, Task};
use super::super::{Cluster, Context, Event, SECOND};
use super::{Signing, Step, TICK, Waiter};

/// That of a dial. A server that has been reached answers sooner, because it needs no leader.
const TIMEOUT: Nanos = 5 * SECOND;

/// The blocking query on the CA's roots.
#[derive(Default)]
pub(super) struct RootQuery {
    index: u64,
    is_open: bool,
    not_before: Nanos,
}

impl Cluster {
    fn clocks(&self, host: NodeIndex, context: &Context<'_>) -> Clocks {
        let date = self.hosts[host as usize].wall_clock.at(context.fabric.now);
        Clocks { now: context.local(host), date }
    }

    pub(in super::super) fn note_dial(&mut self, host: NodeIndex, to: SocketAddr) {
        let process = self.process(host).filter(|it| it.agent.server().is_none());
        if let Some(tls) = process.and_then(|it| it.tls.as_mut()) {
            tls.renewal.on_dial(to);
            self.give(host, Task::Certificate(Step::Poll));
        }
    }

    /// A link of this host has ended. If a server has refused its certificate, it asks that one for another.
    pub(in super::super) fn note_closed(&mut self, host: NodeIndex, id: LinkId) {
        let Some(process) = self.process(host) else { return };
        if let Some((tls, server)) = process.tls.as_mut().zip(process.refused.remove(&id)) {
            tls.renewal.on_failed_dial(server, true);
            self.emit_certificate(host, CertificateFact::Refused);
            self.give(host, Task::Certificate(Step::Poll));
        }
    }

    pub(super) fn keep_certificate(&mut self, host: NodeIndex, context: &mut Context<'_>) {
        self.follow_root(host);
        let (clocks, it) = (self.clocks(host, context), &mut self.hosts[host as usize]);
        let Some(process) = &mut it.process else { return };
        let Some(tls) = process.tls.as_mut().filter(|it| it.asking.is_none()) else { return };
        let current = process.agent.current_server().map(|it| it.1);
        let due = tls.renewal.poll(current, clocks, it.rng.next_u64());
        process
            .agent
            .handle(Input::NoCertificate(tls.renewal.obstacle().map(Into::into)), clocks.now);
        tls.renewal.warning(clocks.now);
        let Some(to) = due else { return };
        let (number, token) = (self.signings.sent, process.agent.gate().token(TokenKind::Agent));
        (tls.asking, self.signings.sent) = (Some(number), number + 1);
        let (datacenter, node) = (&it.context.datacenter, &it.context.node);
        // The server must not rely on a client to check its `dns_san`.
        let hosts = vec!["localhost".to_owned(), format!("s*.{datacenter}.consul")];
        let names = Names {
            uris: vec![client_uri("unknown", datacenter, node)],
            hosts,
            ..Names::default()
        };
        let server = context.fabric.topology.resolve(host, to).map_or(host, |it| it.node);
        let (client, token, arrival) = (host, token.clone(), (0, 0));
        let signing =
            Signing { client, server, token, names, arrival, granted: None, answer: None };
        self.signings.open.insert(number, signing);
        self.emit_certificate(host, CertificateFact::Asks);
        self.queue.push(self.facts.now + TIMEOUT, Event::Certificate(host, Step::End(number)));
        if server < self.plan.hosts() && !self.is_firewalled(host, server) {
            self.carry((host, server), Step::Read(number), context);
        }
    }

    pub(super) fn end_signing(&mut self, host: NodeIndex, number: u32, context: &Context<'_>) {
        let Some(signing) = self.signings.open.remove(&number) else { return };
        let (clocks, it) = (self.clocks(host, context), &mut self.hosts[host as usize]);
        let tls = it.process.as_mut().and_then(|it| it.tls.as_mut());
        let Some(tls) = tls.filter(|it| it.asking == Some(number)) else { return };
        tls.asking = None;
        match signing.answer.unwrap_or_else(|| Err("the server does not answer".into())) {
            Ok(certificate) => {
                let (root, valid) = (certificate.root, certificate.valid.clone());
                tls.renewal.on_issued(root.to_string(), valid, clocks, it.rng.next_u64());
                tls.held = Some(certificate);
                self.emit_certificate(host, CertificateFact::Holds(root.as_u128()));
                self.observe_certificate(host);
            }
            Err(why) => tls.renewal.on_failed(why, clocks.now),
        }
    }

    fn follow_root(&mut self, host: NodeIndex) {
        let now = self.facts.now;
        let Some(process) = self.process(host) else { return };
        let Some(tls) = process.tls.as_mut().filter(|it| it.held.is_some()) else { return };
        let query = &mut tls.root_query;
        if now >= query.not_before && !std::mem::replace(&mut query.is_open, true) {
            let read = api::Request::new(Operation::Read(Read::ca_roots(query.index)));
            let token = process.agent.gate().token(TokenKind::Agent);
            let request = RpcRequest::with_token(RpcRequest::Api(read), token);
            self.submit(host, Caller::Certificate(Waiter::Root), request);
        }
    }

    pub(in super::super) fn on_root(
        &mut self,
        host: NodeIndex,
        result: Result<Response, ClusterError>,
        context: &Context<'_>,
    ) {
        let found = result.ok().and_then(|response| {
            let reply = response.render().into_reply()?;
            let Ok(Body::Json(body)) = reply.result else { return None };
            let roots: serde_json::Value = serde_json::from_slice(&body).ok()?;
            Some((reply.read?.0, roots["ActiveRootID"].as_str()?.to_owned()))
        });
        let not_before = self.facts.now + if found.is_some() { TICK } else { 5 * TICK };
        let (index, root) = found.unwrap_or_default();
        let Some(tls) = self.process(host).and_then(|it| it.tls.as_mut()) else { return };
        tls.root_query = RootQuery { index, is_open: false, not_before };
        if !root.is_empty() {
            tls.renewal.on_root(&root, context.local(host));
        }
    }
}
