//! Node identity: the id identifies a node, and a live node keeps its name.

use serde_json::{Value, json};
use uwasa_testkit::wait::wait_for;

use super::{logs, run};
use crate::support::agent::{Agent, address};
use crate::support::cluster::Cluster;

fn node(cluster: &Cluster, name: &str) -> Value {
    cluster.agents[0].get(&format!("/v1/catalog/node/{name}"))
}

fn is_registered(cluster: &Cluster, agent: &Agent) -> bool {
    let found = node(cluster, agent.name());
    let own = [&json!(agent.name()), &agent.config["node_id"], &json!(agent.ip)];
    ["Node", "ID", "Address"].map(|field| &found["Node"][field]) == own
        && found["Services"]["web"].is_object()
}

/// One server, and clients with a service.
fn prepared(clients: usize) -> Cluster {
    let mut cluster = Cluster::prepared(1, clients);
    cluster.agents.iter_mut().for_each(|agent| agent.config["service"] = json!({"name": "web"}));
    cluster
}

#[test]
fn a_node_returns_with_any_mix_of_old_and_new_id_name_and_address() {
    let mut cluster = prepared(8);
    cluster.start();
    cluster.settled();
    cluster.kill(&Vec::from_iter(1..=8));
    for (mix, agent) in cluster.agents[1..].iter_mut().enumerate() {
        if mix & 1 > 0 {
            agent.config["node_id"] = json!(format!("00000000-0000-4000-8000-00000000010{mix}"));
        }
        if mix & 2 > 0 {
            // This name sorts before the old one, so the old one is reconciled last.
            agent.config["node_name"] = json!(format!("again-{mix}"));
        }
        if mix & 4 > 0 {
            agent.move_to(address());
        }
    }
    cluster.start();
    wait_for("the old names have failed", || {
        let failed = run(&cluster.agents[0], &["members"]).matches("failed").count();
        (failed == 4).then_some(())
    });
    wait_for("all are registered, and only nodes with nothing in common stay behind", || {
        let dead = cluster.agents[0].get("/v1/health/state/critical");
        let dead: Vec<_> = dead.as_array()?.iter().filter_map(|row| row["Node"].as_str()).collect();
        (dead == ["cli-4", "cli-8"]
            && cluster.running().all(|agent| is_registered(&cluster, agent)))
        .then_some(())
    });
}

#[test]
fn name_and_id_of_a_living_node_are_taken_over_only_when_it_is_gone() {
    for (key, what) in [("node_name", "has its name"), ("node_id", "has its id")] {
        let mut cluster = prepared(2);
        cluster.agents[2].config[key] =
            json!(cluster.agents[1].config[key].as_str().unwrap().to_uppercase());
        (0..2).for_each(|at| _ = cluster.agents[at].start());
        wait_for("the first", || is_registered(&cluster, &cluster.agents[1]).then_some(()));
        let before = node(&cluster, "cli-1");
        cluster.start();
        let [first, second] = [1, 2].map(|at| cluster.agents[at].ip.to_string());
        [0, 2].iter().for_each(|at| logs(&cluster.agents[*at], &[what, &first, &second]));
        assert_eq!(node(&cluster, "cli-1"), before);
        run(&cluster.agents[1], &["leave"]);
        wait_for("the second", || is_registered(&cluster, &cluster.agents[2]).then_some(()));
    }
}

#[test]
fn a_second_agent_of_the_very_same_name_ends_with_an_error() {
    let mut cluster = prepared(3);
    cluster.agents[3].config["node_name"] = json!("cli-1");
    (0..3).for_each(|at| _ = cluster.agents[at].start());
    cluster.settled();
    wait_for("the first is registered", || is_registered(&cluster, &cluster.agents[1]));
    assert!(!cluster.agents[3].start().end().success());
    logs(&cluster.agents[3], &["another living agent is called cli-1"]);
    assert!(is_registered(&cluster, &cluster.agents[1]));
}

#[test]
fn a_node_that_gossip_forgets_leaves_the_catalog_and_one_without_an_agent_stays() {
    let mut cluster = Cluster::new(1, 1);
    let outside = json!({"Node": "outside", "Address": "192.0.2.1"});
    assert_eq!(cluster.agents[0].put("/v1/catalog/register", &outside).status, 200);
    cluster.kill(&[1]);
    wait_for("it has failed", || run(&cluster.agents[0], &["members"]).find("failed"));
    run(&cluster.agents[0], &["force-leave", "-prune", "cli-1"]);
    wait_for("it is gone", || node(&cluster, "cli-1").is_null().then_some(()));
    assert!(node(&cluster, "outside").is_object());
}
