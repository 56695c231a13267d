//! Servers that accept connections but cannot answer: frozen, partitioned or empty ones.

use nix::sys::signal::Signal;
use serde_json::json;
use uwasa_testkit::wait::wait_for;

use super::clients::addresses;
use super::keys::{ask, list_keys, wait_for_local_keys, write_with_retry};
use crate::support::agent::call;
use crate::support::cluster::Cluster;
use crate::support::packet::{exchange, question};

const SERVERS: &str = "consul.service.consul";

#[test]
fn requests_do_not_hang_on_a_frozen_server() {
    let mut cluster = Cluster::prepared(3, 1);
    // Gossip does not notice the frozen server.
    cluster
        .agents
        .iter_mut()
        .for_each(|agent| agent.config["gossip_lan"] = json!({"suspicion_mult": 100}));
    cluster.start();
    cluster.settled();
    write_with_retry(&cluster.agents[3], "key");
    // DNS reads are stale, and a follower may lag.
    for agent in &cluster.agents {
        wait_for("all servers are in DNS", || {
            addresses(agent, SERVERS).is_some_and(|it| it.len() == 3)
        });
    }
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
fn a_server_without_state_fails_stale_reads_instead_of_returning_nothing() {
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
fn a_follower_that_restarts_alone_serves_the_last_write() {
    let mut cluster = Cluster::new(3, 0);
    let follower = cluster.followers()[0];
    write_with_retry(&cluster.agents[follower], "last");
    wait_for_local_keys(
        &cluster.agents[follower],
        "last",
        &list_keys(&cluster.agents[follower], "last"),
    );
    cluster.kill(&[(follower + 1) % 3, (follower + 2) % 3]);
    let agent = &mut cluster.agents[follower];
    wait_for("it is alone", || (agent.get("/v1/status/leader") == "").then_some(()));
    agent.stop(Signal::SIGKILL);
    agent.start();
    let first =
        wait_for("an answer", || call(agent.ip, ("GET", "/v1/kv/last?stale"), &[], None).ok());
    assert_eq!(first.status, 200);
}

#[test]
fn a_client_leaves_a_server_that_is_cut_off_from_the_leader() {
    super::lan::on_own_network(|lan| {
        let mut cluster = Cluster::prepared(3, 1);
        for (number, agent) in cluster.agents.iter_mut().enumerate() {
            let (ip, through) = lan.machine(number);
            agent.move_to(ip);
            agent.prefix = through;
        }
        cluster.set_retry_join(3);
        cluster.start();
        cluster.settled();
        // Each server is cut off in turn, so the client's server is among them.
        for cut in 0..3 {
            let pairs =
                [(cut + 1) % 3, (cut + 2) % 3].map(|other| [(cut, other), (other, cut)]).concat();
            pairs.iter().for_each(|(from, to)| lan.cut(*from, *to));
            let key = format!("cut-{cut}");
            write_with_retry(&cluster.agents[(cut + 1) % 3], &format!("{key}/majority"));
            write_with_retry(&cluster.agents[3], &format!("{key}/client"));
            wait_for_local_keys(&cluster.agents[3], &key, &list_keys(&cluster.agents[3], &key));
            pairs.iter().for_each(|(from, to)| lan.heal(*from, *to));
        }
    });
}

#[test]
fn an_agent_that_has_left_ends_although_its_caller_hung_up() {
    use std::io::Write as _;
    let mut cluster = Cluster::new(1, 1);
    let mut caller = std::net::TcpStream::connect((cluster.agents[1].ip, 8500)).unwrap();
    caller.write_all(b"PUT /v1/agent/leave HTTP/1.1\r\nHost: a\r\n\r\n").unwrap();
    drop(caller);
    assert!(cluster.agents[1].end().success());
}
