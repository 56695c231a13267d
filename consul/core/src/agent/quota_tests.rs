//! A cluster whose state is at its memory limit.

use serde_json::json;

use super::net::{CLIENT, Net, PRIMARY, ROOT};
use crate::store::Snapshot;

fn fill(net: &mut Net) {
    for length in [1_000, 1] {
        let value = json!("v".repeat(length));
        let mut answers =
            (0..1_000).map(|n| net.put(CLIENT, ROOT, &format!("kv/fill/{length}/{n}"), &value));
        let (status, text) = answers.find(|(status, _)| *status != 200).unwrap();
        assert!(status == 500 && text.to_string().contains("memory limit"), "{text}");
    }
}

#[test]
fn a_full_state_takes_overwrites_and_locks_but_no_new_data() {
    let net = &mut Net::with_memory(1 << 20);
    fill(net);
    for (path, body) in [
        ("kv/fill/1000/0?flags=1", json!("w".repeat(1_000))),
        ("txn", json!([{"KV": {"Verb": "get", "Key": "fill/1000/0"}}])),
    ] {
        net.ok(CLIENT, ROOT, path, &body);
    }
    let session = net.ok(CLIENT, ROOT, "session/create", &json!({"TTL": "10s"}));
    for path in ["kv/lock?acquire=", "session/renew/", "kv/lock?release=", "session/destroy/"] {
        net.ok(CLIENT, ROOT, &format!("{path}{}", session["ID"].as_str().unwrap()), &json!({}));
    }
    for (path, body) in [
        ("kv/lock", json!("v".repeat(1_000))),
        ("txn", json!([{"KV": {"Verb": "set", "Key": "another/new/key"}}])),
        ("catalog/register", json!({"Node": "new", "Address": "a"})),
        ("query", json!({"Name": "q", "Service": {"Service": "web"}})),
    ] {
        assert_eq!(net.put(CLIENT, ROOT, path, &body).0, 500, "{path}");
    }
    let store = &net.agent(PRIMARY).view().store;
    assert_eq!(Snapshot::of(store).store(1).bytes(), store.bytes());
}

#[test]
fn a_refused_service_syncs_its_status_now_and_the_rest_after_a_delete() {
    for agent in [CLIENT, PRIMARY] {
        let (net, node) = (&mut Net::with_memory(1 << 20), format!("n{agent}"));
        let web = |tags| json!({"Name": "web", "Tags": vec!["t"; tags], "Check": {"TTL": "1h"}});
        let synced = |net: &mut Net, seconds| {
            net.pass(seconds);
            let store = &net.agent(PRIMARY).view().store;
            let tags = store.services().get(&node, "web").unwrap().service.tags.len();
            (tags, store.checks().get(&node, "service:web").unwrap().is_critical())
        };
        net.ok(agent, ROOT, "agent/service/register", &web(0));
        assert_eq!(synced(net, 5), (0, true));
        fill(net);
        net.ok(agent, ROOT, "agent/service/register", &web(20));
        let update = json!({"Status": "passing", "Output": "longer than before"});
        net.ok(agent, ROOT, "agent/check/update/service:web", &update);
        assert_eq!(synced(net, 1), (0, false));
        net.ok(agent, ROOT, "txn", &json!([{"KV": {"Verb": "delete-tree", "Key": "fill/"}}]));
        assert_eq!(synced(net, 16), (20, false));
    }
}
