//! Rate limits, their metrics, and `consul top`.

use nix::sys::signal::Signal;
use serde_json::{Value, json};
use uwasa_testkit::wait::wait_for;

use super::run;
use crate::support::cluster::Cluster;

#[test]
fn a_reload_sets_rate_limits_and_top_reports_all_servers_that_answer() {
    let mut cluster = Cluster::with_stable_leader(3, 1);
    let (leader, frozen) = (cluster.leader(), cluster.followers()[0]);
    for (mode, status) in [("enforcing", 429), ("permissive", 404)] {
        let server = &mut cluster.agents[leader];
        server.config["limits"]["request_limits"] = json!({"mode": mode, "read_rate": 0});
        server.save();
        run(server, &["reload"]);
        for agent in cluster.running() {
            let response = agent.send("GET", "/v1/kv/a", &Value::Null);
            assert_eq!(response.status, status);
            assert_eq!(response.text().contains("limits.request_limits.read_rate"), status == 429);
        }
    }
    let (server, client) = (&cluster.agents[leader], &cluster.agents[3]);
    let table = run(client, &["top", "-sort", "refused"]);
    assert!(table.contains(client.name()) && !table.contains("no report"), "{table}");
    assert!(server.get("/v1/agent/metrics").to_string().contains("consul.rpc.queries_blocking"));
    cluster.agents[frozen].signal(Signal::SIGSTOP);
    let report: Value = serde_json::from_str(&run(server, &["top", "-format", "json"])).unwrap();
    cluster.agents[frozen].signal(Signal::SIGCONT);
    assert_eq!(report["Missing"], json!([cluster.agents[frozen].name()]));
    assert_eq!(report["Servers"].as_array().unwrap().len(), 2);
}

#[test]
fn a_rate_that_a_float_cannot_hold_is_not_rounded_up() {
    let mut cluster = Cluster::prepared(1, 0);
    let server = &mut cluster.agents[0];
    server.config["limits"]["request_limits"] = json!({"mode": "enforcing", "write_rate": 2.007});
    server.start().ready();
    let refusal = wait_for("a write is refused", || {
        Some(server.put("/v1/kv/a", &json!(1))).filter(|it| it.status == 429)
    });
    assert!(refusal.text().contains("allows 2.007 requests"), "{}", refusal.text());
}
