//! Tests of clusters of server and client processes. One subject a file.

mod acl;
mod auto_encrypt;
mod autopilot;
mod bootstrap;
mod cache;
mod claims;
mod clients;
mod damage;
mod datacenters;
mod faults;
mod health;
mod history;
mod keys;
mod lan;
mod load;
mod losses;
mod membership;
mod memory;
mod moves;
mod nodes;
mod patroni;
mod raft_state;
mod recovery;
mod responses;
mod rpc_port;
mod sessions;
mod silence;
mod tls;
mod undo;
mod upgrade;

use std::process::Command;

use uwasa_testkit::wait::wait_for;

use crate::support::agent::{Agent, program};

/// Runs a command against an agent, and returns its output. The command must succeed.
fn run(agent: &Agent, words: &[&str]) -> String {
    let done = Command::new(program())
        .args(words)
        .env("CONSUL_HTTP_ADDR", format!("{}:8500", agent.ip))
        .env("CONSUL_HTTP_TOKEN", agent.token)
        .current_dir(agent.dir.path())
        .output()
        .expect("it starts");
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    assert!(done.status.success(), "{words:?}: {}{}", text(&done.stdout), text(&done.stderr));
    text(&done.stdout)
}

/// Waits until an agent logs a line that contains all these parts.
fn logs(agent: &Agent, parts: &[&str]) {
    wait_for(&format!("{} logs {parts:?}", agent.name()), || {
        agent.log().lines().any(|line| parts.iter().all(|part| line.contains(part))).then_some(())
    });
}
