//! Sessions and locks end neither too early nor too late.

use std::process::Command;
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use uwasa_testkit::process::Process;
use uwasa_testkit::wait::wait_for;

use super::{dev, put};
use crate::support::agent::{Agent, program};

fn create(agent: &Agent, body: &Value) -> String {
    let answer = agent.put("/v1/session/create", body);
    answer.json()["ID"].as_str().unwrap_or_else(|| panic!("{}", answer.text())).to_owned()
}

fn holder(agent: &Agent) -> Value {
    agent.get("/v1/kv/lock")[0]["Session"].clone()
}

#[test]
fn a_session_outlives_its_ttl_and_not_by_much() {
    let agent = dev(&json!({"session_ttl_min": "1s"}));
    let began = Instant::now();
    let session = create(&agent, &json!({"TTL": "3s", "LockDelay": "0s"}));
    put(&agent, &format!("/v1/kv/lock?acquire={session}"), &json!(1));
    wait_for("it has ended", || holder(&agent).is_null().then_some(()));
    let lived = began.elapsed();
    assert!(lived >= Duration::from_secs(3), "ended after {lived:?}");
    assert!(lived < Duration::from_secs(20), "ended after {lived:?}");
}

#[test]
fn without_checks_only_the_ttl_counts() {
    let agent = dev(&json!({}));
    put(&agent, "/v1/agent/check/register", &json!({"Name": "c", "TTL": "10m"}));
    put(&agent, "/v1/agent/check/pass/c", &Value::Null);
    wait_for("the check is synced", || {
        let found = agent.get("/v1/health/state/passing?filter=CheckID==c");
        (found != json!([])).then_some(())
    });
    let free = create(&agent, &json!({"NodeChecks": [], "TTL": "30s"}));
    let bound = create(&agent, &json!({"NodeChecks": ["serfHealth", "c"]}));
    put(&agent, "/v1/agent/check/fail/c", &Value::Null);
    let is_there = |id: &str| agent.get(&format!("/v1/session/info/{id}")) != json!([]);
    wait_for("the other one ends", || (!is_there(&bound)).then_some(()));
    assert!(is_there(&free));
}

#[test]
fn no_lock_delay_means_none() {
    let agent = dev(&json!({}));
    let acquire = |session: &str| {
        agent.put(&format!("/v1/kv/lock?acquire={session}"), &json!(1)).text().trim() == "true"
    };
    for (delay, free_at_once) in [("0s", true), ("15s", false)] {
        let first = create(&agent, &json!({"LockDelay": delay}));
        assert!(wait_for("the lock", || acquire(&first).then_some(true)));
        put(&agent, &format!("/v1/session/destroy/{first}"), &Value::Null);
        let next = create(&agent, &json!({"LockDelay": "0s"}));
        assert_eq!(acquire(&next), free_at_once, "{delay}");
        put(&agent, &format!("/v1/session/destroy/{next}"), &Value::Null);
    }
}

#[test]
fn two_holders_of_one_lock_never_run_at_once() {
    let agent = dev(&json!({}));
    let file = agent.dir.path().join("inside");
    let script = format!("mkdir {0} && sleep 0.1 && rmdir {0}", file.display());
    let args = ["lock", &format!("-http-addr={}:8500", agent.ip), "jobs", &script];
    let children = [(); 5].map(|()| Process::start(Command::new(program()).args(args)));
    for child in &children {
        assert!(child.wait().success(), "somebody was inside already");
    }
}

#[test]
fn sessions_that_end_together_neither_flood_nor_forge_the_log() {
    let agent = dev(&json!({"log_level": "info"}));
    let node = "x\nforged";
    put(&agent, "/v1/catalog/register", &json!({"Node": node, "Address": "a"}));
    for _ in 0..120 {
        create(&agent, &json!({"Node": node, "NodeChecks": []}));
    }
    put(&agent, "/v1/catalog/deregister", &json!({"Node": node}));
    let log = wait_for("the summary", || {
        Some(agent.log()).filter(|log| log.contains("20 more sessions have ended"))
    });
    assert_eq!(log.matches("its node has left the catalog").count(), 100);
    assert!(!log.contains("\nforged"), "{log}");
}
