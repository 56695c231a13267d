//! The endpoints that need more than the state store: members, events, log monitor, keyring, snapshots.

use std::time::Duration;

use bytes::Bytes;
use serde_json::{Value, json};
use tokio::sync::{mpsc, oneshot};
use uwasa_agent::agent::AgentError;
use uwasa_agent::event::{Member, MemberStatus};
use uwasa_agent::log::parse_level;
use uwasa_agent::task;
use uwasa_catalog::agent::ClusterError;
use uwasa_catalog::agent::keyring::{KeyOp, KeyringResult, Pool, PoolReport};
use uwasa_catalog::http::{AgentRequest, Response, Wait, listed, service_with_hash};
use uwasa_catalog::rpc::{RpcRequest, RpcResponse};

use super::{Reply, metrics};
use crate::agent::relay::{self, Call};
use crate::agent::wan::{self, WanError, coordinate};
use crate::agent::{Agent, ReloadError, events, keyring};
use crate::backup;
use crate::gossip::GossipPool;
use crate::gossip::VERSION;

/// Most log lines queued for a monitor client.
const LINES: usize = 512;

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
pub(super) async fn run(agent: &Agent, request: AgentRequest, pretty: bool) -> Reply {
    let (datacenter, request) = if let AgentRequest::In(datacenter, request) = request {
        (datacenter, *request)
    } else {
        (String::new(), request)
    };
    match request {
        AgentRequest::Service { id, hash, wait } => {
            service(agent, &id, &hash, wait, pretty).await.into()
        }
        AgentRequest::Describe => value(pretty, &describe(agent).await),
        AgentRequest::Members { wan } => members(agent, wan, pretty).await,
        AgentRequest::Join { address, wan: true } => done(wan::join(agent, address).await),
        AgentRequest::Join { address, .. } => {
            done(agent.gossip.lan.join(&[address], false).await.error.map_or(Ok(()), Err))
        }
        AgentRequest::LeaveWan => done(wan::leave(agent).await),
        AgentRequest::ForceLeaveWan { node, prune } => {
            done(force_leave_wan(agent, &node, prune).await)
        }
        AgentRequest::Why { node, wan } => why(agent, &node, wan, pretty).await,
        AgentRequest::Leave => done(leave(agent).await),
        AgentRequest::ForceLeave { node, prune } => done(force_leave(agent, &node, prune).await),
        AgentRequest::Reload => done(reload(agent).await),
        AgentRequest::Monitor { level, json } => monitor(agent, &level, json),
        AgentRequest::Metrics { prometheus } => metrics::show(agent, prometheus, pretty).into(),
        AgentRequest::Host => value(pretty, &machine()),
        AgentRequest::Fire(event) => events::fire(agent, &datacenter, &event, pretty).await.into(),
        AgentRequest::Events { name, index, wait } => {
            events::list(agent, &name, index, time(wait), pretty).await.into()
        }
        AgentRequest::ListKeys => list_keys(agent, keyring::run(agent, KeyOp::List).await, pretty),
        AgentRequest::ListLocalKeys => {
            list_keys(agent, keyring::drive(agent, KeyOp::List, true).await, pretty)
        }
        AgentRequest::InstallKey(key) => change_keys(agent, KeyOp::Install(key)).await,
        AgentRequest::UseKey(key) => change_keys(agent, KeyOp::Use(key)).await,
        AgentRequest::RemoveKey(key) => change_keys(agent, KeyOp::Remove(key)).await,
        AgentRequest::Save { stale } => match backup::save(agent, &datacenter, stale).await {
            Ok(download) => Reply::Backup(download),
            Err(error) => Response::from(error).into(),
        },
        AgentRequest::Restore(archive) => {
            let (sender, upload) = mpsc::channel(1);
            // The channel has room for one chunk.
            let _ = sender.try_send(archive);
            drop(sender);
            backup::restore(agent, &datacenter, upload).await.into()
        }
        AgentRequest::WanCoordinates => wan_coordinates(agent, pretty).await,
        AgentRequest::Datacenters => datacenters(agent, pretty).await,
        AgentRequest::Ui | AgentRequest::In(..) | _ => Response::empty(404).into(),
    }
}

async fn reload(agent: &Agent) -> Result<(), EndpointError> {
    let (reply, outcome) = oneshot::channel();
    // This fails only during shutdown, which the next line reports.
    let _ = agent.reloads.send(reply).await;
    outcome.await.map_err(|_| EndpointError::ShuttingDown)?.map_err(EndpointError::Reload)
}

/// `wait` as a duration.
fn time(wait: Wait) -> Duration {
    Duration::from_nanos(wait.unsigned_abs())
}

async fn service(agent: &Agent, id: &str, hash: &str, wait: Wait, pretty: bool) -> Response {
    let mut version = agent.driver.watch_services();
    let look = || agent.with_local(|local, _| service_with_hash(local, id, pretty));
    let (response, found) = look();
    if hash.is_empty() || found != hash {
        return response;
    }
    let changed = async {
        while version.changed().await.is_ok() {
            if look().1 != hash {
                return;
            }
        }
    };
    let _ = tokio::time::timeout(time(wait), changed).await;
    look().0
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

async fn members(agent: &Agent, wan: bool, pretty: bool) -> Reply {
    let pool = if wan { agent.gossip.wan() } else { Some(agent.gossip.lan.clone()) };
    let Some(pool) = pool else { return value(pretty, &Value::Null) };
    let members: Vec<Value> = pool.members().await.iter().map(member).collect();
    value(pretty, &json!(members))
}

/// `/v1/agent/self`.
async fn describe(agent: &Agent) -> Value {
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
        "acl": "disabled", "bootstrap": config.agent.bootstrap.to_string(), "known_datacenters": datacenters.to_string(),
        "leader": view.status.leads.to_string(), "leader_addr": cluster.leader_address(), "server": config.server.to_string(),
    });
    if config.server {
        stats["raft"] = cluster.raft_stats(view.last_snapshot);
    }
    let domain = agent.dns.get().map_or_else(|| config.dns.domain.clone(), |dns| dns.domain());
    let figures = lan.stats().await;
    stats["runtime"] = json!(figures.get("runtime"));
    stats["serf_lan"] = json!(figures.get("serf"));
    if let Some(wan) = agent.gossip.wan() {
        stats["serf_wan"] = json!(wan.stats().await.get("serf"));
    }
    json!({
        "Config": {
            "Datacenter": config.datacenter, "NodeName": config.node, "NodeID": agent.identity.id, "Revision": "",
            "Server": config.server, "Version": VERSION,
        },
        "DebugConfig": {
            "SerfAdvertiseAddrLAN": place(config.ports.serf_lan), "SerfBindAddrLAN": place(config.ports.serf_lan),
            "SerfAdvertiseAddrWAN": format!("tcp://{wan_addr}"), "SerfBindAddrWAN": place(config.ports.serf_wan),
            "DNSDomain": format!("{}.", domain.trim_end_matches('.')),
            "DataDir": config.data_dir, "DevMode": config.dev, "DNSPort": config.ports.dns, "HTTPPort": config.ports.http,
            "HTTPSPort": config.ports.https, "ServerMode": config.server, "ServerPort": config.ports.server,
        },
        "Coord": coordinate(lan.coordinate(&config.node).await),
        "Member": member(&lan.local().await),
        "Stats": stats,
        "Meta": agent.driver.with(|agent, _| agent.node_meta().clone()),
    })
}

async fn leave(agent: &Agent) -> Result<(), EndpointError> {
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
async fn force_leave(agent: &Agent, node: &str, prune: bool) -> Result<(), EndpointError> {
    let is_in_lan = force_out(&agent.gossip.lan, node, prune).await?;
    let wan_name =
        if is_in_lan { format!("{node}.{}", agent.config.datacenter) } else { node.to_owned() };
    let is_in_wan = match agent.gossip.wan() {
        Some(pool) => force_out(&pool, &wan_name, prune).await,
        None => Ok(false),
    };
    // What has happened in the LAN pool holds even if another datacenter is slow to hear of it.
    if is_in_lan || is_in_wan? { Ok(()) } else { Err(EndpointError::UnknownNode(node.to_owned())) }
}

async fn force_leave_wan(agent: &Agent, node: &str, prune: bool) -> Result<(), EndpointError> {
    let is_known = force_out(&wan::pool(agent)?, node, prune).await?;
    if is_known { Ok(()) } else { Err(EndpointError::UnknownNode(node.to_owned())) }
}

async fn why(agent: &Agent, node: &str, is_wan: bool, pretty: bool) -> Reply {
    let pool = match if is_wan { wan::pool(agent) } else { Ok(agent.gossip.lan.clone()) } {
        Ok(pool) => pool,
        Err(error) => return done(Err(error)),
    };
    let Some(explanation) = pool.why(node).await else {
        let text = format!(
            "The agent has never heard of {node:?}: the command \"members\" lists the names"
        );
        return Response::text(404, text).into();
    };
    value(pretty, &json!(explanation))
}

fn monitor(agent: &Agent, level: &str, as_json: bool) -> Reply {
    let Some(known) = parse_level(level) else {
        return Response::text(400, format!("Bad request: Unknown log level: {level}")).into();
    };
    let mut monitor = agent.log.monitor(known);
    let (sender, pieces) = mpsc::channel(LINES);
    task::spawn(async move {
        let mut backlog = std::mem::take(&mut monitor.backlog).into_iter();
        loop {
            let line = match backlog.next() {
                Some(line) => Some(line),
                None => tokio::select! {
                    line = monitor.lines.recv() => line,
                    () = sender.closed() => return,
                },
            };
            let Some(line) = line else { return };
            let line = if as_json { object(&line) } else { line.to_string() };
            if sender.send(Bytes::from(format!("{line}\n"))).await.is_err() {
                return;
            }
        }
    });
    Reply::Stream(pieces)
}

/// A line of the log, `DATE TIME [LEVEL] MODULE: TEXT`, as an object.
fn object(line: &str) -> String {
    let (at, rest) = line.split_once(" [").unwrap_or(("", line));
    let (level, rest) = rest.split_once("] ").unwrap_or(("", rest));
    let (module, text) = rest.split_once(": ").unwrap_or(("", rest));
    json!({"@level": level.to_lowercase(), "@message": text, "@module": module, "@timestamp": at})
        .to_string()
}

fn machine() -> Value {
    let memory = std::fs::read_to_string("/proc/meminfo").unwrap_or_default();
    let kilobytes = |name: &str| -> u64 {
        let line = memory.lines().find_map(|line| line.strip_prefix(name));
        line.and_then(|line| line.split_whitespace().next())
            .and_then(|number| number.parse().ok())
            .unwrap_or(0)
    };
    let name = nix::unistd::gethostname()
        .map(|name| name.to_string_lossy().into_owned())
        .unwrap_or_default();
    json!({
        "Memory": {"total": 1_024 * kilobytes("MemTotal:"), "available": 1_024 * kilobytes("MemAvailable:"), "free": 1_024 * kilobytes("MemFree:")},
        "Host": {"hostname": name, "os": std::env::consts::OS, "kernelArch": std::env::consts::ARCH},
        "CPU": std::thread::available_parallelism().map_or(1, std::num::NonZero::get),
    })
}

async fn change_keys(agent: &Agent, op: KeyOp) -> Reply {
    let result = keyring::run(agent, op).await;
    result
        .map_or_else(|errors| Response::text(500, listed(&errors)), |_| Response::empty(200))
        .into()
}

fn list_keys(agent: &Agent, result: KeyringResult, pretty: bool) -> Reply {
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
async fn datacenters(agent: &Agent, pretty: bool) -> Reply {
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

async fn wan_coordinates(agent: &Agent, pretty: bool) -> Reply {
    if !agent.config.server {
        match relay::send(agent, "", &Call::Coordinates).await {
            Ok(areas) => return value(pretty, &areas),
            Err(error) if error.lacks_server() => {}
            Err(error) => return done(Err(error)),
        }
    }
    value(pretty, &wan::coordinates(agent).await)
}
