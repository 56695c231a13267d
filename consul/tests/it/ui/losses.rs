//! The page says when its data is no longer current, and recovers without a reload.

use std::process::Command;

use nix::sys::signal::Signal;
use serde_json::json;
use uwasa_consul_core::raft::record::{self, Next};
use uwasa_testkit::wait::wait_for;

use super::page::Page;
use super::{filled, register};
use crate::support::agent::{call, copy_fixture, program};
use crate::support::cluster::Cluster;

#[test]
fn a_frozen_or_killed_agent_shows_with_the_age_of_the_data() {
    let mut agent = filled();
    let Some(page) = Page::open(&agent) else { return };
    agent.signal(Signal::SIGSTOP);
    page.sees_all(&["Agent lost", " s old", "is critical"]);
    agent.signal(Signal::SIGCONT);
    page.misses("Agent lost");

    agent.stop(Signal::SIGKILL);
    page.sees("Agent lost");
    agent.start().ready();
    page.sees("Every check is passing");
    page.misses("Agent lost");
}

#[test]
fn a_lost_leader_shows_and_the_catalog_stays_readable() {
    let mut cluster = Cluster::prepared(3, 0);
    cluster.agents.iter_mut().for_each(|agent| agent.config["ui"] = json!(true));
    cluster.start();
    cluster.settled();
    register(&cluster.agents[0], "n1", "web", "passing");
    let Some(page) = Page::open(&cluster.agents[0]) else { return };
    page.click("Servers");
    page.sees_all(&["1 of 3 servers may fail", "follower", " ago", "srv-3"]);
    page.go("node", &json!({"name": "srv-2"}));
    page.click("Start maintenance");
    page.answer("consul maint -enable", "OK");

    cluster.kill(&[1, 2]);
    page.sees_all(&["No leader", " s old"]);
    page.click("Services");
    page.lists(&["consul", "web"]);
    page.click("Servers");
    page.sees_all(&["no quorum", "srv-3", "failed"]);
    page.click("Overview");
    page.click("Examine again");
    page.sees_all(&["no_leader", "member_failed"]);
    page.misses("Every check is passing");
    page.click("Servers");

    cluster.agents[1].start();
    page.misses("No leader");
    page.sees("0 of ");
}

#[test]
fn the_term_and_the_lag_of_a_dead_leader_are_unknown() {
    let mut cluster = Cluster::prepared(3, 0);
    cluster.agents.iter_mut().for_each(|agent| agent.config["ui"] = json!(true));
    cluster.start();
    cluster.settled();
    let (leader, follower) = (cluster.leader(), cluster.followers()[0]);
    cluster.kill(&[leader]);
    let Some(page) = Page::open(&cluster.agents[follower]) else { return };
    page.click("Servers");
    page.sees("unknownunknownnone with this leader");
}

#[test]
fn the_banner_does_not_cover_the_error_of_a_write_on_a_phone() {
    let mut agent = filled();
    let Some(page) = Page::open(&agent) else { return };
    let screen = json!({"width": 390, "height": 700, "deviceScaleFactor": 1, "mobile": false});
    page.call("Emulation.setDeviceMetricsOverride", &screen);
    page.go("key", &json!({"key": "locks/db"}));
    agent.stop(Signal::SIGKILL);
    page.click("Save");
    page.sees_all(&["Agent lost", "The agent did not answer"]);
    let edge = |id, side| {
        page.eval(&format!("document.getElementById('{id}').getBoundingClientRect().{side}"))
            .as_f64()
    };
    assert!(edge("notice", "bottom").unwrap() < edge("banner", "top").unwrap());
}

#[test]
fn a_diverged_server_shows_in_the_command_the_log_the_metrics_and_the_page() {
    let mut cluster = Cluster::prepared(3, 0);
    cluster.agents.iter_mut().for_each(|agent| agent.config["ui"] = json!(true));
    cluster.start();
    cluster.settled();
    // Raft itself would notice a difference in an entry that it sends again.
    for key in ["/v1/kv/right", "/v1/kv/later", "/v1/kv/last"] {
        wait_for("the key is on srv-3", || {
            cluster.agents[0].put(key, &json!(1));
            cluster.agents[2].get(&format!("{key}?stale")).as_array().map(drop)
        });
    }
    cluster.kill(&[2]);
    let files = std::fs::read_dir(cluster.agents[2].dir.path().join("data/server")).unwrap();
    for file in
        files.flatten().filter(|file| file.file_name().to_string_lossy().starts_with("log-"))
    {
        let (old, mut new) = (std::fs::read(file.path()).unwrap(), Vec::new());
        while let Next::Record(found, _) = record::next(&old, new.len()) {
            let mut content = found.content.to_vec();
            content.windows(5).position(|it| it == b"right").inspect(|at| content[*at] = b'l');
            record::put(&mut new, found.index, found.term, &content);
        }
        std::fs::write(file.path(), new).unwrap();
    }
    cluster.start();
    let agent = &cluster.agents[0];
    wait_for("the mismatch", || {
        let address = format!("-http-addr={}:8500", agent.ip);
        let done = Command::new(program())
            .args(["operator", "raft", "verify", &address])
            .output()
            .unwrap();
        let is_named = String::from_utf8_lossy(&done.stdout)
            .lines()
            .any(|it| it.starts_with("srv-3") && it.ends_with("diverged"));
        let gauge = json!({"Name": "consul.raft.diverged_servers", "Value": 1, "Labels": {}});
        let is_counted = agent.get("/v1/agent/metrics")["Gauges"].as_array()?.contains(&gauge);
        (done.status.code() == Some(2)
            && is_named
            && is_counted
            && agent.log().contains("srv-3 has diverged"))
        .then_some(())
    });
    let Some(page) = Page::open(agent) else { return };
    page.sees_all(&["State check", "srv-3", "consul operator raft verify"]);
}

#[test]
fn a_server_that_waits_shows_why_and_the_remedy() {
    let mut cluster = Cluster::prepared(3, 0);
    let agent = &mut cluster.agents[0];
    agent.config["ui"] = json!(true);
    copy_fixture("release-e240127/srv-1", &agent.dir.path().join("data"));
    agent.start();
    wait_for("it listens", || call(agent.ip, ("GET", "/v1/status/ready"), &[], None).ok());
    let Some(page) = Page::open(agent) else { return };
    page.sees_all(&["No leader", "server srv-1 waits", "consul operator raft confirm-move"]);
}
