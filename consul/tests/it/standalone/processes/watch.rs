//! Watch handlers and script checks.

use std::fs;

use nix::sys::signal::Signal;
use serde_json::{Value, json};
use uwasa_testkit::wait::wait_for;

use super::{Client, NESTED, appears, ends, pid, runs};
use crate::standalone::{dev, put};
use crate::support::agent::Agent;

#[test]
fn a_signal_ends_watch_and_a_handler_that_does_not_read() {
    let agent = dev(&json!({}));
    // More than a pipe holds.
    agent.write("/v1/kv/k", &"x".repeat(200_000));
    for signal in [Signal::SIGTERM, Signal::SIGHUP] {
        let client = Client::start(&agent, &["watch", "-type=key", "-key=k", NESTED]);
        let handler = pid(&client.dir, "pid");
        client.process.signal(signal);
        assert_eq!(client.end(), Some(0), "{signal}");
        assert!(!runs(handler), "{signal}");
    }
}

#[test]
fn watch_says_when_its_query_fails() {
    let mut agent = dev(&json!({}));
    let client = Client::start(&agent, &["watch", "-type=nodes", "echo told"]);
    client.prints("told");
    agent.stop(Signal::SIGKILL);
    client.complains("Error querying Consul agent, retrying in");
}

#[test]
fn handlers_and_checks_end_with_their_watch_or_their_agent() {
    let args = |file: &str| json!(["sh", "-c", NESTED.replace("pid", file)]);
    let watch = |file: &str| json!({"type": "key", "key": "k", "args": args(file)});
    let config = json!({
        "watches": [watch("kept"), watch("removed")], "enable_local_script_checks": true,
        "checks": [{"name": "c", "args": args("check"), "interval": "1s", "timeout": "10m"}],
    });
    let mut agent = Agent::new(&config, true);
    // A job can write its PID before its watchdog knows it. With one worker, the response to the reload comes after that.
    agent.prefix = vec!["env".to_owned(), "TOKIO_WORKER_THREADS=1".to_owned()];
    agent.start().ready();
    let [kept, removed, check] = ["kept", "removed", "check"].map(|file| pid(&agent.dir, file));
    agent.config["watches"] = json!([watch("kept")]);
    agent.save();
    put(&agent, "/v1/agent/reload", &Value::Null);
    ends(removed);
    assert!(runs(kept));
    agent.stop(Signal::SIGKILL);
    ends(kept);
    ends(check);
}

#[test]
fn what_a_handler_leaves_in_the_background_can_still_write() {
    let daemon = "while [ -e agent.json ] && [ ! -e go ]; do sleep 0.1; done; seq 100000 && echo whole > done";
    let script = format!("cat >> told; ({daemon}) &");
    let agent = dev(&json!({"watches": [{"type": "key", "key": "/app/v", "handler": script}]}));
    appears(&agent.dir, "told", "null");
    agent.write("/v1/kv/app/v", "2");
    appears(&agent.dir, "told", "app/v");
    fs::write(agent.dir.path().join("go"), "").unwrap();
    appears(&agent.dir, "done", "whole");
}

#[test]
fn a_check_that_cannot_start_says_so_under_a_low_file_limit() {
    let check = json!({"name": "c", "args": ["/nonexistent"], "interval": "1s"});
    let mut agent = Agent::new(&json!({"enable_local_script_checks": true, "check": check}), true);
    agent.prefix = ["sh", "-c", "ulimit -S -n 256; exec \"$@\"", "sh"].map(str::to_owned).to_vec();
    agent.start().ready();
    let output = wait_for("the check has run", || {
        let checks = agent.get("/v1/agent/checks");
        checks["c"]["Output"].as_str().filter(|output| !output.is_empty()).map(str::to_owned)
    });
    assert_eq!(output, "fork/exec /nonexistent: no such file or directory");
}
