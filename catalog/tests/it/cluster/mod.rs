//! Clusters of agents under network, disk and process faults: acknowledged writes survive, and reads are linearizable.

mod agents;
mod clients;
mod history;
mod mistakes;
mod network;
mod replicas;
mod routine;
mod sessions;
mod world;

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use uwasa_catalog::api::{Operation, Operator, Request};
use uwasa_catalog::entry::Peer;
use uwasa_catalog::http::Parsed;
use uwasa_catalog::raft::RecoveredState;
use uwasa_catalog::replica::{Input, Output, Replica, Settings};
use uwasa_core::time::{Instant, MILLISECOND, SECOND};

use history::contradiction;
use world::World;

/// The number of runs with membership changes under `UWASA_HEAVY=1`.
const CHANGES: u64 = 100_000;
/// The time within which autopilot must promote the new servers and remove the dead ones.
const SETTLED: u64 = 30 * SECOND;

fn is_heavy() -> bool {
    std::env::var_os("UWASA_HEAVY").is_some()
}

/// The number of runs; `UWASA_HEAVY=1` multiplies it by 100.
fn runs(few: u64) -> u64 {
    if is_heavy() { 100 * few } else { few }
}

/// Heals all faults, then checks that the servers converge and that the history is linearizable.
fn check(mut world: World, seed: u64, answered: usize) {
    world.network.sides.fill(0);
    world.network.loss = 0;
    world.clients.pause = world.clients.pause.max(200 * MILLISECOND);
    for machine in 0..world.size() {
        world.start_later(machine, MILLISECOND);
    }
    world.pass(10 * SECOND);
    world.clients.quiet = true;
    world.pass(10 * SECOND);
    assert!(world.leader().is_some(), "seed {seed}: no leader at the end");
    let snapshots = world.snapshots();
    assert_eq!(snapshots.len(), world.living().len(), "seed {seed}");
    assert!(
        snapshots.windows(2).all(|two| two[0] == two[1]),
        "seed {seed}: the state stores differ"
    );
    assert_eq!(contradiction(&world.clients.seen), None, "seed {seed}");
    assert!(
        world.clients.seen.len() > answered,
        "seed {seed}: only {} answers",
        world.clients.seen.len()
    );
}

#[test]
fn three_servers_elect_a_leader_and_write() {
    let mut world = World::new(1, 3, 4);
    world.pass(10 * SECOND);
    check(world, 1, 500);
}

#[test]
fn writes_resume_soon_after_a_leader_was_killed() {
    let mut times = Vec::new();
    for seed in 0..runs(40) {
        let mut world = World::new(seed, 3, 4);
        world.pass(2 * SECOND);
        let leader = world.leader().expect("a leader");
        world.kill(leader);
        let killed = world.now;
        world.pass(6 * SECOND);
        let later = world.clients.seen.iter().filter(|one| one.is_write && one.began > killed);
        let first = later.map(|one| one.ended).min();
        let first = first.unwrap_or_else(|| panic!("seed {seed}: no write: {}", world.roles()));
        times.push(first.nanos_since(killed));
        check(world, seed, 500);
    }
    times.sort_unstable();
    let late = times[times.len() * 95 / 100];
    assert!(late < 3 * SECOND, "{late} ns");
}

/// Runs a cluster for a minute under random faults.
fn torture(seed: u64, servers: usize) -> World {
    let mut world = World::new(seed, servers, 6);
    world.network.loss = 20_000;
    world.network.duplicates = 100_000;
    let end = world.now.plus_nanos(60 * SECOND);
    while world.now < end {
        let step = 200 * MILLISECOND + world.rng.below(2 * SECOND);
        world.pass(step);
        let machine = world.rng.index(servers);
        match world.rng.index(6) {
            0 => {
                let side = |_| u8::from(world.rng.chance(500_000));
                world.network.sides = (0..servers).map(side).collect();
            }
            1 => world.network.sides.fill(0),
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
fn acknowledged_writes_survive_partitions_pauses_and_power_cuts() {
    let mut replaced = 0;
    for seed in 0..runs(10) {
        let servers = if seed % 2 == 0 { 3 } else { 5 };
        let world = torture(seed, servers);
        replaced += world.snapshots_installed;
        check(world, seed, 50);
    }
    assert!(replaced > 0, "no server was so far behind that it needed a snapshot");
}

#[test]
fn a_new_server_replaces_a_dead_one() {
    for seed in 0..runs(10) {
        let mut world = World::new(seed, 3, 4);
        world.pass(2 * SECOND);
        let dead = world.leader().expect("a leader");
        let new = world.add();
        world.lose(dead);
        world.pass(15 * SECOND);
        let wanted: Vec<usize> = (0..=new).filter(|machine| *machine != dead).collect();
        assert_eq!(world.voters(new), wanted, "seed {seed}");
        assert_eq!(contradiction(&world.clients.seen), None, "seed {seed}");
    }
}

/// The power fails right after a server was replaced, and one of the remaining voters never returns.
#[test]
fn a_power_cut_does_not_bring_back_a_server_that_was_replaced() {
    for seed in 0..runs(20) {
        let mut world = World::new(seed, 3, 0);
        world.pass(2 * SECOND);
        let new = world.add();
        world.lose(0);
        let end = world.now.plus_nanos(60 * SECOND);
        while world.committed_voters() != Some((1..=new).collect()) {
            assert!(world.now < end, "seed {seed}: {}", world.roles());
            world.pass(MILLISECOND);
        }
        world.lose(1);
        for machine in 2..=new {
            world.kill(machine);
            world.start_later(machine, MILLISECOND);
        }
        world.pass(20 * SECOND);
        assert!(world.leader().is_some(), "seed {seed}: {}", world.roles());
    }
}

/// Replaces servers during power cuts and partitions.
fn change_servers(seed: u64) {
    let mut world = World::new(seed, 3, 4);
    (world.network.loss, world.clients.pause) = (20_000, 200 * MILLISECOND);
    let mut changes = 0;
    let end = world.now.plus_nanos(15 * SECOND);
    while world.now < end {
        let step = 200 * MILLISECOND + world.rng.below(SECOND);
        world.pass(step);
        let machine = world.rng.index(world.size());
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
                    if world.rng.chance(300_000) { 0..world.size() } else { machine..machine + 1 };
                for machine in machines {
                    world.kill(machine);
                    let delay = world.rng.below(2 * SECOND);
                    world.start_later(machine, delay);
                }
            }
            2 => {
                world.network.sides.fill_with(|| u8::from(world.rng.chance(500_000)));
            }
            3 => world.network.sides.fill(0),
            _ => {
                let time = world.rng.below(2 * SECOND);
                world.hang(machine, time);
            }
        }
    }
    world.network.sides.fill(0);
    for machine in 0..world.size() {
        world.start_later(machine, MILLISECOND);
    }
    // Pending membership changes complete.
    let living = world.living();
    let end = world.now.plus_nanos(SETTLED);
    while world.leader().is_none_or(|leader| world.voters(leader) != living) {
        assert!(world.now < end, "seed {seed}: {changes} changes, {}", world.roles());
        world.pass(SECOND);
    }
    check(world, seed, 20);
}

#[test]
fn acknowledged_writes_stay_while_servers_change_and_lose_their_power() {
    let runs = if is_heavy() { CHANGES } else { 20 };
    let next = AtomicU64::new(0);
    std::thread::scope(|scope| {
        for _ in 0..std::thread::available_parallelism().map_or(1, usize::from) {
            scope.spawn(|| {
                loop {
                    let seed = next.fetch_add(1, Ordering::Relaxed);
                    if seed >= runs {
                        return;
                    }
                    change_servers(seed);
                }
            });
        }
    });
}

#[test]
fn a_leadership_transfer_completes_at_once() {
    let mut late = Vec::new();
    for seed in 0..runs(10) {
        let mut world = World::new(seed, 3, 4);
        world.pass(2 * SECOND);
        let old = world.leader().expect("a leader");
        let transfer = Request::new(Operation::Operator(Operator::Transfer(None)));
        world.send_parsed(old, Parsed::Servers(transfer));
        world.pass(SECOND);
        late.extend(world.leader().is_none_or(|new| new == old).then_some(seed));
        check(world, seed, 500);
    }
    // A few transfers are late: one message in a hundred is delayed by up to a second.
    assert!(late.len() as u64 <= runs(10) / 100, "seeds {late:?}");
}

#[test]
fn a_wal_of_format_1_opens_and_its_server_leads() {
    let file =
        include_bytes!("../../../../consul/tests/data/format-1/server/log-00000000000000000001");
    let mut recovered = RecoveredState::new(None);
    recovered.read(&Bytes::from_static(file), u64::MAX).expect("no corruption");
    let last = recovered.last();
    let settings = Settings {
        me: 1,
        peer: Peer::default(),
        cluster: 7,
        election: Duration::from_secs(1),
        voters_min: 1,
        kept: 50,
    };
    let mut server = Replica::open(settings, recovered, [1; 32], Instant::ZERO).expect("it opens");
    let colour = server.store().keys().get(b"colour").map(|row| row.value.to_vec());
    assert_eq!(colour.as_deref(), Some(&b"blue"[..]));
    while let Some(token) = server.take_outputs().iter().find_map(|output| match output {
        Output::Store { token, .. } => *token,
        _ => None,
    }) {
        server.handle(Input::Stored(token), Instant::ZERO);
    }
    assert!(server.is_leader(), "it is alone");
    assert_eq!(server.store().index(), last + 1);
}
