//! Clusters that mix this version with the previous release, whose binary `UWASA_PREVIOUS_CONSUL` names.
//! `consul/tests/previous-release` builds it.

use std::collections::BTreeSet;
use std::io::{self, Write as _};
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{scope, sleep};
use std::time::Duration;

use nix::sys::signal::Signal;
use serde_json::{Value, json};

use super::clients::addresses;
use super::keys::{End, ask, list_keys, some_keys, wait_for_local_keys, write_with_retry};
use super::logs;
use crate::support::agent::{call, program, wait_for};
use crate::support::cluster::Cluster;

const CLIENT: usize = 3;

/// Starts three servers and a client of the previous release, and returns them with its binary. Returns `None` without that
/// binary.
pub(super) fn old_cluster() -> Option<(Cluster, PathBuf)> {
    let Some(old) = std::env::var_os("UWASA_PREVIOUS_CONSUL").map(PathBuf::from) else {
        let why = "UWASA_PREVIOUS_CONSUL is not set to what consul/tests/previous-release prints";
        assert!(
            std::env::var_os("UWASA_REQUIRE_PEER").is_none(),
            "UWASA_REQUIRE_PEER=1, but {why}"
        );
        let _ = writeln!(io::stderr(), "skipped: {why}");
        return None;
    };
    let mut cluster = Cluster::prepared(3, 1);
    cluster.agents.iter_mut().for_each(|agent| agent.program.clone_from(&old));
    cluster.start();
    cluster.settled();
    Some((cluster, old))
}

fn restart(cluster: &mut Cluster, at: usize, program: &Path) {
    let agent = &mut cluster.agents[at];
    agent.stop(Signal::SIGKILL);
    agent.program = program.to_owned();
    agent.start();
    cluster.settled();
}

fn make_leader(cluster: &Cluster, at: usize) {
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
    let Some((mut cluster, _)) = old_cluster() else { return };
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
fn checks_are_synced_without_their_timing_until_a_server_knows_it() {
    let Some((mut cluster, _)) = old_cluster() else { return };
    restart(&mut cluster, CLIENT, &program());
    let check = json!({"TCP": "127.0.0.1:9", "Interval": "1h", "Timeout": "2s"});
    let service = json!({"Name": "web", "Check": check});
    assert_eq!(cluster.agents[CLIENT].put("/v1/agent/service/register", &service).status, 200);
    let row = |cluster: &Cluster| cluster.agents[0].get("/v1/health/checks/web")[0].clone();
    wait_for("the check is synced", || (row(&cluster)["Type"] == "tcp").then_some(()));
    assert_eq!(row(&cluster)["Interval"], Value::Null);

    (0..=CLIENT).for_each(|at| restart(&mut cluster, at, &program()));
    wait_for("its timing is synced", || (row(&cluster)["Interval"] == "1h0m0s").then_some(()));
    let row = row(&cluster);
    assert_eq!((&row["Timeout"], &row["Definition"]), (&json!("2s"), &json!({})));
}

#[test]
fn a_restore_leaves_no_server_of_the_previous_release_with_another_state() {
    let Some((mut cluster, old)) = old_cluster() else { return };
    let keys = some_keys(&cluster.agents[0], "k/");
    let backup = ask(&cluster.agents[0], "/v1/snapshot").body;
    let restore = |cluster: &Cluster, through: usize| {
        write_with_retry(&cluster.agents[through], "k/later");
        wait_for("a restore", || {
            let answer =
                call(cluster.agents[through].ip, ("PUT", "/v1/snapshot"), &[], Some(&backup));
            answer.ok().filter(|answer| answer.status == 200)
        });
        cluster.running().for_each(|agent| wait_for_local_keys(agent, "k/", &keys));
    };
    for at in [0, 1] {
        restart(&mut cluster, at, &program());
    }
    for (leader, through) in [(0, 1), (0, CLIENT), (2, 1)] {
        make_leader(&cluster, leader);
        restore(&cluster, through);
    }
    // The running servers do not know that the stopped one is old, so they restore in steps.
    cluster.kill(&[0, 1, 2]);
    for at in [0, 1] {
        cluster.agents[at].start();
    }
    restore(&cluster, 0);
    write_with_retry(&cluster.agents[0], "after");
    assert_eq!(cluster.agents[2].program, old);
    cluster.agents[2].start();
    logs(&cluster.agents[0], &["srv-3", "upgrade it"]);
    assert_eq!(cluster.agents[2].get("/v1/kv/after?keys&stale"), Value::Null);
    restart(&mut cluster, 2, &program());
    wait_for("it follows", || {
        (cluster.agents[2].get("/v1/kv/after?keys&stale") == json!(["after"])).then_some(())
    });
    wait_for_local_keys(&cluster.agents[2], "k/", &keys);
}
