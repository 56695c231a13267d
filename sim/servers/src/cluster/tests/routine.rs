//! Routine faults: reboots, short partitions, and stalled, full or damaged disks.

use uwasa_consul_core::agent::MemberStatus;
use uwasa_core::time::{MILLISECOND, SECOND};
use uwasa_testkit::campaign;

use super::runs;
use super::script::Ticket;
use super::testbed::Testbed;

/// A write beside those of the simulated clients, which may be waiting for a stalled server.
fn write(world: &mut Testbed, machine: usize) -> Ticket {
    world.send(machine, "PUT", "/v1/kv/other", "")
}

/// Whether a write through a server succeeds within 10 s. It is repeated every second.
fn takes_writes(world: &mut Testbed, machine: usize) -> bool {
    (0..10).any(|_| {
        let ticket = write(world, machine);
        world.pass(SECOND);
        world.has_response(ticket) && world.response(ticket, 0).status == 200
    })
}

/// Returns a cluster under writes, and its leader.
fn running(seed: u64, servers: usize, rate: u64) -> (Testbed, usize) {
    let mut world = Testbed::new(seed, servers, rate);
    world.pass(3 * SECOND);
    let leader = world.leader().expect("a leader");
    (world, leader)
}

#[test]
fn a_leader_whose_disk_stalls_steps_down() {
    for seed in 0..runs(10) {
        let (mut world, old) = running(seed, 3, 40);
        world.hang(old, 15 * SECOND);
        assert!(takes_writes(&mut world, (old + 1) % 3));
        world.check(50);
    }
}

#[test]
fn a_leader_stays_if_its_disk_hangs_briefly_or_with_all_others() {
    for seed in 0..runs(10) {
        let (mut world, leader) = running(seed, 3, 40);
        let term = world.replica(leader).last().term;
        world.hang(leader, 1_800 * MILLISECOND);
        world.pass(4 * SECOND);
        (0..3).for_each(|machine| world.hang(machine, 6 * SECOND));
        world.pass(10 * SECOND);
        assert_eq!(world.replica(leader).last().term, term);
    }
}

#[test]
#[ignore = "runs in `cargo campaigns`"]
fn the_log_is_kept_while_a_slow_disk_installs_a_snapshot() {
    for seed in 0..runs(10) {
        let (mut world, leader) = running(seed, 3, 130);
        world.install_time = 10 * SECOND;
        let new = world.add();
        // Unlike TCP, this network reorders snapshot chunks, so the transfer may need several attempts.
        let arrives = (0..600).any(|_| {
            world.pass(100 * MILLISECOND);
            world.snapshots_installed > 0
        });
        assert!(arrives);
        for _ in 0..1_500 {
            write(&mut world, leader);
            world.pass(10 * MILLISECOND);
        }
        assert!(world.voters(leader).contains(&new));
    }
}

#[test]
#[ignore = "runs in `cargo campaigns`"]
fn a_follower_that_comes_back_forces_no_election() {
    for seed in 0..runs(10) {
        let (mut world, leader) = running(seed, 3, 2);
        let (term, follower) = (world.replica(leader).last().term, (leader + 1) % 3);
        for _ in 0..100 {
            world.isolate(&[follower]);
            let time = world.rng.below(4 * SECOND);
            world.pass(time);
            world.heal();
            world.pass(SECOND / 2);
        }
        assert_eq!(world.replica(follower).last().term, term);
        world.check(50);
    }
}

#[test]
fn rolling_reboots_remove_no_voter() {
    for seed in 0..runs(10) {
        let (mut world, _) = running(seed, 5, 2);
        for machine in (0..5).cycle().take(campaign::size(2, 10) * 5) {
            world.kill(machine);
            world.gossip(machine, MemberStatus::Failed);
            world.pass(5 * SECOND);
            assert_eq!(world.voters((machine + 1) % 5).len(), 5);
            world.start(machine);
            world.gossip(machine, MemberStatus::Alive);
        }
        world.check(20);
    }
}

#[test]
fn a_leader_whose_disk_is_full_steps_down_and_catches_up_later() {
    for seed in 0..runs(10) {
        let (mut world, old) = running(seed, 3, 20);
        world.files(old).set_capacity(Some(0));
        write(&mut world, old);
        assert!(takes_writes(&mut world, (old + 1) % 3));
        world.files(old).set_capacity(None);
        world.check(50);
    }
}

#[test]
fn a_server_that_has_lost_the_tail_of_its_wal_gets_it_back() {
    for seed in 0..runs(10) {
        let (mut world, _) = running(seed, 3, 20);
        let machine = world.rng.index(3);
        world.kill(machine);
        assert!(world.files(machine).cut_wal_tail(&mut world.rng));
        world.check(50);
    }
}
