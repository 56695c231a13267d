//! The log names what callers did, and who they were.

use serde_json::{Value, json};
use uwasa_testkit::process::Signal;
use uwasa_testkit::wait::wait_for;

use super::{NONE, ROOT, Token, cluster, ok};
use crate::support::agent::Agent;

/// The JSON lines about one action.
fn lines(agent: &Agent, action: &str) -> Vec<Value> {
    let log = agent.log();
    let objects = log.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
    objects.filter(|line| line["action"] == action).collect()
}

fn line(agent: &Agent, action: &str, object: &str) -> Value {
    wait_for(action, || lines(agent, action).into_iter().find(|line| line["object"] == object))
}

#[test]
fn servers_and_clients_log_each_change_once_with_the_accessor() {
    let cluster = cluster(1, 1, |config| {
        (config["log_level"], config["log_json"]) = (json!("info"), json!(true));
    });
    for agent in &cluster.agents {
        let rules = r#"acl = "write" node_prefix "" { policy = "write" }
            service_prefix "" { policy = "write" } event_prefix "" { policy = "write" }"#;
        let admin = Token::new(agent, agent.name(), rules);
        let put = |path: &str, body: &Value| {
            ok(&agent.send_as(&admin.secret, "PUT", &format!("/v1/{path}"), body));
        };
        let external = json!({"Node": "db", "Address": "10.0.0.1", "Service": {"Service": "sql"}});
        for _ in 0..3 {
            // This is the first request with the token, so a client has not looked it up.
            put("catalog/register", &external);
            put("agent/service/register", &json!({"Name": "web", "Check": {"TTL": "1h"}}));
            put("agent/maintenance?enable=true&reason=disk%0A%1B", &NONE);
        }
        put("agent/service/deregister/web", &NONE);
        put("agent/service/deregister/web", &NONE);
        put("catalog/deregister", &json!({"Node": "db"}));
        put("event/fire/deploy", &json!("payload-secret"));
        for (action, object) in [
            ("event fired", "deploy"),
            ("catalog service registered", "sql"),
            ("service registered", "web"),
            ("node maintenance enabled", agent.name()),
            ("service deregistered", "web"),
            ("catalog node deregistered", "db"),
        ] {
            let line = line(agent, action, object);
            assert_eq!(line["accessor"], admin.accessor, "{line}");
            assert!(line["from"].as_str().unwrap().starts_with("127."), "{line}");
            assert_eq!(lines(agent, action).len(), 1, "{}", agent.log());
        }
        assert_eq!(lines(agent, "node maintenance enabled")[0]["detail"], r"disk\n\u001b");
        line(agent, "ACL token created", &admin.accessor);
        let log = agent.log();
        assert!(!log.contains("-secret") && !log.contains(&admin.secret), "{log}");
        assert!(lines(agent, "request answered").is_empty());
    }
}

#[test]
fn refusals_are_summed_up_and_the_level_debug_adds_every_request() {
    let mut cluster = cluster(1, 1, |config| {
        (config["log_level"], config["log_json"]) = (json!("debug"), json!(true));
    });
    let weak = Token::new(&cluster.agents[0], "weak", "");
    let client = &mut cluster.agents[1];
    for key in 0..20 {
        assert_eq!(
            weak.get(client, &format!("/v1/kv/pay/{key}?token={}", weak.secret)).status,
            403
        );
    }
    let refusal = line(client, "request refused", "GET /v1/kv/pay/0");
    assert!(refusal["detail"].as_str().unwrap().contains("'key:read'"), "{refusal}");
    assert_eq!(refusal["accessor"], weak.accessor);
    client.send("PUT", &format!("/v1/acl/clone/{ROOT}"), &NONE);
    client.send("DELETE", "/v1/kv/gone?recurse", &NONE);
    assert_eq!(line(client, "request answered", "DELETE /v1/kv/gone?recurse")["status"], 200);
    client.put("/v1/event/fire/deploy", &json!("secret"));
    line(client, "event fired", "deploy");
    // Serf's own line about an event has the payload, in base64.
    assert!(!client.log().contains("Payload"), "{}", client.log());
    client.stop(Signal::SIGTERM);
    assert_eq!(lines(client, "request refused").len(), 5);
    assert_eq!(lines(client, "more requests refused")[0]["count"], 15);
    let log = client.log();
    assert!(!log.contains(ROOT) && !log.contains(&weak.secret), "{log}");
}
