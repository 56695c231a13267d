//! The agent cache of a client.

use serde_json::{Value, json};
use uwasa_testkit::wait::wait_for;

use super::acl::{NONE, Token, enable};
use crate::support::cluster::Cluster;

#[test]
fn a_client_answers_from_its_cache_without_servers_but_only_to_the_token_that_asked() {
    let mut cluster = Cluster::prepared(1, 1);
    cluster.agents.iter_mut().for_each(enable);
    cluster.agents[1].config["performance"]["rpc_hold_timeout"] = json!("2s");
    cluster.start();
    cluster.settled();
    let client = &cluster.agents[1];
    let ports = json!([{"Name": "http", "Port": 80, "Default": true}]);
    assert_eq!(
        client.put("/v1/agent/service/register", &json!({"Name": "web", "Ports": ports})).status,
        200
    );
    wait_for("its ports are synced", || {
        (client.get("/v1/health/service/web")[0]["Service"]["Ports"] == ports).then_some(())
    });
    let reader = Token::new(
        client,
        "reader",
        r#"service_prefix "" { policy = "read" } node_prefix "" { policy = "read" }"#,
    );
    let target = "/v1/health/service/web?cached";
    let [first, second] = [(); 2].map(|()| client.send_as(&reader.secret, "GET", target, &NONE));
    assert_eq!([first.header("x-cache"), second.header("x-cache")], [Some("MISS"), Some("HIT")]);
    cluster.kill(&[0]);
    let client = &cluster.agents[1];
    for blocking in
        [String::new(), format!("&index={}&wait=1s", second.header("x-consul-index").unwrap())]
    {
        let cached = client.send_as(&reader.secret, "GET", &format!("{target}{blocking}"), &NONE);
        assert_eq!(
            (cached.header("x-cache"), cached.json()),
            (Some("HIT"), second.json()),
            "{}",
            cached.text()
        );
    }
    assert_eq!(client.send_as("other", "GET", target, &NONE).json(), Value::Null);
}
