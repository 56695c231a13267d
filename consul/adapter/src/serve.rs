//! Answers one call of the agent as a server of Uwasa would.

use serde_json::Value as Json;
use uwasa_consul_core::agent::answer_dns;
use uwasa_consul_core::api::{self, Extract, Format, Mutation, Operation, Query, Reply};
use uwasa_consul_core::dns::subject;
use uwasa_consul_core::rpc::{DnsQuestion, RpcRequest, RpcResponse, Staleness};
use uwasa_consul_core::store::RowSet;

use crate::caller::{Adapter, Caller};
use crate::error::Error;
use crate::extract::Fetched;
use crate::{acl, json, operator, read, sync, txn, views, write};

/// The response to a call. It lets the agent retry only what had no effect, or may be repeated.
pub async fn serve(adapter: &Adapter, call: &RpcRequest) -> RpcResponse {
    let (request, caller) = (call.bare(), adapter.caller(call.datacenter(), call.token()));
    let is_local = caller.datacenter.eq_ignore_ascii_case(&adapter.settings.datacenter);
    match (run(caller, request).await, request) {
        (Ok(response), _) => response,
        (Err(Error::NoLeader), _) => RpcResponse::NotLeader,
        (Err(Error::NotForwarded(_)), _) if is_local => RpcResponse::NotLeader,
        (Err(Error::Interrupted(_)), _) if !matches!(request, RpcRequest::Api(it) if !it.is_idempotent()) => {
            RpcResponse::NotLeader
        }
        (Err(error), RpcRequest::Api(_)) => RpcResponse::Api(api::Error::from(error).into()),
        (Err(error), _) => RpcResponse::Done(Err(error.for_agent())),
    }
}

/// Its branches are boxed, because thousands of blocking queries may each hold this future.
async fn run(caller: Caller<'_>, request: &RpcRequest) -> Result<RpcResponse, Error> {
    let done = |()| RpcResponse::Done(Ok(()));
    match request {
        RpcRequest::Api(request) => match &request.operation {
            Operation::Read(read) => match &read.query {
                // The servers may have been rebuilt with lower indexes since the view got its rows.
                Query::Delta(call) if read.is_repeated => {
                    Box::pin(views::step(caller.reading(read).at_once(), call)).await
                }
                Query::Delta(call) => Box::pin(views::step(caller.reading(read), call)).await,
                _ if read.is_repeated => {
                    Box::pin(read::repeat(caller.reading(read), request, read))
                        .await
                        .map(RpcResponse::Api)
                }
                _ => Box::pin(read::run(caller.reading(read), request, read))
                    .await
                    .map(RpcResponse::Api),
            },
            _ => Box::pin(other(caller, request)).await.map(RpcResponse::Api),
        },
        RpcRequest::Dns(question) => Box::pin(dns(caller, question)).await,
        RpcRequest::Nodes(names) => {
            Box::pin(sync::nodes(caller, names)).await.map(RpcResponse::Nodes)
        }
        RpcRequest::Apply(change) => Box::pin(sync::apply(caller, change, None)).await.map(done),
        RpcRequest::Sync(change, details) => {
            Box::pin(sync::apply(caller, change, Some(&details.listeners))).await.map(done)
        }
        RpcRequest::Resolve(_) => {
            let identity =
                Box::pin(acl::resolve(caller.adapter, caller.datacenter, caller.token)).await?;
            Ok(RpcResponse::Identity(identity.map(Box::new)))
        }
        RpcRequest::Datacenters => {
            let names = json::list(json::typed(
                &caller.call("Catalog.ListDatacenters", Vec::new()).await?.whole()?,
            ));
            Ok(RpcResponse::Datacenters(
                names.iter().filter_map(Json::as_str).map(str::to_owned).collect(),
            ))
        }
        _ => Err(Error::unsupported("this call")),
    }
}

async fn other(caller: Caller<'_>, request: &api::Request) -> Result<Reply, Error> {
    let format = Format::of(request, caller.datacenter);
    let body = match &request.operation {
        Operation::Write(it) => match &*it.0 {
            Mutation::Transaction(steps) => return txn::run(caller, steps, false, format).await,
            mutation => write::run(caller, mutation, format).await?,
        },
        Operation::Renew(id) => return read::renew(caller, *id, format).await,
        Operation::Operator(it) => operator::run(caller, it, format).await?,
        Operation::Acl(it) => acl::write(caller, &it.0, format).await?,
        Operation::Replication => format
            .json(&json::typed(&caller.call("ACL.ReplicationStatus", Vec::new()).await?.whole()?)),
        _ if request.health.is_some() => return Err(Error::unsupported("consul health")),
        _ => return Err(Error::unsupported("the web UI")),
    };
    Ok(body.into())
}

async fn dns(caller: Caller<'_>, asked: &DnsQuestion) -> Result<RpcResponse, Error> {
    let DnsQuestion { question, settings, staleness, .. } = asked;
    let caller = match staleness {
        Staleness::Any => caller.stale(None),
        Staleness::AtMost(limit) => caller.stale(Some(*limit)),
        _ => caller,
    };
    let mut found = match subject::rows(question, settings)
        .filter(|it| *it != RowSet::Node(String::new()))
    {
        Some(root) => {
            let ip = matches!(root, RowSet::Query(_)).then(|| asked.client_ip()).flatten();
            Fetched::root(caller, &Extract { ip, ..root.into() }, subject::tag(question, settings))
                .await?
        }
        None => Fetched::empty(caller),
    };
    found.follow(caller, settings).await?;
    Ok(answer_dns(
        asked,
        (found.rows.0.store(1), &found.datacenter),
        found.query,
        (caller.adapter.settings.time_and_seed)(),
    ))
}
