//! Backups, and recovery from the permanent loss of servers.

use std::fs;
use std::thread::{scope, sleep};
use std::time::Duration;

use nix::sys::signal::Signal;
use serde_json::Value;
use uwasa_testkit::wait::wait_for;

use super::keys::{ask, list_keys, some_keys, wait_for_local_keys, write_with_retry};
use super::{logs, run};
use crate::support::agent::call;
use crate::support::cluster::Cluster;

#[test]
fn a_backup_that_is_restored_at_one_agent_is_there_at_all() {
    let cluster = Cluster::with_stable_leader(3, 1);
    let (client, file) = (&cluster.agents[3], "backup.tgz");
    let keys = some_keys(client, "saved/");
    run(client, &["snapshot", "save", file]);
    some_keys(client, "later/");
    assert_eq!(client.send("DELETE", "/v1/kv/saved/?recurse", &Value::Null).status, 200);
    run(client, &["snapshot", "restore", file]);
    for agent in &cluster.agents {
        wait_for_local_keys(agent, "saved/", &keys);
        wait_for("what came later is gone", || {
            let later = call(agent.ip, ("GET", "/v1/kv/later/?keys&stale"), &[], None).ok()?;
            (later.status == 404).then_some(())
        });
    }
    write_with_retry(client, "after");
    cluster.settled();
}

#[test]
fn a_stale_backup_of_the_last_server_restores_into_a_new_cluster() {
    let mut cluster = Cluster::new(3, 0);
    let last = cluster.followers()[0];
    let keys = some_keys(&cluster.agents[last], "old/");
    wait_for_local_keys(&cluster.agents[last], "old/", &keys);
    let gone: Vec<usize> = (0..3).filter(|at| *at != last).collect();
    cluster.kill(&gone);
    let last = &cluster.agents[last];
    run(last, &["snapshot", "save", "-stale", "backup.tgz"]);
    let file = last.dir.path().join("backup.tgz");
    let other = Cluster::with_stable_leader(3, 0);
    run(&other.agents[0], &["snapshot", "restore", file.to_str().expect("a string")]);
    other.agents.iter().for_each(|agent| wait_for_local_keys(agent, "old/", &keys));
    write_with_retry(&other.agents[1], "after");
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
        let later = list_keys(leader, "k/");
        let answer = scope(|scope| {
            scope.spawn(|| {
                sleep(Duration::from_millis(delay));
                leader.signal(Signal::SIGKILL);
            });
            call(leader.ip, ("PUT", "/v1/snapshot"), &[], Some(&backup))
        });
        cluster.agents[at].end();
        cluster.start();
        let found = list_keys(&cluster.agents[at], "k/");
        let is_promised = answer.is_ok_and(|answer| answer.status == 200);
        assert!(found == saved || (found == later && !is_promised), "{delay} ms: {found:?}");
        cluster.agents.iter().for_each(|agent| wait_for_local_keys(agent, "k/", &found));
    }
}

#[test]
fn the_recover_file_restarts_the_newest_server_as_a_single_voter() {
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
    let long_ago = std::time::SystemTime::now() - Duration::from_secs(4_000);
    fs::File::create(&file).unwrap().set_modified(long_ago).unwrap();
    assert!(!cluster.agents[2].start().end().success());
    logs(&cluster.agents[2], &["over an hour ago", "recover -cancel"]);
    run(&cluster.agents[3], &["operator", "raft", "recover", &new]);
    cluster.agents[2].start();
    write_with_retry(&cluster.agents[3], "after");
    assert!(!fs::exists(&file).unwrap());
    // A server that returns after the recovery does no harm, and logs why it is refused.
    logs(cluster.agents[0].start(), &["srv-3 belongs to another cluster"]);
    cluster.wipe(&[0]);
    cluster.kill(&[2]);
    cluster.start();
    cluster.wait_for_voters(&[0, 1, 2]);
    cluster.agents.iter().for_each(|agent| wait_for_local_keys(agent, "before/", &keys));
    assert_eq!(list_keys(&cluster.agents[0], "after").len(), 1);
}

#[test]
fn inspect_recommends_no_directory_among_those_of_different_clusters() {
    let mut clusters = [Cluster::new(1, 0), Cluster::new(1, 0)];
    let [first, second] = clusters.each_mut().map(|cluster| {
        write_with_retry(&cluster.agents[0], "key");
        cluster.kill(&[0]);
        cluster.agents[0].config["data_dir"].as_str().unwrap().to_owned()
    });
    let inspect = || run(&clusters[0].agents[0], &["operator", "raft", "inspect", &first, &second]);
    let told = inspect();
    assert!(told.contains("different clusters") && !told.contains("raft recover"), "{told}");
    // A damaged identity is no evidence of another cluster, and a recovery replaces it.
    fs::write(format!("{second}/server/identity"), "damaged").unwrap();
    let told = inspect();
    assert!(
        told.contains(&format!("{second}: unknown")) && told.contains("raft recover"),
        "{told}"
    );
}

#[test]
fn a_server_without_data_is_not_recovered() {
    let mut cluster = Cluster::prepared(3, 0);
    let dir = cluster.agents[0].dir.path().join("data/server");
    fs::create_dir_all(&dir).unwrap();
    fs::write(dir.join("recover"), "").unwrap();
    assert!(!cluster.agents[0].start().end().success());
    logs(&cluster.agents[0], &["server/recover", "which has none"]);
}

/// `UWASA_HEAVY=1`: 1 GiB.
#[test]
fn a_backup_of_many_chunks_is_saved_and_restored_through_a_client() {
    let values = if std::env::var_os("UWASA_HEAVY").is_some() { 2_148 } else { 40 };
    let cluster = Cluster::with_stable_leader(3, 1);
    let (client, mut rng) = (&cluster.agents[3], uwasa_core::rng::Rng::from_seed([1; 32]));
    let value: Vec<u8> = (0..500_000).map(|_| u8::try_from(rng.index(256)).unwrap()).collect();
    for key in 0..values {
        wait_for("a write", || {
            let answer =
                call(client.ip, ("PUT", &format!("/v1/kv/large/{key}")), &[], Some(&value));
            answer.ok().filter(|answer| answer.status == 200)
        });
    }
    let keys = list_keys(client, "large/");
    run(client, &["snapshot", "save", "backup.tgz"]);
    write_with_retry(client, "large/later");
    run(client, &["snapshot", "restore", "backup.tgz"]);
    for agent in &cluster.agents[..3] {
        wait_for_local_keys(agent, "large/", &keys);
        assert!(ask(agent, &format!("/v1/kv/large/{}?raw&stale", values - 1)).body == value);
    }
}
