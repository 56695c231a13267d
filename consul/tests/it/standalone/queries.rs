//! Prepared queries on running agents.

use nix::sys::signal::Signal;
use serde_json::{Value, json};
use uwasa_testkit::wait::wait_for;

use super::dns::{A, ask, data, server_and_client};
use super::put;
use crate::support::agent::call;

#[test]
fn templates_and_near_work_through_a_client_and_after_a_restart() {
    let (mut server, client) = server_and_client(&json!({}));
    put(&client, "/v1/agent/service/register", &json!({"Name": "cache"}));
    for (node, address) in [("a", "10.0.0.1"), ("b", "10.0.0.2"), ("asker", "127.0.0.1")] {
        let body = json!({"Node": node, "Address": address, "Service": {"Service": "cache"}});
        put(&server, "/v1/catalog/register", &body);
    }
    let query = json!({
        "Name": "near-", "Template": {"Type": "name_prefix_match", "Regexp": "^near-(.*?)-(.*)$"},
        "Service": {"Service": "${match(1)}", "Near": "_${match(2)}"},
    });
    assert_eq!(client.send("POST", "/v1/query", &query).status, 200);
    let nodes =
        |name: &str| client.get(&format!("/v1/query/near-cache-{name}/execute"))["Nodes"].take();
    let first = |name: &str| {
        data(&ask(client.ip, &format!("near-cache-{name}.query.consul."), A, None, false)).remove(0)
    };
    wait_for("all instances are there", || (nodes("agent").as_array()?.len() == 4).then_some(()));
    let forwarded = [("X-Forwarded-For".to_owned(), "10.0.0.2, 10.0.0.1".to_owned())];
    for _ in 0..8 {
        assert_eq!(nodes("agent")[0]["Node"]["Node"], "client");
        assert_eq!(first("agent"), client.ip.to_string());
        assert_eq!(first("ip"), "127.0.0.1");
        let answer = call(client.ip, ("GET", "/v1/query/near-cache-ip/execute"), &forwarded, None);
        assert_eq!(answer.unwrap().json()["Nodes"][0]["Node"]["Node"], "b");
    }
    let before = server.get("/v1/query");
    assert_eq!(before[0]["Template"]["Regexp"], query["Template"]["Regexp"]);
    server.stop(Signal::SIGKILL);
    server.start().ready();
    assert_eq!(server.get("/v1/query"), before);
    assert_eq!(server.get("/v1/query/near-cache-ip/execute")["Service"], Value::from("cache"));
}
