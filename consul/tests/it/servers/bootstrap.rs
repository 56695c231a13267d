//! A cluster bootstraps, and every agent serves reads and writes.

use std::thread::scope;

use uwasa_testkit::wait::wait_for;

use super::keys::{ask, write};
use crate::support::agent::{Agent, Response, call};
use crate::support::cluster::Cluster;

/// Parses a numeric response header.
fn number(answer: &Response, header: &str) -> u64 {
    let text = answer.header(header).unwrap_or_else(|| panic!("no {header}"));
    text.parse().unwrap_or_else(|_| panic!("{header}: {text}"))
}

/// Reads a key in one of the three consistency modes.
fn read(agent: &Agent, key: &str, how: &str) {
    let target = format!("/v1/kv/{key}{how}");
    // A stale read may see the key a moment later.
    let answer = wait_for(&target, || {
        let answer = ask(agent, &target);
        (how != "?stale" || answer.status != 404).then_some(answer)
    });
    let what = format!("{} {target}: {} {}", agent.name(), answer.status, answer.text());
    assert_eq!(answer.status, 200, "{what}");
    let row = &answer.json()[0];
    assert_eq!(row["Key"], key, "{what}");
    assert_eq!(row["ModifyIndex"], number(&answer, "X-Consul-Index"), "{what}");
    assert_eq!(answer.header("X-Consul-Knownleader"), Some("true"), "{what}");
    let contact = number(&answer, "X-Consul-Lastcontact");
    assert!(how == "?stale" || contact == 0, "{what}: the leader answers, {contact} ms ago");
}

#[test]
fn every_agent_serves_writes_and_all_three_consistency_modes() {
    let cluster = Cluster::with_stable_leader(3, 2);
    let keys: Vec<String> =
        cluster.agents.iter().map(|agent| format!("by/{}", agent.name())).collect();
    for (agent, key) in cluster.agents.iter().zip(&keys) {
        assert!(write(agent, key), "{} refuses a write", agent.name());
    }
    for agent in &cluster.agents {
        for key in &keys {
            ["", "?consistent", "?stale"].into_iter().for_each(|how| read(agent, key, how));
        }
    }
}

#[test]
fn a_blocking_query_wakes_on_a_write_through_another_agent() {
    let cluster = Cluster::with_stable_leader(3, 1);
    assert!(write(&cluster.agents[0], "a"));
    for (round, agent) in cluster.agents.iter().enumerate() {
        for how in ["", "&stale"] {
            let index = number(&ask(agent, "/v1/kv/a?consistent"), "X-Consul-Index");
            let target = format!("/v1/kv/a?raw&wait=60s&index={index}{how}");
            let value = format!("{round}{how}");
            scope(|scope| {
                let waiting = scope.spawn(|| ask(agent, &target));
                let writer = &cluster.agents[(round + 1) % cluster.agents.len()];
                let put = call(writer.ip, ("PUT", "/v1/kv/a"), &[], Some(value.as_bytes()));
                assert_eq!(put.expect("a response").status, 200);
                let answer = waiting.join().expect("a response");
                assert_eq!(answer.text(), value, "{} {target}", agent.name());
            });
        }
    }
}

#[test]
fn a_seed_with_another_gossip_key_holds_the_bootstrap_back() {
    let mut cluster = Cluster::prepared(1, 1);
    let [server, seed] = &mut cluster.agents[..] else { panic!("two agents") };
    server.config["encrypt"] = "AAAAAAAAAAAAAAAAAAAAAA==".into();
    seed.config["encrypt"] = "BBBBBBBBBBBBBBBBBBBBBA==".into();
    server.config["retry_join"] = [seed.ip.to_string()].into();
    seed.start();
    wait_for("the seed", || call(seed.ip, ("GET", "/v1/agent/members"), &[], None).ok());
    super::logs(server.start(), &["has another gossip key"]);
    assert_eq!(server.get("/v1/status/leader"), "");
    cluster.kill(&[1]);
    cluster.agents[0].ready();
}
