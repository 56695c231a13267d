//! What a caller cannot read does not shape its answers, and what it cannot write does not change.

use serde_json::{Value, json};
use uwasa_core::rng::Rng;

use super::testing::Catalog;
use crate::acl::tests::caller;
use crate::acl::{Authorizer, DefaultPolicy};

const RULES: &str = r#"
    key_prefix "open/" { policy = "write" }
    node "open" { policy = "read" }
    session "open" { policy = "read" }
    service "web" { policy = "write" }
    query "open" { policy = "read" }"#;

fn registration(node: &str, (id, service): (&str, &str), check: &str, mark: &str) -> Value {
    json!({
        "Node": node, "Address": "10.0.0.1", "SkipNodeUpdate": true,
        "Service": {"ID": id, "Service": service, "Tags": [mark]},
        "Check": {"CheckID": check, "Name": check, "ServiceID": id, "ServiceName": "web", "Status": "passing", "Output": mark},
    })
}

/// The same visible rows for every seed, and hidden rows that depend on it.
fn catalog(seed: u8) -> Catalog {
    let (mut catalog, mut rng) = (Catalog::default(), Rng::from_seed([seed; 32]));
    catalog.register(&registration("open", ("web", "web"), "web", "v"));
    catalog.ok("PUT", "/v1/kv/open/a", &json!(1));
    catalog.ok("PUT", "/v1/session/create", &json!({"Node": "open", "Checks": []}));
    catalog.prepare(&json!({"Name": "open", "Service": {"Service": "web"}}));
    for turn in 0..=rng.below(6) {
        let (mark, node) = (format!("m{}", rng.below(3)), format!("n{}", rng.below(3)));
        catalog.register(&registration("open", (&mark, "db"), &mark, &mark));
        catalog.register(&registration(&node, ("db", "db"), "db", &mark));
        // The list of services has the tags of every instance, as in Consul.
        catalog.register(&registration(&node, ("web", "web"), "web", "v"));
        catalog.ok("PUT", &format!("/v1/kv/{mark}/{node}"), &json!(mark));
        catalog.ok("PUT", "/v1/session/create", &json!({"Node": node, "Checks": []}));
        catalog.prepare(&json!({"Name": format!("{mark}-{turn}"), "Service": {"Service": "db"}}));
    }
    catalog.caller = caller(&[RULES], DefaultPolicy::Deny);
    catalog
}

#[test]
fn two_stores_that_differ_only_in_hidden_rows_answer_alike() {
    let targets = "kv/?recurse kv/?keys kv/?keys&separator=/ kv/m1?keys kv/m1/n1 catalog/nodes catalog/services \
        catalog/service/web catalog/service/db catalog/node/open catalog/node/n1 catalog/node-services/open \
        catalog/nodes?filter=Node==n1 health/node/open health/state/any health/state/any?filter=Output==m1 \
        health/service/web health/service/db?tag=m1 health/checks/web health/checks/db coordinate/nodes session/list \
        session/node/n1 query query/open/execute query/open/execute?limit=1 internal/ui/nodes internal/ui/services \
        internal/ui/summary/services internal/ui/summary/nodes internal/ui/summary/keys internal/ui/summary/sessions \
        internal/ui/summary/overview internal/ui/summary/service?name=web internal/ui/summary/node?name=open";
    let answers = |seed| {
        let mut catalog = catalog(seed);
        let ask = |target| (target, catalog.send("GET", &format!("/v1/{target}"), &Value::Null));
        targets.split_whitespace().map(ask).collect::<Vec<_>>()
    };
    let first = answers(0);
    assert!(first.iter().filter(|(_, (status, _))| *status == 200).count() > 30, "{first:?}");
    for seed in 1..20 {
        for (one, other) in first.iter().zip(answers(seed)) {
            assert_eq!(*one, other, "seed {seed}");
        }
    }
}

/// A change that calls things by the names of other rows.
fn change(rng: &mut Rng) -> (&'static str, Value) {
    let mut pick = |among: &[&'static str]| among[rng.index(among.len())];
    let (node, id, check) = (
        pick(&["open", "OPEN"]),
        pick(&["web", "db", "DB", "new"]),
        pick(&["web", "db", "DB", "own", "new"]),
    );
    let (service, verb) = (pick(&["web", "web", "db", "DB"]), pick(&["set", "delete"]));
    let row = json!({"Node": node, "CheckID": check, "Name": "x", "ServiceID": pick(&[id, ""]), "ServiceName": "web"});
    match rng.below(7) {
        0 => ("catalog/register", registration(node, (id, service), check, "changed")),
        1 => (
            "catalog/register",
            json!({"Node": node, "Address": "10.0.0.1", "SkipNodeUpdate": true, "Check": row}),
        ),
        2 => ("catalog/deregister", json!({"Node": node, "ServiceID": id})),
        3 => ("catalog/deregister", json!({"Node": node, "CheckID": check})),
        4 => (
            "txn",
            json!([{"Service": {"Verb": verb, "Node": node, "Service": {"ID": id, "Service": service}}}]),
        ),
        5 => ("txn", json!([{"Check": {"Verb": verb, "Check": row}}])),
        _ => (
            "txn",
            json!([{"Node": {"Verb": verb, "Node": {"Node": node, "Address": "10.9.9.9"}}}]),
        ),
    }
}

#[test]
fn no_way_to_a_change_alters_a_row_that_the_token_may_not_write() {
    let (mut rng, mut catalog, mut accepted) = (Rng::from_seed([1; 32]), Catalog::default(), 0);
    catalog.register(&registration("open", ("db", "db"), "db", "v"));
    catalog.register(
        &json!({"Node": "open", "Address": "10.0.0.1", "Check": {"CheckID": "own", "Name": "own"}}),
    );
    let foreign = |catalog: &mut Catalog| {
        catalog.caller = Authorizer::default();
        let targets =
            ["catalog/nodes", "health/service/db", "health/node/open?filter=ServiceName!=web"];
        targets.map(|target| catalog.get(&format!("/v1/{target}")))
    };
    let before = foreign(&mut catalog);
    for _ in 0..1_000 {
        let (target, body) = change(&mut rng);
        catalog.caller = caller(&[RULES], DefaultPolicy::Deny);
        accepted += usize::from(catalog.send("PUT", &format!("/v1/{target}"), &body).0 == 200);
        assert_eq!(foreign(&mut catalog), before, "{target} {body}");
    }
    assert!(accepted > 100, "{accepted}");
}

#[test]
fn a_service_with_an_empty_id_gives_no_right_to_the_checks_of_its_node() {
    use crate::entry::{Change, Check, Registration, Service};

    let Catalog { store, caller, .. } = catalog(0);
    let service = store.services().get("open", "web").unwrap().service.clone();
    let check = store.checks().get("open", "web").unwrap().check.clone();
    let is_allowed = |id: &str| {
        let change = Change::Register(Registration {
            node: store.nodes().get("open").unwrap().node.clone(),
            skip_node_update: true,
            service: Some(Service { id: id.into(), ..service.clone() }),
            checks: vec![Check { id: "new".into(), service_id: id.into(), ..check.clone() }],
        });
        store.authorize(&(&change).into(), &caller).is_ok()
    };
    assert_eq!([is_allowed("web"), is_allowed("")], [true, false]);
}
