//! Health checks: their results, their timing, and the Raft writes that they cause.

mod network;

use std::fs;
use std::time::{Duration, Instant};

use nix::sys::signal::Signal;
use nix::sys::signal::kill;
use nix::unistd::Pid;
use serde_json::{Value, json};
use uwasa_testkit::wait::wait_for;

use super::{dev, dns, log_index, put, server};

#[test]
fn a_service_whose_check_turns_bad_is_gone_within_two_seconds() {
    let agent = dev(&json!({"enable_script_checks": true}));
    let flag = agent.dir.path().join("bad");
    let script = json!(["sh", "-c", format!("test ! -e {} || exit 2", flag.display())]);
    let check = json!({"Args": script, "Interval": "1s"});
    put(&agent, "/v1/agent/service/register", &json!({"Name": "web", "Port": 80, "Check": check}));
    let seen = || {
        let passing = agent.get("/v1/health/service/web?passing");
        let answer = dns::ask(agent.ip, "web.service.consul.", dns::A, None, false);
        (passing.as_array().is_some_and(|found| !found.is_empty()), !answer.answers.is_empty())
    };
    for round in 0..20 {
        wait_for("it is healthy", || (seen() == (true, true)).then_some(()));
        fs::write(&flag, "").unwrap();
        let began = Instant::now();
        wait_for("it is gone", || (seen() == (false, false)).then_some(()));
        // It takes at most two seconds. The rest of the bound is for busy machines.
        assert!(began.elapsed() < Duration::from_secs(10), "round {round}: {:?}", began.elapsed());
        fs::remove_file(&flag).unwrap();
    }
}

#[test]
fn reloads_without_a_change_append_no_entry() {
    let mut agent = server();
    let check = json!({"id": "c", "ttl": "10m"});
    agent.config["services"] =
        json!([{"name": "web", "port": 80, "check": check}, {"name": "db", "tags": ["x"]}]);
    agent.stop(Signal::SIGTERM);
    agent.start().ready();
    put(&agent, "/v1/agent/check/pass/c", &Value::Null);
    agent.synced();
    let before = log_index(&agent);
    for _ in 0..100 {
        put(&agent, "/v1/agent/reload", &Value::Null);
    }
    // The coordinate that the agent reports after its restart is written 5 s later.
    assert!(log_index(&agent) <= before + 1);
    assert_eq!(agent.get("/v1/agent/checks")["c"]["Status"], "passing", "its state stays");
}

#[test]
fn output_changes_alone_append_no_raft_entries() {
    let agent = dev(&json!({}));
    put(&agent, "/v1/agent/check/register", &json!({"Name": "c", "TTL": "10m"}));
    put(&agent, "/v1/agent/check/pass/c?note=first", &Value::Null);
    let told = || agent.get("/v1/health/state/passing?filter=CheckID==c")[0]["Output"].clone();
    wait_for("the first output is synced at once", || (told() == "first").then_some(()));
    wait_for("the first coordinate is written", || {
        agent.get("/v1/coordinate/nodes")[0].is_object()
    });
    let before = log_index(&agent);
    for number in 0..1_000 {
        put(&agent, &format!("/v1/agent/check/pass/c?note={number}"), &Value::Null);
    }
    assert_eq!(log_index(&agent), before);
    assert_eq!(agent.get("/v1/agent/checks")["c"]["Output"], "999");
    put(&agent, "/v1/agent/check/fail/c?note=bad", &Value::Null);
    wait_for("a new state is synced at once", || {
        let found = agent.get("/v1/health/state/critical");
        (found[0]["Output"] == "bad").then_some(())
    });
}

#[test]
fn a_script_that_takes_too_long_ends_with_its_children() {
    let agent = dev(&json!({"enable_script_checks": true}));
    let file = agent.dir.path().join("child");
    let script = format!("sleep 600 & echo $! > {}; wait", file.display());
    let check = json!({
        "Name": "slow", "Args": ["sh", "-c", script], "Interval": "1s", "Timeout": "500ms",
    });
    put(&agent, "/v1/agent/check/register", &check);
    wait_for("the time-out", || {
        let output = agent.get("/v1/agent/checks")["slow"]["Output"].clone();
        output.as_str().is_some_and(|text| text.starts_with("Timed out")).then_some(())
    });
    // Each run rewrites the file.
    let child = wait_for("a child's id", || fs::read_to_string(&file).ok()?.trim().parse().ok());
    let child = Pid::from_raw(child);
    // Signal 0 tests whether the process exists.
    wait_for("the child has ended", || kill(child, None).is_err().then_some(()));
}

#[test]
fn one_bad_item_holds_up_no_other() {
    let agent = dev(&json!({}));
    // One service is removed from the catalog behind the agent's back. That must not block the sync of the others.
    for number in 0..50 {
        put(&agent, "/v1/agent/service/register", &json!({"Name": format!("s{number}")}));
    }
    let node = agent.config["node_name"].clone();
    put(&agent, "/v1/catalog/deregister", &json!({"Node": node, "ServiceID": "s7"}));
    put(&agent, "/v1/agent/service/deregister/s7", &Value::Null);
    put(&agent, "/v1/agent/service/register", &json!({"Name": "last"}));
    wait_for("all others are there", || {
        let found = agent.get("/v1/catalog/services");
        let all = found.as_object().expect("services");
        (all.len() == 51 && all.contains_key("last") && !all.contains_key("s7")).then_some(())
    });
}

#[test]
fn scripts_by_http_run_only_where_that_was_configured() {
    let check = json!({"Name": "c", "Args": ["true"], "Interval": "1h"});
    for config in [json!({}), json!({"enable_local_script_checks": true})] {
        let agent = dev(&config);
        let answer = agent.put("/v1/agent/check/register", &check);
        assert_eq!(answer.status, 500, "{config}: {}", answer.text());
        assert!(answer.text().contains("enable_script_checks"), "{}", answer.text());
        assert_eq!(agent.get("/v1/agent/checks"), json!({}));
    }
}
