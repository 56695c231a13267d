//! The endpoints that need more than the state store: members, events, log monitor, keyring, snapshots.

use std::time::Duration;

use bytes::Bytes;
use serde_json::{Value, json};
use tokio::sync::{mpsc, oneshot};
use uwasa_agent::agent::AgentError;
use uwasa_agent::agent::KeyRequest;
use uwasa_agent::event::{Member, MemberStatus};
use uwasa_agent::log::parse_level;
use uwasa_agent::task;
use uwasa_catalog::http::{AgentRequest, Response, Wait, listed, service_with_hash};
use uwasa_core::coordinate::Coordinate;

use super::{Reply, metrics, ui};
use crate::agent::{Agent, ReloadError, events};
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
    #[error("agent: No node found with name '{0}'")]
    UnknownNode(String),
    #[error(transparent)]
    Reload(ReloadError),
    #[error("the agent is shutting down")]
    ShuttingDown,
}

fn done(result: Result<(), EndpointError>) -> Reply {
    match result {
        Ok(()) => Response::empty(200),
        Err(error) => Response::text(500, error.to_string()),
    }
    .into()
}

/// Executes an endpoint.
pub(super) async fn run(agent: &Agent, request: AgentRequest, pretty: bool) -> Reply {
    match request {
        AgentRequest::Service { id, hash, wait } => {
            service(agent, &id, &hash, wait, pretty).await.into()
        }
        AgentRequest::Describe => value(pretty, &describe(agent).await),
        AgentRequest::Members { wan } => members(agent, wan, pretty).await,
        AgentRequest::Join { address, wan } => {
            let Some(pool) = pool(agent, wan) else { return no_wan() };
            let joined = pool.join(&[address], false).await;
            done(joined.error.map_or(Ok(()), |error| Err(error.into())))
        }
        AgentRequest::Leave => done(leave(agent).await),
        AgentRequest::ForceLeave { node, prune } => done(force_leave(agent, &node, prune).await),
        AgentRequest::Reload => done(reload(agent).await),
        AgentRequest::Monitor { level, json } => monitor(agent, &level, json),
        AgentRequest::Metrics { prometheus } => metrics::show(agent, prometheus, pretty).into(),
        AgentRequest::Host => value(pretty, &machine()),
        AgentRequest::Fire(event) => events::fire(agent, &event, pretty).await.into(),
        AgentRequest::Events { name, index, wait } => {
            events::list(agent, &name, index, time(wait), pretty).await.into()
        }
        AgentRequest::ListKeys => keys(agent, KeyRequest::List)
            .await
            .map_or_else(Reply::Whole, |pools| value(pretty, &pools)),
        AgentRequest::InstallKey(key) => change_keys(agent, KeyRequest::Install(key)).await,
        AgentRequest::UseKey(key) => change_keys(agent, KeyRequest::Use(key)).await,
        AgentRequest::RemoveKey(key) => change_keys(agent, KeyRequest::Remove(key)).await,
        AgentRequest::Save { stale } => match backup::save(agent, stale).await {
            Ok(download) => Reply::Backup(download),
            Err(error) => Response::from(error).into(),
        },
        AgentRequest::Restore(archive) => {
            let (sender, upload) = mpsc::channel(1);
            // The channel has room for one chunk.
            let _ = sender.try_send(archive);
            drop(sender);
            backup::restore(agent, upload).await.into()
        }
        AgentRequest::WanCoordinates => value(pretty, &datacenters(agent).await),
        AgentRequest::Ui => ui::show(agent.config.ui).into(),
        _ => Response::empty(404).into(),
    }
}

async fn reload(agent: &Agent) -> Result<(), EndpointError> {
    let (reply, outcome) = oneshot::channel();
    // This fails only during shutdown, which the next line reports.
    let _ = agent.reloads.send(reply).await;
    outcome.await.map_err(|_| EndpointError::ShuttingDown)?.map_err(EndpointError::Reload)
}

fn pool(agent: &Agent, wan: bool) -> Option<&GossipPool> {
    if wan { agent.gossip.wan.as_ref() } else { Some(&agent.gossip.lan) }
}

fn no_wan() -> Reply {
    Response::text(500, "this agent is a client: only servers are in the WAN gossip pool").into()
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
    let Some(pool) = pool(agent, wan) else { return value(pretty, &Value::Null) };
    let members: Vec<Value> = pool.members().await.iter().map(member).collect();
    value(pretty, &json!(members))
}

fn coordinate(coordinate: Option<Coordinate>) -> Value {
    let Coordinate { vec, error, adjustment, height } = coordinate.unwrap_or(Coordinate::ORIGIN);
    json!({"Vec": vec, "Error": error, "Adjustment": adjustment, "Height": height})
}

/// `/v1/agent/self`.
async fn describe(agent: &Agent) -> Value {
    let (cluster, view) = (agent.driver.with(|agent, now| agent.cluster(now)), agent.driver.view());
    let (config, lan) = (&agent.config, &agent.gossip.lan);
    let place =
        |port: u16| format!("tcp://{}", std::net::SocketAddr::new(agent.identity.address, port));
    let mut stats = json!({});
    let local = agent.with_local(|local, _| (local.services().count(), local.checks().count()));
    stats["agent"] = json!({"check_monitors": "0", "check_ttls": "0", "checks": local.1.to_string(), "services": local.0.to_string()});
    stats["build"] = json!({"prerelease": "", "revision": "", "version": VERSION});
    stats["consul"] = json!({
        "acl": "disabled", "bootstrap": config.agent.bootstrap.to_string(), "known_datacenters": "1",
        "leader": view.status.leads.to_string(), "leader_addr": cluster.leader_address(), "server": config.server.to_string(),
    });
    if config.server {
        stats["raft"] = cluster.raft_stats(view.last_snapshot);
    }
    let figures = lan.stats().await;
    stats["runtime"] = json!(figures.get("runtime"));
    stats["serf_lan"] = json!(figures.get("serf"));
    if let Some(wan) = &agent.gossip.wan {
        stats["serf_wan"] = json!(wan.stats().await.get("serf"));
    }
    json!({
        "Config": {
            "Datacenter": config.datacenter, "NodeName": config.node, "NodeID": agent.identity.id, "Revision": "",
            "Server": config.server, "Version": VERSION,
        },
        "DebugConfig": {
            "SerfAdvertiseAddrLAN": place(config.ports.serf_lan), "SerfBindAddrLAN": place(config.ports.serf_lan),
            "SerfAdvertiseAddrWAN": place(config.ports.serf_wan), "SerfBindAddrWAN": place(config.ports.serf_wan),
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

async fn force_leave(agent: &Agent, node: &str, prune: bool) -> Result<(), EndpointError> {
    if !agent.gossip.lan.members().await.iter().any(|member| &*member.name == node) {
        return Err(EndpointError::UnknownNode(node.to_owned()));
    }
    Ok(agent.gossip.lan.force_leave(node, prune).await?)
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

async fn change_keys(agent: &Agent, request: KeyRequest) -> Reply {
    keys(agent, request).await.err().unwrap_or(Response::empty(200)).into()
}

/// Runs a keyring operation in every gossip pool, and reports the keys of each.
async fn keys(agent: &Agent, request: KeyRequest) -> Result<Value, Response> {
    let (mut answers, mut errors) = (Vec::new(), Vec::new());
    for (pool, wan) in
        agent.gossip.wan.iter().map(|pool| (pool, true)).chain([(&agent.gossip.lan, false)])
    {
        let outcome = pool.keys(request.clone()).await;
        if let Some(error) = outcome.error {
            let name =
                if wan { "WAN".to_owned() } else { format!("{} (LAN)", agent.config.datacenter) };
            errors.push(format!("{name} error: {error}"));
            let told = outcome.report.messages.iter().filter(|(_, text)| !text.is_empty());
            errors.extend(told.map(|(node, text)| format!("{node}: {text}")));
        }
        answers.push(json!({
            "WAN": wan, "Datacenter": agent.config.datacenter, "Segment": "", "Keys": outcome.report.keys,
            "PrimaryKeys": outcome.report.primary_keys, "NumNodes": outcome.report.nodes,
        }));
    }
    if !errors.is_empty() {
        return Err(Response::text(500, listed(&errors)));
    }
    Ok(answers.into())
}

async fn datacenters(agent: &Agent) -> Value {
    let name = format!("{}.{}", agent.config.node, agent.config.datacenter);
    let known = match &agent.gossip.wan {
        Some(wan) => wan.coordinate(&name).await,
        None => None,
    };
    json!([{
        "Datacenter": agent.config.datacenter, "AreaID": "wan",
        "Coordinates": [{"Node": agent.config.node, "Segment": "", "Coord": coordinate(known)}],
    }])
}
