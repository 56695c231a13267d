//! Replicas that differ, lag or are slow.

use std::time::Duration;

use serde_json::Value;
use uwasa_consul_core::raft::record::{self, Next};
use uwasa_consul_core::storage::Files as _;
use uwasa_core::time::{Instant, MILLISECOND, SECOND};
use uwasa_testkit::campaign;

use super::agents::{CLIENT, ask, cluster, get, put, text, watch};
use super::runs;
use super::testbed::{Testbed, node_id};

/// Restarts a server with a WAL that has valid checksums, and `wrong` in place of `right`.
fn corrupt(world: &mut Testbed, machine: usize) {
    world.kill(machine);
    let files = world.files(machine);
    for name in files.list("server").unwrap().iter().filter(|name| name.starts_with("log-")) {
        let name = format!("server/{name}");
        let (old, mut new) = (files.read(&name).unwrap(), Vec::new());
        while let Next::Record(found, _) = record::next(&old, new.len()) {
            let mut content = found.content.to_vec();
            if let Some(at) = content.windows(5).position(|it| it == b"right") {
                content[at..at + 5].copy_from_slice(b"wrong");
            }
            record::put(&mut new, found.index, found.term, &content);
        }
        files.replace(&name, &new).unwrap();
    }
    world.start(machine);
}

fn verify(world: &mut Testbed, machine: usize) -> Vec<Value> {
    let ticket = world.send(machine, "POST", "/v1/operator/raft/verify", "");
    let report: Value = serde_json::from_slice(&world.response(ticket, 50 * SECOND).body).unwrap();
    report["Servers"].as_array().unwrap().iter().map(|it| it["Status"].clone()).collect()
}

#[test]
fn a_corrupt_replica_is_reported_within_two_minutes_and_until_it_is_repaired() {
    for bad in 0..3 {
        let (mut world, _) = cluster(1);
        put(&mut world, CLIENT, "/v1/kv/k", "right");
        // Raft itself would notice a difference in the last entry.
        put(&mut world, CLIENT, "/v1/kv/later", "");
        assert_eq!(verify(&mut world, CLIENT), ["ok"; 3]);
        corrupt(&mut world, bad);
        world.unchecked = &["acknowledged", "replicas_equal"];
        world.wait_for(120 * SECOND, "the report", |world| {
            (0..3).all(|machine| world.agent(machine).view().diverged_servers() == 1)
        });
        let health = get(&mut world, CLIENT, "/v1/operator/autopilot/health");
        assert!(
            health["Healthy"] == false && health["Servers"][bad]["Diverged"] == true,
            "{health}"
        );
        assert_eq!(verify(&mut world, CLIENT)[bad], "diverged");
        assert_eq!(
            ask(&mut world, bad, "GET", "/v1/kv/k?raw&stale", "").1,
            "wrong",
            "nothing is erased"
        );

        world.kill(bad);
        world.cluster.hosts[bad].disk.wipe_before_start();
        world.start(bad);
        world.pass(15 * SECOND);
        assert_eq!(verify(&mut world, CLIENT), ["ok"; 3]);
        assert_eq!(get(&mut world, CLIENT, "/v1/operator/autopilot/health")["Healthy"], true);
    }
}

#[test]
#[ignore = "runs in `cargo campaigns`"]
fn writes_and_a_dead_server_raise_no_false_alarm() {
    let mut world = Testbed::new(1, 3, 130);
    let leader = world.leader().unwrap();
    world.kill((leader + 1) % 3);
    world.pass(3 * SECOND);
    for _ in 0..10 {
        let found = verify(&mut world, leader);
        assert!(found[leader] == "ok" && found[(leader + 1) % 3] == "unchecked", "{found:?}");
    }
}

#[test]
fn the_lease_ends_before_the_shortest_election_timeout_of_any_server() {
    let (mut world, _) = cluster(1);
    for (machine, milliseconds) in [(0, 2_000), (1, 500), (2, 500)] {
        world.kill(machine);
        world.machines[machine].election = Duration::from_millis(milliseconds);
        world.start(machine);
    }
    world.pass(8 * SECOND);
    ask(&mut world, 0, "POST", &format!("/v1/operator/raft/transfer-leader?id={}", node_id(0)), "");
    ask(&mut world, 0, "GET", "/v1/kv/k?consistent", "");
    let lease = world.agent(0).view().lease_expiry.expect("a lease");
    world.isolate(&[0]);
    world.wait_for(5 * SECOND, "a successor", |world| {
        (1..3).any(|it| world.replica(it).is_leader())
    });
    assert!(lease.as_nanos() < world.now());
}

#[test]
fn staleness_counts_from_what_a_follower_has_applied() {
    for is_full in [true, false] {
        let (mut world, leader) = cluster(1);
        let follower = (leader + 1) % 3;
        let query = watch(&mut world, follower, "stale&wait=5m");
        if is_full {
            world.files(follower).set_capacity(Some(0));
        } else {
            world.hang(follower, 600 * SECOND);
        }
        put(&mut world, leader, "/v1/kv/k", "new");
        world.pass(SECOND);
        assert_eq!(ask(&mut world, follower, "GET", "/v1/kv/k?raw&stale", "").1, "old");
        assert_eq!(ask(&mut world, follower, "GET", "/v1/kv/k?raw&max_stale=500ms", "").1, "new");
        assert_eq!(text(&mut world, query).1, "new");
        assert_eq!(ask(&mut world, follower, "GET", "/v1/kv/k?raw&stale", "").1, "new");
        world.isolate(&[follower]);
        assert_eq!(
            ask(&mut world, follower, "GET", "/v1/kv/k?raw&stale", "").1,
            "old",
            "better than nothing"
        );
    }
}

#[test]
fn max_stale_holds_during_a_blocking_query_and_after_a_restart() {
    let (mut world, leader) = cluster(1);
    let follower = (leader + 1) % 3;
    let query = watch(&mut world, follower, "max_stale=6s&wait=5m");
    world.isolate(&[follower]);
    assert_eq!(text(&mut world, query).0, 500);
    world.kill(follower);
    world.start(follower);
    assert_eq!(ask(&mut world, follower, "GET", "/v1/kv/k?max_stale=1h", "").0, 500);
    assert_eq!(ask(&mut world, follower, "GET", "/v1/kv/k?max_stale=87600h", "").0, 200);
}

#[test]
fn an_election_outlasts_the_fsync_of_its_votes() {
    for seed in 0..runs(3) {
        for fsyncs in [[1_100, 1_100], [0, 3_000], [3_000, 3_000]] {
            let (mut world, old) = cluster(seed);
            for (offset, fsync) in (1..).zip(fsyncs) {
                world.machines[(old + offset) % 3].fsync = fsync * MILLISECOND;
            }
            world.kill(old);
            world.wait_for(45 * SECOND, "a leader", |world| world.leader().is_some());
        }
    }
}

#[test]
fn a_leader_with_a_slow_disk_hands_over_and_no_write_fails() {
    for seed in 0..runs(3) {
        let (mut world, old) = cluster(seed);
        world.machines[old].fsync = 700 * MILLISECOND;
        (0..20).for_each(|_| _ = put(&mut world, CLIENT, "/v1/kv/k", ""));
        assert!(world.leader().is_some_and(|leader| leader != old));
    }
}

#[test]
fn a_leader_stays_if_all_disks_are_slow() {
    for fsync in [3_000, 700, 100].into_iter().take(campaign::size(1, usize::MAX)) {
        let mut world = Testbed::new(fsync, 3, 20);
        let term = world.replica(0).last().term;
        world.machines.iter_mut().for_each(|it| it.fsync = fsync * MILLISECOND);
        world.pass(60 * SECOND);
        assert_eq!(world.replica(0).last().term, term, "{fsync} ms");
        world.machines.iter_mut().for_each(|it| it.fsync = 0);
        world.check(20);
    }
}

#[test]
fn a_transfer_succeeds_only_if_its_target_leads() {
    let (mut world, leader) = cluster(1);
    let (dead, alive) = ((leader + 1) % 3, (leader + 2) % 3);
    world.kill(dead);
    let transfer = |to| format!("/v1/operator/raft/transfer-leader?id={}", node_id(to));
    let (status, said) = ask(&mut world, alive, "POST", &transfer(dead), "");
    assert!(status == 500 && said.contains("has not become the leader"), "{said}");
    assert_eq!(ask(&mut world, alive, "POST", &transfer(alive), "").0, 200);
    assert_eq!(world.replica(leader).leader(), Some(world.agent(alive).hello().id));
}

#[test]
fn a_sole_voter_whose_disk_fills_keeps_a_committed_membership_change() {
    // The disk fills between the commit of a change and its application: the addition, then the promotion.
    for servers in [1, 2] {
        let mut world = Testbed::new(1, 1, 0);
        let new = world.add();
        world.machines[0].fsync = 20 * MILLISECOND;
        let committed = |world: &Testbed| {
            world.replica(0).status(Instant::from_nanos(world.now())).commit_index
        };
        world.wait_for(60 * SECOND, "the change is committed", |world| {
            let replica = world.replica(0);
            replica.servers().all().count() == servers && committed(world) > replica.store().index()
        });
        let index = committed(&world);
        let entry = world.replica(0).entry(index);
        world.files(0).set_capacity(Some(0));
        world.pass(3 * SECOND);
        world.files(0).set_capacity(None);
        world.wait_for(60 * SECOND, "both vote", |world| world.voters(0) == [0, new]);
        put(&mut world, 0, "/v1/kv/k", "1");
        assert_eq!(world.replica(0).entry(index), entry);
    }
}

#[test]
fn reads_agree_with_the_index_in_the_response_to_a_transaction() {
    for seed in 0..runs(3) {
        let mut world = Testbed::new(seed, 3, 10);
        (world.loss, world.duplicates) = (20_000, 20_000);
        // The newest modify index in any response, and the value that came with it.
        let (mut newest, mut written) = ((0, 0), 0);
        for step in 1..=120 {
            if step % 30 == 0 {
                world.isolate(&Vec::from_iter(world.leader()));
            } else if step % 30 == 5 {
                world.heal();
            }
            let (machine, kind) = (world.rng.index(3), world.rng.below(4));
            let write = format!(r#"[{{"KV":{{"Verb":"set","Key":"t","Flags":{step}}}}}]"#);
            let ticket = match kind {
                0 => world.send(machine, "GET", "/v1/kv/t", ""),
                1 => world.send(machine, "GET", "/v1/kv/t?consistent", ""),
                _ => world.send(machine, "PUT", "/v1/txn", &write),
            };
            let response = world.response(ticket, 300 * SECOND);
            if response.status == 500 || (response.status == 404 && newest.0 == 0) {
                continue;
            }
            assert_eq!(response.status, 200, "{response:?}");
            let body: Value = serde_json::from_slice(&response.body).unwrap();
            let row = if kind > 1 { &body["Results"][0]["KV"] } else { &body[0] };
            let seen = (row["ModifyIndex"].as_u64().unwrap(), row["Flags"].as_u64().unwrap());
            let is_newer = seen.0 > newest.0 && seen.1 != newest.1;
            let is_valid =
                if kind > 1 { is_newer && seen.1 == step } else { is_newer || seen == newest };
            assert!(is_valid, "step {step}: {seen:?} after {newest:?}");
            (newest, written) = (seen, written + u32::from(kind > 1));
        }
        assert!(written > 20, "only {written} writes");
        world.check(20);
    }
}
