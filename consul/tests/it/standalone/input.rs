//! Invalid HTTP input gets a clear error, and the agent keeps serving.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;

use serde_json::json;
use uwasa_testkit::wait::wait_for;

use super::dev;
use crate::support::agent::call;
use crate::support::protocol::{Caller, dev_with_callers};

#[test]
fn invalid_bodies_get_a_short_error() {
    let (agent, callers) = dev_with_callers(&json!({}));
    callers.iter().for_each(send_invalid_bodies);
    assert_eq!(agent.get("/v1/kv/a")[0]["Value"], "AA==");
    assert_eq!(agent.get("/v1/status/leader").as_str().map(str::is_empty), Some(false));
}

fn send_invalid_bodies(caller: &Caller) {
    let put = |target: &str, body: &[u8]| caller.call(&format!("PUT {target}"), &[], body);
    let deep = "[".repeat(100_000);
    let nested = format!("{{\"Name\":{}", "{\"a\":".repeat(10_000));
    let bodies: [&[u8]; 8] = [
        b"{",
        b"\0",
        b"\xff\xfe",
        b"nul",
        b"[1,2",
        b"\"text\"",
        deep.as_bytes(),
        nested.as_bytes(),
    ];
    for target in [
        "/v1/agent/service/register",
        "/v1/agent/check/register",
        "/v1/catalog/register",
        "/v1/catalog/deregister",
        "/v1/session/create",
        "/v1/txn",
        "/v1/query",
    ] {
        for body in bodies {
            let answer = put(target, body);
            let start = String::from_utf8_lossy(&body[..body.len().min(20)]);
            assert!((400..=500).contains(&answer.status), "{target} {start}: {}", answer.status);
            assert!(!answer.body.is_empty() && answer.body.len() < 500, "{target} {start}");
        }
    }
    let large = vec![b'x'; (512 << 10) + 1];
    assert_eq!(put("/v1/kv/large", &large).status, 413);
    assert_eq!(put("/v1/kv/large", &large[1..]).status, 200);
    assert_eq!(put("/v1/kv/a%00b", b"1").status, 400, "nobody could read this key");
    assert_eq!(put("/v1/kv/a", b"\0").status, 200, "values are bytes");
}

#[test]
fn malformed_requests_are_refused_and_partial_ones_block_nobody() {
    let agent = dev(&json!({}));
    for request in [
        "\0\0\0\0\r\n\r\n".to_owned(),
        "GET\r\n\r\n".to_owned(),
        "GET / HTTP/9.9\r\n\r\n".to_owned(),
        format!("GET /{} HTTP/1.1\r\nHost: a\r\n\r\n", "x".repeat(1 << 20)),
        format!("GET / HTTP/1.1\r\nHost: a\r\n{}\r\n", "a: b\r\n".repeat(1_000)),
        "PUT /v1/kv/a HTTP/1.1\r\nHost: a\r\nContent-Length: -1\r\n\r\n".to_owned(),
        "PUT /v1/kv/a HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\nzz\r\n".to_owned(),
    ] {
        let mut stream = TcpStream::connect((agent.ip, 8500)).expect("a connection");
        // The agent may close the connection during the write.
        let _ = stream.write_all(request.as_bytes());
        let mut answer = Vec::new();
        let _ = stream.read_to_end(&mut answer);
        let answer = String::from_utf8_lossy(&answer).into_owned();
        assert!(answer.is_empty() || answer.starts_with("HTTP/1.1 4"), "{answer}");
    }
    let half: Vec<TcpStream> = (0..150)
        .map(|_| {
            let mut stream = TcpStream::connect((agent.ip, 8500)).expect("a connection");
            stream.write_all(b"GET /v1/kv/a HTT").expect("it is sent");
            stream
        })
        .collect();
    wait_for("others are served", || {
        let answer = call(agent.ip, ("GET", "/v1/status/leader"), &[], None).ok()?;
        (answer.status == 200).then_some(())
    });
    drop(half);
}

#[test]
fn user_input_injects_no_header_html_or_escape_sequence() {
    let (agent, callers) = dev_with_callers(&json!({}));
    let name = "a\r\nX-Forged: 1\u{1b}[2J<script>";
    let body = json!({"Name": name, "Check": {"TTL": "10m", "Notes": name}});
    let answer = agent.put("/v1/agent/service/register", &body);
    assert_eq!(answer.status, 200, "{}", answer.text());
    for target in ["/v1/agent/services", "/v1/agent/health/service/name/a%0d%0aX-Forged:%201"] {
        for caller in &callers {
            let answer = caller.call(&format!("GET {target}"), &[], b"");
            assert_eq!(answer.header("X-Forged"), None, "{target}");
            assert_ne!(answer.header("Content-Type"), Some("text/html"), "{target}");
        }
    }
    assert!(!agent.log().contains('\u{1b}'), "{}", agent.log());
}
