//! The local state on disk, and reloads.

use std::fs;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::scope;

use nix::sys::signal::Signal;
use serde_json::{Value, json};
use uwasa_testkit::wait::wait_for;

use super::{dev, put, server};
use crate::support::agent::Agent;

fn directory(agent: &Agent) -> PathBuf {
    agent.dir.path().join("data/local")
}

fn files(agent: &Agent) -> Vec<PathBuf> {
    fs::read_dir(directory(agent)).unwrap().map(|file| file.unwrap().path()).collect()
}

fn ids(agent: &Agent, what: &str) -> Vec<String> {
    agent.get(&format!("/v1/agent/{what}")).as_object().expect("a map").keys().cloned().collect()
}

#[test]
fn a_change_that_the_disk_refuses_is_refused_and_has_no_effect() {
    let mut agent = server();
    let web = |port| json!({"Name": "web", "Port": port, "Check": {"CheckID": "c", "TTL": "1h"}});
    put(&agent, "/v1/agent/service/register", &web(1));
    // A file in place of the directory makes every write fail, also for root.
    let away = agent.dir.path().join("away");
    fs::rename(directory(&agent), &away).unwrap();
    fs::write(directory(&agent), "").unwrap();
    for (target, body) in [
        ("service/register", web(2)),
        ("service/register", json!({"Name": "db"})),
        ("check/register", json!({"Name": "new", "TTL": "1h"})),
        ("service/deregister/web", Value::Null),
        ("maintenance?enable=true", Value::Null),
    ] {
        let answer = agent.put(&format!("/v1/agent/{target}"), &body);
        assert_eq!(answer.status, 500, "{target}");
        assert!(answer.text().contains("was not made: cannot"), "{}", answer.text());
    }
    put(&agent, "/v1/agent/check/pass/c", &Value::Null);
    let is_unchanged = |agent: &Agent| {
        assert_eq!(
            (ids(agent, "services"), ids(agent, "checks")),
            (vec!["web".into()], vec!["c".into()])
        );
        assert_eq!(agent.get("/v1/agent/service/web")["Port"], 1);
        assert_eq!(agent.get("/v1/agent/checks")["c"]["Status"], "passing", "reports count");
    };
    is_unchanged(&agent);
    fs::remove_file(directory(&agent)).unwrap();
    fs::rename(away, directory(&agent)).unwrap();
    wait_for("the report is saved after all", || {
        let has_it =
            |path: &PathBuf| fs::read_to_string(path).is_ok_and(|it| it.contains(": \"passing"));
        let mut records = files(&agent).into_iter().filter(|it| it.extension().unwrap() == "json");
        records.any(|path| has_it(&path)).then_some(())
    });
    agent.stop(Signal::SIGKILL);
    is_unchanged(agent.start().ready());
}

#[test]
fn a_check_that_is_deregistered_during_ttl_updates_stays_deregistered() {
    let mut agent = server();
    for round in 0..10 {
        put(&agent, "/v1/agent/check/register", &json!({"Name": round.to_string(), "TTL": "1h"}));
        let is_over = AtomicBool::new(false);
        let report = || agent.put(&format!("/v1/agent/check/pass/{round}"), &Value::Null).status;
        scope(|scope| {
            for _ in 0..3 {
                scope.spawn(|| {
                    while !is_over.load(Ordering::Relaxed) && report() == 200 {
                        std::thread::yield_now();
                    }
                });
            }
            report();
            let gone = agent.put(&format!("/v1/agent/check/deregister/{round}"), &Value::Null);
            is_over.store(true, Ordering::Relaxed);
            assert_eq!(gone.status, 200);
        });
    }
    agent.stop(Signal::SIGKILL);
    assert_eq!(ids(agent.start().ready(), "checks"), [""; 0]);
}

#[test]
fn a_corrupt_service_file_that_parses_is_set_aside_with_its_checks() {
    let mut agent = server();
    let web = json!({"Name": "web", "Port": 8080, "Check": {"TTL": "1h"}});
    put(&agent, "/v1/agent/service/register", &web);
    agent.stop(Signal::SIGKILL);
    for path in files(&agent) {
        fs::write(&path, fs::read_to_string(&path).unwrap().replace(": 8080", ": 8081")).unwrap();
    }
    agent.start().ready();
    assert_eq!((ids(&agent, "services").len(), ids(&agent, "checks").len()), (0, 0));
    for words in ["its checksum does not match", "\"service:web\" is not restored"] {
        wait_for(words, || agent.log().contains(words).then_some(()));
    }
    let mut kinds: Vec<_> =
        files(&agent).iter().map(|it| it.extension().unwrap().to_owned()).collect();
    kinds.sort();
    assert_eq!(kinds, ["broken", "orphaned"]);
}

#[test]
fn a_damaged_node_id_stops_the_start() {
    let mut agent = Agent::new(&json!({"server": true, "bootstrap_expect": 1}), false);
    agent.config.as_object_mut().unwrap().remove("node_id");
    let path = agent.dir.path().join("data/node-id");
    fs::create_dir(path.parent().unwrap()).unwrap();
    fs::write(&path, "0000").unwrap();
    assert_eq!(agent.start().end().code(), Some(1));
    assert!(agent.log().contains("node-id: it holds no UUID"), "{}", agent.log());
    assert_eq!(fs::read(path).unwrap(), b"0000");
}

#[test]
fn a_stored_script_does_not_run_once_scripts_by_http_are_off() {
    let config = json!({"server": true, "bootstrap_expect": 1, "enable_script_checks": true});
    let mut agent = Agent::new(&config, false);
    agent.start().ready();
    put(
        &agent,
        "/v1/agent/check/register",
        &json!({"Name": "c", "Args": ["true"], "Interval": "1s"}),
    );
    agent.stop(Signal::SIGKILL);
    agent.config["enable_script_checks"] = json!(false);
    agent.start().ready();
    wait_for("the refusal", || {
        let check = agent.get("/v1/agent/checks")["c"].clone();
        assert_eq!(check["Status"], "critical");
        check["Output"].as_str()?.starts_with("Scripts are disabled").then_some(())
    });
}

#[test]
fn a_reload_takes_node_meta_to_the_agent_and_the_catalog() {
    let mut agent = dev(&json!({"node_meta": {"state": "idle", "old": "1"}}));
    agent.config["node_meta"] = json!({"state": "busy"});
    agent.save();
    put(&agent, "/v1/agent/reload", &Value::Null);
    assert_eq!(agent.get("/v1/agent/self")["Meta"], json!({"state": "busy"}));
    wait_for("the catalog follows", || {
        let meta = agent.get("/v1/catalog/nodes")[0]["Meta"].clone();
        (meta["state"] == "busy" && meta["old"].is_null()).then_some(())
    });
}
