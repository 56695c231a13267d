//! What a request can make an agent allocate before it is refused.

use serde_json::json;

use super::WEB;
use crate::acl::DefaultPolicy;
use crate::acl::tests::caller;
use crate::agent::net::{CLIENT, Net, PRIMARY, ROOT};
use crate::agent::{ClusterError, outcome};
use crate::api::{self, Mutation};
use crate::entry::{Change, Coordinate, KeyChange, Operation};
use crate::http::{LargeBody, Request};
use crate::rpc::{ResolveCall, RpcRequest};

#[test]
fn a_body_that_would_decode_into_many_times_its_size_is_not_decoded() {
    let mut net = Net::new();
    let (long, checks) = ("a".repeat(10_000), vec![json!({"Name": "c"}); 1_000]);
    for (path, body, why) in [
        ("agent/service/register", json!({"Checks": vec![json!({}); 10_000]}), "too many values"),
        ("session/create", json!({"Unknown": vec![0; 200_000]}), "too many values"),
        ("agent/service/register", json!({"Name": long, "Checks": checks}), "would each repeat"),
        ("catalog/register", json!({"Node": long, "Checks": checks}), "would each repeat"),
    ] {
        let (status, text) = net.put(CLIENT, "", path, &body);
        assert!(status == 400 && text.to_string().contains(why), "{path}: {status} {text}");
    }
}

#[test]
fn a_large_body_is_decoded_only_for_a_caller_that_may_write() {
    let is_decoded = |target, rules| {
        let request = Request { method: "PUT", target, body: vec![b' '; 1 << 17].into() };
        LargeBody::of(&request, "dc1")
            .is_none_or(|it| it.check(Ok(caller(&[rules], DefaultPolicy::Deny))).is_ok())
    };
    assert!(!is_decoded("/v1/%61gent/service/register?dc=dc2", ""));
    assert!(is_decoded("/v1/agent/service/register", WEB) && is_decoded("/v1/txn", ""));
}

#[test]
fn a_large_body_for_another_datacenter_is_judged_there_first() {
    let mut net = Net::new();
    for (target, token, is_decoded) in [
        ("/v1/catalog/register?dc=dc2", "", false),
        ("/v1/catalog/register?dc=dc2", "unknown", false),
        ("/v1/catalog/register?dc=dc2", ROOT, true),
        ("/v1/txn?dc=dc2", "unknown", false),
        ("/v1/txn?dc=dc2", "", true),
    ] {
        let request = Request { method: "PUT", target, body: vec![b' '; 1 << 17].into() };
        let body = LargeBody::of(&request, "dc1").unwrap();
        assert_eq!(body.datacenter(), "dc2");
        let lookup = RpcRequest::Resolve(ResolveCall::in_datacenter("dc2"));
        let caller = match net.submit(CLIENT, token, lookup) {
            Err(ClusterError::Denied(denied)) => Err(denied),
            response => Ok(response.unwrap().authorizer().unwrap()),
        };
        assert_eq!(body.check(caller).is_ok(), is_decoded, "{target} {token}");
    }
}

#[test]
fn a_server_does_not_rely_on_the_checks_of_the_sending_agent() {
    let mut net = Net::new();
    let set = Operation::Key {
        key: "a".into(),
        change: KeyChange::Set { value: vec![0; 1_000].into(), flags: 0 },
    };
    let write = api::Write(Box::new(Mutation::Transaction(vec![set.into(); 100])));
    let request = RpcRequest::Api(api::Request::new(api::Operation::Write(write)));
    let reply = net.submit(CLIENT, ROOT, request).unwrap().render().into_reply().unwrap();
    assert!(matches!(reply.result, Err(api::Error::TooLarge(_))));
    for (vec, is_valid) in [(vec![0.0; 8], true), (vec![0.0; 9], false), (vec![f64::NAN; 8], false)]
    {
        let moved =
            vec![("n1".into(), Coordinate { vec, error: 0.0, adjustment: 0.0, height: 0.0 })];
        assert_eq!(
            outcome(net.submit(CLIENT, ROOT, RpcRequest::Apply(Change::Coordinates(moved))))
                .is_ok(),
            is_valid
        );
    }
}

#[test]
fn hidden_keys_and_catalog_rows_count_toward_the_limit_of_a_transaction() {
    let mut net = Net::new();
    // 64 reads of this key leave room for fewer than 1,000 hidden keys.
    let rules = r#"node "db" { policy = "read" } service "p" { policy = "read" } key "big" { policy = "read" }"#;
    let (token, value) = (net.token("app", rules), vec![0; (2 << 20) - 1_000].into());
    let set = Change::Key { key: "big".into(), change: KeyChange::Set { value, flags: 0 } };
    outcome(net.submit(PRIMARY, ROOT, RpcRequest::Apply(set))).unwrap();
    (0..20).for_each(|n| _ = net.ok(PRIMARY, ROOT, &format!("kv/hidden/{n}"), &json!(1)));
    net.ok(PRIMARY, ROOT, "catalog/register", &json!({"Node": "db", "Address": "a".repeat(1_000)}));
    let service = json!({"Service": "p", "Proxy": {"Config": {"a": "a".repeat(1_000)}}});
    net.ok(
        PRIMARY,
        ROOT,
        "catalog/register",
        &json!({"Node": "db", "SkipNodeUpdate": true, "Service": service}),
    );
    for step in [
        json!({"Service": {"Verb": "get", "Node": "db", "Service": {"ID": "p"}}}),
        json!({"KV": {"Verb": "get-tree", "Key": "hidden/"}}),
        json!({"Node": {"Verb": "get", "Node": {"Node": "db"}}}),
    ] {
        let steps = [vec![json!({"KV": {"Verb": "get", "Key": "big"}}); 64], vec![step; 64]];
        assert_eq!(net.put(PRIMARY, &token, "txn", &json!(steps[1])).0, 200);
        assert_eq!(net.put(PRIMARY, &token, "txn", &json!(steps.concat())).0, 413);
    }
}
