//! Writes become the same bytes in the log as in earlier releases, and lead to the same replies and state.

use serde_json::{Value, json};
use uuid::Uuid;
use uwasa_consul_core::api::{Format, Operation, Proposal};
use uwasa_consul_core::entry::{self, Command};
use uwasa_consul_core::http::{self, Parsed, Request};
use uwasa_consul_core::store::{Snapshot, Store};

fn writes() -> Vec<(&'static str, Value)> {
    let check = |id, tcp| json!({"Node": "N", "CheckID": id, "Definition": {"TCP": tcp}});
    let service = |id, path| json!({"Service": id, "SocketPath": path});
    let on_check = |verb, id, tcp| json!({"Check": {"Verb": verb, "Check": check(id, tcp)}});
    let on_service = |verb, id, path| json!({"Service": {"Verb": verb, "Node": "N", "Service": service(id, path)}});
    let checks = [check("z", "a:1"), check("b", "a:2"), check("z", "a:3"), check("c", "")];
    let repeated_rows = json!([
        on_service("set", "z", "/1"),
        on_service("set", "b", "/2"),
        on_service("set", "z", "/3"),
        on_service("get", "z", ""),
        on_service("set", "c", "/4"),
        on_service("set", "c", ""),
        {"KV": {"Verb": "get-or-empty", "Key": "absent"}},
        on_check("set", "z", "a:4"),
        on_check("set", "a", "a:5"),
        on_check("get", "a", ""),
        on_check("set", "b", "a:6"),
        on_check("set", "b", ""),
    ]);
    vec![
        ("catalog/register", json!({"Node": "N", "SkipNodeUpdate": true, "Checks": checks})),
        ("catalog/register", json!({"Node": "N", "Address": "a", "Service": service("s", "/s")})),
        ("txn", repeated_rows),
        ("operator/autopilot/configuration?cas=1", json!({"MinQuorum": 3})),
        ("query", json!({"Name": "q", "Service": {"Service": "s"}})),
        ("query", json!({"Name": "q", "Service": {"Service": "s", "IgnoreCheckIDs": ["a"]}})),
    ]
}

#[test]
fn writes_with_details_keep_their_encoding() {
    let (mut store, mut bytes) = (Store::default(), Vec::new());
    let mut context = crate::properties::request_context();
    context.txn_bytes_max = 1 << 20;
    for (path, body) in writes() {
        let method = if path == "query" { "POST" } else { "PUT" };
        let raw = Request { method, target: &format!("/v1/{path}"), body: body.to_string().into() };
        let Parsed::Servers(request) = http::parse(&raw, &context, None, &mut Uuid::nil) else {
            panic!("{body} is refused")
        };
        let Operation::Write(write) = &request.operation else { panic!("{body} is no write") };
        let Proposal { change, details, pending, .. } = write.prepare(&store, Uuid::nil).unwrap();
        let command = Command::new(0, change, details);
        let reply =
            pending.reply(store.execute(store.index() + 1, &command), Format::new("dc1", false));
        entry::encode(&(command, &reply), &mut bytes);
        bytes.extend(Snapshot::of(&store).encode());
        assert_eq!(http::respond(&request, reply).status, 200, "{body}");
    }
    assert_eq!(crc32fast::hash(&bytes), 4_252_753_504);
}

#[test]
fn a_denial_at_the_time_of_applying_is_answered_with_403() {
    let raw = Request { method: "PUT", target: "/v1/kv/a", body: "".into() };
    let context = crate::properties::request_context();
    let Parsed::Servers(request) = http::parse(&raw, &context, None, &mut Uuid::nil) else {
        panic!("the request is refused")
    };
    let Operation::Write(write) = &request.operation else { panic!("it is no write") };
    let pending = write.prepare(&Store::default(), Uuid::nil).unwrap().pending;
    let denied = Err(uwasa_consul_core::acl::Denied::UnknownToken.into());
    let reply =
        pending.reply(uwasa_consul_core::store::Applied::Change(denied), Format::new("dc1", false));
    assert_eq!(http::respond(&request, reply).status, 403);
}
