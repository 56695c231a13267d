//! Passes what LAN gossip knows to the sans-IO agent: members and this node's coordinate. Also receives user events.

use std::future::ready;
use std::net::SocketAddr;
use std::sync::Arc;

use uwasa_agent::event::{self, AgentEvent, MemberEventKind};
use uwasa_agent::filter::Filter;
use uwasa_agent::task;
use uwasa_consul_core::agent::pools::is_consul_server;
use uwasa_consul_core::agent::{ConsulServer, Input, Member};
use uwasa_consul_core::entry::Coordinate;

use super::RunningAgent;
use super::events::Internal;
use crate::config::Config;

/// Most queued gossip events of each subscription. The next scan makes up for a lost member event.
const EVENTS: usize = 4_096;
pub(super) const MEMBER_EVENTS: &str =
    "member-join,member-leave,member-failed,member-update,member-reap";

/// Whether a member is a server of HashiCorp's Consul, which no server of Uwasa can call. It says so while that one is alive.
pub(super) fn is_foreign_server(found: &event::Member) -> bool {
    let is_foreign = is_consul_server(&found.tags);
    if is_foreign && found.status == Some(event::MemberStatus::Alive) {
        tracing::error!(
            target: "agent",
            "server {} runs HashiCorp Consul: it shares gossip with Uwasa's servers, but not Raft or RPC on port 8300, and cannot be used. \
             Move all servers together: see docs/consul/migration.md",
            found.name
        );
    }
    is_foreign
}

/// The member, if it belongs to this datacenter. A server must say so in its tags.
fn member(found: &event::Member, config: &Config) -> Option<Arc<Member>> {
    let tag = |name| found.tags.get(name);
    tag("dc").is_none_or(|dc| dc == config.datacenter).then_some(())?;
    let is_server = tag("role") == Some("consul")
        && tag("dc").is_some()
        && !(config.server && is_foreign_server(found));
    let port = tag("port").filter(|_| is_server).and_then(|port| port.parse().ok());
    let member =
        Member::new(&found.name, found.addr?, found.status?, tag("id").unwrap_or_default(), port)
            .with_consul(ConsulServer::of(&found.tags));
    let wan_port = tag("wan_join_port").filter(|_| is_server).and_then(|port| port.parse().ok());
    let wan_ip = tag("wan_addr").and_then(|ip| ip.parse().ok()).or(found.addr)?;
    Some(Arc::new(match wan_port {
        None | Some(0) => member,
        Some(port) => member.with_wan_addr(SocketAddr::new(wan_ip, port)),
    }))
}

pub(crate) async fn scan(agent: &RunningAgent) {
    let deliver = |found: Vec<event::Member>| {
        let members = found.iter().filter_map(|found| member(found, &agent.config));
        agent.driver.handle(Input::Members(members.collect()));
    };
    agent.lan_reports.report_list(agent.gossip.lan.members(), deliver).await;
}

/// Starts the task that follows gossip. `on_exec` gets the payload of each `consul exec` event.
pub(crate) async fn follow(agent: &Arc<RunningAgent>, on_exec: fn(&Arc<RunningAgent>, &[u8])) {
    let subscribe = |kinds, label: &str| {
        agent.gossip.lan.subscribe(
            EVENTS,
            Filter::parse_list(kinds).unwrap_or_default(),
            label.to_owned(),
        )
    };
    // Apart, so that a flood of user events loses no member event.
    let (mut changes, mut events) =
        (subscribe(MEMBER_EVENTS, "servers").await, subscribe("user", "catalog").await);
    scan(agent).await;
    let agent = Arc::clone(agent);
    task::spawn(async move {
        loop {
            let event = tokio::select! {
                event = changes.next() => event,
                event = events.next() => event,
                () = agent.scan_due.notified() => {
                    scan(&agent).await;
                    continue;
                }
            };
            match event.as_deref() {
                None => return,
                Some(AgentEvent::Members { kind, members }) => {
                    agent
                        .lan_reports
                        .report(ready(members), |members| pass_on(&agent, *kind, members))
                        .await;
                }
                Some(event) => {
                    match agent.with_local(|local, _| agent.events.receive(event, local)) {
                        Some(Internal::Exec(command)) => on_exec(&agent, &command),
                        Some(Internal::Claim(claim)) => agent.driver.handle(Input::Claim(claim)),
                        None => {}
                    }
                }
            }
        }
    });
}

fn pass_on(agent: &RunningAgent, kind: MemberEventKind, members: &[event::Member]) {
    for found in members {
        if kind == MemberEventKind::Reap {
            agent.driver.handle(Input::Reaped(found.name.to_string()));
        } else if let Some(member) = member(found, &agent.config) {
            agent.driver.handle(Input::Member(member));
        }
    }
}

pub(super) async fn read_coordinate(agent: Arc<RunningAgent>) {
    let Some(found) = agent.gossip.lan.coordinate(&agent.config.node).await else { return };
    let (vec, error, adjustment, height) =
        (found.vec.to_vec(), found.error, found.adjustment, found.height);
    agent.driver.handle(Input::Coordinate(Coordinate { vec, error, adjustment, height }));
}
