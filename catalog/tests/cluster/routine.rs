//! What happens to servers in the course of years: reboots, loose cables, tired disks.

use uwasa_catalog::entry::Change;
use uwasa_catalog::replica::Ask;
use uwasa_core::time::{MILLISECOND, SECOND};

use crate::world::World;
use crate::{check, runs};

/// By nobody who would stop to read at a server that lags.
fn write() -> Ask {
    Ask::Change(Change::Transaction(Vec::new()))
}

/// Servers under writes, and who leads them.
fn running(seed: u64, servers: usize, pause: u64) -> (World, usize) {
    let mut world = World::new(seed, servers, 2);
    world.pause = pause;
    world.pass(8 * SECOND);
    let leader = world.leader().expect("a leader");
    (world, leader)
}

#[test]
fn a_leader_whose_disk_stands_still_gives_way() {
    for seed in 0..runs(10) {
        let (mut world, old) = running(seed, 3, 100 * MILLISECOND);
        world.hang(old, 15 * SECOND);
        let goes_on = (0..10).any(|_| {
            world.leader().into_iter().for_each(|leader| world.order(leader, write()));
            world.pass(SECOND);
            world.answers.iter().any(Result::is_ok)
        });
        assert!(goes_on, "seed {seed}: {}", world.roles());
        check(world, seed, 50);
    }
}

#[test]
fn a_leader_stays_if_its_disk_hangs_briefly_or_with_all_others() {
    for seed in 0..runs(10) {
        let (mut world, leader) = running(seed, 3, 100 * MILLISECOND);
        let term = world.replica(leader).last().term;
        world.hang(leader, 1_800 * MILLISECOND);
        world.pass(4 * SECOND);
        (0..3).for_each(|host| world.hang(host, 6 * SECOND));
        world.pass(10 * SECOND);
        assert_eq!(world.replica(leader).last().term, term, "seed {seed}");
    }
}

#[test]
fn the_log_is_kept_while_a_slow_disk_stores_the_tables() {
    for seed in 0..runs(10) {
        let (mut world, leader) = running(seed, 3, SECOND);
        world.storing = 10 * SECOND;
        let new = world.add();
        world.tell();
        // This network lets pieces overtake each other, which connections do not: it may take several tries.
        let arrives = (0..600).any(|_| {
            world.pass(100 * MILLISECOND);
            world.replaced > 0
        });
        assert!(arrives, "seed {seed}");
        for _ in 0..1_500 {
            world.order(leader, write());
            world.pass(10 * MILLISECOND);
        }
        assert!(world.voters(leader).contains(&new), "seed {seed}: {}", world.roles());
    }
}

#[test]
fn a_follower_that_comes_back_forces_no_election() {
    for seed in 0..runs(10) {
        let (mut world, leader) = running(seed, 3, 2 * SECOND);
        let (term, follower) = (world.replica(leader).last().term, (leader + 1) % 3);
        for _ in 0..100 {
            world.sides[follower] = 1;
            let time = world.rng.below(4 * SECOND);
            world.pass(time);
            world.sides[follower] = 0;
            world.pass(SECOND / 2);
        }
        assert_eq!(world.replica(follower).last().term, term, "seed {seed}");
        check(world, seed, 50);
    }
}

#[test]
fn rounds_of_reboots_cost_no_voter_its_place() {
    for seed in 0..runs(10) {
        let (mut world, _) = running(seed, 5, 2 * SECOND);
        for host in (0..5).cycle().take(10 * 5) {
            world.kill(host);
            world.tell_failed(&[host]);
            world.pass(5 * SECOND);
            assert_eq!(world.voters((host + 1) % 5).len(), 5, "seed {seed}");
            world.begin(host);
        }
        check(world, seed, 20);
    }
}
