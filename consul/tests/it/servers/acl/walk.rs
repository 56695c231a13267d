//! Without a token under `deny`, nothing shows and nothing changes.

use nix::sys::signal::Signal;
use serde_json::{Value, json};
use uwasa_consul_core::http::routes;
use uwasa_testkit::wait::wait_for;

use super::super::datacenters::dig;
use super::super::logs;
use super::{NONE, ROOT, cluster, ok};
use crate::support::agent::{Agent, call};

/// Every planted name has this in it. Requests name rows by other ids, or by the name itself, which a refusal may repeat.
const PLANTED: &str = "planted";

/// Returns the ids of its rows.
fn plant(agent: &Agent) -> Vec<String> {
    let service = json!({"ID": "s", "Name": "planted", "Tags": ["planted-tag"], "Check": {"CheckID": "c", "TTL": "1h"}});
    ok(&agent.put("/v1/agent/service/register", &service));
    ok(&agent.put("/v1/catalog/register", &json!({"Node": "planted", "Address": "10.0.0.1"})));
    agent.write("/v1/kv/planted/key", "planted-value");
    agent.write("/v1/event/fire/planted", "planted-payload");
    agent.synced();
    let created = [
        agent.put(
            "/v1/session/create",
            &json!({"Name": "planted-session", "Node": "planted", "Checks": []}),
        ),
        agent.send(
            "POST",
            "/v1/query",
            &json!({"Name": "planted-query", "Service": {"Service": "planted"}}),
        ),
        agent.put("/v1/acl/policy", &json!({"Name": "planted-policy"})),
        agent.put("/v1/acl/role", &json!({"Name": "planted-role"})),
    ];
    let token = ok(&agent.put("/v1/acl/token", &json!({"Description": "planted-token"})));
    let ids = created
        .iter()
        .map(|response| ok(response)["ID"].clone())
        .chain([token["AccessorID"].clone()]);
    ids.map(|id| id.as_str().unwrap().to_owned()).collect()
}

/// Bodies that the endpoints of this path accept.
fn bodies(path: &str) -> Vec<Value> {
    let is = |part| path.contains(part);
    let service = json!({"ID": "s", "Service": "x"});
    vec![match () {
        () if is("txn") => {
            let get = json!([{"KV": {"Verb": "get-tree", "Key": ""}}]);
            return vec![
                get,
                json!([{"KV": {"Verb": "delete-tree", "Key": ""}}]),
                json!([{"Service": {"Verb": "set", "Node": "cli-1", "Service": service}}]),
            ];
        }
        () if is("catalog/register") => {
            json!({"Node": "cli-1", "Address": "10.0.0.9", "Service": service})
        }
        () if is("catalog/deregister") => json!({"Node": "cli-1", "ServiceID": "s"}),
        () if is("coordinate") => {
            json!({"Node": "cli-1", "Coord": {"Vec": [0, 0, 0, 0, 0, 0, 0, 0], "Error": 1}})
        }
        () if is("check/register") => json!({"Name": "x", "TTL": "1h"}),
        () if is("check/update") => json!({"Status": "passing"}),
        () if is("query") => json!({"Name": "x", "Service": {"Service": "x"}}),
        () if is("keyring") => json!({"Key": "pUqJrVyVRj5jsiYEkM/tFQYfWyJIv4s3XkvDwy7Cu5s="}),
        () if is("agent/token") => json!({"Token": ROOT}),
        () if is("acl/token") || is("acl/bootstrap") => json!({}),
        () => json!({"Name": "x"}),
    }]
}

/// Tries every route for which `wanted` holds, and returns how many requests ACLs have refused.
fn walk(agent: &Agent, ids: &[String], wanted: impl Fn(&str) -> bool) -> usize {
    let mut refused = 0;
    for (path, methods) in routes().filter(|(path, _)| wanted(path)) {
        let names = ["", "s", "c", "cli-1", "any", "default", PLANTED]
            .into_iter()
            .chain(ids.iter().map(String::as_str));
        let names = names.take(if path.ends_with('/') { usize::MAX } else { 1 });
        let suffixes: &[&str] =
            if path == "/v1/query/" { &["", "/execute", "/explain"] } else { &[""] };
        for name in
            names.flat_map(|name| suffixes.iter().map(move |suffix| format!("{name}{suffix}")))
        {
            let target = format!("{path}{name}?recurse&enable=true&id={}", ids[0]);
            for (method, body) in methods
                .split(',')
                .flat_map(|it| bodies(path).into_iter().map(move |body| (it, body)))
            {
                let response =
                    agent.send_as("", method, &target, if method == "GET" { &NONE } else { &body });
                // A caller that knows the ID of a query may run it, and is told which service it looks for.
                let echo = if name.ends_with("/execute") { r#""Service":"planted""# } else { "" };
                let text = response.text().replace(echo, "");
                let shows = if name.starts_with(PLANTED) {
                    text.contains("planted-") || text.contains("planted/")
                } else {
                    text.contains(PLANTED)
                };
                assert!(
                    !shows && !text.contains(ROOT),
                    "{method} {target} at {}: {text}",
                    agent.name()
                );
                refused += usize::from(response.status == 403);
            }
        }
    }
    refused
}

#[test]
fn no_route_and_no_call_shows_or_changes_anything_without_a_token() {
    // The last client has ACLs off, so it passes every call to the server unjudged.
    let mut cluster = cluster(1, 2, |config| {
        config["encrypt"] = json!("3lg9DxVfKNzI8O+IQ5Ek+Q==");
        if config["node_name"] == "cli-2" {
            config["acl"] = json!({"tokens": {"agent": ROOT}});
        }
    });
    let ids = plant(&cluster.agents[1]);
    let [server, client, open] = &cluster.agents[..] else { unreachable!() };
    logs(open, &["WARN", "the servers have ACLs on"]);
    for agent in &cluster.agents {
        wait_for("the event arrives", || agent.get("/v1/event/list")[0].is_object());
    }
    let state = || {
        let targets = "kv/?recurse catalog/nodes catalog/services health/state/any session/list query acl/tokens acl/policies \
            acl/roles operator/keyring agent/services agent/checks event/list status/peers";
        let of = |agent: &Agent| {
            targets.split_whitespace().map(|it| agent.get(&format!("/v1/{it}"))).collect::<Vec<_>>()
        };
        [of(server), of(client)]
    };
    let before = state();
    assert!(json!(before).to_string().matches(PLANTED).count() > 20);
    for agent in [server, client] {
        assert!(walk(agent, &ids, |_| true) > 100);
    }
    assert!(
        walk(open, &ids, |path| !path.starts_with("/v1/agent/") && path != "/v1/event/list") > 40
    );
    for agent in [server, client, open] {
        for name in ["planted.service.consul", "planted.node.consul", "planted-query.query.consul"]
        {
            assert_eq!(dig(agent, name, 1), "NXDOMAIN", "{name}");
        }
    }
    let backup = server.send("GET", "/v1/snapshot", &NONE).body;
    assert_eq!(call(open.ip, ("PUT", "/v1/snapshot"), &[], Some(&backup)).unwrap().status, 403);
    // Its own endpoints are open, but the server judges what anti-entropy sends.
    ok(&open.send_as("", "PUT", "/v1/agent/service/register", &json!({"Name": "intruder"})));
    logs(open, &["intruder", "Permission denied"]);
    assert_eq!(state(), before);
    cluster.agents[2].stop(Signal::SIGKILL);
}

#[test]
fn a_client_takes_the_default_policy_from_its_servers() {
    let cluster = cluster(1, 1, |config| {
        if config["server"] != true {
            config["acl"]["default_policy"] = json!("allow");
        }
    });
    assert_eq!(cluster.agents[1].send_as("", "GET", "/v1/agent/self", &NONE).status, 403);
}
