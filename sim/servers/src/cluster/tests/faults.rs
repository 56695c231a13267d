//! Clusters of agents under network, disk and process faults: acknowledged writes survive, and reads are linearizable.

use rayon::prelude::*;
use uwasa_core::time::{MILLISECOND, SECOND};
use uwasa_sim_engine::fact::KvOperation;

use super::testbed::Testbed;
use super::{is_heavy, runs};

/// The number of runs with membership changes under `UWASA_HEAVY=1`.
const CHANGES: u64 = 2_000;
/// The time within which autopilot must promote the new servers and remove the dead ones.
const SETTLED: u64 = 30 * SECOND;

fn partition_at_random(world: &mut Testbed) {
    let side = Vec::from_iter((0..world.size()).filter(|_| world.rng.chance(500_000)));
    world.isolate(&side);
}

#[test]
fn three_servers_elect_a_leader_and_write() {
    let mut world = Testbed::new(1, 3, 130);
    world.pass(10 * SECOND);
    world.check(500);
}

#[test]
fn writes_resume_soon_after_a_leader_was_killed() {
    let mut times = Vec::new();
    // With fewer runs, two split votes decide the percentile.
    for seed in 0..runs(120) {
        let mut world = Testbed::new(seed, 3, 130);
        world.pass(2 * SECOND);
        let leader = world.leader().expect("a leader");
        world.kill(leader);
        let killed = world.now();
        world.pass(6 * SECOND);
        let write =
            world.answers.iter().find(|(_, it)| it.deed == KvOperation::Put && it.began > killed);
        times.push(write.expect("a write").0 - killed);
        world.check(500);
    }
    times.sort_unstable();
    let late = times[times.len() * 95 / 100];
    // A split vote or a late message costs a second election timeout of 1 to 2 s.
    assert!(late < 3_500 * MILLISECOND, "{late} ns");
}

/// Runs a cluster for a minute under random faults.
fn torture(seed: u64, servers: usize) -> Testbed {
    let mut world = Testbed::new(seed, servers, 200);
    world.loss = 20_000;
    world.duplicates = 100_000;
    let end = world.now() + 60 * SECOND;
    while world.now() < end {
        let step = 200 * MILLISECOND + world.rng.below(2 * SECOND);
        world.pass(step);
        let machine = world.rng.index(servers);
        match world.rng.index(6) {
            0 => partition_at_random(&mut world),
            1 => world.heal(),
            2 => {
                world.kill(machine);
                let delay = world.rng.below(3 * SECOND);
                world.start_later(machine, delay);
            }
            3 => {
                // A power cut hits all servers at once.
                if world.rng.chance(300_000) {
                    for machine in 0..servers {
                        world.kill(machine);
                        let delay = world.rng.below(SECOND);
                        world.start_later(machine, delay);
                    }
                }
            }
            4 => {
                let time = world.rng.below(4 * SECOND);
                world.pause(machine, time);
            }
            _ => {
                let time = world.rng.below(4 * SECOND);
                world.hang(machine, time);
            }
        }
    }
    world
}

#[test]
#[ignore = "runs in `cargo campaigns`"]
fn acknowledged_writes_survive_partitions_pauses_and_power_cuts() {
    let mut replaced = 0;
    for seed in 0..runs(10) {
        let servers = if seed % 2 == 0 { 3 } else { 5 };
        let world = torture(seed, servers);
        replaced += world.snapshots_installed;
        world.check(50);
    }
    assert!(replaced > 0, "no server was so far behind that it needed a snapshot");
}

#[test]
fn a_new_server_replaces_a_dead_one() {
    for seed in 0..runs(10) {
        let mut world = Testbed::new(seed, 3, 130);
        world.pass(2 * SECOND);
        let dead = world.leader().expect("a leader");
        let new = world.add();
        world.lose(dead);
        world.pass(15 * SECOND);
        let wanted: Vec<usize> = (0..=new).filter(|machine| *machine != dead).collect();
        assert_eq!(world.voters(new), wanted);
        assert!(world.answers.len() > 500);
    }
}

/// The power fails right after a server was replaced, and one of the remaining voters never returns.
#[test]
fn a_power_cut_does_not_bring_back_a_server_that_was_replaced() {
    for seed in 0..runs(20) {
        let mut world = Testbed::new(seed, 3, 0);
        world.pass(2 * SECOND);
        let new = world.add();
        world.lose(0);
        let end = world.now() + 60 * SECOND;
        while world.committed_voters() != Some((1..=new).collect()) {
            assert!(world.now() < end);
            world.pass(MILLISECOND);
        }
        world.lose(1);
        for machine in 2..=new {
            world.kill(machine);
            world.start_later(machine, MILLISECOND);
        }
        world.pass(20 * SECOND);
        assert!(world.leader().is_some());
    }
}

/// Replaces servers during power cuts and partitions. Returns how many.
fn change_servers(seed: u64) -> u64 {
    let mut world = Testbed::new(seed, 3, 40);
    world.loss = 20_000;
    let mut changes = 0;
    let end = world.now() + 15 * SECOND;
    while world.now() < end {
        let step = 200 * MILLISECOND + world.rng.below(SECOND);
        world.pass(step);
        let size = world.size();
        let machine = world.rng.index(size);
        match world.rng.index(5) {
            0 => {
                // The next server may fail only after all voters have applied the previous replacement.
                let voters = world.committed_voters().unwrap_or_default();
                if voters.len() == 3 && voters.contains(&machine) {
                    changes += 1;
                    world.lose(machine);
                    world.add();
                }
            }
            1 => {
                let machines =
                    if world.rng.chance(300_000) { 0..size } else { machine..machine + 1 };
                for machine in machines {
                    world.kill(machine);
                    let delay = world.rng.below(2 * SECOND);
                    world.start_later(machine, delay);
                }
            }
            2 => partition_at_random(&mut world),
            3 => world.heal(),
            _ => {
                let time = world.rng.below(2 * SECOND);
                world.hang(machine, time);
            }
        }
    }
    world.heal();
    for machine in 0..world.size() {
        world.start_later(machine, MILLISECOND);
    }
    // Pending membership changes complete.
    let living = world.living();
    let end = world.now() + SETTLED;
    while world.leader().is_none_or(|leader| world.voters(leader) != living) {
        assert!(world.now() < end, "{changes} changes");
        world.pass(SECOND);
    }
    world.check(20);
    changes
}

#[test]
fn acknowledged_writes_stay_while_servers_change_and_lose_their_power() {
    let runs = if is_heavy() { CHANGES } else { runs(20) };
    assert!((0..runs).into_par_iter().map(change_servers).sum::<u64>() > 0);
}

#[test]
fn a_leadership_transfer_completes_at_once() {
    let mut late = Vec::new();
    for seed in 0..runs(10) {
        let mut world = Testbed::new(seed, 3, 130);
        world.pass(2 * SECOND);
        let old = world.leader().expect("a leader");
        world.send(old, "POST", "/v1/operator/raft/transfer-leader", "");
        world.pass(SECOND);
        late.extend(world.leader().is_none_or(|new| new == old).then_some(seed));
        world.check(500);
    }
    // A few transfers are late: one message in a hundred is delayed by up to a second.
    assert!(late.len() as u64 <= runs(10) / 100, "seeds {late:?}");
}
