//! Servers return at new addresses or are replaced, and all agents find them without an operator.

use std::net::Ipv4Addr;
use std::time::Instant;

use nix::sys::signal::Signal;
use serde_json::json;
use uwasa_testkit::wait::wait_for;

use super::keys::{ask, list_keys, some_keys, wait_for_local_keys, write_with_retry};
use super::{logs, run};
use crate::support::agent::{Agent, address, copy_fixture};
use crate::support::cluster::Cluster;

/// Three servers, and three spare addresses in everyone's `retry_join`, as if behind a DNS name that will move.
fn with_spare_addresses(clients: usize) -> (Cluster, [Ipv4Addr; 3]) {
    let mut cluster = Cluster::prepared(3, clients);
    let spare = [(); 3].map(|()| address());
    for agent in &mut cluster.agents {
        agent.config["retry_join"].as_array_mut().unwrap().extend(spare.map(|ip| json!(ip)));
    }
    cluster.start();
    cluster.settled();
    (cluster, spare)
}

#[test]
fn a_server_returns_at_another_address_and_votes_there() {
    let mut cluster = Cluster::new(3, 0);
    let moved = cluster.followers()[0];
    let keys = some_keys(&cluster.agents[moved], "before/");
    cluster.agents[moved].stop(Signal::SIGTERM);
    cluster.agents[moved].move_to(address());
    cluster.start();
    cluster.settled();
    cluster.wait_for_voters(&[0, 1, 2]);
    wait_for_local_keys(&cluster.agents[moved], "before/", &keys);
    // The quorum now needs the moved server.
    let other = *cluster.followers().iter().find(|at| **at != moved).unwrap_or(&cluster.leader());
    cluster.kill(&[other]);
    write_with_retry(&cluster.agents[moved], "after");
}

#[test]
fn all_servers_come_back_at_other_addresses() {
    let (mut cluster, spare) = with_spare_addresses(2);
    let keys = some_keys(&cluster.agents[3], "before/");
    cluster.kill(&[0, 1, 2]);
    cluster.agents.iter_mut().zip(spare).for_each(|(agent, ip)| agent.move_to(ip));
    let began = Instant::now();
    cluster.start();
    write_with_retry(&cluster.agents[0], "after");
    eprintln!("writes succeed after {:.1?}", began.elapsed());
    cluster.settled();
    assert_eq!(list_keys(&cluster.agents[4], "before/"), keys);
}

#[test]
fn servers_that_lack_a_voter_do_not_join_another_cluster_at_a_seed_address() {
    let (mut one, spare) = with_spare_addresses(0);
    let mut other = Cluster::prepared(1, 0);
    other.agents[0].move_to(spare[0]);
    other.agents[0].config["node_name"] = json!("stranger");
    other.agents[0].config["node_id"] = json!("");
    other.agents[0].config["retry_join"] = json!([]);
    other.start();
    one.kill(&[0]);
    for server in &one.agents[1..] {
        logs(server, &[&format!("Not joining {}", spare[0])]);
        logs(server, &[&format!("no member of this cluster answers at {}", spare[1])]);
    }
    assert_eq!(other.agents[0].get("/v1/agent/members").as_array().map(Vec::len), Some(1));
}

/// `UWASA_HEAVY=1`: fifty clients.
#[test]
fn clients_find_replacement_servers_and_register_their_services_again() {
    let clients = if std::env::var_os("UWASA_HEAVY").is_some() { 50 } else { 2 };
    let (mut cluster, spare) = with_spare_addresses(clients);
    run(&cluster.agents[3], &["services", "register", "-name=web"]);
    let is_known = |cluster: &Cluster| {
        wait_for("the service is known", || {
            cluster.agents[4].get("/v1/catalog/service/web")[0].as_object().map(drop)
        });
    };
    is_known(&cluster);
    cluster.wipe(&[0, 1, 2]);
    for (agent, ip) in cluster.agents.iter_mut().zip(spare) {
        agent.move_to(ip);
        agent.config["node_name"] = json!(format!("new-{}", agent.name()));
    }
    let began = Instant::now();
    cluster.start();
    cluster.settled();
    is_known(&cluster);
    eprintln!("{clients} clients are back after {:.1?}", began.elapsed());
    logs(&cluster.agents[3], &["agent cli-1 restores web"]);
}

#[test]
fn a_renamed_server_stays_a_voter() {
    let mut cluster = Cluster::new(3, 0);
    let renamed = cluster.followers()[0];
    cluster.kill(&[renamed]);
    cluster.agents[renamed].config["node_name"] = json!("renamed");
    cluster.start();
    cluster.settled();
    cluster.wait_for_voters(&[0, 1, 2]);
    assert!(run(&cluster.agents[0], &["operator", "raft", "list-peers"]).contains("renamed"));
}

#[test]
fn two_clusters_whose_gossip_merges_keep_their_data_and_their_clients() {
    let (mut one, mut other) = (Cluster::new(3, 3), Cluster::prepared(3, 0));
    for agent in &mut other.agents {
        agent.config["node_name"] = json!(format!("other-{}", agent.name()));
        agent.config["node_id"] = json!("");
    }
    other.start();
    write_with_retry(&one.agents[0], "of/one");
    write_with_retry(&other.agents[0], "of/other");
    run(&one.agents[3], &["join", &other.agents[0].ip.to_string()]);
    logs(&one.agents[0], &["other-srv-1 belongs to another cluster"]);
    one.agents[3..].iter().for_each(|client| logs(client, &["belongs to another cluster"]));
    // Each client loses its server at least once.
    for server in 0..3 {
        one.kill(&[server]);
        for client in &one.agents[3..] {
            assert_eq!(Vec::from_iter(list_keys(client, "of/")), ["of/one"]);
        }
        one.agents[server].start().ready();
    }
    assert_eq!(Vec::from_iter(list_keys(&other.agents[1], "of/")), ["of/other"]);
    one.wait_for_voters(&[0, 1, 2]);
    other.wait_for_voters(&[0, 1, 2]);
}

/// Each fixture has a server that has left, and the only voter after a move.
#[test]
fn a_server_follows_the_stored_successor_of_its_cluster() {
    for fixture in ["successor", "succession"] {
        let mut cluster = Cluster::prepared(2, 0);
        for agent in &cluster.agents {
            copy_fixture(format!("{fixture}/{}", agent.name()), &agent.dir.path().join("data"));
        }
        cluster.start();
        cluster.wait_for_voters(&[0, 1]);
        assert_eq!(list_keys(&cluster.agents[1], "release").len(), 1);
    }
}

#[test]
fn a_waiting_server_names_the_command_that_lets_it_vote() {
    let mut cluster = Cluster::new(3, 0);
    let is_ready = |agent: &Agent| ask(agent, "/v1/status/ready").status == 200;
    wait_for("it is ready", || is_ready(&cluster.agents[2]));
    assert_eq!(run(&cluster.agents[2], &["operator", "raft", "ready"]).trim(), "Ready");
    cluster.kill(&[0, 1]);
    let moved = &mut cluster.agents[0];
    moved.config["node_name"] = json!("renamed");
    moved.move_to(address());
    let dir = moved.config["data_dir"].as_str().unwrap().to_owned();
    logs(moved.start(), &["Start srv-2", &format!("consul operator raft confirm-move {dir}")]);
    for flags in [&[][..], &["-cancel"]] {
        run(moved, &[&["operator", "raft", "recover"], flags, &[&dir]].concat());
        assert_eq!(std::fs::exists(format!("{dir}/server/recover")).unwrap(), flags.is_empty());
    }
    run(moved, &["operator", "raft", "confirm-move", &dir]);
    write_with_retry(moved, "after");
    assert!(!is_ready(moved));
}
