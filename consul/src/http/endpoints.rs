//! The endpoints that need more than the state store: members, events, log monitor, keyring, snapshots.

use std::time::Duration;

use bytes::Bytes;
use serde_json::{Value, json};
use tokio::sync::{mpsc, oneshot};
use uwasa_agent::agent::AgentError;
use uwasa_agent::event::{Member, MemberStatus};
use uwasa_agent::release;
use uwasa_consul_core::acl::{Authorizer, Resource, Secret};
use uwasa_consul_core::agent::keyring::{KeyOp, KeyringResult, Pool, PoolReport};
use uwasa_consul_core::agent::pools::is_consul_server;
use uwasa_consul_core::agent::{ClusterError, Input};
use uwasa_consul_core::api::{Operation, Operator, Request};
use uwasa_consul_core::http::{
    AgentRequest, Response, Wait, filter_members, filtered, listed, service_with_hash,
};
use uwasa_consul_core::local::Caller;
use uwasa_consul_core::rpc::{Credential, RpcRequest, RpcResponse};

use super::{Reply, acl, host, metrics, monitor, timers, ui};
use crate::agent::relay::{self, Call};
use crate::agent::wan::{self, WanError, coordinate};
use crate::agent::{ReloadError, RunningAgent, doctor, events, keyring};
use crate::backup;
use crate::gossip::GossipPool;
use crate::gossip::VERSION;

fn value(pretty: bool, value: &Value) -> Reply {
    Response::json(value, pretty).into()
}

/// Why an agent endpoint answers 500.
#[derive(Debug, thiserror::Error)]
enum EndpointError {
    #[error(transparent)]
    Gossip(#[from] AgentError),
    #[error(transparent)]
    Wan(#[from] WanError),
    #[error("agent: No node found with name '{0}'")]
    UnknownNode(String),
    #[error(transparent)]
    Reload(ReloadError),
    #[error("the agent is shutting down")]
    ShuttingDown,
}

fn done(result: Result<(), impl std::error::Error>) -> Reply {
    match result {
        Ok(()) => Response::empty(200),
        Err(error) => Response::text(500, error.to_string()),
    }
    .into()
}

/// Executes an endpoint.
pub(super) async fn run(
    agent: &RunningAgent,
    request: AgentRequest,
    token: &Secret,
    pretty: bool,
) -> Reply {
    let caller = match acl::admit(agent, &request, token).await {
        Ok(caller) => caller,
        Err(refusal) => return refusal.into(),
    };
    let (datacenter, request) = if let AgentRequest::In(datacenter, request) = request {
        (datacenter, *request)
    } else {
        (String::new(), request)
    };
    match request {
        AgentRequest::Service { id, hash, wait } => {
            service(agent, &id, (&hash, wait), token, pretty).await.into()
        }
        AgentRequest::Describe => value(pretty, &describe(agent).await),
        AgentRequest::Members { wan } => members(agent, wan, "", &caller, pretty).await,
        AgentRequest::FilteredMembers { wan, filter } => {
            members(agent, wan, &filter, &caller, pretty).await
        }
        AgentRequest::Join { address, wan: true } => done(wan::join(agent, address).await),
        AgentRequest::Join { address, .. } => {
            done(agent.gossip.lan.join(&[address], false).await.error.map_or(Ok(()), Err))
        }
        AgentRequest::LeaveWan => done(wan::leave(agent).await),
        AgentRequest::ForceLeaveWan { node, prune } => {
            done(force_leave_wan(agent, &node, prune).await)
        }
        AgentRequest::Why { node, at, wan } => why(agent, &node, &at, wan, &caller, pretty).await,
        AgentRequest::Doctor => examine(agent, &caller, pretty).await,
        AgentRequest::Leave => done(leave(agent).await),
        AgentRequest::ForceLeave { node, prune } => {
            done(force_leave(agent, &node, prune, token).await)
        }
        AgentRequest::Reload => done(reload(agent).await),
        AgentRequest::Monitor { level, json } => monitor::stream(agent, &level, json, token),
        AgentRequest::Metrics { prometheus } => {
            metrics::show(agent, caller, prometheus, pretty).await.into()
        }
        AgentRequest::Host => value(pretty, &host::describe()),
        AgentRequest::UiAgent => value(pretty, &ui::agent(&agent.config, &domain(agent), &caller)),
        AgentRequest::Version => value(pretty, &version()),
        AgentRequest::Fire(event) => {
            events::fire(agent, &datacenter, &event, token, pretty).await.into()
        }
        AgentRequest::Events { name, index, wait } => {
            events::list(agent, &name, (index, time(wait)), token, pretty).await.into()
        }
        AgentRequest::ClaimClients => events::claim_clients(agent).await.into(),
        AgentRequest::ListKeys => list_all_keys(agent, token, pretty).await,
        AgentRequest::ListLocalKeys => {
            list_keys(agent, keyring::drive(agent, KeyOp::List, true, token).await, pretty)
        }
        AgentRequest::InstallKey(key) => change_keys(agent, KeyOp::Install(key), token).await,
        AgentRequest::UseKey(key) => change_keys(agent, KeyOp::Use(key), token).await,
        AgentRequest::RemoveKey(key) => change_keys(agent, KeyOp::Remove(key), token).await,
        AgentRequest::Save { stale } => save(agent, &datacenter, stale, token).await,
        AgentRequest::Restore(archive) => restore(agent, &datacenter, archive, token).await,
        AgentRequest::WanCoordinates => wan_coordinates(agent, pretty).await,
        AgentRequest::Datacenters => datacenters(agent, pretty).await,
        AgentRequest::SetToken(kind, token) => acl::set_token(agent, kind, token).await.into(),
        AgentRequest::AclReport => value(pretty, &acl::report(agent)),
        AgentRequest::Ui | AgentRequest::In(..) => Response::empty(404).into(),
    }
}

async fn list_all_keys(agent: &RunningAgent, token: &Secret, pretty: bool) -> Reply {
    list_keys(agent, keyring::run(agent, KeyOp::List, token).await, pretty)
}

fn version() -> Value {
    json!({
        "SHA": "", "BuildDate": "", "HumanVersion": VERSION, "FIPS": "",
        "Uwasa": release::NUMBER, "UwasaCommit": release::commit(),
    })
}

async fn save(agent: &RunningAgent, datacenter: &str, stale: bool, token: &Secret) -> Reply {
    let saved = backup::save(agent, datacenter, stale, token).await;
    saved.map_or_else(|error| Response::from(error).into(), Reply::Backup)
}

async fn restore(agent: &RunningAgent, datacenter: &str, archive: Bytes, token: &Secret) -> Reply {
    let (sender, upload) = mpsc::channel(1);
    // The channel has room for one chunk.
    let _ = sender.try_send(archive);
    drop(sender);
    backup::restore(agent, datacenter, upload, token).await.into()
}

async fn reload(agent: &RunningAgent) -> Result<(), EndpointError> {
    let (reply, outcome) = oneshot::channel();
    // This fails only during shutdown, which the next line reports.
    let _ = agent.reloads.send(reply).await;
    outcome.await.map_err(|_| EndpointError::ShuttingDown)?.map_err(EndpointError::Reload)
}

/// `wait` as a duration.
fn time(wait: Wait) -> Duration {
    Duration::from_nanos(wait.unsigned_abs())
}

/// The token is judged anew whenever the service is read.
async fn service(
    agent: &RunningAgent,
    id: &str,
    (hash, wait): (&str, Wait),
    token: &Secret,
    pretty: bool,
) -> Response {
    let mut version = agent.driver.watch_services();
    let deadline = tokio::time::Instant::now() + time(wait);
    let mut is_over = hash.is_empty();
    loop {
        let caller = match agent.driver.identify(token).await {
            Ok(authorizer) => Caller::new(authorizer, Secret::NONE),
            Err(error) => return acl::refusal(&error),
        };
        let (response, found) = agent.with_local(|local, _| {
            local.as_caller(caller, |local| service_with_hash(local, id, pretty))
        });
        if is_over || found != hash {
            return response;
        }
        is_over = !matches!(tokio::time::timeout_at(deadline, version.changed()).await, Ok(Ok(())));
    }
}

/// The DNS domain in use, without a final dot.
fn domain(agent: &RunningAgent) -> String {
    let domain =
        agent.dns.get().map_or_else(|| agent.config.dns.domain.clone(), |dns| dns.domain());
    domain.trim_end_matches('.').to_owned()
}

fn member(member: &Member) -> Value {
    let status = match member.status {
        Some(MemberStatus::Alive) => 1,
        Some(MemberStatus::Leaving) => 2,
        Some(MemberStatus::Left) => 3,
        Some(MemberStatus::Failed) => 4,
        None => 0,
    };
    let tags: serde_json::Map<String, Value> =
        member.tags.iter().map(|(name, value)| (name.to_owned(), json!(value))).collect();
    let vsn = &member.vsn;
    json!({
        "Name": member.name, "Addr": member.addr.map(|ip| ip.to_string()).unwrap_or_default(), "Port": member.port,
        "Tags": tags, "Status": status, "ProtocolMin": vsn.0[0], "ProtocolMax": vsn.0[1], "ProtocolCur": vsn.0[2],
        "DelegateMin": vsn.0[3], "DelegateMax": vsn.0[4], "DelegateCur": vsn.0[5],
    })
}

async fn members(
    agent: &RunningAgent,
    wan: bool,
    filter: &str,
    caller: &Authorizer,
    pretty: bool,
) -> Reply {
    /// A longer list is rendered in the pool.
    const QUICK_MEMBERS_MAX: usize = 64;
    let pool = if wan { agent.gossip.wan() } else { Some(agent.gossip.lan.clone()) };
    let Some(pool) = pool else { return value(pretty, &Value::Null) };
    let (members, is_filtered) =
        filtered(pool.members().await, caller, |it| caller.allows(Resource::Node.read(&*it.name)));
    let (is_quick, filter) = (members.len() <= QUICK_MEMBERS_MAX, filter.to_owned());
    let render = move || match filter_members(members.iter().map(member).collect(), &filter) {
        Ok(members) => Response::json(&members, pretty).filtered(is_filtered),
        Err(refusal) => refusal,
    };
    if is_quick {
        return render().into();
    }
    super::own_recipient(agent).run(render).await.unwrap_or_else(super::refused).into()
}

/// `/v1/agent/self`.
async fn describe(agent: &RunningAgent) -> Value {
    let (cluster, view) = (agent.driver.with(|agent, now| agent.cluster(now)), agent.driver.view());
    let (config, lan) = (&agent.config, &agent.gossip.lan);
    let place =
        |port: u16| format!("tcp://{}", std::net::SocketAddr::new(agent.identity.address, port));
    let wan_ip = config.addresses.advertise_wan.unwrap_or(agent.identity.address);
    let wan_addr = std::net::SocketAddr::new(wan_ip, config.ports.serf_wan);
    let (mut stats, datacenters) =
        (json!({}), agent.driver.with(|agent, _| agent.datacenters().len()));
    let local = agent.with_local(|local, _| (local.services().count(), local.checks().count()));
    stats["agent"] = json!({"check_monitors": "0", "check_ttls": "0", "checks": local.1.to_string(), "services": local.0.to_string()});
    stats["build"] = json!({"prerelease": "", "revision": "", "version": VERSION});
    stats["consul"] = json!({
        "acl": if config.has_acls() { "enabled" } else { "disabled" }, "bootstrap": config.agent.bootstrap.to_string(), "known_datacenters": datacenters.to_string(),
        "leader": view.status.leads.to_string(), "leader_addr": cluster.leader_address(), "server": config.server.to_string(),
    });
    if config.has_acls() {
        stats["agent"]["blocked_by_acls"] =
            json!(agent.driver.with(|agent, _| agent.blocked().count()).to_string());
    }
    if config.server {
        stats["raft"] = cluster.raft_stats(view.last_snapshot);
    }
    let dns = config
        .dns_addresses
        .iter()
        .filter(|_| config.ports.dns > 0)
        .map(|ip| std::net::SocketAddr::new(*ip, config.ports.dns));
    let dns: Vec<_> = dns
        .flat_map(|addr| ["tcp", "udp"].map(|protocol| format!("{protocol}://{addr}")))
        .collect();
    let figures = lan.stats().await;
    stats["runtime"] = json!(figures.get("runtime"));
    stats["serf_lan"] = json!(figures.get("serf"));
    if let Some(wan) = agent.gossip.wan() {
        stats["serf_wan"] = json!(wan.stats().await.get("serf"));
    }
    let mut description = json!({
        "Config": {
            "Datacenter": config.datacenter, "NodeName": config.node, "NodeID": agent.identity.id, "Revision": "",
            "Server": config.server, "Version": VERSION,
        },
        "DebugConfig": {
            "SerfAdvertiseAddrLAN": place(config.ports.serf_lan), "SerfBindAddrLAN": place(config.ports.serf_lan),
            "SerfAdvertiseAddrWAN": format!("tcp://{wan_addr}"), "SerfBindAddrWAN": place(config.ports.serf_wan),
            "DNSDomain": format!("{}.", domain(agent)),
            "ACLsEnabled": config.has_acls(), "ACLDefaultPolicy": config.acl.settings.default_policy,
            "DataDir": config.data_dir, "DevMode": config.dev, "DNSPort": config.ports.dns, "HTTPPort": config.ports.http,
            "HTTPSPort": config.ports.https, "ServerMode": config.server, "ServerPort": config.ports.server,
            "ConnectEnabled": false, "GRPCPort": -1, "GRPCTLSPort": -1, "DNSAddrs": dns,
        },
        "Coord": coordinate(lan.coordinate(&config.node).await),
        "Member": member(&lan.local().await),
        "Stats": stats,
        "Meta": agent.driver.with(|agent, _| agent.node_meta().clone()),
    });
    for (name, value) in timers::of(config) {
        description["DebugConfig"][name] = value;
    }
    description
}

async fn leave(agent: &RunningAgent) -> Result<(), EndpointError> {
    agent.leave().await?;
    agent.shutdown.notify_one();
    Ok(())
}

/// Forces the member of this name out of a pool; returns false if the pool has none.
async fn force_out(pool: &GossipPool, name: &str, prune: bool) -> Result<bool, AgentError> {
    let is_known = pool.members().await.iter().any(|member| &*member.name == name);
    if is_known {
        pool.force_leave(name, prune).await?;
    }
    Ok(is_known)
}

/// A server of this datacenter leaves both pools. A name that the LAN pool lacks is looked for in the WAN pool.
async fn force_leave(
    agent: &RunningAgent,
    node: &str,
    prune: bool,
    token: &Secret,
) -> Result<(), EndpointError> {
    let was_awaited = prune && agent.driver.with(|it, _| it.hello().awaits_data_of(node));
    if prune {
        agent.driver.handle(Input::Pruned(node.to_owned()));
    }
    // Gossip may not list that server of Consul, or one of Uwasa's servers may have taken over its name and must stay.
    let is_named = |it: &Member| &*it.name == node && is_consul_server(&it.tags);
    if was_awaited && !agent.gossip.lan.members().await.iter().any(is_named) {
        return Ok(());
    }
    let is_in_lan = force_out(&agent.gossip.lan, node, prune).await?;
    let wan_name =
        if is_in_lan { format!("{node}.{}", agent.config.datacenter) } else { node.to_owned() };
    let is_in_wan = match agent.gossip.wan() {
        Some(pool) => force_out(&pool, &wan_name, prune).await,
        None => Ok(false),
    };
    // What has happened in the LAN pool holds even if another datacenter is slow to hear of it.
    if is_in_lan || is_in_wan? || remove_peer(agent, node, token).await {
        Ok(())
    } else {
        Err(EndpointError::UnknownNode(node.to_owned()))
    }
}

/// Removes a server that gossip has forgotten from the Raft configuration. Returns whether there was one.
async fn remove_peer(agent: &RunningAgent, node: &str, token: &Secret) -> bool {
    // The request would also match the node id of a live server.
    if uuid::Uuid::try_parse(node).is_ok() {
        return false;
    }
    let request =
        RpcRequest::Api(Request::new(Operation::Operator(Operator::RemoveById(node.to_owned()))));
    let response = agent.driver.submit(Credential::Token(token.clone()).wrap(request.into())).await;
    response.ok().and_then(|it| it.render().into_reply()).is_some_and(|reply| reply.result.is_ok())
}

async fn force_leave_wan(
    agent: &RunningAgent,
    node: &str,
    prune: bool,
) -> Result<(), EndpointError> {
    let is_known = force_out(&wan::pool(agent)?, node, prune).await?;
    if is_known { Ok(()) } else { Err(EndpointError::UnknownNode(node.to_owned())) }
}

async fn why(
    agent: &RunningAgent,
    node: &str,
    at: &str,
    is_wan: bool,
    caller: &Authorizer,
    pretty: bool,
) -> Reply {
    // The evidence names other members.
    if let Err(denied) = caller.require_all(Resource::Node) {
        return Response::from(denied).into();
    }
    let pool = match if is_wan { wan::pool(agent) } else { Ok(agent.gossip.lan.clone()) } {
        Ok(pool) => pool,
        Err(error) => return done(Err(error)),
    };
    match pool.why(node, at).await {
        Ok(Some(explanation)) => value(pretty, &json!(explanation)),
        Ok(None) => {
            let text = format!(
                "The agent has never heard of {node:?}: the command \"members\" lists the names"
            );
            Response::text(404, text).into()
        }
        Err(error) => Response::text(400, error.0).into(),
    }
}

async fn examine(agent: &RunningAgent, caller: &Authorizer, pretty: bool) -> Reply {
    // The findings name other members.
    match caller.require_all(Resource::Node) {
        Ok(()) => Response::json(&Box::pin(doctor::examine(agent)).await, pretty).into(),
        Err(denied) => Response::from(denied).into(),
    }
}

async fn change_keys(agent: &RunningAgent, op: KeyOp, token: &Secret) -> Reply {
    let result = keyring::run(agent, op, token).await;
    result
        .map_or_else(|errors| Response::text(500, listed(&errors)), |_| Response::empty(200))
        .into()
}

fn list_keys(agent: &RunningAgent, result: KeyringResult, pretty: bool) -> Reply {
    let shape = |(pool, report): &(Pool, PoolReport)| {
        let datacenter =
            if let Pool::Lan(datacenter) = pool { datacenter } else { &agent.config.datacenter };
        json!({
            "WAN": *pool == Pool::Wan, "Datacenter": datacenter, "Segment": "", "Keys": report.keys,
            "PrimaryKeys": report.primary_keys, "NumNodes": report.nodes,
        })
    };
    match result {
        Ok(pools) => value(pretty, &pools.iter().map(shape).collect()),
        Err(errors) => Response::text(500, listed(&errors)).into(),
    }
}

/// A client asks a server. Without one, it knows only its own datacenter.
async fn datacenters(agent: &RunningAgent, pretty: bool) -> Reply {
    let error = match agent
        .driver
        .submit(RpcRequest::Datacenters)
        .await
        .map(|response| response.render())
    {
        Ok(RpcResponse::Datacenters(names)) => return value(pretty, &json!(names)),
        Ok(response) => ClusterError::of_response(response),
        Err(error) => error,
    };
    if error.lacks_server() {
        value(pretty, &json!([agent.config.datacenter]))
    } else {
        done(Err(error))
    }
}

async fn wan_coordinates(agent: &RunningAgent, pretty: bool) -> Reply {
    if agent.driver.uses_consul() {
        let areas = match agent.driver.consul_link(&Secret::NONE).await {
            Ok(link) => uwasa_consul_adapter::gossip::wan_coordinates(&link.adapter).await,
            Err(error) => Err(error.into()),
        };
        return areas.map_or_else(|error| done(Err(error)), |areas| value(pretty, &areas));
    }
    if !agent.config.server {
        match relay::send(agent, "", &Call::Coordinates, &Secret::NONE).await {
            Ok(areas) => return value(pretty, &areas),
            Err(error) if error.lacks_server() => {}
            Err(error) => return done(Err(error)),
        }
    }
    value(pretty, &wan::coordinates(agent).await)
}
