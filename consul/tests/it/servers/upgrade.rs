//! Clusters that mix this version with earlier releases, whose binaries `e2e/previous-release` builds.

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

use super::acl::{self, Token};
use super::clients::addresses;
use super::keys::{End, ask, list_keys, some_keys, wait_for_local_keys, write_with_retry};
use super::logs;
use crate::support::agent::{Agent, call, copy_fixture, program};
use crate::support::cluster::Cluster;
use crate::support::fixtures::assert_acls_of_fixture;

const CLIENT: usize = 3;
/// The variables that name the binaries of the previous release, and of the first one with several servers. That one has no
/// typed requests, restore steps or ACLs.
pub(super) const PREVIOUS: &str = "UWASA_PREVIOUS_CONSUL";
pub(super) const OLDEST: &str = "UWASA_OLDEST_CONSUL";
/// The last release without mesh fields.
const OLDER: &str = "UWASA_OLDER_CONSUL";

/// Starts three servers and a client of a release, and returns them with its binary. Returns `None` without that binary.
pub(super) fn old_cluster(release: &str, adjust: fn(&mut Agent)) -> Option<(Cluster, PathBuf)> {
    let Some(old) = std::env::var_os(release).map(PathBuf::from) else {
        skip(REQUIRE_PEER, &format!("{release} is not set: see e2e/previous-release"));
        return None;
    };
    let mut cluster = Cluster::prepared(3, 1);
    cluster.agents.iter_mut().for_each(|agent| agent.program.clone_from(&old));
    cluster.agents.iter_mut().for_each(adjust);
    cluster.start();
    cluster.settled();
    Some((cluster, old))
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

/// The state check finds the servers of the leader's protocol level equal, and does not judge the others.
fn check_states(leader: &Agent, of_its_level: usize) {
    wait_for("the states are compared", || {
        let report = leader.send("POST", "/v1/operator/raft/verify", &Value::Null);
        let report = (report.status == 200).then(|| report.json())?;
        let servers = report["Servers"].as_array().unwrap();
        let count = |status: &str| servers.iter().filter(|it| it["Status"] == status).count();
        assert_eq!(count("diverged"), 0, "{report}");
        (count("unchecked") == 3 - of_its_level).then_some(())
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
    upgrade_under_writes(PREVIOUS);
}

#[test]
fn a_rolling_upgrade_may_skip_a_release() {
    upgrade_under_writes(OLDEST);
}

fn upgrade_under_writes(release: &str) {
    let Some((mut cluster, _)) = old_cluster(release, |_| {}) else { return };
    // The last release has today's protocol level.
    let has_same_level = ask(&cluster.agents[0], "/v1/agent/version").text().contains("0.1.7");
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
                    check_states(&cluster.agents[at], if has_same_level { 3 } else { at + 1 });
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
fn tokens_hold_through_an_upgrade_and_mesh_fields_wait_for_the_last_server() {
    let Some((mut cluster, _)) = old_cluster(OLDER, acl::enable) else { return };
    let token = Token::new(&cluster.agents[0], "app", r#"key "a" { policy = "read" }"#);
    let upgrade = |cluster: &mut Cluster, at| {
        restart(cluster, at, &program());
        for agent in &cluster.agents {
            let statuses = || ["/v1/kv/a", "/v1/kv/b"].map(|it| token.get(agent, it).status);
            wait_for("the token has its rights", || (statuses() == [404, 403]).then_some(()));
        }
    };
    [CLIENT, 0, 1].into_iter().for_each(|at| upgrade(&mut cluster, at));
    let row = |cluster: &Cluster, name: &str| {
        cluster.agents[0].get(&format!("/v1/health/service/{name}")).get(0).cloned()
    };
    let outside =
        json!({"Node": "x", "Address": "a", "Service": {"Service": "x", "Kind": "mesh-gateway"}});
    for (leader, at, name) in [(0, CLIENT, "a"), (2, 1, "b")] {
        make_leader(&cluster, leader);
        assert_ne!(cluster.agents[at].put("/v1/catalog/register", &outside).status, 200);
        let check = json!({"TCP": "127.0.0.1:9", "Interval": "1h"});
        let service = json!({"Name": name, "Kind": "mesh-gateway", "Check": check});
        acl::ok(&cluster.agents[at].put("/v1/agent/service/register", &service));
        let row = wait_for("the service is synced", || row(&cluster, name));
        assert_eq!(
            (&row["Service"]["Kind"], &row["Checks"][1]["Interval"]),
            (&Value::Null, &json!("1h0m0s"))
        );
    }
    upgrade(&mut cluster, 2);
    wait_for("the catalog takes a kind", || {
        (cluster.agents[0].put("/v1/catalog/register", &outside).status == 200).then_some(())
    });
    // A start stands in for the next full sync.
    restart(&mut cluster, CLIENT, &program());
    wait_for("its kind is synced", || {
        row(&cluster, "a").filter(|it| it["Service"]["Kind"] == "mesh-gateway")
    });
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
fn checks_are_synced_without_their_timing_until_a_server_knows_it() {
    let Some((mut cluster, _)) = old_cluster(OLDEST, |_| {}) else { return };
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
fn a_restore_leaves_no_server_without_restore_steps_with_another_state() {
    let Some((mut cluster, old)) = old_cluster(OLDEST, |_| {}) else { return };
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
