//! The rate limits of simulated agents, and the facts about the requests that meet them. The classes of requests are those of
//! docs/consul/load.md, and share no code with the product.

use uwasa_consul_core::agent::{Output, RateLimits, Response};
use uwasa_consul_core::api::{self, Consistency, Mutation, Operation, Query};
use uwasa_consul_core::rpc::{Message, RpcRequest, RpcResponse};
use uwasa_sim_engine::fact::ServerFact;
use uwasa_sim_engine::fact::guard::{Charge, RequestClass};
use uwasa_sim_scenario::{Limits, NodeIndex, Servers};

use super::{Cluster, Context};

/// The words in every refusal.
pub(crate) const EXCEEDED: &str = "rate limit exceeded";

pub(super) fn settings(limits: Limits) -> RateLimits {
    let [read, write, client] =
        [limits.read, limits.write, limits.client].map(|it| it.map(|rate| rate * 1_000));
    let Limits { is_permissive, client_burst, .. } = limits;
    RateLimits { read, write, is_permissive, client, client_burst }
}

#[expect(clippy::wildcard_enum_match_arm, reason = "all other requests are exempt")]
fn classify(request: &RpcRequest, plan: &Servers, clock: u64) -> Charge {
    use RequestClass::{Exempt, Read, Write};
    let mut has_priority = false;
    let (class, is_sure) = match request.bare() {
        RpcRequest::Api(request) => match &request.operation {
            Operation::Read(read) => {
                has_priority = read.index > 0
                    && read.consistency == Consistency::Consistent
                    && matches!(read.query, Query::Key(_) | Query::Tree(_));
                (Read, matches!(read.query, Query::Key(_) | Query::Value(_) | Query::Keys { .. }))
            }
            Operation::Write(write) => {
                let is_limited = matches!(
                    *write.0,
                    Mutation::Key { .. } | Mutation::CreateSession(_) | Mutation::DestroySession(_)
                );
                (Write, is_limited)
            }
            // Of these, only a login is limited.
            Operation::Acl(_) => (Write, false),
            Operation::Changes => (Read, false),
            _ => (Exempt, true),
        },
        RpcRequest::Dns(question) if question.is_trial() => (Exempt, true),
        RpcRequest::Dns(_) => (Read, !plan.views.caches_dns),
        _ => (Exempt, true),
    };
    Charge { clock, class, is_sure, has_priority, is_refused: false }
}

/// Whether the limit of this node has caused a response. A forwarded refusal names another one.
fn is_refusal(response: &Response, node: &str) -> bool {
    response
        .rendered()
        .and_then(refusal)
        .is_some_and(|it| it.contains(&format!(" of {node} allows")))
}

fn refusal(response: &RpcResponse) -> Option<String> {
    let text = if let RpcResponse::Api(api::Reply { result: Err(error), .. }) = response {
        error.to_string()
    } else if let RpcResponse::Done(Err(text)) = response {
        text.clone()
    } else {
        return None;
    };
    text.contains(EXCEEDED).then_some(text)
}

/// Whether a request is a blocking query or a subscription.
fn blocks(request: &RpcRequest) -> bool {
    let RpcRequest::Api(request) = request.bare() else { return false };
    matches!(&request.operation, Operation::Read(read) if read.index > 0)
        || matches!(request.operation, Operation::Changes)
}

fn is_for_views(request: &RpcRequest) -> bool {
    let RpcRequest::Api(request) = request.bare() else { return false };
    matches!(&request.operation, Operation::Read(read) if matches!(read.query, Query::Delta(_)))
        || matches!(request.operation, Operation::Changes)
}

impl Cluster {
    /// An agent is about to take a request. A server charges it at once, and a client when it calls a server.
    pub(super) fn note_arrival(
        &mut self,
        host: NodeIndex,
        request: &RpcRequest,
        context: &Context<'_>,
    ) {
        if self.plan.guards.limits.is_some() {
            let charge = classify(request, &self.plan, context.local(host).as_nanos());
            self.process(host).into_iter().for_each(|it| it.arrival = Some(charge));
        }
    }

    /// Looks for the refusal of the request that has just arrived, and for the calls and the later refusals of a client.
    pub(super) fn note_output(&mut self, host: NodeIndex, output: &Output, context: &Context<'_>) {
        if self.plan.guards.limits.is_none() {
            return;
        }
        if let Output::Done(_, Ok(response)) | Output::Reply(_, _, response) = output {
            return self.note_response(host, response, context);
        }
        let it = &mut self.hosts[host as usize];
        if let Output::Send(link, Message::Call(id, request, _)) = output
            && let Some(process) = &mut it.process
        {
            process.queries.extend(blocks(request).then_some((*id, *link)));
            process.fetches.extend(is_for_views(request).then_some(*id));
        }
        // A server does not answer a cancelled call.
        if let (Output::Send(_, Message::Cancel(id)), Some(process)) = (output, &mut it.process) {
            process.queries.remove(id);
            process.fetches.remove(id);
        }
        if let Output::Send(_, Message::Call(_, request, _)) = output
            && let Some(process) = it.process.as_mut().filter(|it| it.agent.server().is_none())
        {
            let charge = classify(request, &self.plan, context.local(host).as_nanos());
            // Only a request that leaves at once is known not to be a retry.
            let is_first = process.arrival.take_if(|it| it.is_sure && *it == charge).is_some();
            self.facts.emit(host, ServerFact::Charged(Charge { is_sure: is_first, ..charge }));
        }
    }

    /// A server's reply to a call of this host has arrived.
    pub(super) fn note_reply(
        &mut self,
        host: NodeIndex,
        id: u64,
        response: &RpcResponse,
        context: &Context<'_>,
    ) {
        if self.process(host).is_some_and(|it| it.fetches.remove(&id))
            && refusal(response).is_some()
        {
            self.facts.emit(host, ServerFact::FetchRefused);
        }
        let was_query = self.process(host).is_some_and(|it| it.queries.remove(&id).is_some());
        if !was_query || refusal(response).is_none() {
            return;
        }
        self.facts.emit(host, ServerFact::QueryRefused);
        // A follower repeats a query that it has forwarded, and does not tell the client that waits for it.
        for (client, it) in (0..).zip(&self.hosts) {
            let Some(process) = it.process.as_ref().filter(|it| it.agent.server().is_none()) else {
                continue;
            };
            let links = process.queries.values().filter_map(|link| process.links.get(link));
            let mut peers =
                links.filter_map(|&(link, side)| self.links.peer(link, side, context.fabric));
            if peers.any(|(server, _)| server == host) {
                self.facts.emit(client, ServerFact::QueryRefused);
            }
        }
    }

    pub(super) fn note_response(
        &mut self,
        host: NodeIndex,
        response: &Response,
        context: &Context<'_>,
    ) {
        let it = &mut self.hosts[host as usize];
        let Some(process) = &mut it.process else { return };
        if self.plan.guards.limits.is_some() && is_refusal(response, &it.context.node) {
            let (clock, class) = (context.local(host).as_nanos(), RequestClass::Read);
            let late =
                Charge { clock, class, is_sure: false, has_priority: false, is_refused: true };
            // A client may refuse a request that has waited, while it takes another.
            match process.arrival.take_if(|_| process.agent.server().is_some()) {
                Some(it) => {
                    self.facts.emit(host, ServerFact::Charged(Charge { is_refused: true, ..it }))
                }
                None => process.late_refusals.push(late),
            }
            process.arrival.iter_mut().for_each(|it| it.is_sure = false);
        }
    }

    /// The agent has not refused the request that has arrived. Its other refusals are reported now, because the call that has
    /// used up the limit may have been a later output of the same step.
    pub(super) fn end_arrival(&mut self, host: NodeIndex) {
        let Some(process) = &mut self.hosts[host as usize].process else { return };
        for charge in process.late_refusals.drain(..) {
            self.facts.emit(host, ServerFact::Charged(charge));
        }
        if let Some(mut charge) = process.arrival.take() {
            charge.is_sure &= process.agent.server().is_some();
            self.facts.emit(host, ServerFact::Charged(charge));
        }
    }
}
