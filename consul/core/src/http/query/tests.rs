//! Prepared queries through the HTTP API.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use crate::http::testing::Catalog;
use crate::store::Snapshot;

/// The nodes that a request to `/v1/query/…` finds, in their order.
fn nodes(catalog: &mut Catalog, target: &str) -> Vec<String> {
    let answer = catalog.get(&format!("/v1/query/{target}"));
    let name = |row: &Value| row["Node"]["Node"].as_str().unwrap().to_owned();
    answer["Nodes"].as_array().unwrap().iter().map(name).collect()
}

fn template(name: &str, service: &str) -> Value {
    json!({"Name": name, "Template": {"Type": "name_prefix_match"}, "Service": {"Service": service}})
}

#[test]
fn every_field_reads_back_also_from_a_snapshot() {
    let mut catalog = Catalog::default();
    let mut query = json!({
        "Name": "", "Session": "", "Token": "t", "DNS": {"TTL": "5s"},
        "Template": {"Type": "name_prefix_match", "Regexp": "^(.*)-x$", "RemoveEmptyTags": true},
        "Service": {
            "Service": "${match(1)}", "Failover": {"NearestN": 2, "Datacenters": ["dc2"]}, "OnlyPassing": true,
            "IgnoreCheckIDs": ["c"], "Near": "_agent", "Tags": ["a"], "NodeMeta": {"k": "v"},
            "ServiceMeta": {"l": ""}, "Connect": false,
        },
        "CreateIndex": 1, "ModifyIndex": 1,
    });
    let id = catalog.prepare(&query);
    query["ID"] = json!(id);
    catalog.store = Snapshot::decode(&Snapshot::of(&catalog.store).encode()).unwrap().store(1);
    assert_eq!(catalog.get("/v1/query"), json!([query]));
    assert_eq!(catalog.get("/v1/query/web-x/execute")["Service"], "web");
    // What was read can be written, and an update replaces everything.
    let path = format!("/v1/query/{id}");
    catalog.ok("PUT", &path, &query);
    catalog.ok("PUT", &path, &json!({"Name": "plain", "Service": {"Service": "web"}}));
    assert_eq!(catalog.get(&path)[0]["Template"]["Type"], "");
    assert_eq!(catalog.send("GET", "/v1/query/web-x/execute", &Value::Null).0, 404);
}

#[test]
fn a_template_fills_in_every_variable_in_every_field() {
    let mut catalog = Catalog::default();
    catalog.prepare(&json!({
        "Name": "geo-",
        "Template": {"Type": "name_prefix_match", "Regexp": r"^geo-(\w+?)-([^\-]+?)(-x)?$", "RemoveEmptyTags": true},
        "Service": {
            "Service": "${match(1)}", "Near": "${ match( 2 ) }", "Failover": {"Datacenters": ["${name.suffix}"]},
            "Tags": ["${name.full}", "${match(3)}", "${match(9)}", "${agent.segment}", "$${x}$", "!${name.prefix}"],
            "NodeMeta": {"k": "${match(0)}"}, "ServiceMeta": {"k": "a${match(2)}b"}, "IgnoreCheckIDs": ["${match(1)}"],
        },
    }));
    let expected = json!({
        "Service": "db", "Near": "eu", "Failover": {"NearestN": 0, "Datacenters": ["db-eu"]},
        "Tags": ["geo-db-eu", "${x}$", "!geo-"], "NodeMeta": {"k": "geo-db-eu"}, "ServiceMeta": {"k": "aeub"},
        "IgnoreCheckIDs": ["db"], "OnlyPassing": false, "Connect": false,
    });
    assert_eq!(catalog.get("/v1/query/geo-db-eu/explain")["Query"]["Service"], expected);
    assert_eq!(catalog.get("/v1/query/GEO-db-eu/execute")["Service"], "db");
}

#[test]
fn an_exact_name_wins_and_then_the_longest_template() {
    let mut catalog = Catalog::default();
    let catch_all = catalog.prepare(&template("", "all"));
    catalog.prepare(&template("a", "short"));
    let long = catalog.prepare(&template("Abc", "long"));
    catalog.prepare(&json!({"Name": "abcd", "Service": {"Service": "exact"}}));
    let service = |catalog: &mut Catalog, name: &str| {
        catalog.get(&format!("/v1/query/{name}/execute"))["Service"].clone()
    };
    for (name, found) in [("x", "all"), ("ab", "short"), ("ABCD", "exact"), ("abcde", "long")] {
        assert_eq!(service(&mut catalog, name), found, "{name}");
    }
    assert_eq!(catalog.send("GET", &format!("/v1/query/{long}/execute"), &Value::Null).0, 400);
    catalog.ok("DELETE", &format!("/v1/query/{long}"), &Value::Null);
    assert_eq!(service(&mut catalog, "abcde"), "short");
    assert_eq!(catalog.send("POST", "/v1/query", &template("", "second")).0, 500);
    catalog.ok("PUT", &format!("/v1/query/{catch_all}"), &template("", "changed"));
    assert_eq!(service(&mut catalog, "x"), "changed");
}

#[test]
fn what_cannot_take_effect_is_refused_by_name() {
    let mut catalog = Catalog::default();
    let prefix = json!({"Type": "name_prefix_match"});
    for (mut body, word) in [
        (json!({"Template": {"Type": "glob"}}), "Template.Type"),
        (json!({"Template": {"Regexp": "a"}}), "Template.Type"),
        (json!({"Template": {"Type": "name_prefix_match", "Regexp": "("}}), "Template.Regexp"),
        (json!({"Template": prefix, "Service": {"Tags": ["${name.typo}"]}}), "Service.Tags"),
        (json!({"Template": prefix, "Service": {"Near": "${name.full"}}), "Service.Near"),
        (json!({"Template": prefix, "Service": {"Near": "${name.full}".repeat(257)}}), "256"),
        (json!({"Service": {"Connect": true}}), "Connect"),
        (json!({"Service": {"Failover": {"NearestN": -1}}}), "NearestN"),
        (json!({"Service": {"Failover": {"Targets": [{"Peer": "p"}]}}}), "Targets"),
        (json!({"Service": {"OnlyPasing": true}}), "OnlyPasing"),
        (json!({"DNS": {"TTL": "-1s"}}), "TTL"),
        (json!({"ID": "mine"}), "ID"),
    ] {
        body["Service"]["Service"] = json!("web");
        let (status, text) = catalog.send("POST", "/v1/query", &body);
        assert!(status == 400 && text.as_str().unwrap().contains(word), "{body}: {text}");
    }
    // Newer clients send their further fields empty.
    let service =
        json!({"Service": "web", "Namespace": "", "Peer": "", "Failover": {"Targets": null}});
    catalog.prepare(&json!({"ID": "", "Name": "q", "Service": service}));
    for parameter in ["connect=true", "limit=-1", "source-ip=x", "filter=("] {
        let target = format!("/v1/query/q/execute?{parameter}");
        assert_eq!(catalog.send("GET", &target, &Value::Null).0, 400, "{parameter}");
    }
}

#[test]
fn ignored_checks_exclude_no_instance() {
    let mut catalog = Catalog::default();
    for (node, check, service) in
        [("a", "own", "web"), ("b", "serfHealth", ""), ("c", "other", "web")]
    {
        catalog.register(&json!({
            "Node": node, "Address": "10.0.0.1", "Service": {"Service": "web"},
            "Check": {"Name": check, "ServiceID": service, "Status": "critical"},
        }));
    }
    let service =
        json!({"Service": "web", "OnlyPassing": true, "IgnoreCheckIDs": ["own", "serfHealth"]});
    catalog.prepare(&json!({"Name": "q", "Service": service}));
    assert_eq!(nodes(&mut catalog, "q/execute?near=a"), ["a", "b"]);
}

#[test]
fn a_limit_cuts_after_shuffling_and_filtering() {
    let mut catalog = Catalog::default();
    for node in ["a", "b", "c"] {
        catalog.register(&json!({
            "Node": node, "Address": "10.0.0.1", "NodeMeta": {"k": node}, "Service": {"Service": "web", "Tags": [node]},
        }));
    }
    catalog.prepare(&json!({"Name": "q", "Service": {"Service": "web"}}));
    let firsts: BTreeSet<_> = (0..40).map(|_| nodes(&mut catalog, "q/execute?limit=1")).collect();
    assert_eq!(firsts.into_iter().collect::<Vec<_>>(), [["a"], ["b"], ["c"]]);
    for parameter in ["tag=b", "node-meta=k:b", "filter=Node.Node==b"] {
        assert_eq!(nodes(&mut catalog, &format!("q/execute?limit=1&{parameter}")), ["b"]);
    }
}

#[test]
fn near_sorts_by_distance_from_a_node_the_agent_or_an_address() {
    let mut catalog = Catalog::default();
    for (at, node) in ["agent", "b", "c", "unplaced"].into_iter().enumerate() {
        catalog.node(node, &format!("10.0.0.{at}"), "web");
    }
    for (node, x) in [("agent", 0.0), ("b", 0.01), ("c", 0.03)] {
        let coord = json!({"Vec": [x, 0, 0, 0, 0, 0, 0, 0]});
        catalog.ok("PUT", "/v1/coordinate/update", &json!({"Node": node, "Coord": coord}));
    }
    for near in ["_agent", "_ip", "C"] {
        catalog.prepare(&json!({"Name": near, "Service": {"Service": "web", "Near": near}}));
    }
    for _ in 0..8 {
        assert_eq!(nodes(&mut catalog, "_agent/execute"), ["agent", "b", "c", "unplaced"]);
        assert_eq!(nodes(&mut catalog, "c/execute"), ["c", "b", "agent", "unplaced"]);
        assert_eq!(nodes(&mut catalog, "_ip/execute?source-ip=10.0.0.1&limit=2"), ["b", "agent"]);
        assert_eq!(nodes(&mut catalog, "c/execute?near=unplaced&limit=1"), ["unplaced"]);
    }
}

#[test]
fn a_query_ends_with_its_session_however_the_id_was_written() {
    let mut catalog = Catalog::default();
    catalog.node("agent", "10.0.0.1", "web");
    let session = catalog.ok("PUT", "/v1/session/create", &json!({"NodeChecks": []}))["ID"].take();
    let session = session.as_str().unwrap();
    let query =
        |name, session| json!({"Name": name, "Session": session, "Service": {"Service": "web"}});
    catalog.prepare(&query("tied", session.to_uppercase()));
    let freed = catalog.prepare(&query("before", session.to_owned()));
    catalog.ok("PUT", &format!("/v1/query/{freed}"), &query("freed", String::new()));
    catalog.ok("PUT", &format!("/v1/session/destroy/{session}"), &Value::Null);
    for (name, status) in [("tied", 404), ("before", 404), ("freed", 200)] {
        assert_eq!(
            catalog.send("GET", &format!("/v1/query/{name}/execute"), &Value::Null).0,
            status
        );
    }
}
