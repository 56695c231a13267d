//! Sessions under leaders that change.

use uuid::Uuid;
use uwasa_catalog::entry::{Change, Node, Registration, Session};
use uwasa_catalog::replica::{Ask, Failure};
use uwasa_core::time::{MILLISECOND, SECOND};

use crate::runs;
use crate::world::World;

const TTL: u64 = 10 * SECOND;

/// Waits for a leader.
fn leader(world: &mut World) -> usize {
    let found = (0..1_000).find_map(|_| {
        world.pass(10 * MILLISECOND);
        world.leader()
    });
    found.expect("a leader")
}

/// Servers whose leader has just been asked for so many sessions.
fn with_sessions(seed: u64, count: u128) -> (World, usize) {
    let mut world = World::new(seed, 3, 0);
    let leader = leader(&mut world);
    let node = Node { name: "a".into(), address: "192.0.2.1".into(), ..Node::default() };
    let host = Registration { node, skip_node_update: false, service: None, checks: Vec::new() };
    world.order(leader, Ask::Change(Change::Register(host)));
    for id in (0..count).map(Uuid::from_u128) {
        let session = Session { id, node: "a".into(), ttl: "10s".into(), ..Session::default() };
        world.order(leader, Ask::Change(Change::CreateSession(session)));
    }
    (world, leader)
}

fn living(world: &World, host: usize) -> usize {
    world.replica(host).store().sessions().all().count()
}

#[test]
fn an_election_ends_no_session_and_gives_each_twice_its_ttl_anew() {
    for seed in 0..runs(10) {
        let (mut world, mut leads) = with_sessions(seed, 1_000);
        for _ in 0..5 {
            world.pass(2 * TTL - 20 * MILLISECOND);
            assert_eq!(living(&world, leads), 1_000, "seed {seed}");
            world.kill(leads);
            world.begin_later(leads, SECOND);
            leads = leader(&mut world);
        }
        world.pass(TTL);
        world.order(leads, Ask::Renew(Uuid::nil()));
        world.pass(TTL + TTL / 2);
        assert_eq!(living(&world, leads), 1, "seed {seed}: only one was renewed");
    }
}

#[test]
fn a_session_whose_end_is_in_the_log_is_not_renewed() {
    let (mut world, leader) = with_sessions(1, 1);
    world.pass(2 * TTL - SECOND);
    (0..3).for_each(|host| world.hang(host, 4 * SECOND));
    world.pass(3 * SECOND);
    assert_eq!(living(&world, leader), 1);
    world.order(leader, Ask::Renew(Uuid::nil()));
    assert_eq!(world.answers.last(), Some(&Err(Failure::Busy)));
    world.pass(3 * SECOND);
    assert_eq!(living(&world, leader), 0);
}
