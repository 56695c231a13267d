use std::sync::Arc;

use bytes::Bytes;
use serde_json::{Value, json};
use uuid::Uuid;
use uwasa_testkit::campaign;

use super::*;
use crate::acl::DefaultPolicy;
use crate::api::Operation;
use crate::entry::{Change, Coordinate, Entry};
use crate::filter::Filter;
use crate::filter::schema::{self, Kind};
use crate::http::testing::{Catalog, context};
use crate::http::{self, Parsed};
use crate::store::Snapshot;
use crate::store::delta::Subject;
use crate::store::delta::tests::caller;
use crate::store::history::Draw;

fn read(path: &str) -> Read {
    let request =
        http::Request { method: "GET", target: &format!("/v1/{path}"), body: Bytes::new() };
    let Parsed::Servers(request) = http::parse(&request, &context(), None, &mut Uuid::nil) else {
        panic!("{path}")
    };
    let Operation::Read(read) = request.operation else { panic!("{path}") };
    read
}

fn filtered(path: &str, filter: &str) -> Read {
    read(&format!(
        "{path}?filter={}",
        percent_encoding::utf8_percent_encode(filter, percent_encoding::NON_ALPHANUMERIC)
    ))
}

/// The shared body, which must be the one that is computed alone.
fn body(read: &Read, state: (&Store, &Memo), caller: &Authorizer) -> Bytes {
    let [_, plain] = [true, false].map(|translate| {
        let format = Format { translate, ..Format::new("dc1", false) };
        let reply = read.answer_shared(state, format, QueryMeta::LEADER, caller);
        assert_eq!(reply, read.answer_as(state.0, format, QueryMeta::LEADER, caller), "{read:?}");
        reply.result
    });
    if let Ok(Body::Json(body)) = plain { body } else { Bytes::new() }
}

fn callers() -> [Authorizer; 3] {
    let strict = caller(
        r#"node "n" { policy = "read" } node "o" { policy = "deny" } service "x" { policy = "read" }"#,
    );
    let mut lenient = Authorizer { audit: Some(Arc::default()), ..strict.clone() };
    lenient.identity.as_mut().unwrap().default = DefaultPolicy::Allow;
    [Authorizer::default(), strict, lenient]
}

#[test]
fn shared_answers_and_their_audit_equal_computed_ones_through_a_history() {
    let paths = "health/service/x health/service/x?passing health/service/x?near=m catalog/service/x health/checks/x \
        health/service/y?filter=Checks.Status==warning health/state/any catalog/services catalog/nodes?near=o session/list \
        coordinate/nodes internal/ui/nodes internal/ui/services";
    let reads: Vec<_> = paths.split(' ').map(read).collect();
    let (memo, mut draw, sharing, alone) = (Memo::default(), Draw(3), callers(), callers());
    let (mut store, mut view, mut backup) = (Store::default(), Store::default(), Store::default());
    let subject = Subject::Service("x".into());
    for index in 1..=campaign::size(500, 2_500) {
        let change = match draw.change(&store) {
            _ if index % 400 == 0 => Change::Restore(Snapshot::of(&backup).encode().into()),
            Change::Key { .. } => {
                let at = Coordinate {
                    vec: vec![draw.below(9) as f64; 8],
                    error: 1.0,
                    adjustment: 0.0,
                    height: 0.0,
                };
                Change::Coordinates(vec![(
                    ["n", "m", "o"][usize::try_from(index % 3).unwrap()].into(),
                    at,
                )])
            }
            change => change,
        };
        store.apply(index, &Entry { at: index, change });
        if index % 70 == 0 {
            backup = store.clone();
        }
        let mut delta = store.delta(&subject, Some(view.modify_index()), Authorizer::open());
        if delta.is_uncertain {
            (view, delta) = (Store::default(), store.delta(&subject, None, Authorizer::open()));
        }
        view.apply_delta(&delta.encode(), store.position(&subject)).unwrap();
        view.take_changed();
        let pruned = view.without_nodes(&["m".to_owned()].into()).unwrap_or_default();
        for state in [&store, &store, &view, &pruned, &backup] {
            let at = usize::try_from(draw.below(3)).unwrap();
            let format = Format::new("dc1", draw.below(8) == 0);
            for read in reads.iter().filter(|_| draw.below(3) == 0) {
                let shared =
                    read.answer_shared((state, &memo), format, QueryMeta::LEADER, &sharing[at]);
                assert_eq!(
                    shared,
                    read.answer_as(state, format, QueryMeta::LEADER, &alone[at]),
                    "{index}: {read:?}"
                );
            }
        }
    }
    let [shared, computed] = [sharing, alone].map(|[.., it]| it.audit.unwrap().findings());
    assert!(!shared.is_empty());
    assert_eq!(shared, computed);
}

#[test]
fn a_body_is_encoded_once_until_its_rows_change() {
    let (mut catalog, memo, [open, _, lenient]) = (Catalog::default(), Memo::default(), callers());
    for number in 0..70 {
        catalog.node(&format!("n{number}"), "10.0.0.1", "x");
        catalog.ok("PUT", &format!("/v1/kv/a/{number}"), &json!(1));
    }
    let reads = ["health/service/x", "kv/a?recurse"].map(read);
    let bodies = |it: &Catalog| reads.each_ref().map(|read| body(read, (&it.store, &memo), &open));
    let quick = |it: &Catalog| {
        reads.each_ref().map(|read| {
            read.is_quick(&it.store)
                || read.is_ready((&it.store, &memo), Format::new("dc1", false), &open)
        })
    };
    assert_eq!(quick(&catalog), [false; 2]);
    let first = bodies(&catalog);
    catalog.node("n0", "10.0.0.1", "other");
    catalog.ok("PUT", "/v1/kv/b", &json!(1));
    assert_eq!(quick(&catalog), [true; 2]);
    assert!(read("health/service/other").is_quick(&catalog.store));
    assert!(bodies(&catalog).iter().zip(&first).all(|(now, then)| now.as_ptr() == then.as_ptr()));
    let same_rows = body(&read("health/service/x?passing"), (&catalog.store, &memo), &lenient);
    assert_eq!(same_rows.as_ptr(), first[0].as_ptr());
    catalog.node("o", "10.0.0.1", "x");
    catalog.ok("DELETE", "/v1/kv/a/7", &Value::Null);
    assert!(bodies(&catalog).iter().zip(&first).all(|(now, then)| now != then));
    // One hidden row among many is removed from its table.
    assert_eq!(body(&reads[0], (&catalog.store, &memo), &lenient), first[0]);
}

/// Conditions on every field of a kind, with the values that `sample` has there.
fn conditions(kind: &Kind, path: &str, sample: &Value, out: &mut Vec<String>) {
    let selector = path.trim_start_matches('.');
    let tests = [
        "is empty",
        "contains wan",
        "contains ``",
        "matches `^$`",
        "== ``",
        "== 0",
        "== false",
        &format!("== {sample}"),
    ];
    out.extend(tests.map(|test| format!("{selector} {test}")));
    match kind {
        Kind::Object(fields) => fields.iter().for_each(|(name, kind)| {
            conditions(kind, &format!("{path}.{name}"), &sample[name], out)
        }),
        Kind::Map(kind) => conditions(kind, &format!("{path}.wan"), &sample["wan"], out),
        Kind::List(kind) => conditions(kind, path, &sample[0], out),
        Kind::Text | Kind::Number | Kind::Bool => {}
    }
}

#[test]
fn every_field_is_filtered_as_its_json_would_be() {
    let (mut catalog, memo) = (Catalog::default(), Memo::default());
    catalog.register(&json!({
        "Node": "A", "ID": Uuid::max(), "Address": "10.0.0.1", "TaggedAddresses": {"wan": "10.1.0.1"}, "NodeMeta": {"wan": "<n>"},
        "Service": {
            "ID": "x1", "Service": "x", "Tags": ["wan"], "Meta": {"wan": "s"}, "Address": "10.0.0.9", "Port": 80,
            "TaggedAddresses": {"wan": {"Address": "10.1.0.9", "Port": 81}}, "Weights": {"Passing": 5, "Warning": 6},
            "EnableTagOverride": true, "Kind": "connect-proxy", "Proxy": {"DestinationServiceName": "db"},
        },
        "Check": {
            "CheckID": "c", "Name": "name", "ServiceID": "x1", "Notes": "notes", "Output": "output", "Type": "tcp",
            "Definition": {"TCP": "a:1", "Interval": "5s", "Timeout": "2s"},
        },
    }));
    let ports = json!({"Service": "x", "Ports": [{"Name": "wan", "Port": 1, "Default": true}]});
    let socket = json!({"Service": "x", "SocketPath": "/wan", "Connect": {"Native": true}});
    catalog
        .register(&json!({"Node": "b", "Address": "b", "Service": ports, "Check": {"Name": "n"}}));
    catalog.register(&json!({"Node": "c", "Address": "c", "Service": socket}));
    for (path, kind) in
        [("health/service/x", &schema::HEALTH), ("catalog/service/x", &schema::INSTANCE)]
    {
        let (rows, mut texts) = (catalog.get(&format!("/v1/{path}")), Vec::new());
        conditions(kind, "", &rows[0], &mut texts);
        let filters: Vec<_> =
            texts.iter().filter_map(|text| Some((text, Filter::parse(text, kind).ok()?))).collect();
        assert!(filters.len() > 200);
        for (text, filter) in filters {
            let found = body(&filtered(path, text), (&catalog.store, &memo), Authorizer::open());
            let expected: Value =
                rows.as_array().unwrap().iter().filter(|row| filter.passes(row)).cloned().collect();
            assert_eq!(serde_json::from_slice::<Value>(&found).unwrap(), expected, "{text}");
        }
    }
}

#[test]
fn the_budget_of_a_filter_grows_with_the_rows() {
    let (mut catalog, memo) = (Catalog::default(), Memo::default());
    for node in ["a", "b"] {
        catalog.register(&json!({"Node": node, "Address": "a", "Check": {"Name": "c", "Notes": "a".repeat(160_000)}}));
    }
    // A condition takes 20,000 steps: 839 fit without the rows' own steps, and 1,094 with them.
    for (count, fits) in [(1_050, true), (1_150, false)] {
        let read = filtered("health/state/any", &vec!["a in Notes"; count].join(" and "));
        assert_eq!(body(&read, (&catalog.store, &memo), Authorizer::open()).is_empty(), !fits);
    }
}
