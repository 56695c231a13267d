//! What client libraries rely on when they register a service.

use serde_json::json;

use super::dev;
use crate::support::agent::call;

#[test]
fn the_health_of_a_service_is_text_if_that_is_the_first_accepted_type() {
    let agent = dev(&json!({"service": {"name": "web", "port": 8080.0}}));
    assert_eq!(agent.get("/v1/agent/service/web")["Port"], 8_080);
    for (rest, accept, is_text) in [
        ("id/web", "text/plain", true),
        ("name/web?pretty", "text/plain; charset=utf-8, */*", true),
        ("id/web", "application/json, text/plain", false),
        ("id/web?format=json", "text/plain", false),
    ] {
        let (target, accept) =
            (format!("/v1/agent/health/service/{rest}"), ("Accept".to_owned(), accept.to_owned()));
        let answer = call(agent.ip, ("GET", &target), &[accept], None).unwrap();
        assert_eq!((answer.status, answer.text() == "passing"), (200, is_text), "{rest}");
        assert_eq!(answer.header("X-Consul-Default-ACL-Policy"), Some("allow"));
    }
}
