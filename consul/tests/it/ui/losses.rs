//! The page says when its data is no longer current, and recovers without a reload.

use nix::sys::signal::Signal;
use serde_json::json;

use super::page::Page;
use super::{filled, register};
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

    cluster.agents[1].start();
    page.misses("No leader");
    page.sees("0 of ");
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
