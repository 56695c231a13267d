//! Federations of datacenters. What depends on exact times is tested in the simulator.

mod acl;
mod cuts;
mod frames;
mod pools;
mod queries;
mod requests;

use serde_json::{Value, json};
use uwasa_testkit::wait::wait_for;

use super::run;
use crate::support::agent::{Agent, Response, call};
use crate::support::cluster::Cluster;
use crate::support::packet::{decode, exchange, question};

const A: u16 = 1;
const SRV: u16 = 33;

/// A datacenter that has not started. All have the same node names.
fn prepared(name: &str, servers: usize, clients: usize, config: &Value) -> Cluster {
    let mut cluster = Cluster::prepared(servers, clients);
    for agent in &mut cluster.agents {
        agent.config["datacenter"] = json!(name);
        config
            .as_object()
            .into_iter()
            .flatten()
            .for_each(|(key, value)| agent.config[key] = value.clone());
    }
    cluster
}

/// Starts the datacenters, joins one server of each with the first, and waits until every agent reaches all of them.
fn federate<const N: usize>(mut all: [Cluster; N]) -> [Cluster; N] {
    all.iter_mut().for_each(Cluster::start);
    all.iter().for_each(Cluster::settled);
    for other in &all[1..] {
        run(&other.agents[0], &["join", "-wan", &all[0].agents[0].ip.to_string()]);
    }
    reach_each_other(&all.each_ref());
    all
}

fn reach_each_other(all: &[&Cluster]) {
    for asked in all.iter().flat_map(|cluster| cluster.running()) {
        all.iter().for_each(|target| {
            reaches(asked, target.agents[0].config["datacenter"].as_str().unwrap())
        });
    }
}

fn reaches(asked: &Agent, datacenter: &str) {
    wait_for(&format!("{} at {} reaches {datacenter}", asked.name(), asked.ip), || {
        (asked.get(&format!("/v1/catalog/nodes?dc={datacenter}"))[0]["Datacenter"] == datacenter)
            .then_some(())
    });
}

fn get(agent: &Agent, target: &str) -> Response {
    call(agent.ip, ("GET", target), &[], None).expect("a response")
}

/// The status and the body.
fn said(response: &Response) -> (u16, String) {
    (response.status, response.text())
}

/// The response code, followed by the data of the answer records.
pub(super) fn dig(agent: &Agent, name: &str, kind: u16) -> String {
    let answer = decode(&exchange(agent.ip, &question(name, kind), false).expect("an answer"));
    let records = answer["answer"].as_array().unwrap().iter().map(|record| &record["data"]);
    [&answer["rcode"]]
        .into_iter()
        .chain(records)
        .map(|text| text.as_str().unwrap())
        .collect::<Vec<_>>()
        .join(" ")
}

/// Registers an instance on a node of its own, whose address is `address`.
fn register(agent: &Agent, service: &str, address: &str) {
    let body =
        json!({"Node": service, "Address": address, "Service": {"Service": service, "Port": 80}});
    assert_eq!(said(&agent.put("/v1/catalog/register", &body)).0, 200);
}

/// Creates a prepared query with the name of its service.
fn prepare(agent: &Agent, service: &str, failover: &Value) {
    let body = json!({"Name": service, "Service": {"Service": service, "Failover": failover}});
    assert_eq!(said(&agent.send("POST", "/v1/query", &body)).0, 200);
}
