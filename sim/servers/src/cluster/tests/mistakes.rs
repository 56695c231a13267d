//! Operators' mistakes that must not make two clusters, or leave a voter that never votes.

use uwasa_consul_core::agent::{Input, MemberStatus};
use uwasa_consul_core::storage::Files as _;
use uwasa_core::time::SECOND;

use super::agents::{CLIENT, ask, cluster, get, put};
use super::runs;
use super::testbed::{Testbed, node_id};

/// Prepares a server with another name and a copy of this one's data directory.
pub(super) fn copy(world: &mut Testbed, original: usize) -> usize {
    let clone = world.prepare(Some(3));
    let (from, to) = (world.files(original), world.files(clone));
    to.create_dir("server").unwrap();
    for name in from.list("server").unwrap().iter().map(|name| format!("server/{name}")) {
        to.replace(&name, &from.written(&name).unwrap()).unwrap();
    }
    assert!(to.list("server").unwrap().iter().any(|name| name.starts_with("log-")));
    clone
}

pub(super) fn wait_for_voters(world: &mut Testbed, voters: &[usize]) {
    let mut voters = voters.to_vec();
    voters.sort_unstable();
    world.wait_for(30 * SECOND, "the voters", |world| {
        world.committed_voters().as_ref() == Some(&voters)
    });
}

fn prune(world: &mut Testbed, dead: usize) {
    world.machines[dead].is_hidden = true;
    (0..world.size()).for_each(|machine| world.input(machine, Input::Reaped(format!("n{dead}"))));
    world.pass(SECOND);
}

fn consul_instances(world: &mut Testbed, machine: usize) -> usize {
    get(world, machine, "/v1/health/service/consul").as_array().unwrap().len()
}

#[test]
fn a_copied_directory_gives_no_quorum_to_a_minority_and_becomes_a_server_of_its_own() {
    let (mut world, leader) = cluster(1);
    let (original, other) = ((leader + 1) % 3, (leader + 2) % 3);
    let clone = copy(&mut world, original);
    world.isolate(&[clone, other]);
    world.boot(clone);
    world.pass(30 * SECOND);
    assert_eq!(ask(&mut world, other, "PUT", "/v1/kv/k", "1").0, 500);
    put(&mut world, leader, "/v1/kv/k", "2");
    world.heal();
    wait_for_voters(&mut world, &[0, 1, 2, clone]);
    assert_eq!(get(&mut world, clone, "/v1/kv/k?raw&stale"), 2);
}

#[test]
fn a_copy_of_a_single_server_joins_its_original() {
    let mut world = Testbed::new(1, 1, 0);
    let clone = copy(&mut world, 0);
    world.machines[clone].seeds = vec![0];
    world.boot(clone);
    wait_for_voters(&mut world, &[0, clone]);
}

#[test]
fn a_copy_of_a_single_server_without_a_join_list_waits_for_gossip_to_rejoin() {
    let mut world = Testbed::new(1, 1, 0);
    let clone = copy(&mut world, 0);
    world.start(clone);
    world.pass(SECOND);
    world.gossip(clone, MemberStatus::Alive);
    world.gossip(0, MemberStatus::Alive);
    wait_for_voters(&mut world, &[0, clone]);
}

#[test]
fn a_copy_with_its_originals_node_id_votes_only_when_the_original_is_gone() {
    for original in 0..3 {
        let (mut world, _) = cluster(1);
        let clone = copy(&mut world, original);
        world.machines[clone].node_id = node_id(original);
        world.boot(clone);
        world.pass(30 * SECOND);
        assert_eq!(world.committed_voters(), Some(vec![0, 1, 2]));
        world.pause(original, 3 * SECOND);
        world.pass(10 * SECOND);
        assert_eq!(world.committed_voters(), Some(vec![0, 1, 2]), "a pause is no death");
        let target = format!("/v1/operator/raft/peer?id={}", node_id(original));
        assert_eq!(ask(&mut world, CLIENT, "DELETE", &target, "").0, 200);
        assert_eq!(world.committed_voters(), Some(vec![0, 1, 2]));
        world.lose(original);
        let voters = Vec::from_iter([0, 1, 2, clone].into_iter().filter(|it| *it != original));
        wait_for_voters(&mut world, &voters);
    }
}

#[test]
fn two_copies_do_not_vouch_for_each_other() {
    let (mut world, _) = cluster(1);
    let clones = [0, 1].map(|original| copy(&mut world, original));
    world.isolate(&[2, clones[0], clones[1]]);
    for (original, clone) in clones.into_iter().enumerate() {
        world.machines[original].is_hidden = true;
        world.boot(clone);
    }
    world.pass(20 * SECOND);
    assert!(world.peers(clones[0]).contains(&clones[1]));
    assert_eq!(ask(&mut world, 2, "PUT", "/v1/kv/k", "").0, 500);
}

#[test]
fn an_old_copy_of_a_sole_voter_does_not_take_over_the_grown_cluster() {
    for is_alone_at_first in [false, true] {
        let mut world = Testbed::new(1, 1, 0);
        let clone = copy(&mut world, 0);
        let mut voters = vec![0, world.add(), world.add()];
        wait_for_voters(&mut world, &voters);
        put(&mut world, 0, "/v1/kv/k", "1");
        if is_alone_at_first {
            world.machines[clone].is_rival = true;
            world.start(clone);
            world.pass(10 * SECOND);
            assert!(world.agent(clone).view().status.leads);
            world.kill(clone);
        } else {
            voters.insert(1, clone);
        }
        world.boot(clone);
        world.pass(10 * SECOND);
        for voter in &voters {
            assert_eq!(get(&mut world, *voter, "/v1/kv/k?raw&consistent"), 1);
        }
        assert_eq!(world.voters(0), voters);
    }
}

#[test]
fn any_number_of_servers_can_be_renamed_at_once() {
    for (servers, renamed) in [(1, 1), (2, 1), (3, 1), (3, 2), (3, 3), (5, 3)] {
        let mut world = Testbed::new(1, servers, 0);
        put(&mut world, 0, "/v1/kv/k", "1");
        (0..renamed).for_each(|old| world.lose(old));
        for old in 0..renamed {
            let new = copy(&mut world, old);
            if renamed < servers {
                world.machines[new].node_id = node_id(old);
            }
            world.boot(new);
        }
        wait_for_voters(&mut world, &Vec::from_iter(renamed..servers + renamed));
        assert_eq!(get(&mut world, servers, "/v1/kv/k?raw"), 1);
    }
}

#[test]
fn a_server_that_is_renamed_beside_a_dead_one_votes_on_the_operators_word() {
    let (mut world, _) = cluster(1);
    (0..2).for_each(|old| world.lose(old));
    let new = copy(&mut world, 0);
    world.boot(new);
    world.pass(30 * SECOND);
    assert_eq!(world.leader(), None);
    assert_eq!(ask(&mut world, new, "GET", "/v1/catalog/nodes?stale", "").0, 200);
    for agent in [new, 2, CLIENT] {
        let (_, error) = ask(&mut world, agent, "PUT", "/v1/kv/k", "");
        assert!(error.starts_with("No cluster leader: server n4 waits: "), "{error}");
        assert!(error.contains("Start n1") && error.ends_with("confirm-move data"), "{error}");
    }
    world.files(new).replace("server/moved", b"").unwrap();
    put(&mut world, new, "/v1/kv/k", "");
    assert!(!world.files(new).exists("server/moved"));
}

#[test]
fn a_confirmed_move_without_a_quorum_names_the_recovery() {
    let (mut world, _) = cluster(1);
    (0..3).for_each(|old| world.lose(old));
    let new = copy(&mut world, 0);
    world.boot(new);
    world.files(new).replace("server/moved", b"").unwrap();
    world.pass(10 * SECOND);
    let (_, error) = ask(&mut world, CLIENT, "PUT", "/v1/kv/k", "");
    assert!(error.ends_with("consul operator raft recover data"), "{error}");
    world.kill(new);
    world.files(new).replace("server/recover", b"").unwrap();
    world.boot(new);
    world.pass(5 * SECOND);
    put(&mut world, CLIENT, "/v1/kv/k", "");
}

#[test]
fn too_few_servers_for_a_bootstrap_say_so_to_their_client() {
    let mut world = Testbed::new(1, 1, 0);
    world.lose(0);
    let [_, _, client] = [Some(3), Some(3), None].map(|expect| world.add_machine(expect));
    world.pass(10 * SECOND);
    let (_, error) = ask(&mut world, client, "PUT", "/v1/kv/k", "");
    assert!(error.contains("bootstrap_expect is 3, and only 2 of the servers"), "{error}");
}

#[test]
fn no_cluster_bootstraps_beside_live_servers_that_do_not_answer() {
    let (mut world, leader) = cluster(1);
    put(&mut world, leader, "/v1/kv/k", "1");
    let new = [3, 3, 3].map(|expect| world.prepare(Some(expect)));
    world.isolate(&new);
    new.iter().for_each(|machine| world.boot(*machine));
    world.pass(60 * SECOND);
    assert!(new[1..].iter().all(|other| world.peers(new[0]).contains(other)));
    world.heal();
    new.iter().for_each(|machine| assert_eq!(get(&mut world, *machine, "/v1/kv/k?raw"), 1));
}

#[test]
fn a_server_bootstraps_alone_only_if_its_join_list_shows_no_cluster() {
    for is_seed_up in [true, false] {
        let mut world = Testbed::new(1, 1, 0);
        if !is_seed_up {
            world.kill(0);
        }
        let new = world.prepare(Some(1));
        world.machines[new].seeds = vec![0];
        world.machines[new].is_rival = !is_seed_up;
        world.start(new);
        world.pass(30 * SECOND);
        assert_eq!(world.agent(new).view().status.leads, !is_seed_up);
    }
}

#[test]
fn a_client_stays_with_its_cluster_through_restarts_and_an_outage() {
    let (mut world, _) = cluster(1);
    put(&mut world, CLIENT, "/v1/kv/k", "1");
    let rival = world.prepare(Some(1));
    world.machines[rival].is_rival = true;
    world.start(rival);
    world.kill(rival);
    world.boot(rival);
    for _ in 0..20 {
        world.kill(CLIENT);
        world.start(CLIENT);
        assert_eq!(get(&mut world, CLIENT, "/v1/kv/k?raw"), 1);
    }
    assert!(world.agent(rival).view().status.leads);
    (0..3).for_each(|server| world.lose(server));
    world.pass(10 * SECOND);
    assert_eq!(ask(&mut world, CLIENT, "GET", "/v1/kv/k", "").0, 500);
    world.kill(CLIENT);
    (0..3).for_each(|server| prune(&mut world, server));
    world.start(CLIENT);
    assert_eq!(ask(&mut world, CLIENT, "GET", "/v1/kv/k", "").0, 500);
    (0..3).for_each(|server| world.boot(server));
    assert_eq!(get(&mut world, CLIENT, "/v1/kv/k?raw"), 1);
    (0..3).for_each(|server| world.gossip(server, MemberStatus::Left));
    assert_eq!(ask(&mut world, CLIENT, "GET", "/v1/kv/k", "").0, 500);
    super::choices::claim(&mut world, rival, CLIENT);
    assert_eq!(ask(&mut world, CLIENT, "GET", "/v1/kv/k", "").0, 404);
}

#[test]
fn a_client_that_meets_a_server_before_its_rival_does_not_take_the_rivals_id() {
    let (mut world, leader) = cluster(1);
    let twin = world.prepare(None);
    world.machines[twin].node_id = node_id(CLIENT);
    // The servers know the rival already; the newcomer does not.
    world.machines[CLIENT].is_hidden = true;
    world.boot(twin);
    world.pass(10 * SECOND);
    let has = |world: &Testbed, node| world.replica(leader).store().nodes().get(node).is_some();
    assert!(has(&world, "n3") && !has(&world, "n4"));
    world.lose(CLIENT);
    world.wait_for(10 * SECOND, "the takeover", |world| has(world, "n4") && !has(world, "n3"));
}

#[test]
fn a_server_that_becomes_a_client_stops_counting() {
    let (mut world, _) = cluster(1);
    world.kill(0);
    world.machines[0].expect = None;
    world.boot(0);
    wait_for_voters(&mut world, &[1, 2]);
    world.pass(5 * SECOND);
    assert_eq!(consul_instances(&mut world, 1), 2);
}

#[test]
fn a_server_that_is_pruned_without_a_leader_goes_when_there_is_one() {
    let (mut world, _) = cluster(1);
    world.lose(0);
    world.isolate(&[1]);
    world.pass(5 * SECOND);
    assert_eq!(world.leader(), None);
    world.gossip(0, MemberStatus::Left);
    prune(&mut world, 0);
    world.heal();
    wait_for_voters(&mut world, &[1, 2]);
}

#[test]
fn a_voter_that_gossip_has_forgotten_is_removed_by_name_or_last_address() {
    for by_name in [true, false] {
        let (mut world, _) = cluster(1);
        let by = if by_name { "id=n0".into() } else { format!("address={}", world.address(0)) };
        world.lose(0);
        prune(&mut world, 0);
        for server in [1, 2] {
            world.kill(server);
            world.start(server);
        }
        assert_eq!(
            ask(&mut world, 1, "DELETE", &format!("/v1/operator/raft/peer?{by}"), "").0,
            200
        );
        wait_for_voters(&mut world, &[1, 2]);
    }
}

#[test]
fn servers_can_be_replaced_before_gossip_has_noticed_their_death() {
    for seed in 0..runs(5) {
        let (mut world, _) = cluster(seed);
        let mut new = Vec::new();
        for old in 0..3 {
            world.kill(old);
            let added = world.add();
            new.push(added);
            world
                .wait_for(10 * SECOND, "a promotion", |world| world.voters(added).contains(&added));
            assert!(!world.voters(added).contains(&old));
            world.pass(SECOND / 2);
        }
        wait_for_voters(&mut world, &new);
        (0..3).for_each(|old| world.lose(old));
        world.pass(10 * SECOND);
        assert_eq!(consul_instances(&mut world, new[0]), 3);
    }
}
