//! Durability: acknowledged writes are on disk, and a full or corrupt disk causes an error.

use std::fs;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread::{scope, sleep};
use std::time::Duration;

use nix::sys::signal::Signal;
use serde_json::{Value, json};
use uwasa_testkit::namespace;
use uwasa_testkit::wait::{DEADLINE, poll_every, wait_for};

use super::{put, server};
use crate::support::agent::{Agent, call};

/// The writes and the writer threads of one round.
const WRITES: usize = 1_000;
const WRITERS: usize = 8;

/// A value whose content and length depend on its key.
fn value(key: usize) -> String {
    format!("{key}:").repeat(1 + key % 200)
}

fn get(agent: &Agent, target: &str) -> (u16, Vec<u8>) {
    let answer = call(agent.ip, ("GET", target), &[], None).expect("a response");
    (answer.status, answer.body)
}

/// `UWASA_HEAVY=1`: fifty rounds.
#[test]
fn a_killed_server_has_every_acknowledged_key_and_none_half_written() {
    let rounds = if std::env::var_os("UWASA_HEAVY").is_some() { 50 } else { 5 };
    let mut agent = server();
    for round in 1..=rounds {
        let (next, acknowledged, dead) =
            (AtomicUsize::new(0), Mutex::new(Vec::new()), AtomicBool::new(false));
        // The server is killed later in each round.
        let enough = round * WRITES / (rounds + 1);
        scope(|scope| {
            for _ in 0..WRITERS {
                scope.spawn(|| {
                    while !dead.load(Ordering::Acquire) {
                        let key = next.fetch_add(1, Ordering::Relaxed);
                        let target = format!("/v1/kv/{round}/{key}");
                        let body = value(key);
                        let done = call(agent.ip, ("PUT", &target), &[], Some(body.as_bytes()));
                        if key >= WRITES || !done.is_ok_and(|answer| answer.body == b"true") {
                            break;
                        }
                        acknowledged.lock().unwrap().push(key);
                    }
                });
            }
            // Polled often: the writers must still be busy when the server dies.
            let has_enough = || acknowledged.lock().unwrap().len() >= enough;
            let in_time = poll_every(Duration::from_millis(1), DEADLINE, has_enough);
            assert!(in_time, "round {round}: too few writes");
            agent.signal(Signal::SIGKILL);
            dead.store(true, Ordering::Release);
        });
        agent.end();
        agent.start().ready();
        let acknowledged = acknowledged.into_inner().unwrap();
        let kept = agent.get(&format!("/v1/kv/{round}/?keys"));
        let kept: Vec<usize> = kept
            .as_array()
            .expect("keys")
            .iter()
            .map(|key| key.as_str().unwrap().rsplit('/').next().unwrap().parse().unwrap())
            .collect();
        let lost: Vec<&usize> = acknowledged.iter().filter(|key| !kept.contains(key)).collect();
        assert!(lost.is_empty(), "round {round}: acknowledged and lost: {lost:?}");
        for key in kept {
            let found = get(&agent, &format!("/v1/kv/{round}/{key}?raw"));
            assert_eq!(found, (200, value(key).into_bytes()), "round {round}, key {key}");
        }
    }
}

#[test]
fn a_full_disk_refuses_writes_and_serves_reads() {
    namespace::isolate_or_skip(|| {
        let mut agent = Agent::new(&json!({"server": true, "bootstrap_expect": 1}), false);
        let disk = agent.dir.path().join("data");
        namespace::small_disk(&disk, "1m");
        agent.start().ready();
        put(&agent, "/v1/kv/before", &json!(1));
        // This write fills the disk and fails.
        let _ = fs::write(disk.join("filler"), vec![0; 2 << 20]);
        // The WAL still has up to 256 KiB of prefilled zeros.
        let refused = (0..50)
            .map(|_| agent.put("/v1/kv/during", &json!("x".repeat(8_192))))
            .find(|answer| answer.status != 200)
            .expect("there is no room");
        assert_eq!(refused.status, 500);
        assert!(refused.text().contains("no space left on device"), "{}", refused.text());
        assert_eq!(get(&agent, "/v1/kv/before?raw"), (200, b"1".to_vec()));
        fs::remove_file(disk.join("filler")).unwrap();
        put(&agent, "/v1/kv/after", &json!(2));
        agent.stop(Signal::SIGKILL);
        agent.start().ready();
        assert_eq!(get(&agent, "/v1/kv/before?raw"), (200, b"1".to_vec()));
        assert_eq!(get(&agent, "/v1/kv/after?raw"), (200, b"2".to_vec()));
    });
}

fn names(services: &Value) -> Vec<String> {
    services.as_object().expect("services").keys().cloned().collect()
}

#[test]
fn services_and_ttl_updates_survive_sigterm_and_sigkill() {
    let mut agent = server();
    let register =
        |what: &str, body: Value| put(&agent, &format!("/v1/agent/{what}/register"), &body);
    register("service", json!({"Name": "long", "Check": {"CheckID": "long", "TTL": "10m"}}));
    register("service", json!({"Name": "short", "Check": {"CheckID": "short", "TTL": "1s"}}));
    register("check", json!({"Name": "host", "TTL": "10m"}));
    for report in ["pass/long?note=kept", "pass/short?note=lost", "warn/host?note=w"] {
        put(&agent, &format!("/v1/agent/check/{report}"), &Value::Null);
    }
    put(&agent, "/v1/agent/maintenance?enable=true&reason=why", &Value::Null);
    for signal in [Signal::SIGTERM, Signal::SIGKILL] {
        agent.stop(signal);
        // Longer than the TTL of `short`.
        sleep(Duration::from_millis(2_500));
        agent.start().ready();
        assert_eq!(names(&agent.get("/v1/agent/services")), ["long", "short"], "{signal}");
        let checks = agent.get("/v1/agent/checks");
        let state =
            |check: &str| (checks[check]["Status"].clone(), checks[check]["Output"].clone());
        assert_eq!(state("long"), (json!("passing"), json!("kept")), "{signal}");
        assert_eq!(state("host"), (json!("warning"), json!("w")), "{signal}");
        assert_eq!(state("short").0, "critical", "{signal}: nobody knows how it is");
        assert_eq!(checks["_node_maintenance"]["Notes"], "why", "{signal}");
    }
}

#[test]
fn half_written_registrations_are_set_aside_and_the_others_stay() {
    let mut agent = server();
    for name in ["a", "b"] {
        put(&agent, "/v1/agent/service/register", &json!({"Name": name}));
    }
    agent.stop(Signal::SIGTERM);
    let dir = agent.dir.path().join("data/local");
    let files: Vec<_> = fs::read_dir(&dir).unwrap().map(|file| file.unwrap().path()).collect();
    let is_a = |path: &&std::path::PathBuf| fs::read_to_string(path).unwrap().contains("\"a\"");
    let torn = files.iter().find(is_a).expect("the file of a");
    let whole = fs::read(torn).unwrap();
    for length in [0, 1, whole.len() / 2, whole.len() - 1] {
        fs::write(torn, &whole[..length]).unwrap();
        agent.start().ready();
        assert_eq!(names(&agent.get("/v1/agent/services")), ["b"], "cut to {length} bytes");
        // The agent answers requests before it writes its buffered log.
        wait_for("a word about it", || {
            agent.log().contains("it is set aside as .broken").then_some(())
        });
        agent.stop(Signal::SIGTERM);
        fs::remove_file(torn.with_extension("broken")).unwrap();
    }
}

#[test]
fn no_read_is_served_from_a_partly_replayed_wal() {
    let mut agent = server();
    for key in 0..200 {
        put(&agent, &format!("/v1/kv/{key}"), &json!(key));
    }
    agent.stop(Signal::SIGKILL);
    agent.start();
    let first = wait_for("the first answer", || {
        call(agent.ip, ("GET", "/v1/kv/?keys&stale"), &[], None).ok()
    });
    assert_eq!(first.json().as_array().map(Vec::len), Some(200), "{}", first.text());
}

#[test]
fn a_backup_is_restored_whole_or_not_at_all() {
    let agent = server();
    put(&agent, "/v1/kv/a", &json!("old"));
    let (status, backup) = get(&agent, "/v1/snapshot");
    assert_eq!(status, 200);
    put(&agent, "/v1/kv/a", &json!("new"));
    put(&agent, "/v1/kv/b", &json!("new"));
    let restore = |bytes: &[u8]| {
        call(agent.ip, ("PUT", "/v1/snapshot"), &[], Some(bytes)).expect("a response").status
    };
    let mut bent = backup.clone();
    let middle = bent.len() / 2;
    bent[middle] ^= 1;
    for damaged in [&bent[..], &backup[..middle], b"", b"no archive"] {
        assert_eq!(restore(damaged), 500);
        assert_eq!(get(&agent, "/v1/kv/a?raw").1, b"\"new\"");
    }
    let index = super::log_index(&agent);
    assert_eq!(restore(&backup), 200);
    assert_eq!(get(&agent, "/v1/kv/a?raw").1, b"\"old\"");
    assert_eq!(get(&agent, "/v1/kv/b").0, 404);
    assert!(super::log_index(&agent) > index, "indexes do not fall");
}

#[test]
fn a_second_agent_does_not_touch_a_data_directory_in_use() {
    let mut agent = server();
    put(&agent, "/v1/kv/before", &json!(1));
    let mut second = Agent::new(&agent.config, false);
    assert!(!second.start().end().success());
    assert!(second.log().contains("is in use by another agent"), "{}", second.log());
    put(&agent, "/v1/kv/after", &json!(2));
    agent.stop(Signal::SIGKILL);
    assert_eq!(agent.start().ready().get("/v1/kv/?keys"), json!(["after", "before"]));
}

#[test]
fn a_single_server_whose_wal_lost_its_end_starts_only_when_told_to() {
    let mut agent = server();
    put(&agent, "/v1/kv/kept", &json!(1));
    let dir = agent.dir.path().join("data/server");
    let files = fs::read_dir(&dir).unwrap().map(|file| file.unwrap().path());
    let segment = files.filter(|path| path.to_string_lossy().contains("/log-")).max().unwrap();
    let early = fs::read(&segment).unwrap();
    put(&agent, "/v1/kv/lost", &json!(2));
    agent.stop(Signal::SIGKILL);
    fs::write(&segment, early).unwrap();
    assert!(!agent.start().end().success());
    let log = agent.log();
    assert!(
        log.contains("has lost acknowledged writes") && log.contains("server/recover"),
        "{log}"
    );
    fs::write(dir.join("recover"), "").unwrap();
    assert_eq!(agent.start().ready().get("/v1/kv/?keys"), json!(["kept"]));
}

#[test]
fn the_directories_that_hold_a_new_data_dir_are_synced() {
    let Some(strace) = uwasa_testkit::strace::Strace::or_skip() else { return };
    let mut agent = Agent::new(&json!({"server": true, "bootstrap_expect": 1}), false);
    let base = fs::canonicalize(agent.dir.path()).unwrap();
    let trace = base.join("trace");
    agent.config["data_dir"] = json!(base.join("new/data"));
    // With `-D` the agent stays the child of the test.
    let words =
        [strace.path().to_str().unwrap(), "-Dy", "--trace=fsync", "-o", trace.to_str().unwrap()];
    agent.prefix = words.map(str::to_owned).into();
    agent.start().ready();
    let calls = fs::read_to_string(trace).unwrap();
    for holder in [base.join("new"), base] {
        assert!(calls.contains(&format!("<{}>)", holder.display())), "{calls}");
    }
}
