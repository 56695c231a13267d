//! Dispatches a parsed request to where it is answered: this agent, or the servers.

use std::sync::Arc;

use uwasa_consul_core::acl::Secret;
use uwasa_consul_core::action::{Action, Sender, accessor_of};
use uwasa_consul_core::agent::{CachePolicy, ClusterError};
use uwasa_consul_core::api::{self, Format, Operation};
use uwasa_consul_core::egress::Refusal;
use uwasa_consul_core::http::{self, LocalCall, Parsed, Response};
use uwasa_consul_core::local::Caller;
use uwasa_consul_core::rpc::{RpcRequest, RpcResponse};

use super::{Reply, access, endpoints, metrics};
use crate::agent::RunningAgent;
use crate::egress::{Recipient, take_turn};

/// Answers a request of an HTTP client. `target` is its path and query. The agent's own requests have no `peer`.
pub(super) async fn answer(
    agent: &RunningAgent,
    parsed: Parsed,
    target: &str,
    (token, peer): (&Secret, Option<&access::Caller>),
    cache_control: &str,
    recipient: &Recipient,
) -> Reply {
    match parsed {
        Parsed::Response(response) => uwasa_consul_adapter::Error::of_unknown_route(target)
            .filter(|_| response.status == 404 && agent.driver.uses_consul())
            .map_or(response, |error| Response::text(501, error.to_string()))
            .into(),
        Parsed::Servers(mut request) => {
            if let Some(question) = &mut request.health {
                question.only_passing |= agent.is_dns_only_passing();
            }
            let policy = CachePolicy::of_http(&request, cache_control)
                .filter(|_| agent.config.http.use_cache);
            ask_servers(agent, (request, policy), token, recipient).await.into()
        }
        // Boxed to keep this future small: thousands of blocking queries may hold one.
        Parsed::Local(call) => Box::pin(answer_local(agent, call, token, peer)).await.into(),
        Parsed::Agent { request, pretty } => {
            Box::pin(endpoints::run(agent, request, token, pretty)).await
        }
    }
}

async fn ask_servers(
    agent: &RunningAgent,
    (request, policy): (api::Request, Option<CachePolicy>),
    token: &Secret,
    recipient: &Recipient,
) -> Response {
    let _timer = metrics::count_rpc(&request);
    match policy.is_none().then(|| read_at_once(agent, &request, token)).flatten() {
        Some(reply) => http::respond(&request, reply),
        None if matches!(&request.operation, Operation::Read(read) if read.index == 0)
            && !request.is_point_read() =>
        {
            let answer = Box::pin(submit(agent, (request, policy), token, recipient));
            // It may wait in the queue of a server, which does not see the caller hang up.
            tokio::select! {
                biased;
                response = answer => response,
                () = Box::pin(recipient.gone()) => super::refused(Refusal::Expired),
            }
        }
        None => Box::pin(submit(agent, (request, policy), token, recipient)).await,
    }
}

async fn answer_local(
    agent: &RunningAgent,
    call: LocalCall,
    token: &Secret,
    peer: Option<&access::Caller>,
) -> Response {
    let authorizer = match agent.driver.identify(token).await {
        Ok(authorizer) => authorizer,
        Err(error) => return api::Reply::from(&error).into(),
    };
    let sender =
        peer.map(|it| Sender { address: it.address(), accessor: accessor_of(&authorizer) });
    let log = |action: Option<Action>| {
        if let Some((action, sender)) = action.zip(sender) {
            action.log(&sender);
        }
    };
    agent.answer_local(Caller::new(authorizer, token.clone()), call, log).await
}

/// Answers a quick read on a server from its published state, without the lock of the agent.
fn read_at_once(
    agent: &RunningAgent,
    request: &api::Request,
    token: &Secret,
) -> Option<api::Reply> {
    let Operation::Read(read) = &request.operation else { return None };
    request.stays_in(&agent.context.datacenter).then_some(())?;
    let view = agent.driver.view();
    (!agent.driver.awaits_restore(&view)).then_some(())?;
    let meta = view.answers_at_once(read, agent.driver.now())?;
    read.is_quick(&view.store).then_some(())?;
    let caller = agent.driver.identify_in(&view.store, token)?;
    let answer = || {
        read.answer_shared(
            (&view.store, agent.driver.memo()),
            Format::new(&agent.context.datacenter, request.pretty),
            meta,
            &caller,
        )
    };
    Some(agent.driver.meter().read(read, &caller, || agent.driver.now(), answer))
}

async fn submit(
    agent: &RunningAgent,
    (mut request, policy): (api::Request, Option<CachePolicy>),
    token: &Secret,
    recipient: &Recipient,
) -> Response {
    if agent.config.addresses.translate_wan_addrs {
        request.translate_for.clone_from(&agent.context.datacenter);
    }
    let typed = Arc::new(RpcRequest::Api(request));
    let result =
        agent.driver.submit_cached(RpcRequest::with_token(Arc::clone(&typed), token), policy).await;
    let RpcRequest::Api(request) = &*typed else { unreachable!("it was built above") };
    let headers = result.as_ref().map(|it| it.view_headers()).unwrap_or_default();
    let reply = match result {
        Ok(response) => render(request, response, recipient)
            .await
            .into_reply()
            .ok_or(ClusterError::UnexpectedResponse),
        Err(error) => Err(error),
    };
    let mut response = http::respond(request, reply.unwrap_or_else(|error| (&error).into()));
    if response.status < 400 {
        response.headers.extend(headers);
    }
    response
}

async fn render(
    request: &api::Request,
    response: uwasa_consul_core::agent::Response,
    recipient: &Recipient,
) -> RpcResponse {
    if !response.is_quick() {
        return recipient.render(response).await;
    }
    let has_blocked = matches!(&request.operation, Operation::Read(read) if read.index > 0);
    if has_blocked && !request.is_point_read() && !response.is_rendered() {
        // One change may have woken thousands.
        take_turn().await;
    }
    response.render()
}
