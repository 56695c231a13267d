//! Tests of one agent, or of a server and its client: bad input, full disks, killed processes. One subject a file.

mod access;
mod api;
mod auto_reload;
mod backup;
mod checks;
mod cli;
mod config;
mod dashboards;
mod disk;
mod dns;
mod doctor;
mod events;
mod formats;
mod http;
mod http2;
mod idle;
mod input;
mod join;
mod keyring;
mod local;
mod migration;
mod operations;
mod package;
mod processes;
mod proxies;
mod queries;
mod registrations;
mod scripts;
mod secrets;
mod service;
mod sessions;
mod snapshot_agent;
mod tls;
mod undo;
mod why;

use serde_json::{Value, json};

use crate::support::agent::Agent;

/// Starts an agent with `-dev`.
fn dev(config: &Value) -> Agent {
    let mut agent = Agent::new(config, true);
    agent.start().ready();
    agent
}

/// Starts a single server with a data directory.
fn server() -> Agent {
    let mut agent = Agent::new(&json!({"server": true, "bootstrap_expect": 1}), false);
    agent.start().ready();
    agent
}

/// Runs a command in the agent's directory and against it. Returns its exit code, and all that it has printed.
fn command(agent: &Agent, words: &[&str]) -> (Option<i32>, String) {
    let mut command = std::process::Command::new(crate::support::agent::program());
    command.args(words).current_dir(agent.dir.path()).env("CONSUL_HTTP_TOKEN", agent.token);
    let done = command
        .env(
            "CONSUL_HTTP_ADDR",
            if agent.runs() { format!("{}:8500", agent.ip) } else { String::new() },
        )
        .output()
        .unwrap();
    (done.status.code(), String::from_utf8_lossy(&[done.stdout, done.stderr].concat()).into_owned())
}

fn put(agent: &Agent, target: &str, body: &Value) {
    let answer = agent.put(target, body);
    assert_eq!(answer.status, 200, "{target}: {}", answer.text());
}

/// The last index of a server's Raft log.
fn log_index(agent: &Agent) -> u64 {
    let found = agent.get("/v1/agent/self");
    let index = found["Stats"]["raft"]["last_log_index"].as_str().expect("an index");
    index.parse().expect("a number")
}
