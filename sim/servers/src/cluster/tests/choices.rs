//! Which servers a client uses when gossip shows it more than one cluster, or servers without data.

use uwasa_consul_core::agent::{Input, MemberStatus};
use uwasa_consul_core::storage::Files as _;
use uwasa_core::time::SECOND;

use super::super::admin::{Image, image_of};
use super::agents::{CLIENT, ask, cluster, get, put};
use super::mistakes::{copy, wait_for_voters};
use super::returns::move_servers;
use super::testbed::Testbed;

/// Moves all servers, and returns the new ones. The key `k` is 1 before the move, and 2 after it.
fn move_all(world: &mut Testbed) -> Vec<usize> {
    put(world, 0, "/v1/kv/k", "1");
    world.pass(SECOND);
    let servers = move_servers(world, 3);
    wait_for_voters(world, &servers);
    put(world, servers[0], "/v1/kv/k", "2");
    world.pass(2 * SECOND);
    servers
}

fn boot_originals(world: &mut Testbed) {
    (0..3).for_each(|old| world.boot(old));
    put(world, 0, "/v1/kv/retired", "");
}

/// Delivers a claim of this server to one client.
pub(super) fn claim(world: &mut Testbed, server: usize, client: usize) {
    let process = world.cluster.hosts[server].process.as_mut().unwrap();
    let payload = process.agent.new_claim().unwrap().encode();
    for _ in 0..2 {
        world.input(client, Input::Claim(payload.clone()));
        world.pass(SECOND);
    }
}

/// Asserts that a client answers neither writes nor stale reads, and returns its reason.
fn refusal(world: &mut Testbed, client: usize) -> String {
    assert_eq!(ask(world, client, "GET", "/v1/kv/k?stale", "").0, 500);
    let (status, text) = ask(world, client, "PUT", "/v1/kv/k", "3");
    assert!(status == 500 && text.starts_with("No cluster leader: "), "{text}");
    assert!(text.ends_with("consul operator claim-clients"), "{text}");
    assert!(world.agent(client).waits_for_cluster());
    text
}

#[test]
fn a_client_does_not_return_to_retired_servers_that_boot_first() {
    for restarts in [false, true] {
        let (mut world, _) = cluster(1);
        let servers = move_all(&mut world);
        servers.iter().for_each(|it| world.lose(*it));
        boot_originals(&mut world);
        if restarts {
            world.kill(CLIENT);
            servers.iter().for_each(|it| world.machines[*it].is_hidden = true);
            world.start(CLIENT);
        }
        let text = refusal(&mut world, CLIENT);
        assert!(text.contains("n0, n1, n2"), "{text}");
        servers.iter().for_each(|it| world.boot(*it));
        assert_eq!(get(&mut world, CLIENT, "/v1/kv/k?raw"), 2);
    }
}

#[test]
fn a_client_that_was_added_after_the_move_shuns_the_retired_servers_until_they_claim_it() {
    let (mut world, _) = cluster(1);
    let servers = move_all(&mut world);
    let added = world.add_machine(None);
    assert_eq!(get(&mut world, added, "/v1/kv/k?raw"), 2);
    servers.iter().for_each(|it| world.lose(*it));
    boot_originals(&mut world);
    refusal(&mut world, added);
    let unconnected = |world: &mut Testbed| {
        get(world, 1, "/v1/operator/claim-clients")["Unconnected"].to_string()
    };
    assert_eq!(unconnected(&mut world), r#"["n3","n7"]"#);
    claim(&mut world, 1, added);
    assert_eq!(get(&mut world, added, "/v1/kv/k?raw"), 1);
    assert_eq!(unconnected(&mut world), r#"["n3"]"#);
    servers.iter().for_each(|it| world.boot(*it));
    world.kill(added);
    world.start(added);
    assert_eq!(get(&mut world, added, "/v1/kv/k?raw"), 1);
}

#[test]
fn a_client_that_cannot_tell_a_successor_from_a_copy_waits_until_one_is_stopped() {
    for is_new in [false, true] {
        let (mut world, _) = cluster(1);
        world.lose(CLIENT);
        move_all(&mut world);
        boot_originals(&mut world);
        let client = if is_new { world.prepare(None) } else { CLIENT };
        world.boot(client);
        let text = refusal(&mut world, client);
        assert!(["n0, n1, n2", "n4, n5, n6"].iter().all(|it| text.contains(it)));
        (0..3).for_each(|old| world.lose(old));
        assert_eq!(get(&mut world, client, "/v1/kv/k?raw"), 2);
    }
}

#[test]
#[ignore = "runs in `cargo campaigns`"]
fn a_client_that_was_suspended_during_the_move_does_not_take_the_successor_for_a_copy() {
    let (mut world, _) = cluster(1);
    world.pass(20 * SECOND);
    world.pause(CLIENT, 200 * SECOND);
    move_all(&mut world);
    boot_originals(&mut world);
    world.pass(200 * SECOND);
    assert!(refusal(&mut world, CLIENT).contains("sees two clusters"));
}

#[test]
fn a_client_keeps_working_when_a_copy_appears_and_after_its_own_restart() {
    let (mut world, _) = cluster(1);
    let copies = [0, 1, 2].map(|it| copy(&mut world, it));
    world.isolate(&copies);
    (0..3).for_each(|it| world.machines[it].is_hidden = true);
    for copy in copies {
        world.machines[copy].is_rival = true;
        world.boot(copy);
    }
    put(&mut world, CLIENT, "/v1/kv/k", "1");
    (0..3).for_each(|it| world.machines[it].is_hidden = false);
    world.pass(20 * SECOND);
    world.heal();
    for _ in 0..20 {
        let began = world.now();
        assert_eq!(get(&mut world, CLIENT, "/v1/kv/k?raw"), 1);
        assert!(world.now() - began < SECOND / 10);
        world.pass(SECOND);
    }
    assert!(world.peers(CLIENT).iter().all(|it| *it < 3), "it does not burden the copy");
    world.kill(CLIENT);
    world.start(CLIENT);
    assert_eq!(get(&mut world, CLIENT, "/v1/kv/k?raw"), 1);
}

#[test]
fn a_client_follows_a_server_that_has_started_once_without_its_volume() {
    let mut world = Testbed::new(1, 1, 0);
    let client = world.add_machine(None);
    put(&mut world, client, "/v1/kv/k", "1");
    world.kill(0);
    let volume = image_of(&world.files(0));
    world.machines[0].is_rival = true;
    for (files, status) in [(&Image::default(), 404), (&volume, 200)] {
        world.files(0).wipe();
        files.iter().for_each(|(name, bytes)| world.files(0).replace(name, bytes).unwrap());
        world.start(0);
        world.pass(10 * SECOND);
        assert_eq!(ask(&mut world, client, "GET", "/v1/kv/k", "").0, status);
        world.kill(0);
    }
}

#[test]
fn a_retired_server_that_has_met_its_successor_is_not_ready() {
    let (mut world, _) = cluster(1);
    let servers = move_all(&mut world);
    boot_originals(&mut world);
    world.pass(5 * SECOND);
    let reason = |world: &mut Testbed, it| get(world, it, "/v1/status/ready")["Reason"].to_string();
    assert_eq!(reason(&mut world, servers[0]), r#""""#);
    servers.iter().for_each(|it| world.lose(*it));
    assert!(reason(&mut world, 0).contains("the cluster of n4, n5, n6 was moved"));
    // A copy looks the same to its original, so the operator can end that.
    for server in servers {
        world.gossip(server, MemberStatus::Left);
        world.input(0, Input::Reaped(format!("n{server}")));
    }
    assert_eq!(reason(&mut world, 0), r#""""#);
}

#[test]
fn a_client_prefers_the_server_with_data_to_empty_ones() {
    let (mut world, _) = cluster(1);
    put(&mut world, 0, "/v1/kv/k", "1");
    world.pass(SECOND);
    world.lose(1);
    world.lose(2);
    world.pass(5 * SECOND);
    (0..4).for_each(|_| _ = world.add());
    for _ in 0..10 {
        world.kill(CLIENT);
        world.start(CLIENT);
        assert_eq!(get(&mut world, CLIENT, "/v1/kv/k?raw&stale"), 1);
    }
}

#[test]
fn the_preview_of_a_claim_counts_the_clients_of_all_servers_and_names_those_that_are_silent() {
    let (mut world, leader) = cluster(1);
    (0..5).for_each(|_| _ = world.add_machine(None));
    world.pass(5 * SECOND);
    let preview = "/v1/operator/claim-clients";
    for server in 0..3 {
        let all_connected = r#"{"MissingServers":[],"Unconnected":[]}"#;
        assert_eq!(ask(&mut world, server, "GET", preview, "").1, all_connected);
    }
    let (status, text) = ask(&mut world, CLIENT, "GET", preview, "");
    assert!(status == 400 && text.contains("run the command on a server"), "{text}");
    let frozen = (leader + 1) % 3;
    world.pause(frozen, 10 * SECOND);
    assert_eq!(get(&mut world, leader, preview)["MissingServers"][0], format!("n{frozen}"));
}
