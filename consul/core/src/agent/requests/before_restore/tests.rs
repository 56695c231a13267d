//! When servers on new hosts wait for the data of Consul, and what ends the wait.
#![allow(clippy::unwrap_used, reason = "a test may stop at what must not happen")]

use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json::json;

use crate::agent::net::{CLIENT, Net, PRIMARY, ROOT};
use crate::agent::{
    ConsulServer, Input, KNOWN_SERVERS_FILE, Member, MemberStatus, Output,
    known_servers_after_consul,
};
use crate::rpc::{Hello, Message};
use crate::storage::{Files as _, MemoryFiles};

/// A new server with a disk, which no client has met.
fn new_server() -> Net {
    let mut net = Net::new();
    net.isolate(CLIENT);
    net.disks.insert(PRIMARY, MemoryFiles::new());
    restart(&mut net, PRIMARY);
    net
}

fn restart(net: &mut Net, n: u8) {
    net.isolate(n);
    net.isolated.remove(&n);
    net.start(n);
    if net.isolated.contains(&CLIENT) {
        // The net lists the client in gossip even while it is isolated.
        net.input(PRIMARY, Input::Reaped("n1".into()));
        net.pass(3);
    }
}

/// Starts a client that has last worked with Consul's servers, and whose gossip lists `a` as failed before it meets the new server.
fn start_client_of_consul(net: &mut Net) {
    net.isolated.insert(PRIMARY);
    start_client(net, &known_servers_after_consul(b""));
    list_consul(net, CLIENT, MemberStatus::Failed);
    net.pass(60);
    net.isolated.remove(&PRIMARY);
    net.pass(10);
}

fn start_client(net: &mut Net, known_servers: &str) {
    let disk = MemoryFiles::new();
    disk.replace(KNOWN_SERVERS_FILE, known_servers.as_bytes()).unwrap();
    net.disks.insert(CLIENT, disk);
    restart(net, CLIENT);
}

fn meet_consul(net: &mut Net) {
    list_consul(net, PRIMARY, MemberStatus::Alive);
}

fn list_consul(net: &mut Net, n: u8, status: MemberStatus) {
    let member = Member::new("a", [192, 0, 2, 8].into(), status, "a", Some(8300));
    let tags = [("role", "consul"), ("acls", "0")].into_iter().collect();
    net.input(n, Input::Member(Arc::new(member.with_consul(ConsulServer::of(&tags)))));
    net.pass(3);
}

fn prune(net: &mut Net, n: u8, name: &str) -> bool {
    let was_awaited = net.agent(n).hello().awaits_data_of(name);
    net.input(n, Input::Pruned(name.into()));
    net.pass(3);
    was_awaited
}

/// Whether a write through this agent is refused with the remedy.
fn waits(net: &mut Net, n: u8) -> bool {
    let (status, answer) = net.put(n, ROOT, "kv/k", &1.into());
    assert!(status == 200 || answer.to_string().contains("force-leave -prune"), "{answer}");
    status != 200
}

#[test]
fn servers_that_start_a_minute_after_consuls_have_stopped_refuse_only_the_clients_that_list_those()
{
    for at in [PRIMARY, CLIENT] {
        let mut net = new_server();
        net.ok(PRIMARY, ROOT, "agent/service/register", &json!({"Name": "exporter"}));
        start_client_of_consul(&mut net);
        assert!(waits(&mut net, CLIENT) && !waits(&mut net, PRIMARY));
        // The key that the server has just taken is not the client's data.
        net.isolate(CLIENT);
        net.isolated.clear();
        net.pass(10);
        assert!(waits(&mut net, CLIENT));
        assert!(!prune(&mut net, at, "unknown") && prune(&mut net, at, "a"));
        assert!(!waits(&mut net, CLIENT));
    }
}

#[test]
fn a_client_is_served_once_its_gossip_has_reaped_consuls_servers() {
    let mut net = new_server();
    start_client_of_consul(&mut net);
    assert!(waits(&mut net, CLIENT));
    net.input(CLIENT, Input::Reaped("a".into()));
    net.pass(3);
    assert!(!waits(&mut net, CLIENT));
}

#[test]
fn a_former_client_of_consul_does_not_stop_a_new_cluster() {
    let remembered = json!({"addresses": {"a": "192.0.2.8:8300"}, "consul": true}).to_string();
    for known_servers in [remembered, known_servers_after_consul(b"")] {
        let mut net = new_server();
        start_client(&mut net, &known_servers);
        assert!(!waits(&mut net, CLIENT) && !waits(&mut net, PRIMARY));
    }
}

#[test]
fn the_servers_that_a_client_of_0_2_0_only_remembers_stop_nobody() {
    let mut net = new_server();
    let (own, now) = (net.agent(PRIMARY).hello().clone(), net.now);
    let peer = Hello { named_consul_servers: ["unnamed".to_owned()].into(), ..Hello::default() };
    net.agent(PRIMARY).accept(&own, peer, now);
    assert!(!net.agent(PRIMARY).hello().awaits_data_of("unnamed") && !waits(&mut net, PRIMARY));
}

#[test]
fn the_wait_and_its_end_outlast_a_restart_of_the_server() {
    let mut net = new_server();
    meet_consul(&mut net);
    restart(&mut net, PRIMARY);
    assert!(waits(&mut net, PRIMARY));
    assert!(prune(&mut net, PRIMARY, "a"));
    restart(&mut net, PRIMARY);
    meet_consul(&mut net);
    assert!(!waits(&mut net, PRIMARY));
}

#[test]
fn a_member_that_gossip_reaps_is_still_awaited() {
    let mut net = new_server();
    meet_consul(&mut net);
    net.input(PRIMARY, Input::Reaped("a".into()));
    net.pass(200);
    assert!(waits(&mut net, PRIMARY));
}

#[test]
fn a_cluster_that_is_in_use_serves_a_client_that_lists_consuls_servers() {
    for (path, body) in [
        ("kv/earlier", json!(1)),
        (
            "catalog/register",
            json!({"Node": "outside", "Address": "192.0.2.7", "Service": {"Service": "web"}}),
        ),
        ("query", json!({"Name": "q", "Service": {"Service": "web"}})),
    ] {
        let mut net = new_server();
        net.ok(PRIMARY, ROOT, path, &body);
        start_client_of_consul(&mut net);
        assert!(!waits(&mut net, CLIENT), "{path}");
    }
}

#[test]
fn a_server_with_keys_refuses_the_clients_that_another_server_has_met_while_the_cluster_was_empty()
{
    for (name, is_refused) in [("a", true), ("other", false)] {
        let mut net = new_server();
        net.ok(PRIMARY, ROOT, "kv/stray", &json!(1));
        let (own, now) = (net.agent(PRIMARY).hello().clone(), net.now);
        let peer = Hello { id: 9, named_consul_servers: [name.to_owned()].into(), ..own.clone() };
        net.agent(PRIMARY).accept(&own, peer, now);
        start_client_of_consul(&mut net);
        assert_eq!(waits(&mut net, CLIENT), is_refused, "{name}");
    }
}

#[test]
fn a_cluster_that_holds_anything_is_not_stopped_by_consuls_servers_in_its_gossip() {
    for (path, body) in [
        ("agent/service/register", json!({"Name": "web"})),
        ("catalog/register", json!({"Node": "outside", "Address": "192.0.2.7"})),
        ("acl/policy", json!({"Name": "p"})),
    ] {
        let mut net = new_server();
        net.ok(PRIMARY, ROOT, path, &body);
        net.pass(3);
        meet_consul(&mut net);
        assert!(!waits(&mut net, PRIMARY), "{path}");
    }
}

#[test]
fn a_server_learns_the_names_from_its_own_cluster_and_passes_them_on() {
    let mut net = new_server();
    let (own, now) = (net.agent(PRIMARY).hello().clone(), net.now);
    let consul_servers = BTreeMap::from([("a".to_owned(), false)]);
    for (cluster, is_told) in [(Some(7), false), (own.cluster, true)] {
        let peer = Hello { id: 9, cluster, consul_servers: consul_servers.clone(), ..own.clone() };
        let server = net.agent(PRIMARY);
        server.accept(&own, Hello::default(), now);
        server.accept(&own, peer, now);
        let greets = std::iter::from_fn(|| server.next_output()).any(|it| {
            matches!(it, Output::Send(_, Message::Hello(it)) if it.consul_servers == consul_servers)
        });
        assert_eq!((greets, server.hello().awaits_restore()), (is_told, is_told));
    }
}

/// Neither gossip nor a client tells of Consul here, so only the file `raft/raft.db` sets the move apart from a first start.
#[test]
fn a_prepared_host_gets_no_data_that_would_end_its_wait() {
    for is_prepared in [false, true] {
        let mut net = Net::new();
        net.isolate(CLIENT);
        net.consul_logs.extend(is_prepared.then_some(PRIMARY));
        net.disks.insert(PRIMARY, MemoryFiles::new());
        restart(&mut net, PRIMARY);
        start_client(&mut net, "");
        net.ok(CLIENT, ROOT, "agent/service/register", &json!({"Name": "exporter"}));
        net.pass(120);
        let store = &net.agent(PRIMARY).view().store;
        assert_eq!(store.services().get("n1", "exporter").is_none(), is_prepared);
        for at in [PRIMARY, CLIENT] {
            for (path, body) in [
                ("session/create", json!({"Node": "n0", "Checks": []})),
                ("catalog/register", json!({"Node": "outside", "Address": "192.0.2.7"})),
                ("query", json!({"Service": {"Service": "web"}})),
                ("kv/k", json!(1)),
            ] {
                let (status, answer) = net.put(at, ROOT, path, &body);
                let names_remedy = answer.to_string().contains("consul snapshot restore");
                assert_eq!((status != 200, names_remedy), (is_prepared, is_prepared), "{answer}");
            }
        }
    }
}

/// This is also what the servers of an earlier move would see, which is why the way back sets their data aside.
#[test]
fn a_restarted_cluster_keeps_serving_beside_retired_servers_of_consul_and_a_stray_client() {
    let mut net = new_server();
    assert!(!waits(&mut net, PRIMARY));
    net.consul_logs.insert(PRIMARY);
    restart(&mut net, PRIMARY);
    meet_consul(&mut net);
    start_client_of_consul(&mut net);
    assert!(!waits(&mut net, PRIMARY));
}
