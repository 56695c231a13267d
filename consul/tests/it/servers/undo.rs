//! The retained history of a cluster, and the undo of a deleted tree from it.

use std::fs;

use serde_json::{Value, json};
use uwasa_testkit::wait::wait_for;

use super::keys::write_with_retry;
use super::run;
use super::upgrade::{make_leader, old_cluster, restart};
use crate::support::agent::{Agent, copy_fixture, program};
use crate::support::cluster::Cluster;

/// The changes under a prefix that a server knows to be committed.
fn changes(agent: &Agent, prefix: &str) -> Vec<Value> {
    let lines = run(agent, &["kv", "history", "-from=data", "-format=json", prefix]);
    let objects = lines.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
    objects.filter(|it| it["Committed"] == true).collect()
}

fn snapshot_index(agent: &Agent) -> Value {
    agent.get("/v1/agent/self")["Stats"]["raft"]["last_snapshot_index"].clone()
}

#[test]
fn every_server_names_who_deleted_a_tree_three_snapshots_ago_and_only_that_tree_comes_back() {
    let mut cluster = Cluster::prepared(3, 0);
    for agent in &mut cluster.agents {
        agent.token = "root";
        let tokens = json!({"initial_management": "root", "agent": "root"});
        agent.config["acl"] = json!({"enabled": true, "default_policy": "deny", "tokens": tokens});
        agent.config["history"] = json!({"retention": "1h"});
        // With so little memory, a snapshot is due after 6 MiB.
        agent.config["limits"] = json!({"memory_mb": 96});
        agent.config["performance"]["raft_multiplier"] = json!(10);
    }
    cluster.start();
    cluster.settled();
    let agent = &cluster.agents[cluster.leader()];
    (0..150)
        .for_each(|key| agent.write(&format!("/v1/kv/app/{key}?flags={key}"), &key.to_string()));
    let tree = run(agent, &["kv", "export", "app/"]);
    let wanted = json!({"Description": "deploy job", "Policies": [{"Name": "global-management"}]});
    let token = agent.put("/v1/acl/token", &wanted).json();
    let [secret, accessor] = ["SecretID", "AccessorID"].map(|it| token[it].as_str().unwrap());
    assert_eq!(agent.send_as(secret, "DELETE", "/v1/kv/app/?recurse", &Value::Null).status, 200);
    assert_eq!(
        agent.send("DELETE", &format!("/v1/acl/token/{accessor}"), &Value::Null).status,
        200
    );
    for digit in ["1", "2", "3"] {
        let before = snapshot_index(agent);
        (0..12).for_each(|_| agent.write("/v1/kv/hot", &digit.repeat(512 << 10)));
        wait_for("a snapshot", || (snapshot_index(agent) != before).then_some(()));
    }
    let deletion = changes(agent, "app/").pop().unwrap();
    assert_eq!(
        (&deletion["AccessorID"], &deletion["Description"]),
        (&token["AccessorID"], &wanted["Description"])
    );
    assert!(deletion["Time"].is_string());
    for server in &cluster.agents {
        let folder = server.dir.path().join("data/server/history");
        wait_for("the first segment is retained", || {
            agent.write("/v1/kv/other", "kept");
            fs::exists(folder.join(format!("log-{:020}", 2))).unwrap().then_some(())
        });
        assert_eq!(changes(server, "app/").last(), Some(&deletion));
    }
    let gauges = agent.get("/v1/agent/metrics")["Gauges"].to_string();
    assert!(gauges.contains("consul.history.seconds"), "{gauges}");
    let (other, index) = (agent.get("/v1/kv/other"), &deletion["Index"]);
    let before = format!("-before={index}");
    let preview = run(agent, &["kv", "restore", "-from=data", &before, "app/"]);
    let offer = "in 2 transactions: not atomic.\nNothing was written. To write, repeat with ";
    let apply = preview.split_once(offer).expect(&preview).1.trim_end_matches(".\n");
    // Any agent of the cluster takes the number.
    let follower = &cluster.agents[(cluster.leader() + 1) % 3];
    run(follower, &["kv", "restore", "-from=data", &before, apply, "app/"]);
    assert_eq!((run(agent, &["kv", "export", "app/"]), agent.get("/v1/kv/other")), (tree, other));
}

#[test]
fn servers_of_the_previous_release_record_the_same_times_and_have_the_same_state() {
    let Some(mut cluster) = old_cluster() else { return };
    cluster.agents[0].config["history"] = json!({"retention": "1h"});
    restart(&mut cluster, 0, &program());
    for leader in [1, 0] {
        make_leader(&cluster, leader);
        write_with_retry(&cluster.agents[leader], &format!("app/{leader}"));
    }
    let report = run(&cluster.agents[0], &["operator", "raft", "verify"]);
    assert_eq!(report.lines().filter(|it| it.ends_with(" ok")).count(), 3, "{report}");
    for server in &cluster.agents[..3] {
        wait_for("the writes of both leaders have a time", || {
            let dated = changes(server, "app/").into_iter().map(|it| it["Time"].is_string());
            dated.eq([true, true]).then_some(())
        });
    }
}

#[test]
fn the_history_is_set_aside_with_the_log_that_it_belongs_to() {
    let mut cluster = Cluster::prepared(3, 0);
    let agent = &mut cluster.agents[2];
    agent.config["acl"] = json!({"enabled": true});
    agent.config["history"] = json!({"retention": "1h"});
    let data = agent.dir.path().join("data");
    copy_fixture("release-b87b5c2/srv-3", &data);
    copy_fixture("history/dc1/server/history", &data.join("server/history"));
    let export = |agent: &Agent, from| run(agent, &["kv", "export", from, "-before=10", "app/"]);
    let before = export(agent, "-from=data");
    assert!(before.contains("app/a"), "{before}");
    copy_fixture("conflict", &data);
    agent.start();
    wait_for("the report", || agent.log().contains("Its log is set aside").then_some(()));
    assert_eq!(fs::read_dir(data.join("server/history")).unwrap().count(), 0);
    assert_eq!(export(agent, "-from=data/conflict-1"), before);
}
