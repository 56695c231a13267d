//! Backup and restore.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::thread::scope;

use nix::sys::signal::Signal;
use serde_json::json;
use uwasa_core::rng::Rng;

use super::{command, put, server};
use crate::support::agent::{Agent, Response, call};

fn get(agent: &Agent, target: &str) -> Response {
    call(agent.ip, ("GET", target), &[], None).expect("a response")
}

fn restore(agent: &Agent, backup: &[u8]) -> Response {
    call(agent.ip, ("PUT", "/v1/snapshot"), &[], Some(backup)).expect("a response")
}

fn index(answer: &Response) -> u64 {
    answer.header("x-consul-index").unwrap().parse().unwrap()
}

#[test]
fn indexes_stay_above_a_restored_backup_also_after_a_restart() {
    let (old, mut new) = (server(), server());
    (0..100).for_each(|value| put(&old, "/v1/kv/app/a", &json!(value)));
    let backup = get(&old, "/v1/snapshot");
    assert_eq!(restore(&new, &backup.body).status, 200);
    for key in ["b", "c"] {
        let known = index(&get(&new, "/v1/kv/app/?recurse"));
        put(&new, &format!("/v1/kv/app/{key}"), &json!(1));
        assert!(index(&get(&new, &format!("/v1/kv/app/{key}"))) > known.max(index(&backup)));
        new.stop(Signal::SIGKILL);
        new.start().ready();
    }
}

#[test]
fn a_restore_names_the_datacenter_of_the_backup() {
    let other = super::dev(&json!({"datacenter": "staging"}));
    let agent = super::dev(&json!({"log_level": "info"}));
    let file = agent.dir.path().join("staging.snap");
    std::fs::write(&file, get(&other, "/v1/snapshot").body).unwrap();
    let said = command(&agent, &["snapshot", "restore", file.to_str().unwrap()]);
    assert_eq!(said.1, "Restored snapshot\nThe snapshot is of datacenter \"staging\"\n");
    uwasa_testkit::wait::wait_for("both lines in the log", || {
        let log = agent.log();
        log.contains(r#"was restored, from datacenter "staging""#)
            && log.contains(r#"snapshot restored, backup of datacenter "staging""#)
    });
}

#[test]
fn a_blocking_query_wakes_when_a_restore_takes_its_key_back() {
    let agent = server();
    put(&agent, "/v1/kv/a", &json!(1));
    let backup = get(&agent, "/v1/snapshot").body;
    put(&agent, "/v1/kv/a", &json!(2));
    // The query's wait time exceeds the test's deadline.
    let target = format!("/v1/kv/a?raw&index={}&wait=10m", index(&get(&agent, "/v1/kv/a")));
    scope(|scope| {
        let waiting = scope.spawn(|| get(&agent, &target));
        assert_eq!(restore(&agent, &backup).status, 200);
        assert_eq!(waiting.join().unwrap().text(), "1");
    });
    assert_eq!(get(&agent, &target).text(), "1", "and one that comes just after it");
}

#[test]
fn an_upload_that_breaks_off_changes_nothing_and_one_that_half_closes_is_restored() {
    let (agent, mut rng) = (server(), Rng::from_seed([1; 32]));
    for key in 0..8 {
        let value: String = (0..400_000).map(|_| ['a', 'b', 'c', 'd'][rng.index(4)]).collect();
        agent.write(&format!("/v1/kv/large/{key}"), &value);
    }
    let backup = get(&agent, "/v1/snapshot").body;
    put(&agent, "/v1/kv/later", &json!(1));
    for (sent, status, later) in [(backup.len() - 100, " 500 ", 200), (backup.len(), " 200 ", 404)]
    {
        let mut stream = TcpStream::connect((agent.ip, 8500)).unwrap();
        let head = format!(
            "PUT /v1/snapshot HTTP/1.1\r\nHost: a\r\nContent-Length: {}\r\n\r\n",
            backup.len()
        );
        stream.write_all(&[head.as_bytes(), &backup[..sent]].concat()).unwrap();
        stream.shutdown(Shutdown::Write).unwrap();
        let mut answer = String::new();
        stream.read_to_string(&mut answer).unwrap();
        assert!(answer.contains(status), "{answer}");
        assert_eq!(get(&agent, "/v1/kv/later").status, later);
    }
    assert_eq!(agent.get("/v1/kv/large/?keys").as_array().map(Vec::len), Some(8));
}

#[test]
fn stored_backups_that_consul_refuses_by_a_file_or_by_their_version_are_restored() {
    let marked = include_bytes!("../../data/marked/backup.tgz");
    let versioned = include_bytes!("../../data/version-2/backup.tgz");
    let agent = server();
    for backup in [&marked[..], versioned] {
        agent.write("/v1/kv/colour", "red");
        let restored = restore(&agent, backup);
        assert_eq!(restored.status, 200, "{}", restored.text());
        assert_eq!(agent.get("/v1/kv/?keys"), json!(["colour"]));
        assert_eq!(get(&agent, "/v1/kv/colour?raw").text(), "blue");
    }
}

#[test]
fn restore_sends_a_backup_of_an_earlier_release_with_the_file_that_consul_refuses() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = format!("-http-addr={}", listener.local_addr().unwrap());
    let first_file = std::thread::spawn(move || {
        let mut upload = BufReader::new(listener.accept().unwrap().0);
        // This skips the headers, and then the size of the first chunk.
        let mut lines = (&mut upload).lines().skip_while(|it| !it.as_ref().unwrap().is_empty());
        lines.nth(1);
        let mut name = [0; 16];
        flate2::read::GzDecoder::new(upload).read_exact(&mut name).unwrap();
        name
    });
    let backup = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/data/origin/backup.tgz");
    command(&Agent::new(&json!({}), true), &["snapshot", "restore", &address, backup]);
    assert_eq!(&first_file.join().unwrap(), b"uwasa-format.txt");
}
