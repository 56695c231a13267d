//! Which requests get a line, what it says, and what it must not say.

use std::net::SocketAddr;

use serde_json::{Value, json};
use uuid::Uuid;
use uwasa_core::time::{Instant, SECOND};

use super::*;
use crate::http::testing::{Catalog, context};
use crate::http::{Parsed, Request, Response, parse_with_acls};
use crate::local::Local;

const SECRET: &str = "0d2f6c1e-7a41-4b0e-9c55-3e8f1a2b4c6d";
const NONE: Value = Value::Null;

fn parse(line: &str, body: &Value) -> Parsed {
    let (method, path) = line.split_once(' ').unwrap();
    let (target, body) = (&format!("/v1/{path}"), body.to_string().into());
    parse_with_acls(&Request { method, target, body }, &context(), None, &mut Uuid::nil)
}

fn finish(
    intent: Option<Intent>,
    (status, body): (u16, &str),
    known: &mut Registrations,
) -> String {
    let actions = intent.into_iter().flat_map(|it| it.finish(status, body.as_bytes(), known));
    Vec::from_iter(actions.map(|it| it.to_string())).join("\n")
}

/// What a client logs for a request that succeeds.
fn logged(known: &mut Registrations, line: &str, body: &Value) -> String {
    finish(Intent::of(&parse(line, body), "dc1"), (200, "true"), known)
}

#[test]
fn changes_are_named_without_their_secrets_and_values() {
    let service = json!({"Verb": "delete", "Node": "db", "Service": {"ID": "sql"}});
    let key = json!({"KV": {"Verb": "set", "Key": "a", "Value": "eA=="}});
    for (line, body, expected) in [
        ("PUT kv/a", json!(1), ""),
        ("GET kv/a", NONE, ""),
        ("PUT session/create", json!({}), ""),
        ("PUT txn", json!([key]), ""),
        (
            "PUT txn",
            json!([key, {"Service": service}]),
            r#"catalog service deregistered: "sql", node "db""#,
        ),
        ("PUT event/fire/go?dc=dc2", json!(SECRET), r#"event fired: "go", datacenter "dc2""#),
        ("GET snapshot?dc=DC1", NONE, "snapshot download started"),
        ("POST operator/keyring", json!({"Key": SECRET}), "keyring key installed"),
        ("PUT agent/token/dns", json!({"Token": SECRET}), r#"agent token set: "dns""#),
        ("PUT agent/force-leave/a?prune", NONE, r#"force-leave done: "a", option "prune""#),
        ("DELETE operator/raft/peer?id=a%0A%1B", NONE, r#"Raft peer removed: "a\n\u{1b}""#),
        (&format!("DELETE acl/policy/{SECRET}"), NONE, r#"ACL policy deleted: "0d2f6c1e…""#),
        (&format!("DELETE acl/role/{SECRET}"), NONE, r#"ACL role deleted: "0d2f6c1e…""#),
        (
            &format!("DELETE acl/binding-rule/{SECRET}"),
            NONE,
            r#"ACL binding rule deleted: "0d2f6c1e…""#,
        ),
        (&format!("DELETE acl/token/{SECRET}"), NONE, r#"ACL token deleted: "0d2f6c1e…""#),
    ] {
        assert_eq!(logged(&mut Registrations::default(), line, &body), expected, "{line}");
    }
}

#[test]
fn only_a_success_is_logged_and_a_new_token_is_named_by_its_accessor() {
    let known = &mut Registrations::default();
    let intent = || Intent::of(&parse("PUT acl/token", &json!({"SecretID": SECRET})), "dc1");
    let token = json!({"AccessorID": "a", "SecretID": SECRET}).to_string();
    assert_eq!(finish(intent(), (200, &token), known), r#"ACL token created: "a""#);
    for failure in [(403, "denied"), (409, "{}"), (500, "no leader"), (200, "false\n")] {
        assert_eq!(finish(intent(), failure, known), "");
    }
}

#[test]
fn a_registration_in_the_catalog_is_logged_again_only_after_a_change() {
    let row = |id: &str, status: &str, output: &str| {
        let check = json!({"CheckID": id, "Status": status, "Output": output, "ServiceID": id});
        json!({"Node": "db", "Address": "10.0.0.1", "Service": {"Service": id}, "Check": check})
    };
    let known = &mut Registrations::default();
    for (at, (path, body, is_logged)) in [
        ("register", row("a", "passing", "1 ms"), true),
        ("register", row("b", "passing", ""), true),
        ("register", row("a", "passing", "2 ms"), false),
        ("register", row("a", "critical", ""), true),
        ("deregister", json!({"Node": "DB", "ServiceID": "a"}), true),
        ("register", row("a", "critical", ""), true),
        ("register", row("b", "passing", ""), false),
        ("deregister", json!({"Node": "db"}), true),
        ("register", row("b", "passing", ""), true),
    ]
    .into_iter()
    .enumerate()
    {
        assert_eq!(
            logged(known, &format!("PUT catalog/{path}"), &body).is_empty(),
            !is_logged,
            "{at}"
        );
    }
    // A server also sees that the row was removed through another agent.
    let (mut catalog, body) = (Catalog::default(), row("b", "passing", ""));
    for is_logged in [true, false] {
        let mut intent = Intent::of(&parse("PUT catalog/register", &body), "dc1").unwrap();
        intent.compare(&catalog.store);
        catalog.register(&body);
        assert_eq!(finish(Some(intent), (200, "true"), known).is_empty(), !is_logged);
    }
}

#[test]
fn a_local_request_is_logged_only_if_it_changes_something() {
    let mut local = Local::new("n1", [0; 32], 0);
    let web = |port: u16| json!({"Name": "web", "Port": port, "Check": {"TTL": "10s"}});
    let registered = r#"service registered: "web", name "web""#;
    for (path, body, expected) in [
        ("service/register", web(80), registered),
        ("service/register", web(80), ""),
        ("service/register", web(81), registered),
        ("check/pass/service:web", NONE, ""),
        ("maintenance?enable=false", NONE, ""),
        (
            "maintenance?enable=true&reason=a?token=x",
            NONE,
            r#"node maintenance enabled: "n1", reason "a?token=<hidden>""#,
        ),
        ("maintenance?enable=true", NONE, ""),
        ("service/maintenance/absent?enable=true", NONE, ""),
        ("service/deregister/web", NONE, r#"service deregistered: "web""#),
        ("service/deregister/web", NONE, ""),
    ] {
        let Parsed::Local(call) = parse(&format!("PUT agent/{path}"), &body) else { panic!() };
        call(&mut local, Instant::ZERO);
        assert_eq!(
            local.take_action().map(|it| it.to_string()).unwrap_or_default(),
            expected,
            "{path}"
        );
    }
}

#[test]
fn no_secret_in_a_target_is_shown() {
    for (target, expected) in [
        ("/v1/kv/a%20b?token=S&recurse&dc=dc2&S&note=S", "/v1/kv/a b?dc=dc2&recurse"),
        ("/v1/kv/a&Token=S", "/v1/kv/a&Token=<hidden>"),
        ("/v1/kv/a%3Ftoken%3DS", "/v1/kv/a?token=<hidden>"),
        ("/v1/kv/a?dc=dc1?token=S", "/v1/kv/a?dc=dc1?token=<hidden>"),
        ("/v1/acl/clone/S", "/v1/acl/<hidden>"),
        ("//v1/kv/../%61cl/info/S", "/v1/acl/<hidden>"),
        ("/v1/acl/token/S/clone", "/v1/acl/token/<hidden>"),
        ("/v1/acl/token/self", "/v1/acl/token/self"),
        ("/v1/acl/policy/name/web", "/v1/acl/policy/name/web"),
        ("/v1/agent/token/S", "/v1/agent/token/<hidden>"),
        ("/v1/query/S/execute", "/v1/query/<hidden>"),
        ("/v1/query/web/execute", "/v1/query/web/execute"),
        ("/consul/v1/acl/destroy/S", "/consul/v1/<hidden>"),
    ] {
        assert_eq!(request_line("GET", &target.replace('S', SECRET)), format!("GET {expected}"));
    }
    assert!(request_line("GET", &format!("/v1/kv/{}", "é".repeat(9_000))).len() < 300);
}

fn refusal(target: &str) -> Refusal {
    let text = format!("Permission denied: anonymous token lacks permission on {target}");
    Refusal::of("GET", target, &Response::text(403, text)).unwrap()
}

fn sender(host: u8, port: u16, accessor: &str) -> Sender {
    let address = SocketAddr::new([10, 0, 0, host].into(), port);
    Sender { address, accessor: Some(accessor.to_owned()) }
}

#[test]
fn a_flood_of_refusals_is_counted_and_hides_no_other_caller() {
    let mut refusals = Refusals::default();
    assert_eq!(refusals.begin(Instant::ZERO), Some(Instant::from_nanos(60 * SECOND)));
    assert_eq!(refusals.begin(Instant::from_nanos(SECOND)), None);
    let mut is_logged = |target: &str, by| refusals.note(refusal(target), &by).is_some();
    let same = (1..=100).filter(|port| is_logged("/v1/kv/a", sender(1, *port, "same"))).count();
    let varied =
        (1..=100).filter(|it| is_logged(&format!("/v1/kv/{it}"), sender(1, *it, "varied")));
    assert_eq!((same, varied.count()), (1, 5));
    assert!(is_logged("/v1/agent/self", sender(1, 1, "varied")));
    assert_eq!((2..=255).filter(|host| is_logged("/v1/kv/a", sender(*host, 1, "x"))).count(), 43);
    let counts = Vec::from_iter(refusals.sum_up().map(|(it, _)| (it.name, it.count.unwrap())));
    let more = "more requests refused";
    assert_eq!(counts, [("requests of more callers refused", 211), (more, 99), (more, 95)]);
    assert!(refusals.begin(Instant::from_nanos(60 * SECOND)).is_some());
    assert!(refusals.note(refusal("/v1/kv/a"), &sender(1, 1, "same")).is_some());
}

#[test]
fn a_transaction_is_a_refusal_only_if_it_lacks_a_right() {
    for (what, is_refusal) in [("Permission denied: no", true), ("the index is stale", false)] {
        let body = json!({"Errors": [{"OpIndex": 0, "What": what}]}).to_string();
        assert_eq!(Refusal::of("PUT", "/v1/txn", &Response::text(409, body)).is_some(), is_refusal);
    }
}

#[test]
fn checks_that_a_monitor_reports_in_turns_are_compared_one_by_one() {
    let known = &mut Registrations::default();
    let mut report = |id: &str, status: &str| {
        let check = json!({"CheckID": id, "Status": status, "ServiceID": "db"});
        let body =
            json!({"Node": "n", "Address": "a", "Service": {"Service": "db"}, "Check": check});
        logged(known, "PUT catalog/register", &body)
    };
    let lines = ["a", "b", "a", "b"].map(|id| report(id, "passing").lines().count());
    assert_eq!(lines, [2, 1, 0, 0]);
    assert_eq!(
        report("b", "critical"),
        r#"catalog check registered: "b", status "critical", node "n""#
    );
}

#[test]
fn refusals_with_the_same_reason_differ_by_their_requests() {
    let (mut refusals, denied) = (Refusals::default(), Response::text(403, "Permission denied"));
    for key in ["/v1/kv/a", "/v1/kv/b"] {
        assert!(
            refusals.note(Refusal::of("GET", key, &denied).unwrap(), &sender(1, 1, "x")).is_some()
        );
    }
}

#[test]
fn a_missing_acl_object_is_not_taken_for_an_unknown_caller() {
    let accessor = |target| {
        Refusal::of("GET", target, &Response::text(403, "ACL not found")).unwrap().accessor
    };
    assert_eq!(["/v1/kv/a", "/v1/acl/policy/name/a"].map(accessor), [Some("unknown"), None]);
}
