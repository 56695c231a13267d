//! Joining and leaving the WAN pool, and the certificates of other datacenters.

use nix::sys::signal::Signal;
use serde_json::{Value, json};
use uwasa_testkit::wait::wait_for;

use super::super::logs;
use super::{federate, get, prepared, reach_each_other, reaches, run, said};
use crate::support::agent::Agent;
use crate::support::authority::Authority;
use crate::support::cluster::Cluster;

fn lists(agent: &Agent, datacenters: &[&str]) {
    wait_for(&format!("{} lists {datacenters:?}", agent.ip), || {
        let areas = agent.get("/v1/coordinate/datacenters").as_array()?.len();
        (agent.get("/v1/catalog/datacenters") == json!(datacenters) && areas == datacenters.len())
            .then_some(())
    });
}

fn restart(cluster: &mut Cluster) {
    cluster.kill(&Vec::from_iter(0..cluster.agents.len()));
    cluster.start();
    cluster.settled();
}

#[test]
fn a_join_with_the_wrong_pool_fails_and_merges_nothing() {
    let mut all = [prepared("dc1", 1, 1, &json!({})), prepared("dc2", 1, 0, &json!({}))];
    all.iter_mut().for_each(Cluster::start);
    all.iter().for_each(Cluster::settled);
    let (server, client, other) = (&all[0].agents[0], &all[0].agents[1], &all[1].agents[0]);
    for (asked, target, error) in [
        (server, format!("{}", other.ip), "Member 'srv-1' part of wrong datacenter 'dc2'"),
        (client, format!("{}:8302", server.ip), "Member 'srv-1.dc1' is in the WAN pool"),
        (server, format!("{}:8301?wan=1", other.ip), "Member 'srv-1' is not a server"),
        (client, format!("{}?wan=1", other.ip), "Must be a server to join WAN cluster"),
    ] {
        let (status, text) = said(&asked.put(&format!("/v1/agent/join/{target}"), &Value::Null));
        assert!(status == 500 && text.contains(error), "{target}: {text}");
    }
    let members = |agent: &Agent, pool: &str| {
        agent.get(&format!("/v1/agent/members{pool}")).as_array().unwrap().len()
    };
    assert_eq!(
        [
            members(server, ""),
            members(other, ""),
            members(server, "?wan=1"),
            members(other, "?wan=1")
        ],
        [2, 1, 1, 1]
    );
}

#[test]
fn retry_join_wan_waits_for_the_other_datacenter() {
    let mut dc2 = prepared("dc2", 1, 0, &json!({}));
    let config = json!({"retry_join_wan": [dc2.agents[0].ip], "retry_interval_wan": "1s"});
    let mut dc1 = prepared("dc1", 2, 0, &config);
    dc1.start();
    // Its own servers meet in the WAN pool first, which must not end the attempts.
    wait_for("both are in the pool", || {
        dc1.agents[0].get("/v1/agent/members?wan=1").get(1).map(drop)
    });
    dc2.start();
    reach_each_other(&[&dc1, &dc2]);
}

#[test]
fn a_dead_datacenter_that_is_forced_out_stays_out_after_a_restart() {
    let quick = json!({"gossip_wan": {"probe_interval": "500ms", "probe_timeout": "250ms", "suspicion_mult": 2}});
    let [mut dc1, mut dc2] =
        federate([prepared("dc1", 1, 1, &quick), prepared("dc2", 1, 0, &quick)]);
    dc2.agents[0].stop(Signal::SIGKILL);
    logs(&dc1.agents[0], &["EventMemberFailed", "srv-1.dc2"]);
    lists(&dc1.agents[1], &["dc1", "dc2"]);
    let unreachable = (500, "Remote DC has no server currently reachable".to_owned());
    assert_eq!(said(&get(&dc1.agents[1], "/v1/kv/key?dc=dc2")), unreachable);
    run(&dc1.agents[0], &["force-leave", "srv-1.dc2"]);
    dc1.agents.iter().for_each(|agent| lists(agent, &["dc1"]));
    run(&dc1.agents[0], &["force-leave", "-wan", "-prune", "srv-1.dc2"]);
    restart(&mut dc1);
    dc1.agents.iter().for_each(|agent| lists(agent, &["dc1"]));
    assert!(!run(&dc1.agents[0], &["members", "-wan"]).contains("dc2"));
}

#[test]
fn a_datacenter_leaves_while_it_runs_and_stays_out_after_restarts() {
    let [mut dc1, mut dc2] =
        federate([prepared("dc1", 1, 0, &json!({})), prepared("dc2", 2, 0, &json!({}))]);
    dc2.agents.iter().for_each(|server| _ = run(server, &["leave", "-wan"]));
    for _ in 0..2 {
        lists(&dc1.agents[0], &["dc1"]);
        dc2.agents.iter().for_each(|server| lists(server, &["dc2"]));
        dc2.agents[0].write("/v1/kv/key", "it works on");
        assert_eq!(
            said(&get(&dc1.agents[0], "/v1/kv/key?dc=dc2")),
            (500, "No path to datacenter".to_owned())
        );
        [&mut dc1, &mut dc2].into_iter().for_each(restart);
    }
    run(&dc2.agents[0], &["leave", "-wan"]);
    run(&dc2.agents[0], &["join", "-wan", &dc1.agents[0].ip.to_string()]);
    reach_each_other(&[&dc1, &dc2]);
}

#[test]
fn a_server_must_have_the_certificate_of_the_datacenter_that_is_called() {
    let authority = Authority::new("ours");
    let config =
        json!({"verify_incoming": true, "verify_outgoing": true, "verify_server_hostname": true});
    let mut all = ["dc1", "dc2"].map(|name| prepared(name, 1, 0, &config));
    authority.certify(&mut all[0].agents[0], "server.dc1.consul");
    authority.certify(&mut all[1].agents[0], "server.dc2.consul");
    let [dc1, mut dc2] = federate(all);
    dc2.agents[0].stop(Signal::SIGKILL);
    authority.certify(&mut dc2.agents[0], "server.dc1.consul");
    dc2.start();
    logs(&dc1.agents[0], &["there is no way to the server", "server.dc2.consul"]);
    assert_eq!(get(&dc1.agents[0], "/v1/catalog/nodes?dc=dc2").status, 500);
    authority.certify(&mut dc2.agents[0], "server.dc2.consul");
    run(&dc2.agents[0], &["reload"]);
    reaches(&dc1.agents[0], "dc2");
}
