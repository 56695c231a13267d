//! The files of the Debian package beside those of the user. `deploy/tests/roles` tests the package that writes them.

use std::fs;

use nix::sys::signal::Signal;
use serde_json::{Value, json};

use super::command;
use crate::support::agent::Agent;

const GENERATED: &str = "AAAAAAAAAAAAAAAAAAAAAA==";
const MINE: &str = "AQEBAQEBAQEBAQEBAQEBAQ==";

/// A single server with the package's files in the directory `etc`.
fn host(is_new: bool) -> Agent {
    let mut agent = Agent::new(&json!({"server": true, "bootstrap_expect": 1}), false);
    agent.config["data_dir"] = Value::Null;
    fs::create_dir(agent.dir.path().join("etc")).unwrap();
    write(&agent, "server.json", &agent.config);
    let files =
        [("encrypt", json!({"encrypt": GENERATED})), ("consul", json!({"data_dir": "data"}))];
    for (name, mut file) in files {
        if is_new {
            file["package_defaults"] = json!(true);
        }
        write(&agent, &format!("{name}.json"), &file);
    }
    agent
}

fn write(agent: &Agent, name: &str, content: &Value) {
    fs::write(agent.dir.path().join("etc").join(name), content.to_string()).unwrap();
}

/// Starts the agent anew, and returns whether its pools have the generated key and the user's.
fn keys_after_start(agent: &mut Agent) -> [bool; 2] {
    if agent.runs() {
        agent.stop(Signal::SIGKILL);
    }
    let list = agent.start_with("-config-dir=etc").ready().get("/v1/operator/keyring").to_string();
    [GENERATED, MINE].map(|key| list.contains(key))
}

#[test]
fn a_file_that_sorts_first_and_comes_after_the_first_start_overrides_the_package() {
    let mut agent = host(true);
    assert_eq!(keys_after_start(&mut agent), [true, false]);
    write(&agent, "+first.hcl", &json!({"encrypt": MINE}));
    assert_eq!(keys_after_start(&mut agent), [false, true]);
    write(&agent, "+first.hcl", &json!({"encrypt": MINE, "data_dir": "mine"}));
    assert_eq!(keys_after_start(&mut agent), [false, true]);
    assert!(agent.dir.path().join("mine/serf/local.keyring").exists());
    assert_eq!(command(&agent, &["validate", "-quiet", "etc"]), (Some(0), String::new()));
}

#[test]
fn a_rotation_away_from_the_generated_key_survives_a_restart() {
    let mut agent = host(true);
    keys_after_start(&mut agent);
    for (method, key) in [("POST", MINE), ("PUT", MINE), ("DELETE", GENERATED)] {
        assert_eq!(agent.send(method, "/v1/operator/keyring", &json!({"Key": key})).status, 200);
    }
    assert_eq!(keys_after_start(&mut agent), [false, true]);
}

#[test]
fn an_upgraded_host_keeps_its_key_and_data_dir_and_names_what_they_override() {
    let mut agent = host(false);
    write(&agent, "consul.hcl", &json!({"encrypt": MINE, "data_dir": "mine"}));
    assert_eq!(keys_after_start(&mut agent), [true, false]);
    assert!(!agent.dir.path().join("mine").exists());
    for text in [agent.log(), command(&agent, &["validate", "etc"]).1] {
        for (key, file) in [("encrypt", "encrypt.json"), ("data_dir", "consul.json")] {
            let warning = format!("{key} in etc/consul.hcl has no effect: etc/{file} overrides it");
            assert!(text.contains(&warning), "{text}");
        }
        assert!(!text.contains(MINE) && !text.contains(GENERATED), "{text}");
    }
    fs::remove_file(agent.dir.path().join("etc/encrypt.json")).unwrap();
    let (code, text) = command(&agent, &["validate", "etc"]);
    assert!(
        code == Some(0) && text.contains("encrypt is ignored: the keys are those of"),
        "{text}"
    );
}

/// The package does this before it restarts an agent.
#[test]
fn the_flags_and_files_of_a_running_agent_are_validated_without_a_start() {
    let mut agent = host(true);
    agent.start_with("-config-dir=etc").ready();
    let validate =
        |words: &[&str]| command(&agent, &[words, &["-config-dir=etc", "-validate"]].concat());
    assert_eq!(validate(&["agent"]).0, Some(0), "the lock and the ports are left alone");
    write(&agent, "backups.json", &json!({"snapshot_agent": {"local_storage": {"path": "new"}}}));
    assert_eq!(validate(&["snapshot", "agent"]), (Some(0), String::new()));
    assert!(!agent.dir.path().join("new").exists());
    for (content, words, reason) in [
        (json!({"no_such_key": 1}), &["agent"][..], "no_such_key"),
        (json!({"check": {"name": "a", "args": ["true"], "interval": "1s"}}), &["agent"], "cript"),
        (json!({"tls": {"defaults": {"ca_file": "lost.pem"}}}), &["agent"], "lost.pem"),
        (json!({"node_id": "x"}), &["agent"], "no UUID"),
        (json!({"recursors": ["127.0.0.1:0"]}), &["agent"], "recursors"),
        (json!({"serf_lan": "192.0.2.1"}), &["agent"], "192.0.2.1 for gossip"),
        (json!({"addresses": {"http": "192.0.2.1"}}), &["agent"], "192.0.2.1 for HTTP"),
        (json!({"addresses": {"http": "unix://lost/socket"}}), &["agent"], "addresses: cannot"),
        (json!({"data_dir": "etc/wrong.json/data"}), &["agent"], "not a directory"),
        (json!({"log_file": "lost/consul.log"}), &["agent"], "log_file: cannot"),
        (json!({"pid_file": "lost/pid"}), &["agent"], "pid_file: cannot"),
        (json!({"snapshot_agent": {"no_such_key": 1}}), &["snapshot", "agent"], "no_such_key"),
    ] {
        write(&agent, "wrong.json", &content);
        let (code, text) = validate(words);
        assert!(code == Some(1) && text.contains(reason), "{content}: {text}");
    }
}

#[test]
fn validation_accepts_directories_that_only_a_start_creates() {
    let agent = host(true);
    for content in [
        json!({"pid_file": "/run/uwasa-test-runtime-directory/pid"}),
        json!({"data_dir": "new/data", "pid_file": "new/pid", "log_file": "new/data/"}),
    ] {
        write(&agent, "more.json", &content);
        let (code, text) = command(&agent, &["agent", "-validate", "-config-dir=etc"]);
        assert_eq!(code, Some(0), "{content}: {text}");
    }
    assert!(!agent.dir.path().join("new").exists());
}
