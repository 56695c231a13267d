//! ACLs at the endpoints of an agent: who may call them, its tokens, and its report.

use bytes::Bytes;
use serde_json::{Value, json};
use uwasa_consul_core::acl::{Authorizer, Secret};
use uwasa_consul_core::agent::restore::Restore;
use uwasa_consul_core::agent::{ClusterError, outcome};
use uwasa_consul_core::api;
use uwasa_consul_core::http::{AgentRequest, LargeBody, Need, Request, Response, TokenKind};
use uwasa_consul_core::rpc::RpcRequest;

use crate::agent::RunningAgent;
use crate::rng;

pub(super) fn refusal(error: &ClusterError) -> Response {
    api::Reply::from(error).into()
}

/// Judges a request, and returns the rights of its caller.
///
/// # Errors
/// The response for a caller that may not make it.
pub(super) async fn admit(
    agent: &RunningAgent,
    request: &AgentRequest,
    token: &Secret,
) -> Result<Authorizer, Response> {
    let need = request.need(&agent.config.node);
    let caller = match need {
        Need::Nothing => return Ok(Authorizer::default()),
        Need::Cluster(_) => agent.driver.identify_for_cluster(token).await,
        Need::Rows | Need::Own(_) | Need::Local(_) | Need::Both(..) => {
            agent.driver.identify(token).await
        }
    };
    let caller = caller.map_err(|error| refusal(&error))?;
    need.check(&caller)?;
    Ok(caller)
}

/// Judges a restore before its archive is read. An empty `datacenter` means the own one.
///
/// # Errors
/// The response for a caller that may not make it, or for a datacenter that cannot be asked.
pub(super) async fn admit_restore(
    agent: &RunningAgent,
    datacenter: &str,
    token: &Secret,
) -> Result<(), Response> {
    if datacenter.is_empty() || agent.driver.uses_consul() {
        return admit(agent, &AgentRequest::Restore(Bytes::new()), token).await.map(drop);
    }
    let probe = Restore::new(rng::id()).in_datacenter(datacenter).probe();
    outcome(agent.driver.submit(RpcRequest::with_token(probe, token)).await)
        .map_err(|error| refusal(&error))
}

/// The response to a request whose large body is not worth decoding.
pub(super) async fn refuse_body(
    agent: &RunningAgent,
    request: &Request<'_>,
    token: &Secret,
) -> Option<Response> {
    let body = LargeBody::of(request, &agent.config.datacenter)?;
    let caller = match Box::pin(agent.driver.identify_at(body.datacenter(), token)).await {
        Err(ClusterError::Denied(denied)) => Err(denied),
        Err(error @ ClusterError::NoPath) => return Some(refusal(&error)),
        caller => Ok(caller.ok()?),
    };
    body.check(caller).err().map(Response::from)
}

/// Answers `PUT /v1/agent/token/`.
pub(super) async fn set_token(agent: &RunningAgent, kind: TokenKind, token: Secret) -> Response {
    let (tokens, driver) = (agent.tokens.clone(), agent.driver.clone());
    let dispatch = tracing::dispatcher::get_default(Clone::clone);
    let set =
        move || tracing::dispatcher::with_default(&dispatch, || tokens.set(&driver, kind, token));
    match tokio::task::spawn_blocking(set).await {
        Ok(Ok(())) => Response::empty(200),
        Ok(Err(error)) => Response::text(500, error.to_string()),
        Err(error) => Response::text(500, error.to_string()),
    }
}

/// Answers `GET /v1/acl/report`.
pub(super) fn report(agent: &RunningAgent) -> Value {
    let (gate, blocked) = agent.driver.with(|agent, _| {
        let blocked = agent
            .blocked()
            .map(|(item, denied)| json!({"Item": item, "Error": denied.to_string()}));
        (agent.gate().clone(), blocked.collect::<Vec<_>>())
    });
    json!({
        "Node": agent.config.node, "DefaultPolicy": agent.config.acl.settings.default_policy,
        "WouldDeny": gate.audit().findings(), "Blocked": blocked,
    })
}
