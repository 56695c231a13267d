//! Retired servers and commands come back. Each rule is also tried on the case that looks alike.

use std::sync::Arc;

use uwasa_consul_core::mutant::Mutant;
use uwasa_consul_core::storage::{Files as _, MOVED, MOVED_NOW, RECOVER};
use uwasa_core::time::SECOND;

use super::agents::{CLIENT, ask, cluster, get, put};
use super::mistakes::{copy, wait_for_voters};
use super::testbed::{Testbed, node_id};

/// Stops the first servers, and starts copies of them under other names. The checkers no longer see the originals.
pub(super) fn move_servers(world: &mut Testbed, count: usize) -> Vec<usize> {
    (0..count).for_each(|old| world.lose(old));
    let start = |old| {
        let new = copy(world, old);
        world.files(new).mark_copied();
        (world.machines[new].node_id, world.machines[old].is_rival) = (node_id(old), true);
        world.boot(new);
        new
    };
    (0..count).map(start).collect()
}

fn cluster_id(world: &Testbed, server: usize) -> u64 {
    world.agent(server).hello().cluster.unwrap()
}

/// Writes through each agent for a while, and finds all of it on each server.
fn assert_serves(world: &mut Testbed, agents: &[usize], servers: &[usize]) {
    for (key, agent) in (0..20).zip(agents.iter().cycle()) {
        put(world, *agent, &format!("/v1/kv/new/{key}"), "");
        world.pass(SECOND);
    }
    for server in servers {
        assert_eq!(get(world, *server, "/v1/kv/new/?keys&stale").as_array().unwrap().len(), 20);
        assert!(!world.files(*server).exists("conflict-1/server/identity"));
    }
}

#[test]
fn the_originals_of_moved_servers_are_another_cluster() {
    for (moved, returning) in [(3, 3), (3, 1), (2, 2)] {
        let (mut world, _) = cluster(1);
        let mut servers = move_servers(&mut world, moved);
        if moved < 3 {
            world.pass(5 * SECOND);
            servers.iter().for_each(|it| world.files(*it).replace(MOVED, MOVED_NOW).unwrap());
            servers.push(2);
        }
        wait_for_voters(&mut world, &servers);
        put(&mut world, CLIENT, "/v1/kv/moved", "");
        (0..returning).for_each(|old| world.boot(old));
        assert_serves(&mut world, &[servers[0], servers[2], CLIENT], &servers);
        assert_ne!(cluster_id(&world, 0), cluster_id(&world, servers[2]));
    }
}

#[test]
fn a_confirmed_move_shuts_out_the_originals_but_not_a_voter_that_was_down() {
    let (mut world, _) = cluster(1);
    world.lose(2);
    let mut servers = move_servers(&mut world, 2);
    for server in &servers {
        assert_eq!(world.leader(), None);
        world.files(*server).replace(MOVED, MOVED_NOW).unwrap();
        world.pass(10 * SECOND);
    }
    world.boot(2);
    servers.push(2);
    wait_for_voters(&mut world, &servers);
    (0..2).for_each(|old| world.boot(old));
    assert_ne!(cluster_id(&world, 0), cluster_id(&world, 2));
    assert_serves(&mut world, &servers, &servers);
}

#[test]
fn a_twin_does_not_replace_a_live_peer() {
    let (mut world, _) = cluster(1);
    // Like block-level clones, these copies are not recognized.
    Arc::make_mut(&mut world.cluster.plan).planted = Some(Mutant::ClonedServerDisk);
    world.lose(2);
    world.machines[2].is_rival = true;
    let servers = move_servers(&mut world, 2);
    world.wait_for(20 * SECOND, "a leader", |world| world.leader().is_some());
    (0..2).for_each(|old| world.boot(old));
    assert_eq!(cluster_id(&world, 0), cluster_id(&world, servers[0]));
    assert_serves(&mut world, &servers, &servers);
}

#[test]
fn old_copies_do_not_outvote_a_server_with_newer_entries() {
    let (mut world, _) = cluster(1);
    let copies = [0, 1].map(|old| copy(&mut world, old));
    put(&mut world, 2, "/v1/kv/newer", "");
    world.pass(SECOND);
    (0..2).for_each(|old| world.lose(old));
    for (old, new) in copies.into_iter().enumerate() {
        world.machines[new].node_id = node_id(old);
        world.boot(new);
    }
    world.pass(15 * SECOND);
    let (_, error) = ask(&mut world, 2, "PUT", "/v1/kv/k", "");
    assert!(error.contains("n2 has committed entries"), "{error}");
}

#[test]
fn a_client_that_has_missed_the_move_leaves_a_leftover_server_without_a_leader() {
    let (mut world, _) = cluster(1);
    world.lose(CLIENT);
    let servers = move_servers(&mut world, 3);
    wait_for_voters(&mut world, &servers);
    world.boot(0);
    let late = world.prepare(None);
    world.partition([&[late], &servers]);
    world.boot(late);
    world.boot(CLIENT);
    world.pass(5 * SECOND);
    world.heal();
    world.pass(25 * SECOND);
    put(&mut world, late, "/v1/kv/k", "");
    put(&mut world, CLIENT, "/v1/kv/k", "");
}

#[test]
fn a_client_does_not_leave_its_cluster_in_an_outage_for_a_copy_that_ran_beside_it() {
    let (mut world, _) = cluster(1);
    let copies = [0, 1, 2].map(|it| copy(&mut world, it));
    world.isolate(&copies);
    (0..3).for_each(|it| world.machines[it].is_hidden = true);
    for copy in copies {
        world.machines[copy].is_rival = true;
        world.boot(copy);
    }
    world.pass(10 * SECOND);
    put(&mut world, copies[0], "/v1/kv/k", "");
    (0..3).for_each(|it| world.machines[it].is_hidden = false);
    world.heal();
    world.pass(20 * SECOND);
    (1..3).for_each(|it| world.lose(it));
    world.pass(40 * SECOND);
    assert_eq!(ask(&mut world, CLIENT, "PUT", "/v1/kv/k", "").0, 500);
}

#[test]
fn only_one_of_two_survivors_recovers() {
    let (mut world, _) = cluster(1);
    (0..3).for_each(|it| world.lose(it));
    for server in [0, 1] {
        world.files(server).replace(RECOVER, b"").unwrap();
        world.boot(server);
        world.pass(10 * SECOND);
        assert_eq!(world.agent(server).view().status.leads, server == 0);
        assert!(!world.files(server).exists(RECOVER));
    }
}

#[test]
fn a_recovery_is_void_once_the_lost_servers_are_back() {
    for is_stopped in [false, true] {
        let (mut world, _) = cluster(1);
        let before = cluster_id(&world, 0);
        (usize::from(!is_stopped)..3).for_each(|it| world.lose(it));
        world.pass(5 * SECOND);
        world.files(0).replace(RECOVER, b"").unwrap();
        (1..3).for_each(|it| world.boot(it));
        world.pass(10 * SECOND);
        assert_eq!(world.files(0).exists(RECOVER), is_stopped);
        world.kill(0);
        world.boot(0);
        world.pass(10 * SECOND);
        assert_eq!((cluster_id(&world, 0), world.files(0).exists(RECOVER)), (before, false));
    }
}

#[test]
fn a_recovery_goes_ahead_beside_empty_servers_and_takes_them_along() {
    let (mut world, leader) = cluster(1);
    put(&mut world, leader, "/v1/kv/k", "1");
    (1..3).for_each(|it| world.lose((leader + it) % 3));
    // It still takes itself for the leader.
    world.files(leader).replace(RECOVER, b"").unwrap();
    let voters = [leader, world.add(), world.add()];
    world.pass(20 * SECOND);
    assert_eq!(world.leader(), None, "the command waits for the restart");
    world.kill(leader);
    world.boot(leader);
    wait_for_voters(&mut world, &voters);
    assert_eq!(get(&mut world, CLIENT, "/v1/kv/k?raw"), 1);
}

/// Stops a server, damages its identity or the middle of its WAL, and starts it with a request to recover.
fn recover_damaged(world: &mut Testbed, server: usize, is_identity: bool) {
    world.lose(server);
    let files = world.files(server);
    let names = files.list("server").unwrap().into_iter();
    let prefix = if is_identity { "identity" } else { "log-" };
    let name = format!("server/{}", names.filter(|it| it.starts_with(prefix)).max().unwrap());
    let mut bytes = files.read(&name).unwrap();
    let value = bytes.windows(6).position(|it| it == b"middle");
    bytes[if is_identity { 3 } else { value.unwrap() }] ^= 1;
    files.replace(&name, &bytes).unwrap();
    files.replace(RECOVER, b"").unwrap();
    world.boot(server);
}

fn cluster_with_writes() -> Testbed {
    let (mut world, leader) = cluster(1);
    for (key, value) in [("k", "1"), ("other", "middle"), ("other", "late"), ("other", "last")] {
        put(&mut world, leader, &format!("/v1/kv/{key}"), value);
        world.pass(SECOND);
    }
    world
}

#[test]
fn a_damaged_server_drops_its_recovery_beside_a_leader() {
    for is_identity in [false, true] {
        let mut world = cluster_with_writes();
        recover_damaged(&mut world, 0, is_identity);
        world.pass(20 * SECOND);
        assert!(!world.files(0).exists(RECOVER));
        let (status, error) = ask(&mut world, 0, "GET", "/v1/status/ready", "");
        assert!(status == 429 && error.contains("its data is damaged"), "{error}");
        assert_eq!(get(&mut world, CLIENT, "/v1/kv/k?raw&stale"), 1);
        // A later outage must not revive the request.
        (1..3).for_each(|it| world.lose(it));
        world.pass(20 * SECOND);
        assert!(world.agent(0).server().unwrap().replica().is_none());
    }
}

#[test]
fn a_damaged_server_recovers_once_no_other_server_with_data_runs() {
    for is_identity in [false, true] {
        let mut world = cluster_with_writes();
        world.lose(2);
        recover_damaged(&mut world, 0, is_identity);
        world.pass(20 * SECOND);
        let error = ask(&mut world, 0, "GET", "/v1/status/ready", "").1;
        assert!(error.contains("n1 runs with data"), "{error}");
        world.lose(1);
        let voters = [0, world.add(), world.add()];
        wait_for_voters(&mut world, &voters);
        assert_eq!(get(&mut world, CLIENT, "/v1/kv/k?raw"), 1);
        let (status, value) = ask(&mut world, CLIENT, "GET", "/v1/kv/other?raw", "");
        assert_eq!((status, &*value), if is_identity { (200, "last") } else { (404, "") });
        if !is_identity {
            // The testbed takes all clusters for one history, and this recovery has dropped the entries behind the damage.
            world.unchecked = &["acknowledged", "replicas_equal"];
        }
    }
}

#[test]
fn damaged_servers_that_recover_together_wait_for_each_other() {
    let mut world = cluster_with_writes();
    (0..3).for_each(|it| world.lose(it));
    (0..2).for_each(|it| recover_damaged(&mut world, it, false));
    world.pass(20 * SECOND);
    for server in 0..2 {
        let error = ask(&mut world, server, "GET", "/v1/status/ready", "").1;
        assert!(error.contains(&format!("n{} runs with data", 1 - server)), "{error}");
    }
}

#[test]
fn no_marker_stays_on_a_working_server() {
    let (mut world, _) = cluster(1);
    for name in [RECOVER, MOVED] {
        (0..3).for_each(|it| world.files(it).replace(name, b"").unwrap());
        world.pass(5 * SECOND);
        assert!((0..3).all(|it| !world.files(it).exists(name)));
    }
}

#[test]
fn a_confirmed_move_does_not_wait_for_the_originals_next_restart() {
    let (mut world, _) = cluster(1);
    (1..3).for_each(|it| world.lose(it));
    world.pass(5 * SECOND);
    let (id, clone) = (world.agent(0).hello().id, copy(&mut world, 0));
    world.files(clone).replace(MOVED, b"").unwrap();
    world.boot(clone);
    world.pass(35 * SECOND);
    world.lose(0);
    world.pass(10 * SECOND);
    assert_ne!(world.agent(clone).hello().id, id);
}
