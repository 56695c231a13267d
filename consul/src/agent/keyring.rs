//! Drives a [`KeyringOperation`] through the gossip pools of this agent and of the other datacenters.

use futures_util::future::join_all;
use uwasa_agent::agent::KeyRequest;
use uwasa_consul_core::acl::Secret;
use uwasa_consul_core::agent::keyring::{
    KeyOp, KeyringOperation, KeyringResult, Next, Pool, PoolReport,
};

use super::relay::{self, Call};
use super::{RunningAgent, wan};
use crate::gossip::GossipPool;

/// Runs an operation in all pools. A client has a server do that; without one, it acts in its LAN pool alone.
pub(crate) async fn run(agent: &RunningAgent, op: KeyOp, token: &Secret) -> KeyringResult {
    if agent.driver.uses_consul() {
        let link =
            agent.driver.consul_link(token).await.map_err(|error| vec![error.to_string()])?;
        let result =
            uwasa_consul_adapter::gossip::keyring(&link.adapter, link.token.expose(), &op).await;
        return result.map_err(|error| vec![error.to_string()])?;
    }
    if !agent.config.server {
        match relay::send(agent, "", &Call::Keyring(op.clone()), token).await {
            Ok(result) => return result,
            Err(error) if error.lacks_server() => {}
            Err(error) => return Err(vec![error.to_string()]),
        }
    }
    drive(agent, op, false, token).await
}

/// Runs an operation in the pools that this agent knows, or in its LAN pool if `is_local`.
pub(crate) async fn drive(
    agent: &RunningAgent,
    op: KeyOp,
    is_local: bool,
    token: &Secret,
) -> KeyringResult {
    let datacenters = agent.driver.with(|agent, _| agent.datacenters());
    let datacenters = if is_local { &datacenters[..1] } else { &datacenters };
    let has_wan = !is_local && agent.gossip.wan().is_some();
    let (mut operation, mut next) = KeyringOperation::begin(op, has_wan, datacenters);
    loop {
        let op = match next {
            Next::Run(op) => op,
            Next::Done(result) => return result,
        };
        let reports =
            join_all(operation.pools().iter().map(|pool| run_in(agent, pool, &op, token))).await;
        next = operation.on_reports(reports);
    }
}

async fn run_in(agent: &RunningAgent, pool: &Pool, op: &KeyOp, token: &Secret) -> PoolReport {
    match pool {
        Pool::Wan => match wan::pool(agent) {
            Ok(pool) => ask(&pool, op).await,
            Err(error) => failed(error.to_string()),
        },
        Pool::Lan(datacenter) if *datacenter == agent.config.datacenter => {
            ask(&agent.gossip.lan, op).await
        }
        Pool::Lan(datacenter) => {
            let report = relay::send(agent, datacenter, &Call::LanKeys(op.clone()), token).await;
            report.unwrap_or_else(|error| failed(error.to_string()))
        }
    }
}

fn failed(error: String) -> PoolReport {
    PoolReport { error: Some(error), ..PoolReport::default() }
}

/// Runs an operation in one pool of this agent.
pub(crate) async fn ask(pool: &GossipPool, op: &KeyOp) -> PoolReport {
    let request = match op.clone() {
        KeyOp::List => KeyRequest::List,
        KeyOp::Install(key) => KeyRequest::Install(key),
        KeyOp::Use(key) => KeyRequest::Use(key),
        KeyOp::Remove(key) => KeyRequest::Remove(key),
    };
    let (outcome, mut report) = (pool.keys(request).await, PoolReport::default());
    (report.nodes, report.error) =
        (outcome.report.nodes, outcome.error.map(|error| error.to_string()));
    (report.keys, report.primary_keys) = (outcome.report.keys, outcome.report.primary_keys);
    report.messages = outcome.report.messages;
    report
}
