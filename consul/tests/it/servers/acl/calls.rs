//! Calls without a token, written straight to port 8300, so that no client agent judges them first.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;

use bytes::Bytes;
use serde_json::json;
use uwasa_consul_core::entry::{Change, Deregistration};
use uwasa_consul_core::http::{self, Parsed, Request, RequestContext};
use uwasa_consul_core::rpc::{BackupCall, GossipCall, Message, ResolveCall, RpcRequest};
use uwasa_testkit::wait::DEADLINE;

use super::{ROOT, cluster, ok};

/// The magic number before a greeting.
const PREFIX_BYTES: usize = 8;

fn read(stream: &mut TcpStream, length: usize) -> Vec<u8> {
    let mut bytes = vec![0; length];
    stream.read_exact(&mut bytes).unwrap();
    bytes
}

fn length(bytes: &[u8]) -> usize {
    u32::from_le_bytes(*bytes.first_chunk().unwrap()) as usize
}

/// Each call, and whether it must be refused. The others are public or filtered.
fn calls() -> Vec<(RpcRequest, bool)> {
    let context = RequestContext {
        datacenter: "dc1".into(),
        node: "cli".into(),
        pretty: false,
        value_bytes_max: 1 << 19,
        txn_bytes_max: 1 << 19,
        session_ttl_min: 0,
        remote_scripts: false,
        output_max: 100,
    };
    let mut all = Vec::new();
    for (method, target, is_refused) in
        [("GET", "/v1/kv/?recurse", false), ("DELETE", "/v1/kv/?recurse", true)]
    {
        let request = Request { method, target, body: Bytes::new() };
        let Parsed::Servers(typed) = http::parse(&request, &context, None, &mut uuid::Uuid::nil)
        else {
            panic!("{target}")
        };
        all.push((RpcRequest::Api(typed), is_refused));
    }
    for call in [
        json!({"Fire": {"name": "consul:event:e", "payload": []}}),
        json!({"Keyring": "List"}),
        json!({"LanKeys": "List"}),
    ] {
        all.push((RpcRequest::Gossip(GossipCall::new("", true, call.to_string().into())), true));
    }
    let removal = Deregistration { node: "n".into(), service_id: None, check_id: None };
    all.extend([
        (RpcRequest::Apply(Change::Deregister(removal)), true),
        (RpcRequest::Nodes(vec!["n".into()]), false),
        (RpcRequest::Backup(BackupCall::Open { stale: true }), true),
        (RpcRequest::Backup(BackupCall::Read(0)), false),
        (RpcRequest::RemoteBackup("dc1".into(), BackupCall::Open { stale: true }), true),
        (RpcRequest::Apply(Change::Restore(vec![0; 7 << 20].into())), true),
        (RpcRequest::Nodes(vec![String::new(); 400_000]), false),
        (RpcRequest::Datacenters, false),
        (RpcRequest::Resolve(ResolveCall::for_agent()), false),
    ]);
    all
}

#[test]
fn the_server_judges_raw_calls_and_does_not_lend_its_default_token() {
    let cluster = cluster(1, 0, |config| config["acl"]["tokens"]["default"] = json!(ROOT));
    let server = &cluster.agents[0];
    server.write("/v1/kv/planted", "planted");
    ok(&server.put(
        "/v1/catalog/register",
        &json!({"Node": "n", "Address": "planted", "Service": {"Service": "planted"}}),
    ));
    let state = || ["/v1/kv/?recurse", "/v1/catalog/node/n"].map(|target| server.get(target));
    let before = state();
    let recorded = include_bytes!("../../../data/level-9/calls.bin");
    let mut stream = TcpStream::connect((server.ip, 8300)).unwrap();
    stream.set_read_timeout(Some(DEADLINE)).unwrap();
    stream.write_all(&recorded[..PREFIX_BYTES + 4 + length(&recorded[PREFIX_BYTES..])]).unwrap();
    let greeting = length(&read(&mut stream, PREFIX_BYTES + 4)[PREFIX_BYTES..]);
    read(&mut stream, greeting);
    for (number, (call, is_refused)) in (1..).zip(calls()) {
        let (asked, mut frame) = (format!("call {number}"), Vec::new());
        Message::Call(number, call.into(), false).encode(&mut frame);
        stream.write_all(&frame).unwrap();
        let reply = loop {
            let head = read(&mut stream, Message::HEADER_BYTES);
            let payload = read(&mut stream, length(&head));
            if matches!(
                Message::decode(head[4], payload.clone().into()),
                Ok(Some(Message::Reply(..)))
            ) {
                break String::from_utf8_lossy(&payload).into_owned();
            }
        };
        assert!(!reply.contains("planted") && !reply.contains(ROOT), "{asked}: {reply}");
        assert_eq!(reply.contains("Permission denied"), is_refused, "{asked}: {reply}");
    }
    assert_eq!(state(), before);
}
