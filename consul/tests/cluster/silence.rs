//! Servers that take connections and have nothing to say: frozen ones, and new ones.

use nix::sys::signal::Signal;
use serde_json::json;

use crate::agent::{call, wait_for};
use crate::clients::addresses;
use crate::group::Cluster;
use crate::keys::{ask, has_itself, kept, write_soon};
use crate::packet::{exchange, question};

const SERVERS: &str = "consul.service.consul";

#[test]
fn nobody_waits_for_a_frozen_server() {
    let mut cluster = Cluster::prepared(3, 1);
    // Gossip does not help.
    cluster
        .agents
        .iter_mut()
        .for_each(|agent| agent.config["gossip_lan"] = json!({"suspicion_mult": 100}));
    cluster.start();
    cluster.settled();
    write_soon(&cluster.agents[3], "key");
    for frozen in 0..3 {
        cluster.leader();
        cluster.agents[frozen].signal(Signal::SIGSTOP);
        assert_eq!(addresses(&cluster.agents[3], SERVERS).map(|found| found.len()), Some(3));
        for asked in [(frozen + 1) % 3, 3] {
            assert_eq!(ask(&cluster.agents[asked], "/v1/kv/key?raw").text(), "key");
        }
        cluster.agents[frozen].signal(Signal::SIGCONT);
    }
}

#[test]
fn a_server_without_tables_does_not_say_that_there_is_nothing() {
    let mut cluster = Cluster::prepared(3, 1);
    for at in [0, 3] {
        let agent = &mut cluster.agents[at];
        agent.config["performance"]["rpc_hold_timeout"] = json!("200ms");
        agent.start();
        wait_for("a server answers", || (agent.get("/v1/status/leader") == "").then_some(()));
        assert_eq!(ask(agent, "/v1/health/service/web?stale").status, 500);
        let answer = exchange(agent.ip, &question(SERVERS, 1), false).unwrap();
        assert_eq!(answer[3] & 0xf, 2, "SERVFAIL");
    }
}

#[test]
fn a_follower_that_begins_again_alone_shows_the_last_write() {
    let mut cluster = Cluster::new(3, 0);
    let follower = cluster.followers()[0];
    write_soon(&cluster.agents[follower], "last");
    has_itself(&cluster.agents[follower], "last", &kept(&cluster.agents[follower], "last"));
    cluster.kill(&[(follower + 1) % 3, (follower + 2) % 3]);
    let agent = &mut cluster.agents[follower];
    wait_for("it is alone", || (agent.get("/v1/status/leader") == "").then_some(()));
    agent.stop(Signal::SIGKILL);
    agent.start();
    let first =
        wait_for("an answer", || call(agent.ip, ("GET", "/v1/kv/last?stale"), &[], None).ok());
    assert_eq!(first.status, 200);
}
