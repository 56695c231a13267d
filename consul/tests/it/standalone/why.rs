//! `consul why` and the flight recorder.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use nix::sys::signal::Signal;
use serde_json::{Value, json};
use uwasa_testkit::wait::wait_for;

use super::cli::run;
use super::{dev, server};
use crate::support::agent::Agent;

#[test]
fn the_default_recording_names_a_paused_client_after_a_restart() {
    let mut server = server();
    let id = "22222222-2222-2222-2222-222222222222";
    let config = json!({"node_name": "web", "node_id": id, "retry_join": [server.ip]});
    let mut client = Agent::new(&config, false);
    client.start();
    wait_for("the client has joined", || {
        server.get("/v1/catalog/node/web").is_object().then_some(())
    });
    client.signal(Signal::SIGSTOP);
    let found = wait_for("the client has failed", || {
        Some(server.get("/v1/agent/why/web")).filter(|it| it["view"] == "failed")
    });
    assert_eq!(found["cause"], "process_paused", "{found}");
    client.stop(Signal::SIGKILL);
    server.stop(Signal::SIGKILL);
    server.start().ready();
    let time = found["incidents"][0]["time"].as_str().unwrap();
    let (is_ok, text) = run(&server, &format!("why -at={time} web"));
    assert!(
        is_ok && text.contains(time) && text.contains("Likely cause: paused process"),
        "{text}"
    );
    let printed: Value = serde_json::from_str(&run(&server, "why -format=json web").1).unwrap();
    assert_eq!(printed["incidents"][0]["cause"], "process_paused");
    let file = server.dir.path().join("data/uwasa/gossip.flight");
    assert_eq!(file.metadata().unwrap().permissions().mode() & 0o777, 0o600);

    for (line, part) in [
        ("why nobody", "never heard of"),
        ("why -format=xml web", "xml"),
        ("why -at=noon web", "is not a time"),
    ] {
        let (is_ok, text) = run(&server, line);
        assert!(!is_ok && text.contains(part), "{line}: {text}");
    }
}

#[test]
fn nothing_is_recorded_on_request_or_in_dev_mode() {
    let mut off = Agent::new(
        &json!({"server": true, "bootstrap_expect": 1, "disable_flight_recorder": true}),
        false,
    );
    off.start().ready();
    for agent in [off, dev(&json!({}))] {
        assert!(!agent.dir.path().join("data/uwasa").exists());
    }
}

#[test]
fn a_default_recording_that_cannot_be_opened_does_not_stop_the_start() {
    let mut server = server();
    server.stop(Signal::SIGKILL);
    let file = server.dir.path().join("data/uwasa/gossip.flight");
    fs::remove_file(&file).unwrap();
    fs::create_dir(&file).unwrap();
    server.start().ready();
    assert!(run(&server, &format!("why {}", server.name())).0);
}
