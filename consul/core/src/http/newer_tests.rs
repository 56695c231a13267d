//! Fields and endpoints of Consul's versions after 1.8.

use serde_json::json;

use super::testing::Catalog;
use crate::entry::{Change, Entry, Node, Registration};
use crate::store::restore::consul;
use crate::store::{Chunks, Snapshot};

#[test]
fn listeners_come_back_survive_a_snapshot_and_go_when_they_are_left_out() {
    let mut catalog = Catalog::default();
    let ports = json!([{"Name": "http", "Port": 80, "Default": true}, {"Name": "admin", "Port": 81, "Default": false}]);
    catalog.register(
        &json!({"Node": "N", "Address": "a", "Service": {"Service": "web", "Ports": ports}}),
    );
    let set = json!([{"Service": {"Verb": "set", "Node": "N", "Service": {"Service": "db", "SocketPath": "/db"}}}]);
    assert_eq!(catalog.ok("PUT", "/v1/txn", &set)["Results"][0]["Service"]["SocketPath"], "/db");
    let snapshot =
        Snapshot::decode(&Chunks::new(catalog.store.clone()).next().unwrap().encode()).unwrap();
    catalog.store = snapshot.store(9);
    let service = catalog.get("/v1/health/service/web")[0]["Service"].clone();
    assert_eq!((&service["Ports"], &service["Port"]), (&ports, &json!(80)));
    assert_eq!(catalog.get("/v1/catalog/service/db")[0]["ServiceSocketPath"], "/db");
    let usage = catalog.get("/v1/operator/usage")["Usage"]["dc1"].clone();
    assert_eq!((&usage["Nodes"], &usage["ServiceInstances"]), (&json!(1), &json!(2)));
    catalog
        .register(&json!({"Node": "N", "Address": "a", "Service": {"Service": "web", "Port": 80}}));
    assert!(catalog.get("/v1/health/service/web")[0]["Service"]["Ports"].is_null());
}

#[test]
fn mesh_fields_survive_transactions_filters_snapshots_and_consuls_backups() {
    let mut catalog = Catalog::default();
    let config = json!({"a_B": [1, 1.5, null, {"c": ""}]});
    let given = json!({"destination_service_name": "db", "config": config, "upstreams": [{"local_bind_port": 5.0}], "Mode": ""});
    let proxy = json!({"DestinationServiceName": "db", "Config": config, "Upstreams": [{"LocalBindPort": 5}], "MeshGateway": {}, "Expose": {}});
    catalog.register(&json!({"Node": "N", "Address": "a", "Service": {"Service": "p", "Kind": "connect-proxy", "Proxy": given}}));
    let set = |is_native| json!({"Service": {"Verb": "set", "Node": "N", "Service": {"Service": "db", "Connect": {"Native": is_native}}}});
    let written = catalog.ok("PUT", "/v1/txn", &json!([set(true)]));
    assert_eq!(written["Results"][0]["Service"]["Connect"], json!({"Native": true}));

    let (mut exported, mut chunks) = (Vec::new(), vec![Snapshot::of(&catalog.store)]);
    assert!(consul::write(&catalog.store, "dc1", &mut exported).unwrap().left_out.is_empty());
    consul::read(&exported[..], &mut |chunk| {
        chunks.push(chunk);
        true
    })
    .unwrap();
    for chunk in chunks {
        catalog.store = Snapshot::decode(&chunk.encode()).unwrap().store(9);
        let found = catalog.get("/v1/catalog/service/p")[0].clone();
        assert_eq!(
            (&found["ServiceKind"], &found["ServiceProxy"]),
            (&json!("connect-proxy"), &proxy)
        );
        for (filter, id) in [
            ("Kind==`connect-proxy`", "p"),
            ("Proxy.Upstreams.LocalBindPort==5", "p"),
            ("Connect.Native==true", "db"),
        ] {
            let node = catalog.get(&format!("/v1/catalog/node/N?filter={filter}"));
            assert_eq!(node["Services"].as_object().unwrap().keys().collect::<Vec<_>>(), [id]);
        }
    }
    let read = catalog.get("/v1/health/service/p")[0]["Service"].clone();
    catalog.register(&json!({"Node": "N", "Address": "a", "Service": read}));
    assert_eq!(catalog.get("/v1/health/service/p")[0]["Service"], read);
    catalog.ok("PUT", "/v1/txn", &json!([set(true), set(false)]));
    assert_eq!(
        catalog.get("/v1/catalog/service/db")[0]["ServiceConnect"],
        json!({}),
        "the last write wins"
    );
}

#[test]
fn get_or_empty_reports_an_absent_key_also_among_128_operations() {
    let mut catalog = Catalog::default();
    let step = |verb: &str| json!({"KV": {"Verb": verb, "Key": "k", "Value": "YQ=="}});
    let read = catalog.ok("PUT", "/v1/txn", &json!(vec![step("get-or-empty"); 128]));
    assert_eq!(
        (&read["Results"][127]["KV"]["Key"], &read["Results"][127]["KV"]["Value"]),
        (&json!("k"), &json!(null))
    );
    let written =
        catalog.ok("PUT", "/v1/txn", &json!(["get-or-empty", "set", "get-or-empty"].map(step)));
    assert_eq!(
        [0, 2].map(|at| &written["Results"][at]["KV"]["Value"]),
        [&json!(null), &json!("YQ==")]
    );
    assert_eq!(
        catalog.send("PUT", "/v1/txn", &json!(["delete", "get-or-empty", "get"].map(step))).0,
        409
    );
    assert_eq!(catalog.send("PUT", "/v1/txn", &json!(vec![step("get"); 129])).0, 413);
}

#[test]
fn skip_node_update_creates_a_node_but_an_older_entry_still_fails_in_a_replay() {
    let mut catalog = Catalog::default();
    let node = Node { name: "n".into(), ..Node::default() };
    let change =
        Change::Register(Registration { node, skip_node_update: true, ..Registration::default() });
    catalog.store.apply(1, &Entry { at: 0, change });
    assert_eq!(catalog.get("/v1/catalog/nodes"), json!([]));
    catalog.register(&json!({"Node": "n", "SkipNodeUpdate": true, "Service": {"Service": "web"}}));
    assert_eq!(catalog.get("/v1/catalog/service/web")[0]["Address"], "");
}

#[test]
fn a_check_that_was_read_can_be_written_back_with_its_interval() {
    let mut catalog = Catalog::default();
    catalog.register(&json!({"Node": "n", "Address": "a", "Check": {"CheckID": "c", "Definition": {"TCP": "a:1", "Interval": "5s"}}}));
    let check = catalog.get("/v1/health/node/n")[0].clone();
    assert_eq!(check["Interval"], "5s");
    assert_eq!(
        catalog.ok("PUT", "/v1/txn", &json!([{"Check": {"Verb": "set", "Check": check}}]))["Results"]
            [0]["Check"]["Definition"],
        check["Definition"]
    );
}
