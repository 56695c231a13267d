//! Data directories that are in an older format or have lost data.

use std::fs;
use std::path::PathBuf;

use serde_json::json;
use uwasa_testkit::wait::wait_for;

use super::keys::{list_keys, some_keys, wait_for_local_keys, write, write_with_retry};
use super::logs;
use crate::support::agent::{Agent, copy_fixture};
use crate::support::cluster::Cluster;

fn newest_segment(agent: &Agent) -> PathBuf {
    let files = fs::read_dir(agent.dir.path().join("data/server")).unwrap();
    let paths = files.map(|file| file.unwrap().path());
    paths.filter(|path| path.to_string_lossy().contains("/log-")).max().unwrap()
}

#[test]
fn three_servers_of_format_2_open_and_accept_writes() {
    let mut cluster = Cluster::prepared(3, 0);
    for agent in &cluster.agents {
        copy_fixture(format!("format-2/{}", agent.name()), &agent.dir.path().join("data"));
    }
    cluster.start();
    write_with_retry(&cluster.agents[0], "old/new");
    let keys = ["1", "2", "3", "4", "5", "new"].map(|key| format!("old/{key}")).into();
    cluster.agents.iter().for_each(|agent| wait_for_local_keys(agent, "old/", &keys));
}

#[test]
fn a_follower_whose_wal_lost_its_end_gets_it_from_the_running_leader() {
    let mut cluster = Cluster::new(3, 0);
    let at = cluster.followers()[0];
    let segment = newest_segment(&cluster.agents[at]);
    let early = fs::read(&segment).unwrap();
    let keys = some_keys(&cluster.agents[at], "k/");
    wait_for_local_keys(&cluster.agents[at], "k/", &keys);
    cluster.kill(&[at]);
    fs::write(segment, early).unwrap();
    cluster.start();
    logs(&cluster.agents[at], &["waits for the leader to send the rest"]);
    wait_for_local_keys(&cluster.agents[at], "k/", &keys);
}

#[test]
fn a_server_that_lost_a_committed_entry_elects_nobody_who_lacks_it() {
    let mut cluster = Cluster::prepared(3, 0);
    cluster
        .agents
        .iter_mut()
        .for_each(|agent| agent.config["performance"]["rpc_hold_timeout"] = json!("4s"));
    cluster.start();
    cluster.settled();
    let [lagging, damaged] = cluster.followers()[..] else { panic!("two followers") };
    let other = 3 - lagging - damaged;
    cluster.kill(&[lagging]);
    let segment = newest_segment(&cluster.agents[damaged]);
    let early = fs::read(&segment).unwrap();
    write_with_retry(&cluster.agents[other], "k/acknowledged");
    cluster.kill(&[other, damaged]);
    fs::write(segment, early).unwrap();
    for at in [lagging, damaged] {
        cluster.agents[at].start();
    }
    wait_for("the two have met", || {
        let members = cluster.agents[damaged].get("/v1/agent/members");
        (members.as_array()?.iter().filter(|member| member["Status"] == 1).count() == 2)
            .then_some(())
    });
    // A write waits for a leader for several election timeouts.
    assert!(!write(&cluster.agents[lagging], "k/without"));
    cluster.start();
    assert_eq!(list_keys(&cluster.agents[lagging], "k/"), ["k/acknowledged".to_owned()].into());
}
