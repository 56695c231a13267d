//! Clusters that mix this version with the previous release, whose binary `tests/e2e/previous-release` builds, and the data
//! directories of earlier releases.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{scope, sleep};
use std::time::Duration;

use nix::sys::signal::Signal;
use serde_json::{Value, json};
use uwasa_testkit::program::REQUIRE_PEER;
use uwasa_testkit::skip;
use uwasa_testkit::wait::wait_for;

use super::clients::addresses;
use super::keys::{End, ask, list_keys, wait_for_local_keys, write_with_retry};
use crate::support::agent::{Agent, call, copy_fixture, program};
use crate::support::cluster::Cluster;
use crate::support::fixtures::assert_acls_of_fixture;

const CLIENT: usize = 3;
/// The variable that names the binary of the previous release.
const PREVIOUS: &str = "UWASA_PREVIOUS_CONSUL";

/// Starts three servers and a client of the previous release. Returns `None` without its binary.
pub(super) fn old_cluster() -> Option<Cluster> {
    let Some(old) = std::env::var_os(PREVIOUS).map(PathBuf::from) else {
        skip(REQUIRE_PEER, &format!("{PREVIOUS} is not set: see tests/e2e/previous-release"));
        return None;
    };
    let mut cluster = Cluster::prepared(3, 1);
    cluster.agents.iter_mut().for_each(|agent| agent.program.clone_from(&old));
    cluster.start();
    cluster.settled();
    Some(cluster)
}

pub(super) fn restart(cluster: &mut Cluster, at: usize, program: &Path) {
    let agent = &mut cluster.agents[at];
    agent.stop(Signal::SIGKILL);
    agent.program = program.to_owned();
    agent.start();
    cluster.settled();
}

pub(super) fn make_leader(cluster: &Cluster, at: usize) {
    let id = cluster.agents[at].config["node_id"].as_str().unwrap();
    wait_for("it leads", || {
        let leader = cluster.leader();
        if leader != at {
            let target = format!("/v1/operator/raft/transfer-leader?id={id}");
            cluster.agents[leader].send("POST", &target, &Value::Null);
            sleep(Duration::from_millis(500));
        }
        (leader == at).then_some(())
    });
}

/// Every agent serves a write, a consistent read, DNS and a backup.
fn all_serve(cluster: &Cluster, round: &str) {
    for agent in &cluster.agents {
        let key = format!("probe/{round}/{}", agent.name());
        write_with_retry(agent, &key);
        assert!(list_keys(agent, &key).contains(&key));
        wait_for("DNS", || {
            addresses(agent, "consul.service.consul").filter(|found| found.len() == 3)
        });
        wait_for("a backup", || {
            ask(agent, "/v1/snapshot").body.starts_with(b"\x1f\x8b").then_some(())
        });
    }
}

/// The state check finds all servers equal, since both releases have the same protocol level.
fn check_states(leader: &Agent) {
    wait_for("the states are compared", || {
        let report = leader.send("POST", "/v1/operator/raft/verify", &Value::Null);
        let report = (report.status == 200).then(|| report.json())?;
        let servers = report["Servers"].as_array().unwrap();
        let count = |status: &str| servers.iter().filter(|it| it["Status"] == status).count();
        assert_eq!(count("diverged"), 0, "{report}");
        (count("unchecked") == 0).then_some(())
    });
}

fn write_until(is_over: &AtomicBool, ip: Ipv4Addr, acknowledged: &Mutex<BTreeSet<String>>) {
    for number in (0..).take_while(|_| !is_over.load(Ordering::Acquire)) {
        let key = format!("k/{ip}/{number}");
        let answer = call(ip, ("PUT", &format!("/v1/kv/{key}")), &[], Some(b"1"));
        if answer.is_ok_and(|answer| answer.json() == true) {
            acknowledged.lock().unwrap().insert(key);
        }
        sleep(Duration::from_millis(50));
    }
}

#[test]
fn a_rolling_upgrade_under_writes_loses_nothing_whichever_version_leads() {
    let Some(mut cluster) = old_cluster() else { return };
    let (is_over, acknowledged) = (&AtomicBool::new(false), &Mutex::default());
    let ips: Vec<Ipv4Addr> = cluster.agents.iter().map(|agent| agent.ip).collect();
    scope(|scope| {
        let _end = End(is_over);
        for ip in ips {
            scope.spawn(move || write_until(is_over, ip, acknowledged));
        }
        // The client is upgraded midway, so that each client version meets each leader version.
        for (at, leaders) in [(0, &[0, 2][..]), (CLIENT, &[2]), (1, &[1, 2]), (2, &[2])] {
            restart(&mut cluster, at, &program());
            for leader in leaders {
                make_leader(&cluster, *leader);
                all_serve(&cluster, &format!("{at}-{leader}"));
                if *leader == at {
                    check_states(&cluster.agents[at]);
                }
            }
        }
    });
    let (acknowledged, keys) =
        (acknowledged.lock().unwrap(), list_keys(&cluster.agents[CLIENT], "k/"));
    assert!(acknowledged.len() > 20);
    assert_eq!(acknowledged.difference(&keys).collect::<Vec<_>>(), Vec::<&String>::new());
    for server in &cluster.agents[..CLIENT] {
        wait_for_local_keys(server, "k/", &keys);
        assert_eq!(
            server.get("/v1/kv/k/?recurse&stale"),
            cluster.agents[CLIENT].get("/v1/kv/k/?recurse")
        );
    }
}

#[test]
fn three_servers_of_release_03299b4_open_with_their_acls() {
    open_three_servers("release-03299b4");
}

/// Their identities name other addresses and directories, so all three have moved.
#[test]
fn three_servers_of_release_e240127_open_with_their_acls() {
    open_three_servers("release-e240127");
}

#[test]
fn three_servers_of_release_b87b5c2_open_with_their_acls() {
    open_three_servers("release-b87b5c2");
}

#[test]
fn three_servers_of_release_0276b56_open_with_their_acls() {
    open_three_servers("release-0276b56");
}

#[test]
fn three_servers_of_release_ea5fd5c_open_with_their_acls() {
    open_three_servers("release-ea5fd5c");
}

#[test]
fn three_servers_of_release_7f95b1be_open_with_their_acls() {
    open_three_servers("release-7f95b1be");
}

#[test]
fn three_servers_of_release_56f68e91_open_with_their_acls() {
    open_three_servers("release-56f68e91");
}

#[test]
fn three_servers_of_release_227c8621_open_with_their_acls() {
    open_three_servers("release-227c8621");
}

fn open_three_servers(fixture: &str) {
    let mut cluster = Cluster::prepared(3, 0);
    for agent in &mut cluster.agents {
        agent.config["acl"] = json!({"enabled": true, "default_policy": "deny"});
        agent.token = "root";
        copy_fixture(format!("{fixture}/{}", agent.name()), &agent.dir.path().join("data"));
    }
    cluster.start();
    wait_for("a write", || {
        let answer = call(cluster.agents[0].ip, ("PUT", "/v1/kv/new?token=root"), &[], Some(b"1"));
        answer.ok().filter(|it| it.status == 200)
    });
    for agent in &cluster.agents {
        wait_for("it follows", || (agent.get("/v1/kv/new?raw&stale") == 1).then_some(()));
        assert_acls_of_fixture(agent);
    }
}

#[test]
fn the_first_format_of_the_conflict_marker_sets_the_log_aside_and_keeps_the_term() {
    let mut cluster = Cluster::prepared(3, 0);
    let agent = &mut cluster.agents[2];
    agent.config["acl"] = json!({"enabled": true});
    let data = agent.dir.path().join("data");
    copy_fixture("release-b87b5c2/srv-3", &data);
    copy_fixture("conflict", &data);
    agent.start();
    wait_for("the report", || agent.log().contains("Its log is set aside").then_some(()));
    assert!(data.join("conflict-1/server/log-00000000000000016488").exists());
    wait_for("Raft starts in the marker's term", || {
        (agent.try_get("/v1/agent/self")?["Stats"]["raft"]["term"] == "6").then_some(())
    });
}
