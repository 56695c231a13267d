//! A state at or above its memory limit.

use serde_json::json;
use uwasa_testkit::wait::wait_for;

use super::{logs, run};
use crate::support::agent::Agent;
use crate::support::cluster::Cluster;

/// The prefix of an agent with little memory. The stack of each thread counts toward that limit, so the number of threads is fixed.
fn with_448_mebibytes() -> Vec<String> {
    let limited = "ulimit -d 458752 && TOKIO_WORKER_THREADS=2 exec \"$@\"";
    ["sh", "-c", limited, "sh"].map(str::to_owned).into()
}

#[cfg(target_env = "gnu")]
fn anonymous_mebibytes(agent: &Agent) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{}/status", agent.id())).unwrap();
    let line = status.lines().find_map(|line| line.strip_prefix("RssAnon:")).unwrap();
    line.trim_end_matches("kB").trim().parse::<u64>().unwrap() >> 10
}

fn takes_locks_but_no_data(server: &Agent) {
    assert!(server.put("/v1/kv/new", &json!(1)).text().contains("limits.memory_mb"));
    let session = server.put("/v1/session/create", &json!({}));
    assert_eq!(session.status, 200, "{}", session.text());
    let target = format!("/v1/kv/lock?acquire={}", session.json()["ID"].as_str().expect("an id"));
    assert_eq!(server.put(&target, &json!(1)).json(), true);
}

#[test]
fn a_state_that_starts_or_is_restored_above_the_limit_keeps_the_reserve_for_locks() {
    let mut cluster = Cluster::new(1, 0);
    cluster.agents[0].write("/v1/kv/a", &"x".repeat(300_000));
    run(&cluster.agents[0], &["snapshot", "save", "backup"]);
    cluster.kill(&[0]);
    let server = &mut cluster.agents[0];
    server.config["limits"]["memory_mb"] = json!(1);
    takes_locks_but_no_data(server.start().ready());
    run(server, &["kv", "delete", "-recurse", ""]);
    server.write("/v1/kv/b", "1");
    run(server, &["snapshot", "restore", "backup"]);
    assert_eq!(server.put("/v1/kv/new", &json!(1)).status, 500);
    assert_eq!(server.put("/v1/session/create", &json!({})).status, 200);
}

#[test]
fn a_member_that_finds_no_room_does_not_stop_the_reconciliation_of_others() {
    let mut cluster = Cluster::prepared(1, 2);
    let [server, refused, leaving] = &mut cluster.agents[..] else { unreachable!() };
    server.config["limits"]["memory_mb"] = json!(1);
    server.start().ready();
    let is_listed = |name: &str| server.get("/v1/catalog/nodes").to_string().contains(name);
    leaving.start();
    wait_for("it is registered", || is_listed(leaving.name()).then_some(()));
    // The output of a check may use the last reserve.
    let grow = |bytes: usize| {
        let check = json!({"Name": "c", "Output": "x".repeat(bytes)});
        let node = json!({"Node": "outside", "Address": "a", "Check": check});
        server.put("/v1/catalog/register", &node).status == 200
    };
    assert!(grow(0));
    let step =
        |bytes: usize, bit: u32| Some(bytes | (1 << bit)).filter(|it| grow(*it)).unwrap_or(bytes);
    assert!((0..18).rev().fold(0, step) > 100_000);
    refused.start();
    logs(server, &["lags behind the members", "memory limit"]);
    run(leaving, &["leave"]);
    wait_for("it is deregistered", || (!is_listed(leaving.name())).then_some(()));
}

#[test]
fn a_response_that_does_not_fit_into_the_memory_is_refused_and_ends_no_server() {
    let mut cluster = Cluster::new(1, 0);
    for number in 0..14 {
        cluster.agents[0].write(&format!("/v1/kv/k/{number}"), &"x".repeat(500_000));
    }
    let tree = json!([{"KV": {"Verb": "get-tree", "Key": "k/"}}]);
    let read_all = |server: &Agent| {
        let get = |target| server.send("GET", target, &json!(null));
        [get("/v1/kv/?recurse"), get("/v1/kv/?recurse&pretty"), server.put("/v1/txn", &tree)]
    };
    assert!(read_all(&cluster.agents[0]).iter().all(|response| response.status == 200));
    cluster.kill(&[0]);
    let server = &mut cluster.agents[0];
    server.config["limits"]["memory_mb"] = json!(1);
    for response in read_all(server.start().ready()) {
        assert_eq!(response.status, 500);
        assert!(response.text().contains("does not fit into the free memory"));
    }
    assert_eq!(server.get("/v1/kv/k/1?recurse").as_array().map(Vec::len), Some(5));
}

#[test]
#[cfg(target_env = "gnu")]
fn the_allocator_does_not_keep_the_memory_of_a_state_that_a_restore_has_replaced() {
    let cluster = Cluster::new(1, 0);
    let server = &cluster.agents[0];
    let mebibytes = || anonymous_mebibytes(server);
    run(server, &["snapshot", "save", "backup"]);
    // Values below 128 KiB lie in glibc's heaps, and not in mappings of their own.
    (0..480).for_each(|number| server.write(&format!("/v1/kv/{number}"), &"x".repeat(100_000)));
    let full = mebibytes();
    run(server, &["snapshot", "restore", "backup"]);
    wait_for("half of the values are released", || (mebibytes() + 23 < full).then_some(()));
}

#[test]
fn a_client_sizes_its_caches_and_its_responses_by_its_own_limit() {
    let mut cluster = Cluster::prepared(1, 1);
    let client = &mut cluster.agents[1];
    client.config["telemetry"] = json!({"prometheus_retention_time": "1m"});
    client.prefix = with_448_mebibytes();
    cluster.start();
    cluster.settled();
    let page =
        cluster.agents[1].send("GET", "/v1/agent/metrics?format=prometheus", &json!(null)).text();
    let mebibytes = |name: &str| {
        let value = page.lines().find_map(|line| line.strip_prefix(name)).expect(name);
        value.trim().parse::<u64>().unwrap() >> 20
    };
    assert_eq!(
        (mebibytes("consul_cache_limit_bytes"), mebibytes("consul_responses_budget_bytes")),
        (110, 56)
    );
}

#[test]
fn scrapes_at_once_take_turns_and_do_not_each_hold_a_thread() {
    let mut cluster = Cluster::prepared(1, 0);
    cluster.agents[0].config["telemetry"] = json!({"prometheus_retention_time": "1m"});
    cluster.start();
    cluster.settled();
    let server = &cluster.agents[0];
    server.put("/v1/catalog/register", &json!({"Node": "n", "Address": "192.0.2.1"}));
    for first in (0..1_000).step_by(125) {
        let set = |number| json!({"Service": {"Verb": "set", "Node": "n", "Service": {"ID": format!("s{number}"), "Service": format!("s{number}")}}});
        assert_eq!(server.put("/v1/txn", &(first..first + 125).map(set).collect()).status, 200);
    }
    let threads = || std::fs::read_dir(format!("/proc/{}/task", server.id())).unwrap().count();
    let before = threads();
    std::thread::scope(|scope| {
        for _ in 0..40 {
            scope.spawn(|| {
                let page = server.send("GET", "/v1/agent/metrics?format=prometheus", &json!(null));
                assert!(page.text().contains("{service=\"s999\",status=\"passing\"} 1\n"));
            });
        }
    });
    // Tokio keeps an idle thread for ten seconds.
    assert!(threads() < before + 10, "{before} threads have become {}", threads());
}

#[test]
#[cfg(target_env = "gnu")]
fn the_allocator_of_a_small_agent_does_not_keep_the_memory_of_large_responses() {
    let mut cluster = Cluster::prepared(1, 1);
    cluster.agents[1].prefix = with_448_mebibytes();
    cluster.start();
    cluster.settled();
    let [server, client] = &cluster.agents[..] else { unreachable!() };
    for number in 0..24 {
        server.write(&format!("/v1/kv/k/{number}"), &"x".repeat(500_000));
    }
    let before = anonymous_mebibytes(client);
    for _ in 0..3 {
        assert!(client.send("GET", "/v1/kv/k/?recurse", &json!(null)).body.len() > 15 << 20);
    }
    wait_for("the responses are released", || {
        (anonymous_mebibytes(client) < before + 8).then_some(())
    });
}
