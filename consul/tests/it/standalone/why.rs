//! `consul why` and the flight recorder.

use nix::sys::signal::Signal;
use serde_json::{Value, json};
use uwasa_core::recording::Recording;
use uwasa_core::why::Diagnosis;
use uwasa_testkit::wait::wait_for;

use super::cli::run;
use super::dev;
use crate::support::agent::{Agent, address};

#[test]
fn the_agent_and_its_recording_name_a_paused_client() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("lan.flight");
    let server = dev(&json!({"flight_recorder": path}));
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
    let (is_ok, text) = run(&server, "why web");
    assert!(is_ok && text.contains("Likely cause: paused process"), "{text}");
    let printed: Value = serde_json::from_str(&run(&server, "why -format=json web").1).unwrap();
    assert_eq!(printed["cause"], "process_paused");

    let file = std::fs::read(&path).unwrap();
    let replay = Recording::read(&file).unwrap().replay().unwrap();
    assert_eq!(replay.divergences, []);
    let why = replay.account.explain("web", &|_| String::new());
    assert_eq!(why.unwrap().cause, Diagnosis::ProcessPaused);

    for (line, part) in [("why nobody", "never heard of"), ("why -format=xml web", "xml")] {
        let (is_ok, text) = run(&server, line);
        assert!(!is_ok && text.contains(part), "{line}: {text}");
    }
}

#[test]
fn failed_starts_do_not_replace_the_last_real_recording() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("lan.flight");
    let mut agent = dev(&json!({"flight_recorder": path}));
    // Reloads are served only once the start is complete.
    assert!(run(&agent, "reload").0);
    agent.stop(Signal::SIGINT);
    let incident = std::fs::read(&path).unwrap();
    for _ in 0..2 {
        let config = json!({"flight_recorder": path, "start_join": [address()]});
        assert_eq!(Agent::new(&config, true).start().end().code(), Some(1));
        assert!(std::fs::read(dir.path().join("lan.flight.previous")).unwrap() == incident);
        assert!(!path.exists());
    }
}
