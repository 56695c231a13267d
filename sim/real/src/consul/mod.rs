//! Drives an agent that has Consul's API, and runs the scenario's applications beside it.

mod http;
mod instances;
mod keys;
mod lock;
mod lookup;
mod repair;
mod service;

use std::net::SocketAddr;
use std::rc::Rc;

use bytes::Bytes;
use uwasa_core::time::{MILLISECOND, SECOND};
use uwasa_sim_engine::fact::ServerFact;
use uwasa_sim_scenario::{Nanos, NodeIndex, Verb};

use crate::cluster::{Cluster, sleep};
use crate::error::Error;
use http::Api;
pub(crate) use repair::recover;
pub(crate) use service::report_instances;

const LEADER_POLL: Nanos = 50 * MILLISECOND;
/// For a join or a leave.
const COMMAND_TIMEOUT: Nanos = 60 * SECOND;

/// Returns whether an agent that has just started answers. A server is then asked again and again whether it leads.
pub(crate) async fn attach(cluster: &Rc<Cluster>, host: NodeIndex) -> bool {
    let mut api = Api::new(cluster, host);
    let answers = api.call("GET", "/v1/agent/members", Bytes::new(), SECOND).await.is_ok();
    if answers && host < cluster.servers().count {
        cluster.host(host).agent_tasks.spawn_local(follow_leadership(api));
    }
    answers
}

/// The API shows no Raft term, so each server that begins to name itself gets the next number.
async fn follow_leadership(mut api: Api) {
    let (cluster, host, mut has_led) = (Rc::clone(&api.cluster), api.host, false);
    let own = format!("{}:8300", cluster.addr(host).ip());
    loop {
        let leads = api.get("/v1/status/leader", SECOND).await.is_ok_and(|it| it == own.as_str());
        match (std::mem::replace(&mut has_led, leads), leads) {
            (false, true) => {
                let term = cluster.leader.get().1 + 1;
                cluster.leader.set((Some(host), term));
                cluster.emit(host, ServerFact::Leads { term });
            }
            (true, false) => cluster.emit(host, ServerFact::Follows),
            _ => {}
        }
        sleep(LEADER_POLL).await;
    }
}

/// Starts the services and clients of a host that has booted.
pub(crate) fn start_applications(cluster: &Rc<Cluster>, host: NodeIndex) -> Result<(), Error> {
    let (servers, mut numbers) = (cluster.servers(), 0..);
    let listener =
        service::listen(cluster, host).map_err(Error::system("listen for health checks"))?;
    let tasks = &mut cluster.host(host).machine_tasks;
    tasks.spawn_local(service::serve(Rc::clone(cluster), host, listener));
    for group in &servers.clients {
        for (_, client) in group.on.iter().zip(&mut numbers).filter(|it| *it.0 == host) {
            let (api, group) = (Api::new(cluster, host), group.clone());
            match group.verb {
                Verb::Lock { ttl, hold } => {
                    tasks.spawn_local(lock::run(api, client, group, ttl, hold))
                }
                Verb::Put | Verb::Swap | Verb::Read { .. } => {
                    tasks.spawn_local(keys::run(api, client, group))
                }
            };
        }
    }
    for group in &servers.lookups {
        for (_, client) in group.on.iter().zip(&mut numbers).filter(|it| *it.0 == host) {
            tasks.spawn_local(lookup::run(Api::new(cluster, host), client, group.clone()));
        }
    }
    Ok(())
}

/// What a warm cluster still lacks, apart from gossip.
pub(crate) async fn obstacle(cluster: &Rc<Cluster>, present: &[NodeIndex]) -> Option<String> {
    let length = |answer: Result<serde_json::Value, _>| {
        answer.map_or(0, |it| it.as_array().map_or(0, Vec::len))
    };
    for &host in present {
        if length(Api::new(cluster, host).get("/v1/catalog/nodes", SECOND).await) < present.len() {
            return Some(format!("{} gets no catalog with all nodes", cluster.name(host)));
        }
    }
    let (servers, mut api) = (cluster.servers(), Api::new(cluster, *present.first()?));
    if length(api.get("/v1/status/peers", SECOND).await)
        < present.iter().filter(|it| **it < servers.count).count()
    {
        return Some("not all servers are voters".into());
    }
    for service in &servers.services {
        let instances = service.on.iter().filter(|it| present.contains(it)).count();
        if length(api.get(&lookup::health_target(&service.name), SECOND).await) < instances {
            return Some(format!("not all instances of {} pass their checks", service.name));
        }
    }
    None
}

/// Returns whether a seed has answered.
pub(crate) async fn join(cluster: &Rc<Cluster>, host: NodeIndex, seeds: &[SocketAddr]) -> bool {
    let (mut api, mut is_answered) = (Api::new(cluster, host), false);
    for seed in seeds {
        let response =
            api.call("PUT", &format!("/v1/agent/join/{seed}"), Bytes::new(), COMMAND_TIMEOUT).await;
        is_answered |= response.is_ok_and(|it| it.status.is_success());
    }
    is_answered
}

pub(crate) async fn leave(cluster: &Rc<Cluster>, host: NodeIndex) {
    let response =
        Api::new(cluster, host).call("PUT", "/v1/agent/leave", Bytes::new(), COMMAND_TIMEOUT).await;
    // It may exit before it answers.
    if let Some(response) = response.ok().filter(|it| !it.status.is_success()) {
        cluster.note(host, &format!("refused to leave: {}", response.status));
    }
}
