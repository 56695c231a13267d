//! The WAN pool of a server: passes its members to the sans-IO agent, joins and leaves it, and reads its coordinates.

use std::collections::BTreeMap;
use std::future::ready;
use std::net::SocketAddr;

use serde_json::{Value, json};
use uwasa_agent::agent::AgentError;
use uwasa_agent::event::{self, MemberStatus};
use uwasa_agent::filter::Filter;
use uwasa_agent::task;
use uwasa_consul_core::agent::{Input, WanMember};
use uwasa_core::collections::Order as _;
use uwasa_core::coordinate::Coordinate;

use super::RunningAgent;
use super::members::MEMBER_EVENTS;
use super::report_order::ReportOrder;
use crate::driver::Driver;
use crate::gossip::{self, GossipError, GossipPool};

/// Most queued member events. Each event leads to a scan of all members, so a lost one does no harm.
const EVENTS: usize = 1_024;

/// Why an operation on the WAN pool fails.
#[derive(Debug, thiserror::Error)]
pub(crate) enum WanError {
    #[error("Must be a server to join WAN cluster")]
    Join,
    #[error("this agent is a client: only servers are in the WAN gossip pool")]
    Client,
    #[error("the WAN gossip pool is disabled on this server: set ports.serf_wan")]
    Disabled,
    #[error("this server has left the WAN gossip pool: use join -wan")]
    Left,
    #[error("the WAN gossip pool cannot start: {0}")]
    Start(#[from] GossipError),
    #[error(transparent)]
    Gossip(#[from] AgentError),
}

/// The running pool.
///
/// # Errors
/// This agent is not in it.
pub(crate) fn pool(agent: &RunningAgent) -> Result<GossipPool, WanError> {
    agent.gossip.wan().ok_or(match (agent.config.server, agent.config.ports.serf_wan) {
        (false, _) => WanError::Client,
        (true, 0) => WanError::Disabled,
        (true, _) => WanError::Left,
    })
}

fn member(found: &event::Member) -> Option<WanMember> {
    (!super::members::is_foreign_server(found)).then_some(())?;
    let (datacenter, port) = (found.tags.get("dc")?, found.tags.get("port")?.parse().ok()?);
    let gossip = SocketAddr::new(found.addr?, found.port);
    Some(WanMember::new(&found.name, datacenter, gossip, port, found.status?))
}

async fn scan(pool: &GossipPool, driver: &Driver, order: &ReportOrder) {
    let deliver = |found: Vec<event::Member>| {
        driver.handle(Input::WanMembers(found.iter().filter_map(member).collect()));
    };
    order.report_list(pool.members(), deliver).await;
}

/// Starts the task that follows the pool until it ends.
pub(crate) async fn follow(agent: &RunningAgent) {
    let Some(pool) = agent.gossip.wan() else { return };
    let filters = Filter::parse_list(MEMBER_EVENTS).unwrap_or_default();
    let mut changes = pool.subscribe(EVENTS, filters, "datacenters".to_owned()).await;
    let (driver, order) = (agent.driver.clone(), agent.wan_reports.clone());
    scan(&pool, &driver, &order).await;
    task::spawn(async move {
        while changes.next().await.is_some() {
            scan(&pool, &driver, &order).await;
        }
    });
}

/// Joins the pool through an address. A server that has left it starts it again.
///
/// # Errors
/// This agent cannot be in the pool, or nobody answers there.
pub(crate) async fn join(agent: &RunningAgent, address: String) -> Result<(), WanError> {
    if !agent.config.server {
        return Err(WanError::Join);
    }
    let mut left = agent.gossip.left_wan.lock().await;
    if let Some(keys) = left.clone() {
        agent.gossip.set_wan(Some(gossip::start_wan(&agent.config, &agent.identity, keys)?));
        *left = None;
        follow(agent).await;
    }
    drop(left);
    let pool = pool(agent)?;
    let joined = pool.join(&[address], false).await;
    // The next request may come before the member events have.
    scan(&pool, &agent.driver, &agent.wan_reports).await;
    joined.error.map_or(Ok(()), |error| Err(error.into()))
}

/// Leaves the pool and stops it. The server keeps running.
///
/// # Errors
/// This agent cannot be in the pool.
pub(crate) async fn leave(agent: &RunningAgent) -> Result<(), WanError> {
    let mut left = agent.gossip.left_wan.lock().await;
    if left.is_some() {
        return Ok(());
    }
    let pool = pool(agent)?;
    announce_leave(&pool).await;
    *left = Some(pool.keyring().await.unwrap_or_default());
    agent.gossip.set_wan(None);
    pool.shut_down().await;
    let deliver = |none| agent.driver.handle(Input::WanMembers(none));
    agent.wan_reports.report(ready(Vec::new()), deliver).await;
    Ok(())
}

/// A datacenter that is cut off must not keep a server from leaving.
pub(super) async fn announce_leave(pool: &GossipPool) {
    if let Err(error) = pool.leave().await {
        tracing::warn!(target: "agent", "other datacenters may take this server for failed: {error}");
    }
}

/// A network coordinate as the API shows it; the origin if it is unknown.
pub(crate) fn coordinate(coordinate: Option<Coordinate>) -> Value {
    let Coordinate { vec, error, adjustment, height } = coordinate.unwrap_or(Coordinate::ORIGIN);
    json!({"Vec": vec, "Error": error, "Adjustment": adjustment, "Height": height})
}

/// `/v1/coordinate/datacenters` as this agent knows it. Without the pool, that is its own node alone.
pub(crate) async fn coordinates(agent: &RunningAgent) -> Value {
    let entry =
        |node: &str, found| json!({"Node": node, "Segment": "", "Coord": coordinate(found)});
    let mut areas: BTreeMap<String, Vec<Value>> = BTreeMap::new();
    if let Some(pool) = agent.gossip.wan() {
        let mut members = pool.members().await;
        members.order_by(|one, other| one.name.cmp(&other.name));
        for member in members.iter().filter(|member| member.status != Some(MemberStatus::Left)) {
            let Some((node, datacenter)) = member.name.rsplit_once('.') else { continue };
            let found = pool.coordinate(&member.name).await;
            areas
                .entry(datacenter.to_owned())
                .or_default()
                .extend(found.map(|found| entry(node, Some(found))));
        }
    }
    areas
        .entry(agent.config.datacenter.clone())
        .or_insert_with(|| vec![entry(&agent.config.node, None)]);
    let area = |(datacenter, nodes)| json!({"Datacenter": datacenter, "AreaID": "wan", "Coordinates": nodes});
    areas.into_iter().map(area).collect()
}
