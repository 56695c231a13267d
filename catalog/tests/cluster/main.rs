//! Servers that agree, whatever happens to networks, disks and processes: what was acknowledged stays, and nobody reads
//! what is over.

#![allow(
    clippy::expect_used,
    clippy::panic,
    clippy::wildcard_enum_match_arm,
    reason = "a test may stop at what must not happen"
)]

mod disk;
mod history;
mod routine;
mod sessions;
mod world;

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use uwasa_catalog::consensus::Past;
use uwasa_catalog::entry::Peer;
use uwasa_catalog::replica::{Input, Output, Replica, Settings};
use uwasa_core::time::{Instant, MILLISECOND, SECOND};

use history::contradiction;
use world::World;

/// Runs while the servers change, with `UWASA_HEAVY=1`.
const CHANGES: u64 = 100_000;
/// Until then whoever came last votes, and nobody counts on those who are gone.
const SETTLED: u64 = 30 * SECOND;

fn is_heavy() -> bool {
    std::env::var_os("UWASA_HEAVY").is_some()
}

/// `UWASA_HEAVY=1`: a hundred times as many.
fn runs(few: u64) -> u64 {
    if is_heavy() { 100 * few } else { few }
}

fn seconds(seconds: u64) -> Instant {
    Instant::from_nanos(seconds * SECOND)
}

/// All servers come back and hear each other: they know the same in the end.
fn check(mut world: World, seed: u64, answered: usize) {
    world.sides.fill(0);
    world.loss = 0;
    for host in 0..world.sides.len() {
        world.begin_later(host, MILLISECOND);
    }
    let now = world.now;
    world.run(now.plus_nanos(10 * SECOND));
    world.quiet = true;
    world.run(now.plus_nanos(20 * SECOND));
    assert!(world.leader().is_some(), "seed {seed}: no leader at the end");
    let images = world.images();
    let living = (0..world.sides.len()).filter(|host| !world.is_gone(*host)).count();
    assert_eq!(images.len(), living, "seed {seed}");
    assert!(images.windows(2).all(|two| two[0] == two[1]), "seed {seed}: the tables differ");
    assert_eq!(contradiction(&world.seen), None, "seed {seed}");
    assert!(world.seen.len() > answered, "seed {seed}: only {} answers", world.seen.len());
}

#[test]
fn three_servers_elect_a_leader_and_write() {
    let mut world = World::new(1, 3, 4);
    world.run(seconds(10));
    check(world, 1, 500);
}

#[test]
fn writes_go_on_soon_after_a_leader_was_killed() {
    let mut times = Vec::new();
    for seed in 0..runs(40) {
        let mut world = World::new(seed, 3, 4);
        world.run(seconds(5));
        let leader = world.leader().expect("a leader");
        world.kill(leader);
        let killed = world.now;
        world.run(killed.plus_nanos(10 * SECOND));
        let later = world.seen.iter().filter(|one| one.is_write && one.began > killed);
        let first = later.map(|one| one.ended).min();
        let first = first.unwrap_or_else(|| panic!("seed {seed}: no write: {}", world.roles()));
        times.push(first.nanos_since(killed));
        check(world, seed, 500);
    }
    times.sort_unstable();
    let late = times[times.len() * 95 / 100];
    assert!(late < 3 * SECOND, "{late} ns");
}

/// What may happen to servers, many times in one run.
fn torture(seed: u64, servers: usize) -> World {
    let mut world = World::new(seed, servers, 6);
    world.loss = 20_000;
    while world.now < seconds(60) {
        let step = 200 * MILLISECOND + world.rng.below(2 * SECOND);
        let until = world.now.plus_nanos(step);
        world.run(until);
        let host = world.rng.index(servers);
        match world.rng.index(6) {
            0 => {
                let side = |_| u8::from(world.rng.chance(500_000));
                world.sides = (0..servers).map(side).collect();
            }
            1 => world.sides.fill(0),
            2 => {
                world.kill(host);
                let delay = world.rng.below(3 * SECOND);
                world.begin_later(host, delay);
            }
            3 => {
                // Power cuts take all at once.
                if world.rng.chance(300_000) {
                    for host in 0..servers {
                        world.kill(host);
                        let delay = world.rng.below(SECOND);
                        world.begin_later(host, delay);
                    }
                }
            }
            4 => {
                let time = world.rng.below(4 * SECOND);
                world.pause(host, time);
            }
            _ => {
                let time = world.rng.below(4 * SECOND);
                world.hang(host, time);
            }
        }
    }
    world
}

#[test]
fn acknowledged_writes_stay_through_cuts_pauses_and_power_failures() {
    let mut replaced = 0;
    for seed in 0..runs(10) {
        let servers = if seed % 2 == 0 { 3 } else { 5 };
        let world = torture(seed, servers);
        replaced += world.replaced;
        check(world, seed, 50);
    }
    assert!(replaced > 0, "no server was so far behind that it needed the tables");
}

#[test]
fn a_new_server_takes_the_place_of_a_dead_one() {
    for seed in 0..runs(10) {
        let mut world = World::new(seed, 3, 4);
        world.run(seconds(5));
        let dead = world.leader().expect("a leader");
        let new = world.add();
        world.lose(dead);
        world.tell();
        world.run(seconds(20));
        let wanted: Vec<usize> = (0..=new).filter(|host| *host != dead).collect();
        assert_eq!(world.voters(new), wanted, "seed {seed}");
        assert_eq!(contradiction(&world.seen), None, "seed {seed}");
    }
}

/// The power goes right after a server was replaced, and one of those who replaced it never comes back.
#[test]
fn a_power_cut_does_not_bring_back_a_server_that_was_replaced() {
    for seed in 0..runs(20) {
        let mut world = World::new(seed, 3, 0);
        world.run(seconds(5));
        let new = world.add();
        world.lose(0);
        world.tell();
        while world.agreed_voters() != Some((1..=new).collect()) {
            assert!(world.now < seconds(60), "seed {seed}: {}", world.roles());
            let until = world.now.plus_nanos(MILLISECOND);
            world.run(until);
        }
        world.lose(1);
        for host in 2..=new {
            world.kill(host);
            world.begin_later(host, MILLISECOND);
        }
        let until = world.now.plus_nanos(20 * SECOND);
        world.run(until);
        assert!(world.leader().is_some(), "seed {seed}: {}", world.roles());
    }
}

/// Servers go for good and others come in their place, while hosts lose their power and the network splits.
fn change_servers(seed: u64) {
    let mut world = World::new(seed, 3, 4);
    (world.loss, world.pause) = (20_000, 200 * MILLISECOND);
    let mut changes = 0;
    while world.now < seconds(15) {
        let until = world.now.plus_nanos(200 * MILLISECOND + world.rng.below(SECOND));
        world.run(until);
        world.tell();
        let host = world.rng.index(world.sides.len());
        match world.rng.index(5) {
            0 => {
                // One more may go only when none of the others counts on the last one any longer.
                let voters = world.agreed_voters().unwrap_or_default();
                if voters.len() == 3 && voters.contains(&host) {
                    changes += 1;
                    world.lose(host);
                    world.add();
                }
            }
            1 => {
                let hosts =
                    if world.rng.chance(300_000) { 0..world.sides.len() } else { host..host + 1 };
                for host in hosts {
                    world.kill(host);
                    let delay = world.rng.below(2 * SECOND);
                    world.begin_later(host, delay);
                }
            }
            2 => {
                let side = |_| u8::from(world.rng.chance(500_000));
                world.sides = (0..world.sides.len()).map(side).collect();
            }
            3 => world.sides.fill(0),
            _ => {
                let time = world.rng.below(2 * SECOND);
                world.hang(host, time);
            }
        }
    }
    world.sides.fill(0);
    for host in 0..world.sides.len() {
        world.begin_later(host, MILLISECOND);
    }
    // The changes that are under way come to their end.
    let living: Vec<usize> = (0..world.sides.len()).filter(|host| !world.is_gone(*host)).collect();
    let end = world.now.plus_nanos(SETTLED);
    while world.leader().is_none_or(|leader| world.voters(leader) != living) {
        assert!(world.now < end, "seed {seed}: {changes} changes, {}", world.roles());
        world.tell();
        let until = world.now.plus_nanos(SECOND);
        world.run(until);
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
fn a_leader_hands_over_at_once() {
    let mut late = Vec::new();
    for seed in 0..runs(10) {
        let mut world = World::new(seed, 3, 4);
        world.run(seconds(5));
        let old = world.leader().expect("a leader");
        world.hand_over(old);
        world.run(seconds(6));
        late.extend(world.leader().is_none_or(|new| new == old).then_some(seed));
        check(world, seed, 500);
    }
    // The time may vary: one message of a hundred takes up to a second.
    assert!(late.len() as u64 <= runs(10) / 100, "seeds {late:?}");
}

#[test]
fn the_log_of_a_single_server_opens_whole_and_goes_on() {
    let file =
        include_bytes!("../../../consul/tests/data/format-1/server/log-00000000000000000001");
    let mut past = Past::new(None);
    past.read(&Bytes::from_static(file), u64::MAX).expect("no damage");
    let last = past.last();
    let settings = Settings {
        me: 1,
        peer: Peer::default(),
        cluster: 7,
        election: Duration::from_secs(1),
        voters_min: 1,
        kept: 50,
    };
    let mut server = Replica::open(settings, past, [1; 32], Instant::ZERO).expect("it opens");
    let colour = server.store().keys().get(b"colour").map(|row| row.value.to_vec());
    assert_eq!(colour.as_deref(), Some(&b"blue"[..]));
    while let Some(token) = server.take_outputs().iter().find_map(|output| match output {
        Output::Store { token, .. } => *token,
        _ => None,
    }) {
        server.handle(Input::Stored(token), Instant::ZERO);
    }
    assert!(server.leads(), "it is alone");
    assert_eq!(server.store().index(), last + 1);
}
