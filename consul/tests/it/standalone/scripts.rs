//! What scripts send and client libraries do not, and blocking queries whose connection or agent ends.

use std::io::{Read, Write};
use std::net::{Shutdown, TcpStream};
use std::thread::sleep;
use std::time::Duration;

use nix::sys::signal::Signal;
use serde_json::json;
use uwasa_testkit::wait::DEADLINE;

use super::{dev, put};
use crate::support::agent::{Agent, call};
use crate::support::cluster::Cluster;

fn connect(agent: &Agent) -> TcpStream {
    let stream = TcpStream::connect((agent.ip, 8500)).unwrap();
    stream.set_read_timeout(Some(DEADLINE)).unwrap();
    stream
}

fn rest(mut stream: impl Read) -> String {
    let mut text = String::new();
    stream.read_to_string(&mut text).unwrap();
    text
}

/// Writes keys by their raw names and reads them by their encoded ones, on one connection.
pub(super) fn assert_raw_targets_work(mut stream: impl Read + Write) {
    let bytes: Vec<u8> = (b'!'..=b'~').filter(|it| !b"%?".contains(it)).collect();
    let mut requests = Vec::new();
    for &byte in &bytes {
        let raw = char::from(byte);
        write!(requests, "PUT /v1/kv/é{raw}b HTTP/1.1\r\nHost: a\r\nContent-Length: 3\r\n\r\n<\">")
            .unwrap();
        write!(
            requests,
            "GET /v1/kv/%C3%A9%{byte:x}b?a={raw}&index=1&raw HTTP/1.1\r\nHost: a\r\n\r\n"
        )
        .unwrap();
    }
    requests.extend(b"GET /v1/kv/%C3%A9ab?a=\xff&raw HTTP/1.0\r\n\r\n");
    stream.write_all(&requests).unwrap();
    let text = rest(stream);
    assert_eq!(text.matches("\r\n\r\n<\">").count(), bytes.len() + 1, "{text}");
}

#[test]
fn raw_characters_in_a_target_mean_what_their_escapes_do() {
    assert_raw_targets_work(connect(&dev(&json!({}))));
}

#[test]
fn gzip_with_a_weight_of_zero_is_not_used() {
    let agent = dev(&json!({}));
    for (accepted, is_used) in [
        ("gzip", true),
        ("br;q=0, GZIP ; q=0.1", true),
        ("gzip;q=0", false),
        ("identity, gzip; q=0.000", false),
        ("gzip;q=x", false),
        ("*", false),
    ] {
        let headers = [("Accept-Encoding".to_owned(), accepted.to_owned())];
        let answer = call(agent.ip, ("GET", "/v1/catalog/nodes"), &headers, None).unwrap();
        assert_eq!(answer.header("Content-Encoding").is_some(), is_used, "{accepted}");
    }
}

/// Opens each kind of blocking query, with and without hyper.
fn block(agent: &Agent, wait: &str) -> impl Iterator<Item = TcpStream> {
    put(agent, "/v1/kv/a", &json!(1));
    put(agent, "/v1/agent/service/register", &json!({"Name": "a"}));
    let header = |target, name| {
        call(agent.ip, ("GET", target), &[], None).unwrap().header(name).unwrap().to_owned()
    };
    let targets = [
        "kv/a?index=999999".to_owned(),
        "health/service/a?index=999999&filter=Service.ID==\"a\"".to_owned(),
        "health/service/a?index=999999&cached".to_owned(),
        format!("event/list?index={}", header("/v1/event/list", "X-Consul-Index")),
        format!("agent/service/a?hash={}", header("/v1/agent/service/a", "X-Consul-ContentHash")),
    ];
    targets.into_iter().flat_map(move |target| {
        ["1.0", "1.1"].map(|version| {
            let mut stream = connect(agent);
            let request = format!("GET /v1/{target}&wait={wait} HTTP/{version}\r\nHost: a\r\n\r\n");
            stream.write_all(request.as_bytes()).unwrap();
            stream
        })
    })
}

fn assert_answered(streams: Vec<TcpStream>) {
    for (number, text) in streams.into_iter().map(rest).enumerate() {
        assert!(text.contains(" 200 OK\r\n"), "query {number}: {text:?}");
    }
}

#[test]
fn a_half_closed_blocking_query_gets_its_response() {
    let agent = dev(&json!({}));
    let half_close = |stream: &TcpStream| stream.shutdown(Shutdown::Write).unwrap();
    let late: Vec<_> = block(&agent, "5s").collect();
    assert_answered(block(&agent, "300ms").inspect(half_close).collect());
    late.iter().for_each(half_close);
    assert_answered(late);
}

#[test]
fn a_blocking_query_that_is_open_at_sigterm_gets_its_response() {
    let mut cluster = Cluster::new(1, 1);
    for agent in cluster.agents.iter_mut().rev() {
        let streams = block(agent, "10m").collect();
        // Connections are accepted in order.
        agent.get("/v1/agent/self");
        sleep(Duration::from_millis(100));
        agent.stop(Signal::SIGTERM);
        assert_answered(streams);
    }
}
