//! `consul health`, the gauges of services and the leader's log of their changes.

use serde_json::{Value, json};
use uwasa_testkit::wait::wait_for;

use super::run;
use crate::support::cluster::Cluster;

#[test]
fn an_outage_stays_text_everywhere_and_outlasts_a_change_of_the_leader() {
    let mut cluster = Cluster::prepared(3, 0);
    for agent in &mut cluster.agents {
        agent.config["telemetry"] = json!({"prometheus_retention_time": "1m"});
    }
    cluster.start();
    cluster.settled();
    let (leader, name, output) = (cluster.leader(), "we\"b", "503 | pool\nfull \u{1b}[2J");
    let health =
        |at: usize, words: &[&str]| run(&cluster.agents[at], &[&["health"], words].concat());
    for follower in cluster.followers() {
        wait_for("it has caught up", || {
            let report = cluster.agents[follower].try_get("/v1/uwasa/health/?stale");
            report.filter(|it| it["KnownSinceReason"].to_string().contains("the start of"))
        });
    }
    let server = &cluster.agents[leader];
    for (status, dead) in [("passing", 0), ("critical", 1), ("passing", 0)] {
        let check = json!({"CheckID": "c", "ServiceID": name, "Status": status, "Output": output});
        let instance = json!({"Node": "db1", "Address": "192.0.2.1", "Service": {"Service": name}, "Check": check});
        assert_eq!(server.put("/v1/catalog/register", &instance).status, 200);
        let page = server.send("GET", "/v1/agent/metrics?format=prometheus", &Value::Null).text();
        let series =
            format!("consul_service_instances{{service=\"we\\\"b\",status=\"critical\"}} {dead}\n");
        assert!(page.contains(&series), "{page}");
        assert!(page.contains(&format!("consul_services_without_healthy_instance {dead}\n")));
        let table = health(leader, &[]);
        assert!(table.contains(&format!("we\"b     {} of 1", 1 - dead)), "{table}");
    }
    let table = health(leader, &["-since=1h", name]);
    assert!(table.contains(r"c critical: 503 | pool\nfull \u001b[2J"), "{table}");
    assert_eq!(table.lines().count(), 3, "{table}");
    wait_for("the leader logs it", || {
        server.log().contains(r#"is out of discovery: check "c" is critical"#).then_some(())
    });
    assert!(!server.log().contains("503 | pool"), "{}", server.log());
    let outages = |at| {
        let report: Value =
            serde_json::from_str(&health(at, &["-since=1h", "-format=json", name])).unwrap();
        let of =
            |it: &Value| [&it["Node"], &it["Why"], &json!(it["End"].is_string())].map(Value::clone);
        (
            report["Server"].clone(),
            Vec::from_iter(report["Outages"].as_array().unwrap().iter().map(of)),
        )
    };
    let (former, known) = outages(leader);
    run(server, &["operator", "raft", "transfer-leader"]);
    let after =
        wait_for("another server answers", || Some(outages(leader)).filter(|it| it.0 != former));
    assert_eq!(after.1, known);
}

#[test]
fn a_single_server_knows_the_time_of_its_start_although_it_leads_before_any_timer() {
    let before = std::time::UNIX_EPOCH.elapsed().unwrap().as_secs().cast_signed();
    let cluster = Cluster::new(1, 0);
    let report = cluster.agents[0].get("/v1/uwasa/health/");
    let since = chrono::DateTime::parse_from_rfc3339(report["KnownSince"].as_str().unwrap());
    assert!(since.unwrap().timestamp() >= before, "{report}");
}

#[test]
fn no_absence_of_outages_is_claimed_for_a_time_that_the_server_does_not_know() {
    let cluster = Cluster::new(1, 0);
    let text = run(&cluster.agents[0], &["health", "-since=1h"]);
    assert!(text.contains("knows nothing earlier"), "{text}");
}
