//! Requests against a store, without a socket: fields and parameters take effect or are refused by name, and answers are bounded.

use serde_json::{Value, json};

use super::*;
use crate::store::{Snapshot, Store, Topic};

/// A leader with a node `X`.
struct Api(Store);

fn context() -> RequestContext {
    RequestContext {
        datacenter: "dc1".into(),
        node: "X".into(),
        pretty: false,
        value_bytes_max: 1 << 20,
        txn_bytes_max: 2 << 20,
        session_ttl_min: 1,
        remote_scripts: false,
        output_max: 100,
    }
}

impl Api {
    fn new() -> Self {
        let mut api = Self(Store::default());
        api.register(json!({}));
        api
    }

    /// The status, and the body as JSON or else as a text. A `body` that is a text is sent as it is.
    fn send(&mut self, method: &str, target: &str, body: &Value) -> (u16, Value) {
        let body = body.as_str().map_or_else(|| body.to_string(), str::to_owned).into();
        let request = Request { method, target: &format!("/v1/{target}"), body };
        let id = Uuid::from_u128(u128::from(self.0.index()) + 1);
        let response = testing::answer(&mut self.0, &request, &context(), &mut || id);
        let text = String::from_utf8_lossy(&response.body);
        (response.status, serde_json::from_str(&text).unwrap_or_else(|_| json!(text)))
    }

    #[track_caller]
    fn ok(&mut self, method: &str, target: &str, body: &Value) -> Value {
        let (status, value) = self.send(method, target, body);
        assert_eq!(status, 200, "{target}: {value}");
        value
    }

    #[track_caller]
    fn get(&mut self, target: &str) -> Value {
        self.ok("GET", target, &json!(""))
    }

    #[track_caller]
    fn register(&mut self, fields: Value) {
        self.ok("PUT", "catalog/register", &on_node(fields));
    }

    /// The request is refused with this status, names `word`, and changes nothing.
    #[track_caller]
    fn refuses(&mut self, method: &str, target: &str, body: &Value, status: u16, word: &str) {
        let before = self.0.topic_index(&Topic::All);
        let (got, text) = self.send(method, target, body);
        assert!(got == status && text.to_string().contains(word), "{target}: {got} {text:.300}");
        assert_eq!(self.0.topic_index(&Topic::All), before, "{target}");
    }
}

fn on_node(mut fields: Value) -> Value {
    (fields["Node"], fields["Address"]) = (json!("X"), json!("10.0.0.1"));
    fields
}

fn kv(verb: &str, key: &str, session: &str) -> Value {
    json!({"KV": {"Verb": verb, "Key": key, "Session": session}})
}

#[test]
fn another_namespace_partition_or_peer_never_acts_on_our_data() {
    let (mut api, none) = (Api::new(), json!(""));
    api.ok("PUT", "kv/k?ns=&partition=default&peer=", &json!("v"));
    for (query, name) in
        [("ns=a", "ns"), ("ns=&ns=a", "ns"), ("partition=a", "partition"), ("peer=a", "peer")]
    {
        api.refuses("DELETE", &format!("kv/k?{query}"), &none, 400, name);
        api.refuses("GET", &format!("health/service/web?{query}"), &none, 400, name);
        api.refuses("PUT", &format!("agent/service/deregister/web?{query}"), &none, 400, name);
    }
    let delete = json!([{"KV": {"Verb": "delete", "Key": "k", "Namespace": "a"}}]);
    api.refuses("PUT", "txn", &delete, 400, "Namespace");
    api.refuses(
        "PUT",
        "catalog/deregister",
        &json!({"Node": "X", "Namespace": "a"}),
        400,
        "Namespace",
    );
    api.refuses("PUT", "session/create", &json!({"Partition": "a"}), 400, "Partition");
    api.refuses("DELETE", "operator/raft/peer?id=1&dc=dc2", &none, 500, "No path");
    let header = |value| foreign_tenancy(|name| (name == "X-Consul-Namespace").then_some(value));
    assert_eq!((header("a").map(|error| error.status), header("default")), (Some(400), None));
}

#[test]
fn max_stale_allows_a_stale_read_up_to_its_limit() {
    let mut api = Api::new();
    let at_most = |seconds| api::Placement::Replica(Some(std::time::Duration::from_secs(seconds)));
    for (query, placement) in [
        ("max_stale=5s", at_most(5)),
        ("stale&max_stale=1m", at_most(60)),
        ("stale&max_stale=0s", api::Placement::Replica(None)),
        ("max_stale=", api::Placement::Leader),
    ] {
        let request =
            Request { method: "GET", target: &format!("/v1/kv/k?{query}"), body: Bytes::new() };
        let parsed = parse(&request, &context(), None, &mut Uuid::nil);
        let Parsed::Servers(request) = parsed else { panic!("{query}") };
        assert_eq!(request.placement(), placement);
    }
    api.refuses("GET", "kv/k?max_stale=5s&consistent", &json!(""), 400, "conflicting");
}

#[test]
fn the_definition_of_a_check_reads_back_until_it_is_replaced() {
    let mut api = Api::new();
    let definition = json!({
        "Interval": "1m30s", "Timeout": "1s", "DeregisterCriticalServiceAfter": "1h0m0s", "OutputMaxSize": 5,
        "HTTP": "h", "Header": {"a": ["b"]}, "Method": "POST", "Body": "b", "TLSSkipVerify": true, "TLSServerName": "n",
        "DisableRedirects": true, "TCP": "t", "TCPUseTLS": true, "UDP": "u", "H2PING": "p", "H2PingUseTLS": true,
        "OSService": "o", "ScriptArgs": ["s"], "DockerContainerID": "d", "Shell": "sh", "GRPC": "g", "GRPCUseTLS": true,
        "AliasNode": "n", "AliasService": "s", "TTL": 5,
    });
    let check = |definition: &Value| json!({"Check": {"CheckID": "c", "Type": "own", "Definition": definition}});
    api.register(check(&definition));
    api.0 = Snapshot::decode(&Snapshot::of(&api.0).encode()).unwrap().store(api.0.index());
    let first = api.get("health/node/x")[0].clone();
    assert_eq!(first["Definition"], definition);
    api.register(check(&definition));
    assert_eq!(api.get("health/state/any")[0], first);
    api.register(check(
        &json!({"TCP": "t", "IntervalDuration": 90_000_000_000_u64, "Timeout": "0s"}),
    ));
    let second = api.get("health/node/x")[0].clone();
    assert_eq!(second["Definition"], json!({"TCP": "t", "Interval": "1m30s"}));
    assert_eq!(second["ModifyIndex"], api.0.topic_index(&Topic::Checks));
    assert_ne!(second["ModifyIndex"], first["ModifyIndex"]);
    api.register(check(&Value::Null));
    assert_eq!(api.get("health/node/x")[0]["Definition"], json!({}));
    api.register(json!({"Check": {"CheckID": "c", "Definition": {"HTTP": "h", "Interval": "1s"}}}));
    assert_eq!(api.get("health/node/x")[0]["Type"], "http");
    api.ok("PUT", "catalog/deregister", &json!({"Node": "x"}));
    assert_eq!(api.0.checks().definition("x", "c"), None);
}

#[test]
fn transactions_write_and_read_definitions() {
    let mut api = Api::new();
    let check = |verb: &str, tcp: &str| json!({"Check": {"Verb": verb, "Check": {"Node": "X", "CheckID": "c", "Definition": {"TCP": tcp}}}});
    for (steps, expected) in [
        (json!([check("set", "a")]), vec!["a"]),
        (json!([check("get", "")]), vec!["a"]),
        (json!([check("get", ""), check("set", "b"), check("get", "")]), vec!["a", "b", "b"]),
    ] {
        let results = api.ok("PUT", "txn", &steps)["Results"].clone();
        let checks: Vec<_> = results.as_array().unwrap().iter().map(|row| &row["Check"]).collect();
        assert_eq!(
            checks.iter().map(|check| &check["Definition"]["TCP"]).collect::<Vec<_>>(),
            expected
        );
        assert_eq!(checks[0]["Node"], "X");
    }
    assert_eq!(api.get("health/node/X")[0]["Definition"], json!({"TCP": "b"}));
}

#[test]
fn unsupported_fields_of_a_registration_are_taken_empty_and_refused_set() {
    let mut api = Api::new();
    api.register(json!({
        "Partition": "", "Locality": null, "Token": "t", "Check": {},
        "Service": {
            "Service": "web", "Kind": "", "Proxy": {"MeshGateway": {}, "Upstreams": []}, "Connect": {"Native": false},
            "Weights": {"Passing": 0, "Warning": 0}, "SocketPath": "", "Ports": null, "Namespace": "default",
        },
        "Checks": [{"CheckID": "c", "Node": "x", "ExposedPort": 0, "Interval": "", "PeerName": ""}],
    }));
    let found = api.get("health/service/web");
    assert_eq!(found[0]["Service"]["Weights"], json!({"Passing": 1, "Warning": 1}));
    assert_eq!(found[0]["Checks"].as_array().unwrap().len(), 1);
    for (object, name, value) in [
        ("Service", "connect", json!({"SidecarService": {}})),
        ("Service", "Proxy", json!({"Upstreams": [{"LocalBindPort": "80"}]})),
        ("Service", "Locality", json!({"Region": "r"})),
        ("Service", "Weights", json!({"Passing": 70_000})),
        ("Check", "ExposedPort", json!(1)),
        ("Check", "Node", json!("other")),
        ("Check", "CheckID", json!("")),
    ] {
        let mut body =
            json!({"Service": {"Service": "s"}, "Check": {"CheckID": "c", "Notes": "n"}});
        body[object][name] = value;
        api.refuses("PUT", "catalog/register", &on_node(body), 400, name);
    }
    api.ok("PUT", "catalog/deregister", &json!({"Node": "X", "ServiceID": "web", "CheckID": "c"}));
    assert_eq!(api.get("catalog/service/web"), json!([]));
}

#[test]
fn operations_that_would_be_lost_or_hit_other_rows_are_refused() {
    let mut api = Api::new();
    let id = "40e4a748-2192-161a-0510-9bf59fe950b5";
    api.register(json!({"ID": id, "Check": {"CheckID": "of-the-node"}}));
    let node = |verb: &str, node: Value| json!({"Node": {"Verb": verb, "Node": node}});
    let value = "A".repeat(1_500_000);
    for (step, status, word) in [
        (json!({"Session": {"Verb": "delete"}}), 400, "Session"),
        (json!({"KV": {"Verb": "set", "Key": "k"}, "Node": {"Verb": "get"}}), 400, "both"),
        (json!({"KV": {"Verb": "set", "Key": "k", "Value": value}}), 413, "kv_max_value_size"),
        (json!({"Service": {"Verb": "delete", "Node": "X", "Service": {}}}), 409, "service name"),
        (json!({"Check": {"Verb": "set", "Check": {"Node": "X"}}}), 409, "CheckID"),
        (node("delete", json!({"ID": id})), 409, "Must provide node"),
        (node("set", json!({"Node": "n", "ID": "zz", "Address": "a"})), 409, "Bad node ID"),
        (node("delete", json!({"Node": "X", "Datacenter": "dc2"})), 409, "dc2"),
    ] {
        api.refuses("PUT", "txn", &json!([step]), status, word);
    }
    for other in ["check-not-exists", "delete"] {
        let steps = json!([node("get", json!({"ID": id})), kv(other, "k", "")]);
        assert_eq!(api.ok("PUT", "txn", &steps)["Results"][0]["Node"]["Node"], "X");
    }
}

#[test]
fn a_session_id_that_is_no_uuid_is_unknown() {
    let (mut api, none, ones) = (Api::new(), json!(""), "1".repeat(36));
    api.ok("PUT", "kv/k", &none);
    for id in ["foo", &ones] {
        assert_eq!(api.ok("PUT", &format!("kv/k?release={id}"), &none), false);
        api.refuses("PUT", &format!("kv/k?acquire={id}"), &none, 500, "invalid session");
        assert_eq!(api.get(&format!("session/info/{id}")), json!([]));
        let steps = json!(["lock", "unlock", "check-session"].map(|verb| kv(verb, "k", id)));
        let (_, failed) = api.send("PUT", "txn", &steps);
        let what: Vec<_> =
            failed["Errors"].as_array().unwrap().iter().map(|error| &error["What"]).collect();
        assert_eq!(
            what,
            [
                &format!("invalid session \"{id}\""),
                "failed to unlock key \"k\", lock isn't held, or is held by another session",
                &format!("failed session check for key \"k\", current session \"\" != \"{id}\""),
            ]
        );
    }
    api.refuses("PUT", &format!("session/renew/{ones}"), &none, 404, &ones);
    assert_eq!(api.ok("PUT", &format!("session/destroy/{ones}"), &none), true);
    api.ok("PUT", "txn", &json!([kv("check-session", "k", "")]));
}

#[test]
fn the_result_of_a_transaction_is_bounded_whether_it_writes_or_not() {
    let mut api = Api::new();
    for key in ["big/1", "big/2", "big/3"] {
        api.ok("PUT", &format!("kv/{key}"), &json!("v".repeat(1 << 20)));
    }
    api.ok("PUT", "kv/small", &json!("v"));
    for last in ["get", "set"] {
        let steps = |prefix| {
            json!([vec![kv("get-tree", prefix, ""); 63], vec![kv(last, "small", "")]].concat())
        };
        api.refuses("PUT", "txn", &steps("big/"), 413, "result too large");
        assert_eq!(api.ok("PUT", "txn", &steps("small"))["Results"].as_array().unwrap().len(), 64);
    }
}

#[test]
fn an_answer_that_would_repeat_too_much_is_refused() {
    let mut api = Api::new();
    let large = "v".repeat(1 << 20);
    let checks: Vec<_> =
        (0..200).map(|id| json!({"Name": id.to_string(), "ServiceID": "db"})).collect();
    api.register(json!({"Service": {"Service": "db", "Tags": [large]}, "Checks": checks}));
    for id in 0..200 {
        api.register(json!({"Service": {"Service": "web", "ID": id.to_string()}}));
    }
    api.register(json!({"Check": {"Name": "loud", "Output": large}}));
    for target in
        ["health/service/web", "health/service/db", "health/checks/db", "health/state/any"]
    {
        api.refuses("GET", target, &json!(""), 413, "Response too large");
    }
    assert_eq!(api.get("catalog/service/web").as_array().unwrap().len(), 200);
    api.register(json!({"NodeMeta": {"a": large}}));
    api.refuses("GET", "catalog/service/web", &json!(""), 413, "Response too large");
}

#[test]
fn a_deeply_nested_body_is_refused() {
    let (mut api, deep) = (Api::new(), json!("[".repeat(1_000_000)));
    for target in ["txn", "session/create", "catalog/register", "coordinate/update"] {
        api.refuses("PUT", target, &deep, 400, "127 levels");
    }
}

#[test]
fn the_list_of_services_takes_filter_and_node_meta() {
    let mut api = Api::new();
    for (name, tag) in [("web", "a"), ("db", "b")] {
        api.register(
            json!({"NodeMeta": {"rack": "1"}, "Service": {"Service": name, "Tags": [tag]}}),
        );
    }
    assert_eq!(api.get("catalog/services?filter=a+in+ServiceTags"), json!({"web": ["a"]}));
    assert_eq!(api.get("catalog/services?node-meta=rack:1"), json!({"db": ["b"], "web": ["a"]}));
    assert_eq!(api.get("catalog/services?node-meta=rack:2"), json!({}));
}

#[test]
fn the_checks_of_an_instance_and_its_node_come_in_the_order_of_their_ids() {
    let mut api = Api::new();
    api.register(json!({"Service": {"Service": "db"}, "Check": {"Name": "bb", "ServiceID": "db"}}));
    let check = |(name, service)| json!({"Name": name, "ServiceID": service, "Status": "passing"});
    let checks = [("a", "web"), ("b", ""), ("c", "web"), ("d", "")].map(check);
    api.register(json!({"Service": {"Service": "web"}, "Checks": checks}));
    let found = api.get("health/service/web?passing");
    let ids: Vec<_> =
        found[0]["Checks"].as_array().unwrap().iter().map(|check| &check["Name"]).collect();
    assert_eq!(ids, ["a", "b", "c", "d"]);
    assert_eq!(api.get("health/service/db?passing"), json!([]));
    api.register(json!({"Check": {"Name": "d", "Status": "warning"}}));
    assert_eq!(api.get("health/service/web?passing"), json!([]));
}

#[test]
fn a_list_of_keys_skips_folders_and_nothing_else() {
    let mut api = Api::new();
    for key in ["p/", "p/a", "p/a/", "p/a/1", "p/a/2/x", "p/a0", "p/b/1", "q"] {
        api.ok("PUT", &format!("kv/{key}"), &json!(""));
    }
    assert_eq!(api.get("kv/p/?keys&separator=/"), json!(["p/", "p/a", "p/a/", "p/a0", "p/b/"]));
    assert_eq!(api.get("kv/p/a/?keys"), json!(["p/a/", "p/a/1", "p/a/2/x"]));
}

#[test]
fn coordinates_are_checked_and_an_overflowing_one_is_far_away() {
    let mut api = Api::new();
    let update =
        |node: &str, x: Value| json!({"Node": node, "Coord": {"Vec": [x, 0, 0, 0, 0, 0, 0, 0]}});
    for (node, x) in [("X", 0.0), ("far", 1e300), ("near", 0.1)] {
        api.ok("PUT", "catalog/register", &json!({"Node": node, "Address": "a"}));
        api.ok("PUT", "coordinate/update", &update(node, json!(x)));
    }
    let nodes = api.get("catalog/nodes?near=_agent");
    assert_eq!([0, 1, 2].map(|at| &nodes[at]["Node"]), ["X", "near", "far"]);
    assert_eq!(api.get("coordinate/nodes?segment=a"), json!([]));
    api.refuses("PUT", "coordinate/update", &update("X", json!("1")), 400, "Vec");
    api.refuses("PUT", "coordinate/update", &json!({"Segment": "a"}), 400, "Segment");
}
