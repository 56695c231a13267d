//! Ordinary operations after which the servers must come back by themselves, and the check that paces them.

use std::sync::Arc;

use uwasa_consul_core::agent::{Input, Member, MemberStatus};
use uwasa_consul_core::doctor::{Certificate, CertificateKind, Code, HostFacts};
use uwasa_consul_core::mutant::Mutant;
use uwasa_consul_core::storage::{Files as _, MOVED, MOVED_NOW, last_entry};
use uwasa_core::time::{Instant, SECOND};

use super::super::admin::{Image, image_of};
use super::agents::{CLIENT, ask, cluster, get, put};
use super::mistakes::{copy, wait_for_voters};
use super::runs;
use super::testbed::{Testbed, node_id};

/// Why a server is not ready; empty if it is.
fn obstacle(world: &mut Testbed, machine: usize) -> String {
    get(world, machine, "/v1/status/ready")["Reason"].as_str().unwrap().to_owned()
}

fn roll_back(world: &mut Testbed, machine: usize, image: &Image) {
    world.unchecked = &["one_leader", "acknowledged", "indexes", "replicas_equal"];
    world.kill(machine);
    world.files(machine).wipe();
    image.iter().for_each(|(name, bytes)| world.files(machine).replace(name, bytes).unwrap());
}

#[test]
fn an_accepted_change_does_not_add_up_with_the_next() {
    let (mut world, _) = cluster(1);
    let id = world.agent(0).hello().id;
    world.kill(0);
    world.files(0).mark_copied();
    world.boot(0);
    world.pass(5 * SECOND);
    world.kill(0);
    world.machines[0].node_id = node_id(9);
    world.boot(0);
    assert_eq!(world.agent(0).hello().id, id);
}

#[test]
fn renamed_copies_beside_an_unchanged_voter_wait_as_clones() {
    let (mut world, _) = cluster(1);
    for old in [0, 1] {
        world.lose(old);
    }
    for old in [0, 1] {
        let new = copy(&mut world, old);
        world.files(new).mark_copied();
        // A confirmation that was given to the original does not count.
        world.files(new).replace(MOVED, MOVED_NOW).unwrap();
        world.machines[new].node_id = node_id(old);
        world.boot(new);
    }
    world.pass(10 * SECOND);
    assert!(ask(&mut world, 2, "PUT", "/v1/kv/k", "").1.contains("looks like a clone"));
}

#[test]
fn servers_that_have_left_follow_the_only_voter_after_its_move() {
    let (mut world, _) = cluster(1);
    put(&mut world, 0, "/v1/kv/k", "1");
    for server in 0..3 {
        world.input(server, Input::Leave);
        world.wait_for(10 * SECOND, "the leave", |world| !world.is_up(server));
    }
    let new = copy(&mut world, 2);
    world.boot(new);
    world.pass(10 * SECOND);
    world.kill(new);
    [new, 0, 1].into_iter().for_each(|server| world.boot(server));
    wait_for_voters(&mut world, &[0, 1, new]);
    assert_eq!(get(&mut world, CLIENT, "/v1/kv/k?raw"), 1);
}

#[test]
fn the_server_with_the_newest_snapshot_sets_its_log_aside() {
    // With elections before the last snapshot, its term is the same as the new leader's, or later.
    for (elections, later_writes) in [(0, 1), (1, 1), (1, 30), (2, 1), (2, 30)] {
        let (mut world, _) = cluster(1);
        let images = [0, 1].map(|it| image_of(&world.files(it)));
        for _ in 0..elections {
            assert_eq!(ask(&mut world, 0, "POST", "/v1/operator/raft/transfer-leader", "").0, 200);
        }
        (0..9).for_each(|_| _ = put(&mut world, 0, "/v1/kv/lost", "1"));
        world.pass(SECOND);
        world.kill(2);
        (0..2).for_each(|it| roll_back(&mut world, it, &images[it]));
        (0..2).for_each(|it| world.start(it));
        (0..later_writes).for_each(|_| _ = put(&mut world, 0, "/v1/kv/kept", "1"));
        world.start(2);
        let is_aside = |world: &Testbed| world.files(2).exists("conflict-1/server/identity");
        world.wait_for(20 * SECOND, &format!("the conflict after {elections} elections"), is_aside);
        world.kill(2);
        assert!(last_entry(&world.files(2)).is_ok());
        assert!(
            world
                .files(2)
                .list("conflict-1/server")
                .unwrap()
                .iter()
                .any(|it| it.starts_with("log-"))
        );
        world.start(2);
        world.pass(10 * SECOND);
        world.kill(0);
        assert_eq!(get(&mut world, 2, "/v1/kv/?keys"), serde_json::json!(["kept"]));
    }
}

/// Servers 0 and 1 are rolled back to before two elections and many writes. Server 2 keeps those, and has compacted its log.
fn roll_back_beside_a_newer_disk(seed: u64) -> Testbed {
    let (mut world, _) = cluster(seed);
    Arc::make_mut(&mut world.cluster.plan).snapshot_every = 10;
    world.kill(2);
    world.start(2);
    world.pass(5 * SECOND);
    let images = [0, 1].map(|it| image_of(&world.files(it)));
    for _ in 0..2 {
        assert_eq!(ask(&mut world, 0, "POST", "/v1/operator/raft/transfer-leader", "").0, 200);
    }
    (0..60).for_each(|_| _ = put(&mut world, 0, "/v1/kv/newest", "1"));
    world.pass(SECOND);
    world.kill(2);
    (0..2).for_each(|it| roll_back(&mut world, it, &images[it]));
    world
}

#[test]
fn a_latecomer_with_a_later_term_and_a_compacted_log_replaces_no_write() {
    for seed in 0..runs(10) {
        let mut world = roll_back_beside_a_newer_disk(seed);
        (0..2).for_each(|it| world.start(it));
        put(&mut world, 0, "/v1/kv/kept", "1");
        if seed % 2 == 1 {
            // The protection outlasts a restart.
            (0..2).for_each(|it| world.kill(it));
            (0..2).for_each(|it| world.start(it));
        }
        world.start(2);
        world.pass(20 * SECOND);
        for server in 0..3 {
            assert_eq!(get(&mut world, server, "/v1/kv/?keys&stale"), serde_json::json!(["kept"]));
        }
    }
}

#[test]
fn a_latecomer_that_is_needed_for_the_quorum_names_the_conflict() {
    let mut world = roll_back_beside_a_newer_disk(1);
    (0..2).for_each(|it| world.start(it));
    put(&mut world, 0, "/v1/kv/kept", "1");
    world.kill(1);
    world.pass(5 * SECOND);
    world.start(2);
    let (_, error) = ask(&mut world, 0, "PUT", "/v1/kv/k", "");
    assert!(error.contains("server n2 waits: its log conflicts with that of n0"), "{error}");
    world.start(1);
    world.pass(20 * SECOND);
    assert_eq!(get(&mut world, 2, "/v1/kv/?keys&stale"), serde_json::json!(["kept"]));
    assert_eq!(get(&mut world, 0, "/v1/status/ready")["Waiting"], serde_json::json!([]));
}

/// The procedure of docs/consul/outage-recovery.md, on servers that skip no term.
#[test]
fn a_rollback_that_starts_the_newest_server_first_keeps_every_write() {
    for seed in 0..runs(10) {
        let mut world = roll_back_beside_a_newer_disk(seed);
        Arc::make_mut(&mut world.cluster.plan).planted = Some(Mutant::LatecomerWins);
        [2, 0].into_iter().for_each(|it| world.start(it));
        put(&mut world, 0, "/v1/kv/kept", "1");
        world.start(1);
        world.pass(10 * SECOND);
        for server in 0..3 {
            let keys = get(&mut world, server, "/v1/kv/?keys&stale");
            assert_eq!(keys, serde_json::json!(["kept", "newest"]));
        }
    }
}

#[test]
fn a_majority_keeps_its_log_beside_a_server_that_is_rolled_back_to_a_sole_voter() {
    let mut world = Testbed::new(1, 1, 0);
    let image = image_of(&world.files(0));
    let voters = [0, world.add(), world.add()];
    wait_for_voters(&mut world, &voters);
    put(&mut world, 0, "/v1/kv/k", "1");
    world.pass(SECOND);
    roll_back(&mut world, 0, &image);
    world.start(0);
    world.pass(60 * SECOND);
    for server in [1, 2] {
        assert_eq!(get(&mut world, server, "/v1/kv/k?raw"), 1);
    }
}

#[test]
fn no_server_is_ready_beside_a_voter_that_takes_no_entries() {
    let (mut world, leader) = cluster(1);
    let (stalled, other) = ((leader + 1) % 3, (leader + 2) % 3);
    world.hang(stalled, 5 * SECOND);
    put(&mut world, leader, "/v1/kv/k", "1");
    world.pass(3 * SECOND);
    assert_eq!(get(&mut world, other, "/v1/operator/autopilot/health")["Healthy"], false);
    assert!(obstacle(&mut world, stalled).contains("lags"));
    [leader, other]
        .into_iter()
        .for_each(|it| assert!(obstacle(&mut world, it).starts_with("2 of 3")));
    world.pass(3 * SECOND);
    (0..3).for_each(|it| assert_eq!(obstacle(&mut world, it), ""));
    assert!(obstacle(&mut world, CLIENT).contains("client"));
}

#[test]
fn the_leader_is_not_ready_while_its_followers_lack_a_link() {
    let (mut world, leader) = cluster(1);
    let [one, other] = [1, 2].map(|it| (leader + it) % 3);
    let blocked = |world: &Testbed| {
        let gauges =
            world.agent(leader).reporter(Instant::from_nanos(world.now())).finding_gauges();
        gauges.iter().any(|(code, _, count)| *code == Code::ServerPortBlocked && *count > 0)
    };
    world.partition([&[one], &[other]]);
    world.pass(5 * SECOND);
    let reason = obstacle(&mut world, leader);
    let names = format!("n{}, n{}: ", one.min(other), one.max(other));
    let port = format!("port {}", world.address(one).port());
    assert!(reason.contains(&names) && reason.contains(&port), "{reason}");
    world.wait_for(25 * SECOND, "the gauge", blocked);
    world.heal();
    world.pass(6 * SECOND);
    (0..3).for_each(|it| assert_eq!(obstacle(&mut world, it), ""));
    assert!(!blocked(&world));
}

#[test]
fn a_voter_whose_port_is_blocked_is_not_called_slow() {
    let (mut world, leader) = cluster(1);
    let voter = (leader + 1) % 3;
    let is_found = |world: &Testbed, wanted| {
        let gauges =
            world.agent(leader).reporter(Instant::from_nanos(world.now())).finding_gauges();
        gauges.iter().any(|(code, _, count)| *code == wanted && *count > 0)
    };
    // The leader dials a closed port, and still hears the voter over the link that the voter has dialled.
    let (name, address) = (format!("n{voter}"), world.address(voter));
    let port = Some(address.port() + 1);
    let member = Member::new(&name, address.ip(), MemberStatus::Alive, &node_id(voter), port);
    world.input(leader, Input::Member(Arc::new(member)));
    for _ in 0..200 {
        put(&mut world, leader, "/v1/kv/k", "1");
        world.pass(SECOND / 10);
        assert!(!is_found(&world, Code::ServerSlow));
    }
    assert!(is_found(&world, Code::ServerPortBlocked));
}

#[test]
fn one_unreachable_voter_of_five_leaves_the_others_ready() {
    let mut world = Testbed::new(1, 5, 0);
    world.pass(5 * SECOND);
    world.isolate(&[4]);
    world.pass(20 * SECOND);
    (0..4).for_each(|it| assert_eq!(obstacle(&mut world, it), ""));
}

#[test]
fn an_expired_certificate_of_one_voter_makes_all_unready_until_it_is_replaced() {
    let (mut world, _) = cluster(1);
    for (expires, is_ready) in [(0, false), (u64::MAX, true)] {
        let certificates =
            vec![Certificate { kind: CertificateKind::Own, expires, lifetime: None }];
        world.input(2, Input::HostFacts(HostFacts { certificates, ..HostFacts::default() }.into()));
        world.pass(SECOND);
        for server in 0..3 {
            let reason = obstacle(&mut world, server);
            assert_eq!(reason.is_empty(), is_ready);
            assert_eq!(reason.contains("n2: Its certificate has expired"), !is_ready, "{reason}");
        }
    }
}

#[test]
fn a_server_without_a_cluster_is_not_ready() {
    let mut world = Testbed::new(1, 1, 0);
    assert_eq!(obstacle(&mut world, 0), "");
    let (new, first) = (world.prepare(Some(3)), world.prepare(Some(3)));
    world.isolate(&[new]);
    world.boot(new);
    world.start(first);
    assert_ne!(obstacle(&mut world, first), "");
    world.pass(7 * SECOND);
    assert_ne!(obstacle(&mut world, new), "");
    assert_eq!(obstacle(&mut world, first), "this server belongs to no cluster yet");
}

#[test]
fn a_client_keeps_a_server_that_has_failed_in_gossip_while_it_answers() {
    let (mut world, _) = cluster(1);
    (0..3).for_each(|server| world.gossip(server, MemberStatus::Failed));
    world.pass(10 * SECOND);
    put(&mut world, CLIENT, "/v1/kv/k", "1");
    (0..3).for_each(|server| world.pause(server, 10 * SECOND));
    world.pass(3 * SECOND);
    assert!(world.peers(CLIENT).is_empty());
}

#[test]
fn a_server_that_replaces_its_former_id_does_not_wait_to_stabilize() {
    let (mut world, _) = cluster(1);
    put(
        &mut world,
        1,
        "/v1/operator/autopilot/configuration",
        r#"{"ServerStabilizationTime": "1h"}"#,
    );
    world.lose(0);
    let new = copy(&mut world, 0);
    world.machines[new].node_id = node_id(0);
    world.boot(new);
    wait_for_voters(&mut world, &[1, 2, new]);
}

#[test]
fn a_moved_server_that_has_missed_a_change_of_the_voters_says_so_and_loses_no_write() {
    let (mut world, leader) = cluster(1);
    let [leaver, lagging] = [1, 2].map(|it| (leader + it) % 3);
    world.hang(lagging, 60 * SECOND);
    put(&mut world, leader, "/v1/kv/k", "1");
    world.input(leaver, Input::Leave);
    world.wait_for(10 * SECOND, "the leave", |world| !world.is_up(leaver));
    assert!(!world.voters(leader).contains(&leaver));
    world.lose(lagging);
    let new = copy(&mut world, lagging);
    world.machines[new].node_id = node_id(lagging);
    [leaver, new].into_iter().for_each(|server| world.boot(server));
    world.pass(40 * SECOND);
    let (_, error) = ask(&mut world, CLIENT, "PUT", "/v1/kv/k", "2");
    assert!(error.contains("may have missed a change of the voters"), "{error}");
    assert!(error.ends_with("confirm-move data"), "{error}");
    world.files(new).replace(MOVED, MOVED_NOW).unwrap();
    wait_for_voters(&mut world, &[leader, leaver, new]);
    assert_eq!(get(&mut world, CLIENT, "/v1/kv/k?raw"), 1);
}
