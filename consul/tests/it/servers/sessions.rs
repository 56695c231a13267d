//! Sessions and locks whose holders lose contact with the servers.

use std::fs;
use std::process::Command;
use std::thread::sleep;
use std::time::Duration;

use nix::sys::signal::Signal;
use serde_json::{Value, json};
use uwasa_testkit::process::Process;
use uwasa_testkit::wait::wait_for;

use super::logs;
use crate::support::agent::{Agent, program};
use crate::support::cluster::Cluster;

#[test]
fn a_session_without_checks_outlives_its_node_and_the_log_says_why_others_end() {
    let mut cluster = Cluster::prepared(1, 1);
    cluster.agents.iter_mut().for_each(|agent| agent.config["session_ttl_min"] = json!("1s"));
    cluster.start();
    cluster.settled();
    let (server, client) = (&cluster.agents[0], &cluster.agents[1]);
    let create = |body: Value| {
        client.put("/v1/session/create", &body).json()["ID"].as_str().unwrap().to_owned()
    };
    let free = create(json!({"NodeChecks": [], "TTL": "30s"}));
    let (bound, short) = (create(json!({})), create(json!({"NodeChecks": [], "TTL": "1s"})));
    client.signal(Signal::SIGSTOP);
    logs(server, &[&short, "not renewed for twice its TTL of 1s"]);
    logs(server, &[&bound, "check serfHealth is critical"]);
    assert_eq!(server.get("/v1/session/list")[0]["ID"], free);
}

#[test]
fn a_restart_by_sigquit_is_no_leave_and_keeps_the_sessions_of_the_node() {
    let mut cluster = Cluster::prepared(1, 1);
    cluster.agents.iter_mut().for_each(|agent| agent.config["leave_on_terminate"] = json!(true));
    cluster.start();
    cluster.settled();
    let session = cluster.agents[1].put("/v1/session/create", &json!({"NodeChecks": []})).json();
    for at in [1, 0] {
        assert_eq!(cluster.agents[at].stop(Signal::SIGQUIT).code(), Some(1));
        cluster.agents[at].start();
        cluster.settled();
        assert_eq!(cluster.agents[0].get("/v1/session/list")[0]["ID"], session["ID"]);
    }
}

/// Starts `consul lock` with a job that creates the directory `inside`. The job runs until the directory is removed or it
/// gets SIGTERM.
fn lock(agent: &Agent, inside: &std::path::Path) -> Process {
    let script = "mkdir \"$D\" || exit 1; trap 'rmdir \"$D\"; exit 1' TERM; while [ -d \"$D\" ]; do sleep 0.1; done";
    let mut command = Command::new(program());
    command
        .args(["lock", "-child-exit-code", "-monitor-retry=100", "job", script])
        .env("D", inside);
    Process::start(command.env("CONSUL_HTTP_ADDR", format!("{}:8500", agent.ip)))
}

#[test]
fn a_renewal_that_fails_is_tried_again_before_the_lock_is_given_up() {
    let mut cluster = Cluster::new(1, 0);
    let inside = cluster.agents[0].dir.path().join("inside");
    let holder = lock(&cluster.agents[0], &inside);
    wait_for("it holds", || inside.exists().then_some(()));
    cluster.kill(&[0]);
    // The renewal is due after 7.5 s, and the TTL ends after 15 s.
    sleep(Duration::from_secs(8));
    cluster.start();
    sleep(Duration::from_secs(8));
    fs::remove_dir(&inside).expect("it still runs");
    assert!(holder.wait().success());
}

#[test]
fn a_holder_that_is_cut_off_stops_its_child_before_the_next_one_begins() {
    let cluster = Cluster::new(1, 1);
    let inside = cluster.agents[0].dir.path().join("inside");
    let first = lock(&cluster.agents[1], &inside);
    wait_for("it holds", || inside.exists().then_some(()));
    cluster.agents[1].signal(Signal::SIGSTOP);
    let second = lock(&cluster.agents[0], &inside);
    wait_for("the first child ends", || (!inside.exists()).then_some(()));
    wait_for("the second one runs", || fs::remove_dir(&inside).ok());
    assert!(second.wait().success(), "somebody was inside already");
    cluster.agents[1].signal(Signal::SIGCONT);
    assert!(!first.wait().success());
}
