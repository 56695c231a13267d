//! Backups, and servers that are lost for good.

use std::fs;
use std::thread::{scope, sleep};
use std::time::Duration;

use nix::sys::signal::Signal;
use serde_json::Value;

use crate::agent::{call, wait_for};
use crate::group::Cluster;
use crate::keys::{ask, has_itself, kept, some_keys, write_soon};
use crate::{logs, run};

#[test]
fn a_backup_that_is_restored_at_one_agent_is_there_at_all() {
    let cluster = Cluster::new(3, 1);
    let (client, file) = (&cluster.agents[3], "backup.tgz");
    let keys = some_keys(client, "saved/");
    run(client, &["snapshot", "save", file]);
    some_keys(client, "later/");
    assert_eq!(client.send("DELETE", "/v1/kv/saved/?recurse", &Value::Null).status, 200);
    run(client, &["snapshot", "restore", file]);
    for agent in &cluster.agents {
        has_itself(agent, "saved/", &keys);
        wait_for("what came later is gone", || {
            let later = call(agent.ip, ("GET", "/v1/kv/later/?keys&stale"), &[], None).ok()?;
            (later.status == 404).then_some(())
        });
    }
    write_soon(client, "after");
    cluster.settled();
}

#[test]
fn what_the_last_server_has_founds_another_cluster() {
    let mut cluster = Cluster::new(3, 0);
    let last = cluster.followers()[0];
    let keys = some_keys(&cluster.agents[last], "old/");
    has_itself(&cluster.agents[last], "old/", &keys);
    let gone: Vec<usize> = (0..3).filter(|at| *at != last).collect();
    cluster.kill(&gone);
    let last = &cluster.agents[last];
    run(last, &["snapshot", "save", "-stale", "backup.tgz"]);
    let file = last.dir.path().join("backup.tgz");
    let other = Cluster::new(3, 0);
    run(&other.agents[0], &["snapshot", "restore", file.to_str().expect("a text")]);
    other.agents.iter().for_each(|agent| has_itself(agent, "old/", &keys));
    write_soon(&other.agents[1], "after");
}

#[test]
fn a_leader_that_dies_in_a_restore_leaves_all_old_or_all_new() {
    let mut cluster = Cluster::new(3, 0);
    let saved = some_keys(&cluster.agents[0], "k/saved/");
    let backup = ask(&cluster.agents[0], "/v1/snapshot").body;
    for delay in [0, 5, 15, 50] {
        let at = cluster.leader();
        let leader = &cluster.agents[at];
        leader.send("DELETE", "/v1/kv/k/?recurse", &Value::Null);
        some_keys(leader, "k/later/");
        let later = kept(leader, "k/");
        let answer = scope(|scope| {
            scope.spawn(|| {
                sleep(Duration::from_millis(delay));
                leader.signal(Signal::SIGKILL);
            });
            call(leader.ip, ("PUT", "/v1/snapshot"), &[], Some(&backup))
        });
        cluster.agents[at].end();
        cluster.start();
        let found = kept(&cluster.agents[at], "k/");
        let is_promised = answer.is_ok_and(|answer| answer.status == 200);
        assert!(found == saved || (found == later && !is_promised), "{delay} ms: {found:?}");
        cluster.agents.iter().for_each(|agent| has_itself(agent, "k/", &found));
    }
}

#[test]
fn one_file_lets_the_server_with_the_newest_data_go_on_alone() {
    let mut cluster = Cluster::new(3, 1);
    cluster.kill(&[0]);
    let keys = some_keys(&cluster.agents[3], "before/");
    cluster.wipe(&[1]);
    let listed = run(&cluster.agents[2], &["operator", "raft", "list-peers", "-stale"]);
    assert_eq!(listed.matches("srv-").count(), 3, "{listed}");
    cluster.kill(&[2]);
    let [old, new] =
        [0, 2].map(|at| cluster.agents[at].config["data_dir"].as_str().unwrap().to_owned());
    let file = format!("{new}/server/recover");
    let told = run(&cluster.agents[3], &["operator", "raft", "inspect", &old, &new]);
    assert!(told.contains(&file), "{told}");
    fs::write(&file, "").unwrap();
    cluster.agents[2].start();
    write_soon(&cluster.agents[3], "after");
    assert!(!fs::exists(&file).unwrap());
    // One that comes back after all does no harm, and is told why it is not heard.
    logs(cluster.agents[0].start(), &["srv-3 belongs to another cluster"]);
    cluster.wipe(&[0]);
    cluster.kill(&[2]);
    cluster.start();
    cluster.decide(&[0, 1, 2]);
    cluster.agents.iter().for_each(|agent| has_itself(agent, "before/", &keys));
    assert_eq!(kept(&cluster.agents[0], "after").len(), 1);
}

#[test]
fn a_server_without_data_is_not_recovered() {
    let mut cluster = Cluster::prepared(3, 0);
    let folder = cluster.agents[0].dir.path().join("data/server");
    fs::create_dir_all(&folder).unwrap();
    fs::write(folder.join("recover"), "").unwrap();
    assert!(!cluster.agents[0].start().end().success());
    logs(&cluster.agents[0], &["server/recover", "which has none"]);
}
