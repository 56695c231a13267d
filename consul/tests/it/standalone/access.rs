//! Access control and connection limits.

use std::io::{Read as _, Write as _};
use std::net::{Shutdown, TcpStream};

use serde::Deserialize;
use serde_json::{Value, json};
use uwasa_consul_core::{api, entry};
use uwasa_testkit::wait::{DEADLINE, wait_for};

use super::{dev, server};
use crate::support::agent::Agent;
use crate::support::protocol::dev_with_callers;

fn connect(agent: &Agent, port: u16) -> TcpStream {
    let stream = TcpStream::connect((agent.ip, port)).unwrap();
    stream.set_read_timeout(Some(DEADLINE)).unwrap();
    stream
}

/// Sends a raw request, and returns the status code.
fn status(stream: &mut TcpStream, request: &str) -> u16 {
    stream.write_all(request.as_bytes()).unwrap();
    let mut start = [0; 12];
    stream.read_exact(&mut start).unwrap();
    String::from_utf8_lossy(&start[9..]).parse().unwrap()
}

const RESPONSE_FRAME: u8 = 5;

#[derive(Debug, Deserialize)]
enum RpcResponse {
    Api(api::Reply),
    Done(Result<(), String>),
}

/// Calls port 8300 as a client agent does.
fn rpc(agent: &Agent, what: &Value) -> RpcResponse {
    let encoded = |value: Value| {
        let mut bytes = Vec::new();
        entry::encode(&value, &mut bytes);
        bytes
    };
    let length = |bytes: &[u8]| u32::try_from(bytes.len()).unwrap().to_le_bytes();
    let hello = encoded(
        json!({"id": 0, "name": "c", "node_id": "", "cluster": null, "expect": 0, "level": 9}),
    );
    let call = [&[0; 8][..], &encoded(json!({"what": what, "is_last": false}))].concat();
    let mut stream = connect(agent, 8300);
    stream
        .write_all(
            &[b"uwasa-s\x01", &length(&hello)[..], &hello, &length(&call), &[4], &call].concat(),
        )
        .unwrap();
    let mut read = |count: usize| {
        let mut bytes = vec![0; count];
        stream.read_exact(&mut bytes).unwrap();
        bytes
    };
    let number = |bytes: &[u8]| u32::from_le_bytes(bytes[..4].try_into().unwrap()) as usize;
    let handshake = number(&read(12)[8..]);
    read(handshake);
    loop {
        let head = read(5);
        let payload = read(number(&head));
        if head[4] == RESPONSE_FRAME {
            return entry::decode(&payload[8..]).unwrap();
        }
    }
}

#[test]
fn a_caller_of_a_release_before_0_1_6_is_told_to_upgrade() {
    let agent = server();
    // It begins with the greeting of a client of 0.1.5.
    let recorded = include_bytes!("../../data/level-8/calls.bin");
    let (mut stream, mut heard) = (connect(&agent, 8300), Vec::new());
    stream.write_all(recorded).unwrap();
    stream.read_to_end(&mut heard).unwrap();
    let advice = "upgrade all agents to 0.1.7, and then to 0.2.0";
    assert!(heard.starts_with(b"uwasa-s\0") && String::from_utf8_lossy(&heard).contains(advice));
    wait_for("the server logs why", || agent.log().contains(advice).then_some(()));
}

#[test]
fn the_server_port_takes_no_change_that_the_api_would_have_to_validate() {
    let agent = server();
    let unchecked =
        json!({"Tell": {"Key": {"key": "a", "change": {"Set": {"value": "x", "flags": 0}}}}});
    assert!(matches!(rpc(&agent, &unchecked), RpcResponse::Done(Err(_))));
    assert_eq!(agent.get("/v1/kv/a"), Value::Null);
}

#[test]
fn the_server_port_applies_the_limits_of_the_server_to_typed_requests() {
    let agent = server();
    let put = |datacenter: &str, value: &str| {
        let write = json!({"Key": {"key": "a", "change": {"Set": {"value": value, "flags": 0}}}});
        let request =
            json!({"datacenter": datacenter, "token": "t", "operation": {"Write": write}});
        let RpcResponse::Api(reply) = rpc(&agent, &json!({"Api": request})) else { panic!() };
        reply.result
    };
    assert!(matches!(put("", &"x".repeat(600_000)), Err(api::Error::TooLarge(_))));
    assert_eq!(put("dc2", "x"), Err(api::Error::Failed("No path to datacenter".to_owned())));
    assert_eq!(agent.get("/v1/kv/a"), Value::Null);
    assert_eq!(put("dc1", "x"), Ok(api::Body::Json("true".into())));
}

#[test]
fn a_request_is_refused_before_its_body_is_read() {
    let (_agent, callers) = dev_with_callers(&json!({"http_config": {"write_token": "secret"}}));
    for caller in callers {
        for (target, expected) in [("snapshot", 403), ("kv/a", 403), ("kv/a?token=secret", 413)] {
            for headers in [&[][..], &[("Expect", &b"100-continue"[..])]] {
                let mut upload =
                    caller.begin(&format!("PUT /v1/{target}"), headers, 1_000_000_000).unwrap();
                assert_eq!(upload.first_status().unwrap(), expected, "{caller:?}: {target}");
            }
        }
    }
}

#[test]
fn a_caller_that_waits_with_its_body_is_told_to_continue() {
    let (agent, callers) = dev_with_callers(&json!({}));
    let backup = agent.send("GET", "/v1/snapshot", &Value::Null).body;
    for caller in callers {
        for (line, body) in [("PUT /v1/kv/a", &b"1"[..]), ("PUT /v1/snapshot", &backup)] {
            let mut upload =
                caller.begin(line, &[("Expect", b"100-Continue")], body.len()).unwrap();
            assert_eq!(upload.first_status().unwrap(), 100, "{caller:?}: {line}");
            upload.send(body);
            assert_eq!(upload.response().unwrap().status, 200, "{caller:?}: {line}");
        }
    }
}

#[test]
fn allow_write_http_from_covers_every_write() {
    let (_agent, callers) =
        dev_with_callers(&json!({"http_config": {"allow_write_http_from": ["192.0.2.0/24"]}}));
    for (method, target) in [
        ("PUT", "/v1/kv/a"),
        ("DELETE", "/v1/kv/?recurse"),
        ("PUT", "/v1/txn"),
        ("PUT", "/v1/catalog/deregister"),
        ("PUT", "/v1/session/create"),
        ("PUT", "/v1/event/fire/a"),
        ("PUT", "/v1/snapshot"),
        ("POST", "/v1/query"),
        ("POST", "/v1/operator/keyring"),
    ] {
        for caller in &callers {
            assert_eq!(
                caller.status(&format!("{method} {target}"), &[], b""),
                403,
                "{caller:?}: {target}"
            );
        }
    }
}

#[test]
fn dns_rebinding_cannot_write() {
    let agent = dev(&json!({}));
    let names = [
        ("pages.example:8500", 403),
        ("127.0.0.1.example", 403),
        ("localhost:8500", 200),
        ("[::1]:8500", 200),
    ];
    for (name, expected) in names {
        let request =
            format!("PUT /v1/kv/a HTTP/1.1\r\nHost: {name}\r\nOrigin: http://{name}\r\n\r\n");
        assert_eq!(status(&mut connect(&agent, 8500), &request), expected, "{name}");
    }
    let program = "PUT /v1/kv/a HTTP/1.1\r\nHost: consul.example\r\n\r\n";
    assert_eq!(status(&mut connect(&agent, 8500), program), 200, "programs send no Origin");
}

#[test]
fn silent_connections_past_the_limit_are_closed() {
    let agent = dev(&json!({"limits": {"http_max_conns_per_client": 5}}));
    let silent: Vec<TcpStream> = (0..100).map(|_| connect(&agent, 8500)).collect();
    wait_for("all but five are closed", || {
        let is_open = |stream: &&TcpStream| {
            stream.set_nonblocking(true).unwrap();
            stream.peek(&mut [0]).is_err_and(|error| error.kind() == std::io::ErrorKind::WouldBlock)
        };
        (silent.iter().filter(is_open).count() <= 5).then_some(())
    });
}

#[test]
fn a_write_is_made_and_answered_when_its_caller_half_closes() {
    let agent = server();
    for key in 0..20 {
        let mut stream = connect(&agent, 8500);
        write!(stream, "PUT /v1/kv/{key} HTTP/1.1\r\nHost: a\r\nContent-Length: 1\r\n\r\nx")
            .unwrap();
        stream.shutdown(Shutdown::Write).unwrap();
        let mut answer = String::new();
        stream.read_to_string(&mut answer).unwrap();
        assert!(answer.starts_with("HTTP/1.1 200") && answer.contains("true"), "{answer:?}");
    }
}

#[test]
fn a_blocking_query_ends_when_its_caller_hangs_up() {
    let (_agent, callers) = dev_with_callers(&json!({"limits": {"http_max_conns_per_client": 2}}));
    for caller in callers.iter().flat_map(|it| [it; 4]) {
        drop(wait_for("room for a query", || {
            caller.begin("GET /v1/kv/a?index=999999&wait=10m", &[], 0).ok()
        }));
        wait_for("room for a request", || {
            caller.try_call("GET /v1/status/leader", &[], b"").is_ok_and(|it| it.status == 200)
        });
    }
}
