//! Session TTLs across leader changes.

use serde_json::Value;
use uwasa_core::time::{MILLISECOND, SECOND};

use super::runs;
use super::testbed::Testbed;

const TTL: u64 = 10 * SECOND;

/// Waits for a leader.
fn leader(world: &mut Testbed) -> usize {
    let found = (0..1_000).find_map(|_| {
        world.pass(10 * MILLISECOND);
        world.leader()
    });
    found.expect("a leader")
}

/// Returns a cluster whose leader has just created `count` sessions, and the path that renews one of them.
fn with_sessions(seed: u64, count: usize) -> (Testbed, usize, String) {
    let mut world = Testbed::new(seed, 3, 0);
    let leader = leader(&mut world);
    let create = |_| world.send(leader, "PUT", "/v1/session/create", r#"{"TTL":"10s"}"#);
    let last = (0..count).map(create).max().expect("a session");
    let created: Value =
        serde_json::from_slice(&world.response(last, 5 * SECOND).body).expect("JSON");
    (world, leader, format!("/v1/session/renew/{}", created["ID"].as_str().expect("an id")))
}

fn living(world: &Testbed, machine: usize) -> usize {
    world.replica(machine).store().sessions().all().count()
}

#[test]
fn an_election_ends_no_session_and_gives_each_twice_its_ttl_anew() {
    for seed in 0..runs(10) {
        let (mut world, mut is_leader, renew) = with_sessions(seed, 1_000);
        for _ in 0..5 {
            world.pass(2 * TTL - 20 * MILLISECOND);
            assert_eq!(living(&world, is_leader), 1_000);
            world.kill(is_leader);
            world.start_later(is_leader, SECOND);
            is_leader = leader(&mut world);
        }
        world.pass(TTL);
        world.send(is_leader, "PUT", &renew, "");
        world.pass(TTL + TTL / 2);
        assert_eq!(living(&world, is_leader), 1, "only one was renewed");
    }
}

#[test]
fn a_session_whose_end_is_in_the_log_is_not_renewed() {
    let (mut world, leader, renew) = with_sessions(1, 1);
    world.pass(2 * TTL - SECOND);
    (0..3).for_each(|machine| world.hang(machine, 4 * SECOND));
    world.pass(3 * SECOND);
    assert_eq!(living(&world, leader), 1);
    let renewal = world.send(leader, "PUT", &renew, "");
    assert_eq!(world.response(renewal, 3 * SECOND).status, 404);
    assert_eq!(living(&world, leader), 0);
}

#[test]
fn a_leader_without_a_lease_does_not_acknowledge_a_renewal() {
    let (mut world, former, renew) = with_sessions(1, 1);
    world.isolate(&[former]);
    world.pass(SECOND / 2);
    assert!(world.replica(former).is_leader());
    let renewal = world.send(former, "PUT", &renew, "");
    assert_eq!(world.response(renewal, 10 * SECOND).status, 500);
}
