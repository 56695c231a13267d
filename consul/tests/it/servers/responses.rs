//! Large responses, and callers that do not read them.

use std::io::{Read as _, Write as _};
use std::net::{Shutdown, TcpStream};

use serde_json::{Value, json};
use uwasa_testkit::wait::wait_for;

use crate::support::agent::{Agent, call};
use crate::support::cluster::Cluster;
use crate::support::protocol::{Caller, offer_https};

/// Each prefix of it is another query for the same keys.
const TREE: &str = "abcdefghijklmnopqrstuvwxyz0123456789";

fn gauge(agent: &Agent, name: &str) -> u64 {
    let metrics = agent.get("/v1/agent/metrics");
    let mut gauges = metrics["Gauges"].as_array().into_iter().flatten();
    let found = gauges.find(|it| it["Name"] == format!("consul.{name}"));
    found.and_then(|it| it["Value"].as_u64()).expect("the gauge exists")
}

/// How many callers an agent has evicted, because their unread responses left others without room.
fn evictions(agent: &Agent) -> u64 {
    let totals = agent.send("GET", "/v1/agent/metrics?format=prometheus", &Value::Null).text();
    let count = totals.lines().find_map(|it| it.strip_prefix("consul_responses_evicted "));
    count.map_or(0, |it| it.parse().expect("a number"))
}

#[test]
#[ignore = "renders 670 MB, too slowly beside other tests; runs in `.ci/run slow-tests`"]
fn unread_responses_stay_within_the_budget_and_give_way_to_a_caller_that_reads() {
    let mut cluster = Cluster::prepared(1, 1);
    for agent in &mut cluster.agents {
        agent.config["telemetry"] = json!({"prometheus_retention_time": "10m"});
        offer_https(agent);
    }
    cluster.start();
    cluster.settled();
    let server = &cluster.agents[0];
    for key in 0..10 {
        server.write(&format!("/v1/kv/{TREE}/{key}"), &"x".repeat(500_000));
    }
    let target = |length: usize| format!("/v1/kv/{}?recurse&consistent", &TREE[..length]);
    let expected = call(server.ip, ("GET", &target(1)), &[], None).expect("a response").body;
    let [[by_http1, by_http2], [of_client, _]] = [0, 1].map(|at| Caller::both(&cluster.agents[at]));
    for (agent, caller) in [(server, by_http1), (server, by_http2), (&cluster.agents[1], of_client)]
    {
        let evicted = evictions(agent);
        let ask =
            |length| caller.begin(&format!("GET {}", target(length)), &[], 0).expect("it listens");
        let unread: Vec<_> = (2..TREE.len()).map(ask).collect();
        // If rendering is slow, the first callers have stalled by the time that the share of their address is full. One is
        // evicted at once, so a poll rarely sees the last body.
        wait_for("reads wait for room", || {
            evictions(agent) > evicted
                && gauge(agent, "responses.bytes") + expected.len() as u64 >= 48 << 20
                && gauge(server, "render.queued") > 0
        });
        assert_eq!(agent.get("/v1/kv/?keys")[0], format!("{TREE}/0"));
        let response =
            caller.call(&format!("GET {}", target(1)), &[("Accept-Encoding", b"gzip")], b"");
        let mut body = Vec::new();
        flate2::read::GzDecoder::new(&*response.body).read_to_end(&mut body).expect("it is gzip");
        assert!(body == expected, "status {}", response.status);
        assert!(gauge(agent, "responses.bytes") < 2 * gauge(agent, "responses.budget_bytes"));
        drop(unread);
        wait_for("all is released", || {
            let is_idle = |it| gauge(it, "responses.bytes") + gauge(it, "render.queued") == 0;
            cluster.agents.iter().all(is_idle).then_some(())
        });
    }
}

fn ask_and_half_close(agent: &Agent, target: &str) -> String {
    let mut stream = TcpStream::connect((agent.ip, 8500)).expect("it listens");
    write!(stream, "GET {target} HTTP/1.0\r\nAccept-Encoding: gzip\r\n\r\n").expect("it reads");
    stream.shutdown(Shutdown::Write).expect("a half close");
    let mut response = Vec::new();
    stream.read_to_end(&mut response).expect("it ends");
    String::from_utf8_lossy(&response).into_owned()
}

#[test]
fn a_half_closed_caller_gets_a_body_that_the_pool_compresses() {
    let cluster = Cluster::new(1, 0);
    cluster.agents[0].write("/v1/kv/a", &"x".repeat(500_000));
    assert!(ask_and_half_close(&cluster.agents[0], "/v1/kv/a").starts_with("HTTP/1.0 200"));
}

#[test]
fn a_half_closed_caller_waits_for_a_leader_like_any_other() {
    let mut cluster = Cluster::prepared(3, 0);
    let server = &mut cluster.agents[0];
    server.config["performance"]["rpc_hold_timeout"] = json!("2s");
    server.start();
    wait_for("it listens", || call(server.ip, ("GET", "/v1/agent/self"), &[], None).ok());
    wait_for("the read fails for lack of a leader, and not with 429", || {
        ask_and_half_close(server, "/v1/catalog/nodes").starts_with("HTTP/1.0 500").then_some(())
    });
}
