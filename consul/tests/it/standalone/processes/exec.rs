//! `consul exec`.

use std::fs;
use std::process::Command;

use nix::sys::signal::Signal;
use serde_json::json;
use uwasa_testkit::wait::wait_for;

use super::{Client, appears, pid};
use crate::standalone::dev;
use crate::support::agent::{Agent, NODE, program};

/// Long enough for a busy machine to acknowledge.
const WAIT: &str = "-wait=4s";

fn agent() -> Agent {
    dev(&json!({"disable_remote_exec": false}))
}

/// A shell command that ends once the test has made the file `go`, or has ended.
const UNTIL_GO: &str = "while [ -e agent.json ] && [ ! -e go ]; do sleep 0.1; done";

#[test]
fn output_and_status_tell_what_happened() {
    let agent = agent();
    let script = Command::new(program());
    let many: String = (1..=300_000).map(|number| format!("    {NODE}: {number}\n")).collect();
    let cases = [
        (
            Client::start_with(&agent, script, &["exec", WAIT, "-"], "#!/bin/cat\nexit 1"),
            format!("    {NODE}: #!/bin/cat\n    {NODE}: exit 1\n"),
            0,
        ),
        (
            Client::start(&agent, &["exec", WAIT, "printf half; kill -KILL $$"]),
            format!("    {NODE}: half\n    {NODE}: signal: killed\n"),
            -1,
        ),
        (
            Client::start(&agent, &["exec", WAIT, "-shell=false", "/nonexistent"]),
            format!("    {NODE}: fork/exec /nonexistent: no such file or directory\n"),
            127,
        ),
        // A background process holds the pipe.
        (Client::start(&agent, &["exec", WAIT, &format!("{UNTIL_GO} &")]), String::new(), 0),
        (
            Client::start(&agent, &["exec", WAIT, "-prefix=/own/", "-stale", "seq 300000"]),
            format!("{many}    {NODE}:\n"),
            0,
        ),
    ];
    for (client, output, code) in cases {
        assert_eq!(
            client.end(),
            Some(if code == 0 { 0 } else { 2 }),
            "{}",
            client.process.stderr()
        );
        let end = format!("==> {NODE}: finished with exit code {code}\n");
        let want = format!("{output}{end}1 / 1 node(s) completed / acknowledged\n");
        let got = client.process.stdout();
        assert!(got == want, "{:?}", got.lines().rev().take(6).collect::<Vec<_>>());
    }
}

#[test]
fn a_node_that_never_reports_its_end_is_a_failure() {
    let agent = agent();
    let client = Client::start(&agent, &["exec", WAIT, "-node=nobody", "true"]);
    let session = wait_for("its session", || {
        agent.get("/v1/session/list")[0]["ID"].as_str().map(str::to_owned)
    });
    agent.write(&format!("/v1/kv/_rexec/{session}/lost/ack?acquire={session}"), "");
    assert_eq!(client.end(), Some(2));
    assert_eq!(client.process.stdout(), "0 / 1 node(s) completed / acknowledged\n");
    assert!(client.process.stderr().contains("lost: no exit code"));
}

#[test]
fn a_command_that_closed_its_output_sends_heartbeats() {
    let agent = agent();
    let command = format!("exec >&- 2>&-; {UNTIL_GO}");
    let client = Client::start(&agent, &["exec", WAIT, &command]);
    wait_for("a heartbeat", || {
        agent.get("/v1/kv/_rexec/?keys").to_string().contains("/out/").then_some(())
    });
    fs::write(agent.dir.path().join("go"), "").unwrap();
    assert_eq!(client.end(), Some(0));
}

#[test]
fn output_does_not_pile_up_in_the_store_while_the_caller_is_slow() {
    let agent = agent();
    let command =
        format!("echo $$ > pid; {UNTIL_GO}; head -c 4000000 /dev/zero; echo whole > done");
    let client = Client::start(&agent, &["exec", WAIT, &command]);
    pid(&agent.dir, "pid");
    client.process.signal(Signal::SIGSTOP);
    fs::write(agent.dir.path().join("go"), "").unwrap();
    let chunks = || agent.get("/v1/kv/_rexec/?keys").to_string().matches("/out/").count();
    wait_for("output is written", || (chunks() >= 8).then_some(()));
    std::thread::sleep(std::time::Duration::from_secs(1));
    assert_eq!(super::read(&agent.dir, "done"), "", "the command was not held back");
    client.process.signal(Signal::SIGCONT);
    assert_eq!(client.end(), Some(0));
    assert_eq!(client.process.stdout().matches('\0').count(), 4_000_000);
}

#[test]
fn a_command_runs_to_its_end_when_the_caller_is_gone() {
    let agent = agent();
    let command = format!("echo $$ > pid; {UNTIL_GO}; seq 100000 && echo whole > done");
    let client = Client::start(&agent, &["exec", WAIT, &command]);
    pid(&agent.dir, "pid");
    client.process.signal(Signal::SIGTERM);
    assert_eq!(client.end(), Some(1));
    assert_eq!(agent.get("/v1/session/list"), json!([]));
    fs::write(agent.dir.path().join("go"), "").unwrap();
    appears(&agent.dir, "done", "whole");
}
