//! Which row a request means, and what happens if that is gone or belongs to somebody else.

use serde_json::{Value, json};
use uuid::Uuid;
use uwasa_core::time::Instant;

use super::testing::{Catalog, context};
use super::{Parsed, Request, parse, target};
use crate::entry::{Change, Entry, Operation, RowVerb, Service};
use crate::local::Local;
use crate::store::delta::tests::caller;

fn with_web() -> Catalog {
    let mut catalog = Catalog::default();
    catalog.register(&json!({
        "Node": "n", "Address": "a", "Service": {"Service": "web", "ID": "Web"},
        "Check": {"Name": "Port", "ServiceID": "WEB", "Status": "passing"},
    }));
    catalog
}

fn ids(catalog: &Catalog) -> Vec<&str> {
    let services = catalog.store.services().all().map(|row| &*row.service.id);
    services.chain(catalog.store.checks().all().map(|row| &*row.check.id)).collect()
}

fn on_service(verb: &str, id: &str) -> Value {
    json!({"Service": {"Verb": verb, "Node": "n", "Service": {"Service": "web", "ID": id, "ModifyIndex": 1}}})
}

fn on_check(verb: &str, id: &str) -> Value {
    json!({"Check": {"Verb": verb, "Check": {"Node": "n", "CheckID": id, "ServiceID": "wEb", "ModifyIndex": 1}}})
}

#[test]
fn an_id_in_another_case_means_the_stored_row() {
    let mut catalog = with_web();
    catalog.register(&json!({
        "Node": "n", "Address": "a", "Service": {"Service": "web"},
        "Check": {"Name": "port", "ServiceID": "web", "Status": "passing", "Definition": {"TCP": "a:1"}},
    }));
    assert_eq!(ids(&catalog), ["Web", "Port"]);
    assert!(catalog.store.checks().definition("n", "Port").is_some());
    catalog.ok("PUT", "/v1/txn", &json!([on_service("get", "WEB"), on_check("get", "PORT")]));
    catalog.ok("PUT", "/v1/session/create", &json!({"Node": "n", "NodeChecks": ["PORT"]}));
    catalog.ok("PUT", "/v1/catalog/deregister", &json!({"Node": "n", "CheckID": "port"}));
    assert_eq!(catalog.get("/v1/session/list"), json!([]));
    let steps = [
        on_service("delete", "web"),
        on_service("set", "WEB"),
        on_check("set", "c"),
        on_check("set", "C"),
    ];
    catalog.ok("PUT", "/v1/txn", &json!(steps));
    assert_eq!(ids(&catalog), ["WEB", "c"]);
    catalog.ok("PUT", "/v1/catalog/deregister", &json!({"Node": "n", "ServiceID": "web"}));
    assert!(ids(&catalog).is_empty());
}

#[test]
fn an_id_in_another_case_needs_the_right_to_the_stored_row() {
    let mut catalog = with_web();
    catalog.caller = caller(r#"service "db" { policy = "write" }"#);
    let body = json!({"Node": "n", "Address": "a", "Service": {"Service": "db", "ID": "WEB"}});
    assert_eq!(catalog.send("PUT", "/v1/catalog/register", &body).0, 403);
}

#[test]
fn stored_rows_that_differ_only_in_case_are_removed_one_by_one() {
    for (id, rest) in
        [("Web", &["web"][..]), ("web", &["Web", "Port"]), ("WEB", &["Web", "web", "Port"])]
    {
        let mut catalog = with_web();
        let service = Service { id: "web".into(), name: "web".into(), ..Service::default() };
        let twin = Operation::Service { verb: RowVerb::Set, node: "n".into(), service };
        catalog.store.apply(2, &Entry { at: 0, change: Change::Transaction(vec![twin]) });
        catalog.ok("PUT", "/v1/catalog/deregister", &json!({"Node": "n", "ServiceID": id}));
        assert_eq!(ids(&catalog), rest);
    }
}

#[test]
fn delete_cas_fails_for_a_catalog_row_that_is_gone() {
    let on_node = json!({"Node": {"Verb": "delete-cas", "Node": {"Node": "n", "ModifyIndex": 1}}});
    for step in [on_node, on_service("delete-cas", "web"), on_check("delete-cas", "Port")] {
        let mut catalog = with_web();
        let (_, twice) = catalog.send("PUT", "/v1/txn", &json!([step, step]));
        assert_eq!(twice["Errors"][0]["OpIndex"], 1);
        for (key, status) in [("a", 200), ("b", 409)] {
            let steps = json!([step, {"KV": {"Verb": "set", "Key": key}}]);
            assert_eq!(catalog.send("PUT", "/v1/txn", &steps).0, status);
        }
        assert_eq!(catalog.get("/v1/kv/?keys"), json!(["a"]));
    }
}

#[test]
fn an_update_does_not_bring_a_deleted_query_back() {
    let (mut catalog, query) =
        (Catalog::default(), json!({"Name": "q", "Service": {"Service": "db"}}));
    let path = format!("/v1/query/{}", catalog.prepare(&query));
    let statuses = ["PUT", "DELETE", "PUT"].map(|method| catalog.send(method, &path, &query).0);
    assert_eq!((statuses, catalog.get("/v1/query")), ([200, 200, 404], json!([])));
}

/// The outcomes are those of Consul 1.8.7.
#[test]
fn a_live_node_keeps_its_name_against_another_id() {
    let ids = [10, 11, 12].map(|it| Uuid::from_u128(it).to_string());
    let [own, new, used] = ids.each_ref().map(String::as_str);
    for (status, stored, id, is_refused) in [
        ("passing", own, new, true),
        ("warning", own, used, true),
        ("passing", "", used, true),
        ("critical", own, new, false),
        ("passing", "", new, false),
        ("passing", own, "", false),
        ("passing", own, &own.to_uppercase(), false),
    ] {
        let node = json!({"Node": "N", "ID": id, "Address": "b"});
        let steps = json!([{"Node": {"Verb": "set", "Node": node}}]);
        for (path, body, refusal) in [("/v1/catalog/register", node, 500), ("/v1/txn", steps, 409)]
        {
            let (mut catalog, check) =
                (Catalog::default(), json!({"Name": "serfHealth", "Status": status}));
            catalog.register(&json!({"Node": "other", "ID": used, "Address": "a"}));
            catalog.register(&json!({"Node": "n", "ID": stored, "Address": "a", "Check": check}));
            let found = (
                catalog.send("PUT", path, &body).0,
                &*catalog.store.nodes().get("n").unwrap().node.address,
            );
            assert_eq!(found, if is_refused { (refusal, "a") } else { (200, "b") }, "{body}");
        }
    }
}

#[test]
fn an_id_that_is_no_clean_path_reaches_its_service() {
    let mut local = Local::new("n", [0; 32], 0);
    let mut send = |method, path: &str, body: &Value| {
        let request =
            Request { method, target: &format!("/v1/agent/{path}"), body: body.to_string().into() };
        match parse(&request, &context(), None, &mut Uuid::nil) {
            Parsed::Local(call) => call(&mut local, Instant::ZERO).status,
            Parsed::Response(response) => response.status,
            _ => panic!("{path}"),
        }
    };
    for (id, escapes) in
        [("https://a/b?c", false), ("https://a/", true), ("/a/../b", true), ("a\n", true)]
    {
        let body = json!({"Name": "web", "ID": id, "Check": {"CheckID": id, "TTL": "1h"}});
        assert_eq!(send("PUT", "service/register", &body), 200);
        let id = target::encode(id.as_bytes(), escapes);
        for (method, path, status) in [
            ("PUT", "check/pass", 200),
            ("GET", "health/service/id", 200),
            ("PUT", "service/maintenance", 200),
            ("PUT", "check/deregister", 200),
            ("PUT", "service/deregister", 200),
            ("GET", "health/service/id", 404),
        ] {
            assert_eq!(
                send(method, &format!("{path}/{id}?enable=true"), &body),
                status,
                "{path}/{id}"
            );
        }
    }
    for path in ["service//register", "service/deregister//web", "check/pass/../fail/c"] {
        assert_eq!(send("PUT", path, &Value::Null), 301, "{path}");
    }
}

#[test]
fn a_transaction_gets_a_node_by_its_id_before_its_name() {
    let mut catalog = with_web();
    let on = |verb, name| json!({"Node": {"Verb": verb, "Node": {"Node": name, "ID": Uuid::max(), "Address": "a"}}});
    assert_eq!(catalog.send("PUT", "/v1/txn", &json!([on("get", "n")])).0, 409);
    catalog.ok("PUT", "/v1/txn", &json!([on("set", "m"), on("get", "m")]));
    assert_eq!(
        catalog.ok("PUT", "/v1/txn", &json!([on("get", "n")]))["Results"][0]["Node"]["Node"],
        "m"
    );
}
