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
use crate::support::protocol::dev_with_callers;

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
    let (agent, callers) = dev_with_callers(&json!({}));
    for (number, caller) in (0..50).zip(callers.iter().cycle()) {
        put(&agent, "/v1/kv/a", &json!(number));
        let index = index(&ask(&agent, "/v1/kv/a"));
        let mut query =
            caller.begin(&format!("GET /v1/kv/a?index={index}&wait=10m&raw"), &[], 0).unwrap();
        sleep(Duration::from_millis(20));
        put(&agent, "/v1/kv/a", &json!(number + 1));
        assert_eq!(query.response().unwrap().text(), (number + 1).to_string(), "{caller:?}");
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
    let (_agent, callers) = dev_with_callers(&json!({"http_config": {"write_token": "secret"}}));
    for caller in callers {
        let write =
            |token: &[u8]| caller.status("PUT /v1/kv/a", &[("X-Consul-Token", token)], b"1");
        assert_eq!(caller.status("PUT /v1/kv/a", &[], b"1"), 403, "{caller:?}");
        assert_eq!(
            [write(b"other"), write(b"secret"), write(b"secret ")],
            [403, 200, 200],
            "{caller:?}"
        );
        assert_eq!(caller.call("GET /v1/kv/a?raw", &[], b"").text(), "1", "anybody may read");
    }
}

#[test]
fn a_blocked_path_is_blocked_when_percent_encoded() {
    let (_agent, callers) = dev_with_callers(&json!({"http_config": {
        "block_endpoints": ["/v1/operator/"], "allow_write_http_from": ["192.0.2.0/24"],
    }}));
    for caller in callers {
        for line in
            ["GET /v1/operator/keyring", "GET /v1/operator/%6beyring", "GET /v1/%6Fperator/keyring"]
        {
            assert_eq!(caller.status(line, &[], b""), 403, "{caller:?}: {line}");
        }
        for line in ["PUT /v1/agent/check/register", "PUT /v1/%61gent/check/register"] {
            let check = br#"{"Name": "a", "TTL": "1m"}"#;
            assert_eq!(caller.status(line, &[], check), 403, "{caller:?}: {line}");
        }
        assert_eq!(caller.status("GET /v1/status/leader", &[], b""), 200);
    }
}

#[test]
fn cross_origin_writes_are_refused() {
    let allowed = json!({"Access-Control-Allow-Origin": "http://pages.example"});
    for (headers, of_pages) in [(json!({}), 403), (allowed, 200)] {
        let (_agent, callers) =
            dev_with_callers(&json!({"http_config": {"response_headers": headers}}));
        for caller in callers {
            let write = |origin: &str| {
                caller.status("PUT /v1/kv/a", &[("Origin", origin.as_bytes())], b"1")
            };
            let origins =
                ["http://pages.example", "http://other.example", "null", &caller.origin()];
            assert_eq!(origins.map(write), [of_pages, 403, 403, 200], "{caller:?}");
        }
    }
}

#[test]
fn a_header_that_is_not_ascii_does_not_count_as_absent() {
    let tokens = json!({"initial_management": "root", "default": "root"});
    let (_agent, callers) = dev_with_callers(
        &json!({"acl": {"enabled": true, "default_policy": "deny", "tokens": tokens}}),
    );
    let cases: [(&str, &str, &[u8], u16); 8] = [
        ("PUT", "X-Other", b"b\xfcro", 200),
        ("PUT", "Origin", "http://b\u{fc}ro.example".as_bytes(), 403),
        ("PUT", "Origin", b"http://b\xfcro.example", 403),
        ("PUT", "X-Consul-Namespace", b"b\xfcro", 400),
        ("PUT", "X-Consul-Token", "\u{feff}root".as_bytes(), 403),
        ("PUT", "Authorization", b"Bearer root\xa0", 403),
        ("GET", "X-Consul-Token", "\u{feff}root".as_bytes(), 403),
        ("GET", "X-Consul-Token", b"\xff", 403),
    ];
    for caller in callers {
        for (method, name, value, status) in cases {
            let found = caller.status(&format!("{method} /v1/kv/a"), &[(name, value)], b"");
            assert_eq!(found, status, "{caller:?}: {method} with {name}");
        }
    }
}

#[test]
fn a_response_has_the_same_headers_and_body_in_both_protocols() {
    let headers = json!({"X-Own": "1", "Keep-Alive": "timeout=5"});
    let (agent, callers) = dev_with_callers(&json!({"http_config": {"response_headers": headers}}));
    agent.write("/v1/kv/small", "1");
    agent.write("/v1/kv/large", &"x".repeat(300_000));
    for (key, coding) in
        [("small", "identity"), ("small", "gzip"), ("large", "identity"), ("large", "gzip")]
    {
        let [first, second] = callers.each_ref().map(|caller| {
            let mut response = caller.call(
                &format!("GET /v1/kv/{key}"),
                &[("Accept-Encoding", coding.as_bytes())],
                b"",
            );
            assert!(
                response.header("Date").is_some() && response.header("X-Own").is_some(),
                "{caller:?}"
            );
            // HTTP/2 forbids the second.
            response.headers.retain(|(name, _)| name != "date" && name != "keep-alive");
            response.headers.sort();
            response
        });
        assert_eq!(
            (first.status, first.headers),
            (second.status, second.headers),
            "{key} {coding}"
        );
        assert!(first.body == second.body, "{key} {coding}");
    }
}

#[test]
fn a_header_that_is_not_ascii_is_neither_refused_nor_dropped() {
    let agent = dev(&json!({"http_config": {"response_headers": {"X-Site": "Zürich"}}}));
    let requests = "PUT /v1/kv/a HTTP/1.1\r\nHost: a\r\nContent-Length: 1\r\n\r\n1\
        GET /v1/agent/health/service/id/b%C3%BCro HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n";
    let (mut stream, mut all) = (TcpStream::connect((agent.ip, 8500)).unwrap(), String::new());
    stream.write_all(requests.as_bytes()).unwrap();
    stream.read_to_string(&mut all).unwrap();
    assert_eq!(all.matches("X-Site: Zürich\r\n").count(), 2, "{all}");
    assert!(all.contains("X-Consul-Reason: ServiceId büro not found\r\n"), "{all}");
}

/// Plain reads bypass hyper until another request comes, and again from the next blocking query on.
#[test]
fn pipelined_reads_get_the_same_bytes_with_and_without_hyper() {
    let agent =
        dev(&json!({"http_config": {"response_headers": {"x-OWN": "1", "vary": "Origin"}}}));
    put(&agent, "/v1/kv/a", &json!("v".repeat(300_000)));
    let [read, blocking] =
        ["", "?index=1"].map(|it| format!("GET /v1/kv/a{it} HTTP/1.1\r\nHost: a\r\n\r\n"));
    let write = "PUT /v1/kv/b HTTP/1.1\r\nHost: a\r\nContent-Length: 1\r\n\r\n1";
    let last = "GET /v1/kv/b?raw HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n";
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

/// The statuses are those of Consul 1.8.7. The first route is one of the plain reader, and the second one of hyper.
#[test]
fn a_missing_doubled_or_invalid_host_gets_400() {
    let agent = dev(&json!({}));
    for path in ["/v1/catalog/nodes?index=1&wait=1ms", "/v1/status/leader"] {
        for (version, hosts, status) in [
            ("1.1", "", "400"),
            ("1.1", "Host: a\r\nhost: a\r\n", "400"),
            ("1.1", "Host: a b\r\n", "400"),
            ("1.1", "Host: user@a\r\n", "400"),
            ("1.1", "Host: /run/consul.sock\r\n", "400"),
            ("1.1", "Host: \u{e9}\r\n", "400"),
            ("1.1", "Host:\r\n", "200"),
            ("1.1", "HOST: [fe80::1%25eth0]:8500 \r\n", "200"),
            ("1.0", "", "200"),
            ("1.0", "Host: a\r\nHost: b\r\n", "400"),
        ] {
            let mut stream = TcpStream::connect((agent.ip, 8500)).unwrap();
            let request = format!("GET {path} HTTP/{version}\r\n{hosts}\r\n");
            stream.write_all(request.as_bytes()).unwrap();
            let mut line = [0; 12];
            stream.read_exact(&mut line).unwrap();
            assert_eq!(&line[9..], status.as_bytes(), "{path} {version} {hosts:?}");
        }
    }
}
