//! Blocking queries and overload.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::sync::mpsc::{self, TryRecvError};
use std::thread::{self, sleep};
use std::time::Duration;

use serde_json::{Value, json};
use uwasa_testkit::wait::wait_for;

use super::{dev, put};
use crate::support::agent::{Agent, Response, call};

fn ask(agent: &Agent, target: &str) -> Response {
    call(agent.ip, ("GET", target), &[], None).expect("a response")
}

fn index(answer: &Response) -> u64 {
    answer.header("X-Consul-Index").expect("an index").parse().expect("a number")
}

/// Sends a request from another thread, and returns a channel for the response.
fn wait(agent: &Agent, target: String) -> mpsc::Receiver<Response> {
    let (sender, answer) = mpsc::channel();
    let ip = agent.ip;
    thread::spawn(move || {
        // The test may have ended, and its agent with it.
        if let Ok(answer) = call(ip, ("GET", &target), &[], None) {
            let _ = sender.send(answer);
        }
    });
    answer
}

const WAITED: [&str; 7] = [
    "/v1/kv/own",
    "/v1/kv/own/?recurse",
    "/v1/kv/none",
    "/v1/health/service/own",
    "/v1/health/service/none",
    "/v1/catalog/service/own",
    "/v1/health/checks/own",
];

#[test]
fn unrelated_writes_wake_no_blocking_query() {
    let agent = dev(&json!({}));
    put(&agent, "/v1/kv/own", &json!(1));
    put(&agent, "/v1/kv/own/a", &json!(1));
    put(&agent, "/v1/agent/service/register", &json!({"Name": "own", "Check": {"TTL": "10m"}}));
    wait_for("the service is synced", || {
        (agent.get("/v1/health/checks/own") != json!([])).then_some(())
    });
    let with = |target: &str, more: &str| {
        format!("{target}{}{more}", if target.contains('?') { '&' } else { '?' })
    };
    let waiting: Vec<_> = WAITED
        .iter()
        .map(|target| {
            let index = index(&ask(&agent, target));
            (target, index, wait(&agent, with(target, &format!("index={index}&wait=10m"))))
        })
        .collect();
    sleep(Duration::from_millis(100));
    for number in 0..1_000 {
        put(&agent, &format!("/v1/kv/other/{number}"), &json!(number));
    }
    for number in 0..20 {
        put(&agent, "/v1/agent/service/register", &json!({"Name": format!("other{number}")}));
    }
    for (target, before, answer) in &waiting {
        assert_eq!(answer.try_recv().err(), Some(TryRecvError::Empty), "{target} has returned");
        assert_eq!(index(&ask(&agent, target)), *before, "{target}: the index has moved");
    }
}

#[test]
fn a_write_wakes_its_blocking_query() {
    let agent = dev(&json!({}));
    for number in 0..50 {
        put(&agent, "/v1/kv/a", &json!(number));
        let index = index(&ask(&agent, "/v1/kv/a"));
        let answer = wait(&agent, format!("/v1/kv/a?index={index}&wait=10m&raw"));
        sleep(Duration::from_millis(20));
        put(&agent, "/v1/kv/a", &json!(number + 1));
        let answer = answer.recv().expect("a response");
        assert_eq!(answer.text(), (number + 1).to_string());
    }
}

#[test]
fn the_index_of_a_prefix_remembers_its_last_delete() {
    let agent = dev(&json!({}));
    put(&agent, "/v1/kv/a/1", &json!(1));
    put(&agent, "/v1/kv/b", &json!(1));
    let delete = agent.send("DELETE", "/v1/kv/a/1", &Value::Null);
    assert_eq!(delete.status, 200);
    let deleted = index(&ask(&agent, "/v1/kv/a/?recurse"));
    put(&agent, "/v1/kv/b", &json!(2));
    assert_eq!(index(&ask(&agent, "/v1/kv/a/?recurse")), deleted);
    put(&agent, "/v1/kv/a/1", &json!(1));
    assert!(index(&ask(&agent, "/v1/kv/a/?recurse")) > deleted);
}

#[test]
fn connections_past_the_per_client_limit_get_429() {
    let agent = dev(&json!({"limits": {"http_max_conns_per_client": 20}}));
    let connect = || TcpStream::connect((agent.ip, 8500)).expect("a connection");
    let mut open: Vec<TcpStream> = (1..20).map(|_| connect()).collect();
    let refused = wait_for("a refusal", || {
        // An earlier request may still have held a slot, and connections that have been silent for long give way.
        open.extend((0..20).map(|_| connect()));
        call(agent.ip, ("GET", "/v1/status/leader"), &[], None)
            .ok()
            .filter(|answer| answer.status == 429)
    });
    assert!(refused.text().contains("limits.http_max_conns_per_client"), "{}", refused.text());
    drop(open);
    wait_for("there is room again", || {
        let answer = call(agent.ip, ("GET", "/v1/status/leader"), &[], None).ok()?;
        (answer.status == 200).then_some(())
    });
}

#[test]
fn a_write_needs_the_write_token() {
    let agent = dev(&json!({"http_config": {"write_token": "secret"}}));
    let write = |headers: &[(String, String)]| {
        call(agent.ip, ("PUT", "/v1/kv/a"), headers, Some(b"1")).expect("a response").status
    };
    assert_eq!(write(&[]), 403);
    assert_eq!(write(&[("X-Consul-Token".into(), "other".into())]), 403);
    assert_eq!(write(&[("X-Consul-Token".into(), "secret".into())]), 200);
    assert_eq!(ask(&agent, "/v1/kv/a?raw").text(), "1", "anybody may read");
}

#[test]
fn a_blocked_path_is_blocked_when_percent_encoded() {
    let agent = dev(&json!({"http_config": {
        "block_endpoints": ["/v1/operator/"], "allow_write_http_from": ["192.0.2.0/24"],
    }}));
    for target in ["/v1/operator/keyring", "/v1/operator/%6beyring", "/v1/%6Fperator/keyring"] {
        assert_eq!(ask(&agent, target).status, 403, "{target}");
    }
    for target in ["/v1/agent/check/register", "/v1/%61gent/check/register"] {
        let check = br#"{"Name": "a", "TTL": "1m"}"#;
        let answer = call(agent.ip, ("PUT", target), &[], Some(check)).expect("a response");
        assert_eq!(answer.status, 403, "{target}");
    }
    assert_eq!(ask(&agent, "/v1/status/leader").status, 200);
}

#[test]
fn cross_origin_writes_are_refused() {
    let agent = dev(&json!({}));
    let write = |agent: &Agent, origin: &str| {
        let origin = [("Origin".to_owned(), origin.to_owned())];
        call(agent.ip, ("PUT", "/v1/kv/a"), &origin, Some(b"1")).expect("a response").status
    };
    assert_eq!(write(&agent, "http://pages.example"), 403);
    assert_eq!(write(&agent, "null"), 403);
    assert_eq!(write(&agent, &format!("http://{}:8500", agent.ip)), 200, "its own page");
    let allowed = json!({"http_config": {"response_headers": {
        "Access-Control-Allow-Origin": "http://pages.example",
    }}});
    let agent = dev(&allowed);
    assert_eq!(write(&agent, "http://pages.example"), 200);
    assert_eq!(write(&agent, "http://other.example"), 403);
}

#[test]
fn a_header_that_is_not_ascii_does_not_count_as_absent() {
    let agent = dev(&json!({}));
    let cases: [(&[u8], &str); 3] = [
        ("Origin: http://b\u{fc}ro.example".as_bytes(), "403"),
        (b"Origin: http://b\xfcro.example", "403"),
        (b"X-Consul-Namespace: b\xfcro", "400"),
    ];
    for (header, status) in cases {
        let head = b"PUT /v1/kv/a HTTP/1.1\r\nConnection: close\r\nContent-Length: 0\r\n";
        let (mut stream, mut answer) = (TcpStream::connect((agent.ip, 8500)).unwrap(), Vec::new());
        stream.write_all(&[head, header, b"\r\n\r\n"].concat()).unwrap();
        stream.read_to_end(&mut answer).unwrap();
        let answer = String::from_utf8_lossy(&answer);
        assert!(answer.starts_with(&format!("HTTP/1.1 {status}")), "{answer}");
    }
}

/// Plain reads bypass hyper until another request comes, and again from the next blocking query on.
#[test]
fn pipelined_reads_get_the_same_bytes_with_and_without_hyper() {
    let agent =
        dev(&json!({"http_config": {"response_headers": {"x-OWN": "1", "vary": "Origin"}}}));
    put(&agent, "/v1/kv/a", &json!("v".repeat(300_000)));
    let [read, blocking] =
        ["", "?index=1"].map(|it| format!("GET /v1/kv/a{it} HTTP/1.1\r\nHost: a\r\n\r\n"));
    let write = "PUT /v1/kv/b HTTP/1.1\r\nContent-Length: 1\r\n\r\n1";
    let last = "GET /v1/kv/b?raw HTTP/1.1\r\nConnection: close\r\n\r\n";
    let (mut stream, mut all) = (TcpStream::connect((agent.ip, 8500)).unwrap(), String::new());
    stream.write_all([&read, write, &read, &blocking, &read, last].concat().as_bytes()).unwrap();
    stream.read_to_string(&mut all).unwrap();
    let all = regex::Regex::new("Date: .* GMT").unwrap().replace_all(&all, "Date");
    let answers: Vec<_> = all.split("HTTP/1.1 200 OK\r\n").skip(1).collect();
    assert!(answers[0].contains("X-Own: 1\r\n") && !answers[0].contains("Accept-Encoding"));
    assert_eq!(
        Vec::from_iter(answers.iter().map(|it| *it == answers[0])),
        [true, false, true, true, true, false]
    );
    assert!(answers[5].ends_with("\r\n\r\n1"));
}
