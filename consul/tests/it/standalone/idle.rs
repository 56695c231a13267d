//! Idle uploads and silent connections lock nobody out.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;

use serde_json::{Value, json};
use uwasa_consul_core::rpc::{Hello, LEVEL};
use uwasa_testkit::wait::{DEADLINE, wait_for};

use crate::support::agent::{Agent, call};
use crate::support::protocol::dev_with_callers;

/// Opens connections that send these bytes, and then nothing.
fn stall(agent: &Agent, port: u16, count: usize, bytes: &[u8]) -> Vec<TcpStream> {
    let open = |_| {
        let mut stream = TcpStream::connect((agent.ip, port)).expect("a connection");
        stream.set_read_timeout(Some(DEADLINE)).expect("a timeout");
        // It may have been closed already.
        let _ = stream.write_all(bytes);
        stream
    };
    (0..count).map(open).collect()
}

fn put_eventually(agent: &Agent, target: &str, body: &[u8]) {
    wait_for(target, || {
        call(agent.ip, ("PUT", target), &[], Some(body)).ok().filter(|it| it.status == 200)
    });
}

#[test]
fn idle_connections_give_way_to_a_request_from_the_same_address() {
    let (agent, callers) = dev_with_callers(&json!({"limits": {"http_max_conns_per_client": 3}}));
    let silent = stall(&agent, 8500, 10, b"");
    put_eventually(&agent, "/v1/kv/a", b"1");
    drop(silent);
    for caller in callers {
        for (line, length) in [
            ("GET /v1/status/leader", 0),
            ("GET /v1/snapshot", 0),
            ("PUT /v1/kv/a", 9),
            ("PUT /v1/snapshot", 9),
        ] {
            // Those beyond the limit are refused.
            let mut idle: Vec<_> =
                (0..10).filter_map(|_| caller.begin(line, &[], length).ok()).collect();
            idle.iter_mut().for_each(|it| it.send(&b"x"[..length.min(1)]));
            put_eventually(&agent, "/v1/kv/a", b"1");
        }
    }
}

#[test]
fn idle_uploads_give_way_to_a_restore() {
    let (agent, callers) = dev_with_callers(&json!({}));
    let backup = agent.send("GET", "/v1/snapshot", &Value::Null).body;
    for caller in callers {
        let begin =
            |_| caller.begin("PUT /v1/snapshot", &[("Expect", b"100-continue")], 99).unwrap();
        let mut idle: Vec<_> = (0..12).map(begin).collect();
        idle.iter_mut().for_each(|upload| _ = upload.first_status().unwrap());
        put_eventually(&agent, "/v1/snapshot", &backup);
    }
}

#[test]
fn silent_connections_to_both_ports_do_not_use_up_the_descriptors() {
    let mut agent = Agent::new(&json!({"limits": {"http_max_conns_per_client": 0}}), true);
    agent.prefix = ["sh", "-c", "ulimit -n 256 && exec \"$@\"", "sh"].map(str::to_owned).into();
    agent.start().ready();
    let (mut client, mut hello) = (Hello::default(), Vec::new());
    client.level = LEVEL;
    uwasa_consul_core::entry::encode(&client, &mut hello);
    let length = u32::try_from(hello.len()).unwrap().to_le_bytes();
    let greeting = [&b"uwasa-s\x01"[..], &length, &hello].concat();
    let _silent = [stall(&agent, 8300, 300, &greeting), stall(&agent, 8500, 300, b"")];
    put_eventually(&agent, "/v1/kv/a", b"1");
    stall(&agent, 8300, 1, &greeting)[0].read_exact(&mut [0; 8]).expect("the server's greeting");
}
