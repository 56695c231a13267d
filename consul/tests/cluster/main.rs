//! Servers that agree, and agents that ask them, as processes: one subject a file, each test named after what must hold.
//!
//! `UWASA_TEST_CONSUL` names another program to be tested in place of ours.
#![allow(clippy::unwrap_used, reason = "a test may stop at what must not happen")]

#[path = "../replay/agent.rs"]
#[allow(dead_code, reason = "other test programs use more of it")]
mod agent;
mod authority;
mod clients;
mod faults;
mod forming;
mod group;
#[path = "../../../catalog/tests/cluster/history.rs"]
mod history;
mod keys;
mod lan;
mod losses;
mod moves;
mod nodes;
#[path = "../replay/packet.rs"]
#[allow(dead_code, reason = "other test programs use more of it")]
mod packet;
mod recovery;
mod servers;
mod sessions;
mod silence;
mod strangers;
mod tls;
#[path = "../replay/value.rs"]
#[allow(dead_code, reason = "other test programs use more of it")]
mod value;

use std::process::Command;

use agent::{Agent, program};

/// Runs a command against an agent; it must succeed. What it prints.
fn run(agent: &Agent, words: &[&str]) -> String {
    let done = Command::new(program())
        .args(words)
        .env("CONSUL_HTTP_ADDR", format!("{}:8500", agent.ip))
        .current_dir(agent.dir.path())
        .output()
        .expect("it starts");
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    assert!(done.status.success(), "{words:?}: {}{}", text(&done.stdout), text(&done.stderr));
    text(&done.stdout)
}

/// Waits until the log of an agent has a line with all these parts.
fn logs(agent: &Agent, parts: &[&str]) {
    agent::wait_for(&format!("{} logs {parts:?}", agent.name()), || {
        agent.log().lines().any(|line| parts.iter().all(|part| line.contains(part))).then_some(())
    });
}
