//! Fields and parameters of the HTTP API that need the agent around the pure handlers.

use serde_json::{Value, json};

use super::{dev, put};
use crate::support::agent::call;

#[test]
fn a_namespace_in_a_parameter_or_header_deletes_nothing() {
    let agent = dev(&json!({}));
    put(&agent, "/v1/kv/k", &json!(1));
    assert_eq!(agent.send("DELETE", "/v1/kv/k?ns=team", &Value::Null).status, 400);
    let header = [("X-Consul-Namespace".to_owned(), "team".to_owned())];
    assert_eq!(call(agent.ip, ("DELETE", "/v1/kv/k"), &header, None).unwrap().status, 400);
    assert_eq!(agent.get("/v1/kv/k")[0]["Key"], "k");
}

#[test]
fn a_writing_transaction_with_too_large_a_result_is_not_proposed() {
    let agent = dev(&json!({}));
    for number in 0..5 {
        put(&agent, &format!("/v1/kv/big/{number}"), &json!("v".repeat(500_000)));
    }
    let mut steps = vec![json!({"KV": {"Verb": "get-tree", "Key": "big/"}}); 63];
    steps.push(json!({"KV": {"Verb": "delete-tree", "Key": "big/"}}));
    assert_eq!(agent.put("/v1/txn", &json!(steps)).status, 413);
    assert_eq!(agent.get("/v1/kv/big/?keys").as_array().unwrap().len(), 5);
}

#[test]
fn the_definition_of_a_check_goes_through_the_log() {
    let agent = dev(&json!({}));
    let definition = json!({"TCP": "127.0.0.1:1", "Interval": "10s"});
    let check = json!({"CheckID": "c", "Definition": definition});
    put(&agent, "/v1/catalog/register", &json!({"Node": "x", "Address": "a", "Check": check}));
    assert_eq!(agent.get("/v1/health/node/x")[0]["Definition"], definition);
}
