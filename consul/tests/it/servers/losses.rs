//! Servers fail: acknowledged writes survive, and requests that need a quorum fail without one.

use std::collections::BTreeSet;
use std::thread::scope;

use nix::sys::signal::Signal;
use serde_json::json;
use uwasa_testkit::wait::wait_for;

use super::keys::{ask, list_keys, wait_for_local_keys, write_while, write_with_retry};
use crate::support::agent::{Agent, call};
use crate::support::cluster::Cluster;

/// More writes than can be in flight when a server dies.
const ENOUGH: usize = 50;

/// Kills servers during writes through all agents, and checks that the acknowledged writes survive.
fn kill_under_writes(cluster: &mut Cluster, prefix: &str, killed: &[usize], has_quorum: bool) {
    let through: Vec<&Agent> = cluster.agents.iter().collect();
    let acknowledged = write_while(prefix, &through, |progress| {
        progress(ENOUGH);
        killed.iter().for_each(|at| through[*at].signal(Signal::SIGKILL));
        if has_quorum {
            progress(ENOUGH);
        }
    });
    killed.iter().for_each(|at| _ = cluster.agents[*at].end());
    if !has_quorum {
        cluster.start();
    }
    let found = list_keys(cluster.running().next().expect("somebody is left"), prefix);
    let lost: Vec<_> = acknowledged.difference(&found).collect();
    assert!(lost.is_empty(), "{prefix}: acknowledged and lost: {lost:?}");
    cluster.start();
    killed.iter().for_each(|at| wait_for_local_keys(&cluster.agents[*at], prefix, &found));
    cluster.settled();
}

#[test]
fn writes_outlive_the_leader_and_none_that_was_acknowledged_is_lost() {
    let mut cluster = Cluster::new(3, 1);
    for round in 0..3 {
        let leader = cluster.leader();
        kill_under_writes(&mut cluster, &format!("round{round}/"), &[leader], true);
    }
}

#[test]
fn three_servers_that_die_at_once_come_back_with_everything() {
    let mut cluster = Cluster::new(3, 1);
    for round in 0..3 {
        kill_under_writes(&mut cluster, &format!("round{round}/"), &[0, 1, 2], false);
    }
}

/// Requests that must fail while there is no leader.
const REFUSED: [(&str, &str, &str); 6] = [
    ("PUT", "/v1/kv/refused", "1"),
    ("DELETE", "/v1/kv/kept", ""),
    ("PUT", "/v1/txn", r#"[{"KV": {"Verb": "set", "Key": "refused", "Value": ""}}]"#),
    ("PUT", "/v1/session/create", "{}"),
    ("GET", "/v1/kv/kept", ""),
    ("GET", "/v1/kv/kept?consistent", ""),
];

/// Checks that an agent without a leader refuses writes and default reads, but serves stale reads.
fn without_a_leader(agent: &Agent) {
    // Each request waits for `rpc_hold_timeout`.
    scope(|scope| {
        for (method, target, body) in REFUSED {
            scope.spawn(move || {
                let answer = call(agent.ip, (method, target), &[], Some(body.as_bytes()));
                let answer = answer.expect("a response");
                assert_eq!(
                    (answer.status, answer.text().trim()),
                    (500, "No cluster leader"),
                    "{target}"
                );
            });
        }
    });
    let stale = ask(agent, "/v1/kv/kept?stale");
    assert_eq!((stale.status, &stale.json()[0]["Key"]), (200, &json!("kept")));
    assert_eq!(stale.header("X-Consul-Knownleader"), Some("false"));
}

#[test]
fn without_a_quorum_requests_fail_and_failed_writes_never_apply() {
    let mut cluster = Cluster::new(3, 0);
    write_with_retry(&cluster.agents[0], "kept");
    for leader_stays in [false, true] {
        let (leader, followers) = (cluster.leader(), cluster.followers());
        let (gone, stays) = if leader_stays {
            (followers, leader)
        } else {
            (vec![leader, followers[0]], followers[1])
        };
        wait_for_local_keys(&cluster.agents[stays], "kept", &BTreeSet::from(["kept".to_owned()]));
        cluster.kill(&gone);
        let survivor = &cluster.agents[stays];
        wait_for("it knows that nobody leads", || {
            (ask(survivor, "/v1/status/leader").json() == "").then_some(())
        });
        without_a_leader(survivor);
        cluster.start();
        for agent in &cluster.agents {
            write_with_retry(agent, &format!("again/{}", agent.name()));
            assert_eq!(ask(agent, "/v1/kv/refused?consistent").status, 404);
            assert_eq!(ask(agent, "/v1/kv/kept?consistent").status, 200);
        }
    }
}
