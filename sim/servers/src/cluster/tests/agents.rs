//! What agents decide around Raft: forwarding, blocking queries, anti-entropy, `serfHealth` and leaving.

use serde_json::Value;
use uuid::Uuid;
use uwasa_consul_core::agent::restore::{Next, Restore};
use uwasa_consul_core::agent::{Input, MemberStatus};
use uwasa_consul_core::server::SessionEnd;
use uwasa_consul_core::store::Snapshot;
use uwasa_core::time::SECOND;

use super::runs;
use super::script::Ticket;
use super::testbed::Testbed;

pub(super) const CLIENT: usize = 3;

/// Three servers and a client agent that is in the catalog. Also returns the leader.
pub(super) fn cluster(seed: u64) -> (Testbed, usize) {
    let mut world = Testbed::new(seed, 3, 0);
    assert_eq!(world.add_machine(None), CLIENT);
    world.pass(5 * SECOND);
    let leader = world.leader().expect("a leader");
    assert!(world.replica(leader).store().nodes().get("n3").is_some());
    (world, leader)
}

/// The status and the body of a response, which must come within 20 s.
pub(super) fn text(world: &mut Testbed, ticket: Ticket) -> (u16, String) {
    let response = world.response(ticket, 20 * SECOND);
    (response.status, String::from_utf8_lossy(&response.body).trim().to_owned())
}

pub(super) fn ask(
    world: &mut Testbed,
    machine: usize,
    method: &str,
    target: &str,
    body: &str,
) -> (u16, String) {
    let ticket = world.send(machine, method, target, body);
    text(world, ticket)
}

pub(super) fn put(world: &mut Testbed, machine: usize, target: &str, body: &str) -> String {
    let (status, text) = ask(world, machine, "PUT", target, body);
    assert_eq!(status, 200, "{target}: {text}");
    text
}

pub(super) fn get(world: &mut Testbed, machine: usize, target: &str) -> Value {
    let (_, text) = ask(world, machine, "GET", target, "");
    serde_json::from_str(&text).unwrap_or_else(|_| panic!("{target}: {text}"))
}

/// Writes the key `k`, and starts a blocking query for its next change.
pub(super) fn watch(world: &mut Testbed, machine: usize, options: &str) -> Ticket {
    put(world, machine, "/v1/kv/k", "old");
    let index = get(world, machine, "/v1/kv/k")[0]["ModifyIndex"].clone();
    let ticket = world.send(machine, "GET", &format!("/v1/kv/k?raw&index={index}&{options}"), "");
    world.pass(2 * SECOND);
    assert!(!world.has_response(ticket));
    ticket
}

#[test]
fn every_agent_reads_what_any_other_has_written() {
    let (mut world, _) = cluster(1);
    for writer in 0..world.size() {
        assert_eq!(put(&mut world, writer, "/v1/kv/k", &writer.to_string()), "true");
        for reader in 0..world.size() {
            assert_eq!(get(&mut world, reader, "/v1/kv/k?raw"), writer);
        }
    }
}

#[test]
fn a_write_waits_for_an_election_and_fails_without_a_quorum() {
    for seed in 0..runs(5) {
        let (mut world, leader) = cluster(seed);
        let (a, b) = ((leader + 1) % 3, (leader + 2) % 3);
        let dead = world.replica(a).leader();
        world.kill(leader);
        world.wait_for(5 * SECOND, "a campaign", |world| world.replica(a).leader() != dead);
        assert_eq!(put(&mut world, a, "/v1/kv/k", "1"), "true");
        world.kill(b);
        world.pass(5 * SECOND);
        let began = world.now();
        let refused = ask(&mut world, a, "PUT", "/v1/kv/k", "2");
        assert_eq!(refused, (500, "No cluster leader".to_owned()));
        assert_eq!((world.now() - began) / SECOND, 7, "rpc_hold_timeout");
        assert_eq!(get(&mut world, a, "/v1/kv/k?raw&stale"), 1);
    }
}

#[test]
fn a_client_leaves_a_server_that_is_cut_off_from_the_others() {
    for seed in 0..runs(10) {
        let (mut world, _) = cluster(seed);
        let query = watch(&mut world, CLIENT, "stale&wait=5m");
        let [server] = world.peers(CLIENT)[..] else { panic!("the client has not one server") };
        world.partition([&[server], &[(server + 1) % 3, (server + 2) % 3]]);
        world.pass(6 * SECOND);
        assert_eq!(put(&mut world, CLIENT, "/v1/kv/k", "new"), "true");
        assert_eq!(text(&mut world, query), (200, "new".to_owned()));
    }
}

#[test]
fn a_blocking_query_survives_a_change_of_leader_and_sees_the_next_write() {
    for seed in 0..runs(10) {
        let (mut world, leader) = cluster(seed);
        let follower = (leader + 1) % 3;
        let queries = [follower, CLIENT].map(|machine| watch(&mut world, machine, "wait=5m"));
        world.kill(leader);
        world.pass(10 * SECOND);
        assert!(!queries.iter().any(|query| world.has_response(*query)));
        put(&mut world, follower, "/v1/kv/k", "new");
        for query in queries {
            assert_eq!(text(&mut world, query), (200, "new".to_owned()));
        }
    }
}

#[test]
fn a_wait_that_is_not_positive_is_the_default_wait() {
    let (mut world, _) = cluster(1);
    for query in ["wait=0s", "wait=0", "wait=-1s"].map(|wait| watch(&mut world, CLIENT, wait)) {
        assert!(!world.has_response(query));
    }
}

#[test]
fn a_blocking_query_survives_several_changes_of_leader() {
    for seed in 0..runs(5) {
        let (mut world, first) = cluster(seed);
        let queries =
            [(first + 1) % 3, CLIENT].map(|machine| watch(&mut world, machine, "wait=5m"));
        for _ in 0..3 {
            let leader = world.leader().expect("a leader");
            world.pause(leader, 4 * SECOND);
            world.pass(10 * SECOND);
            assert_ne!(world.leader(), Some(leader));
        }
        assert!(!queries.iter().any(|query| world.has_response(*query)));
        put(&mut world, CLIENT, "/v1/kv/k", "new");
        for query in queries {
            assert_eq!(text(&mut world, query), (200, "new".to_owned()));
        }
    }
}

#[test]
fn a_blocking_query_that_moves_to_a_new_leader_keeps_its_timeout() {
    let (mut world, leader) = cluster(1);
    let query = watch(&mut world, (leader + 1) % 3, "wait=32s");
    world.pass(20 * SECOND);
    world.kill(leader);
    world.pass(9 * SECOND);
    assert!(!world.has_response(query));
    assert_eq!(world.response(query, 3 * SECOND).body, "old");
}

#[test]
fn a_local_change_is_in_the_catalog_when_its_request_ends() {
    let (mut world, leader) = cluster(1);
    // Its rows lag, and must not be what a change is compared with.
    world.hang((leader + 1) % 3, 30 * SECOND);
    for machine in 0..world.size() {
        for (path, body, statuses) in [
            ("service/register", r#"{"Name":"web","Check":{"TTL":"5m"}}"#, &["critical"][..]),
            ("check/pass/service:web", "", &["passing"]),
            ("service/maintenance/web?enable=true", "", &["critical", "passing"]),
            ("service/maintenance/web?enable=false", "", &["passing"]),
            ("service/deregister/web", "", &[]),
        ] {
            put(&mut world, machine, &format!("/v1/agent/{path}"), body);
            let checks = world.replica(leader).store().checks().all();
            let checks = checks.filter(|row| row.check.service_id == "web");
            let found: Vec<_> = checks.map(|row| row.check.status.as_str()).collect();
            assert_eq!(found, statuses, "{path} at {machine}");
        }
    }
}

#[test]
fn a_registration_brings_back_a_node_that_the_catalog_has_lost() {
    let (mut world, leader) = cluster(1);
    put(&mut world, leader, "/v1/catalog/deregister", r#"{"Node":"n3"}"#);
    assert!(world.replica(leader).store().nodes().get("n3").is_none());
    put(&mut world, CLIENT, "/v1/agent/service/register", r#"{"Name":"web"}"#);
    assert!(world.replica(leader).store().services().get("n3", "web").is_some());
}

#[test]
fn a_registration_does_not_overtake_the_maintenance_of_a_node_that_the_catalog_has_lost() {
    for is_node_back in [false, true] {
        let (mut world, leader) = cluster(1);
        put(&mut world, CLIENT, "/v1/agent/maintenance?enable=true", "");
        put(&mut world, leader, "/v1/catalog/deregister", r#"{"Node":"n3"}"#);
        if is_node_back {
            put(&mut world, leader, "/v1/catalog/register", r#"{"Node":"n3","Address":"a"}"#);
        }
        put(&mut world, CLIENT, "/v1/agent/service/register", r#"{"Name":"web"}"#);
        let store = world.replica(leader).store();
        let maintenance = store.checks().get("n3", "_node_maintenance").expect("a check");
        assert!(
            maintenance.create_index
                < store.services().get("n3", "web").expect("a row").create_index
        );
    }
}

#[test]
fn only_the_first_registration_waits_for_servers_without_a_quorum() {
    let (mut world, _) = cluster(1);
    (0..3).for_each(|server| world.hang(server, 10 * SECOND));
    for (name, seconds) in [("a", 3), ("b", 0)] {
        let began = world.now();
        put(&mut world, CLIENT, "/v1/agent/service/register", &format!(r#"{{"Name":"{name}"}}"#));
        assert_eq!((world.now() - began) / SECOND, seconds);
    }
    world.pass(20 * SECOND);
    let services = get(&mut world, CLIENT, "/v1/catalog/services");
    assert!(services["a"].is_array() && services["b"].is_array(), "{services}");
}

#[test]
fn the_catalog_follows_an_agent_through_edits_and_partitions() {
    let (mut world, leader) = cluster(1);
    let passing = |world: &mut Testbed| {
        world.pass(SECOND);
        get(world, leader, "/v1/health/service/web?passing").as_array().expect("a list").len()
    };
    let service = r#"{"Name":"web","Check":{"TTL":"5m","Status":"passing"}}"#;
    put(&mut world, CLIENT, "/v1/agent/service/register", service);
    assert_eq!(passing(&mut world), 1);

    put(&mut world, leader, "/v1/catalog/deregister", r#"{"Node":"n3","ServiceID":"web"}"#);
    assert_eq!(passing(&mut world), 0);
    world.pass(60 * SECOND);
    assert_eq!(passing(&mut world), 1, "a full sync reverts the edit");

    world.isolate(&[CLIENT]);
    put(&mut world, CLIENT, "/v1/agent/check/fail/service:web", "");
    world.pass(30 * SECOND);
    assert_eq!(passing(&mut world), 1);
    world.heal();
    world.pass(5 * SECOND);
    assert_eq!(passing(&mut world), 0, "the failure is synced after the partition");
}

#[test]
fn a_failed_member_loses_its_lock_long_before_its_ttl_and_one_that_left_its_node() {
    let (mut world, leader) = cluster(1);
    let acquire = |world: &mut Testbed, machine| {
        let created = put(world, machine, "/v1/session/create", r#"{"TTL":"120s"}"#);
        let created: Value = serde_json::from_str(&created).expect("JSON");
        let id = created["ID"].as_str().expect("an id");
        put(world, machine, &format!("/v1/kv/lock?acquire={id}"), "") == "true"
    };
    assert!(acquire(&mut world, CLIENT));
    world.lose(CLIENT);
    world.pass(SECOND);
    assert_eq!(world.ended_sessions, [SessionEnd::CheckCritical("serfHealth".to_owned())]);
    assert!(!acquire(&mut world, leader), "the lock delay is 15 s");
    world.pass(15 * SECOND);
    assert!(acquire(&mut world, leader));
    assert_eq!(get(&mut world, leader, "/v1/health/node/n3")[0]["Status"], "critical");
    world.gossip(CLIENT, MemberStatus::Left);
    world.pass(SECOND);
    assert_eq!(get(&mut world, leader, "/v1/catalog/node/n3"), Value::Null);
}

#[test]
fn a_new_leader_marks_a_member_that_failed_during_the_election() {
    let (mut world, leader) = cluster(1);
    world.kill(leader);
    assert_eq!(world.leader(), None);
    world.lose(CLIENT);
    world.pass(5 * SECOND);
    assert_eq!(get(&mut world, (leader + 1) % 3, "/v1/health/node/n3")[0]["Status"], "critical");
}

#[test]
fn a_leader_that_leaves_hands_over_and_is_removed_before_it_ends() {
    for seed in 0..runs(10) {
        let (mut world, old) = cluster(seed);
        world.input(old, Input::Leave);
        world.wait_for(8 * SECOND, "the leave", |world| !world.is_up(old));
        let others: Vec<usize> = (0..3).filter(|machine| *machine != old).collect();
        let new = world.leader().expect("a new leader");
        assert_eq!(world.voters(new), others);
        assert_eq!(put(&mut world, new, "/v1/kv/k", ""), "true");
    }
}

#[test]
fn idle_clients_register_their_services_again_within_five_seconds_of_a_restore() {
    let (mut world, leader) = cluster(1);
    let clients = [CLIENT, world.add_machine(None), world.add_machine(None)];
    world.pass(5 * SECOND);
    let mut backup = Some(Snapshot::of(world.replica(leader).store()));
    for client in clients {
        put(&mut world, client, "/v1/agent/service/register", r#"{"Name": "web"}"#);
    }
    // Until then, the clients compare their last writes with the catalog once more.
    world.pass(20 * SECOND);
    let (mut restore, mut next) = (Restore::new(Uuid::from_u128(1)), Next::Read);
    loop {
        next = match next {
            Next::Read => match backup.take() {
                Some(chunk) => restore.on_chunk(chunk, 1),
                None => restore.on_end(true),
            },
            Next::Submit(request) => {
                let ticket = world.submit(leader, *request);
                assert_eq!(text(&mut world, ticket).0, 200);
                restore.on_outcome(Ok(()))
            }
            Next::Done(result) => break result.unwrap(),
        };
    }
    let instances = |world: &Testbed| {
        let all = world.replica(leader).store().services().all();
        all.filter(|row| row.service.name == "web").count()
    };
    assert!(instances(&world) < clients.len());
    world.wait_for(5 * SECOND, "the registrations", |world| instances(world) == clients.len());
}
