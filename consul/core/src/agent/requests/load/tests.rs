//! Limits and reports in a small cluster.

use serde_json::{Value, json};
use uuid::Uuid;

use super::*;
use crate::agent::CachePolicy;
use crate::agent::meter::ROWS_MAX;
use crate::agent::net::{CLIENT, Net, PRIMARY, ROOT, context};
use crate::http::{self, Parsed};

fn begin(net: &mut Net, token: &str, path: &str) -> u64 {
    let request = http::Request { method: "GET", target: &format!("/v1/{path}"), body: "".into() };
    let Parsed::Servers(request) =
        http::parse_with_acls(&request, &context(CLIENT), None, &mut Uuid::nil)
    else {
        panic!("{path}")
    };
    let (policy, now) = (CachePolicy::of_http(&request, ""), net.now);
    net.agent(CLIENT).submit_cached(
        RpcRequest::with_token(RpcRequest::Api(request), &token.into()),
        policy,
        now,
    )
}

fn get(net: &mut Net, token: &str, path: &str) -> (u16, String) {
    let id = begin(net, token, path);
    let response =
        http::Response::from(net.result(CLIENT, id).unwrap().render().into_reply().unwrap());
    (response.status, String::from_utf8_lossy(&response.body).into())
}

fn admitted(net: &mut Net, path: &str) -> usize {
    (0..10).filter(|_| get(net, ROOT, path).0 != 429).count()
}

fn report(net: &mut Net) -> Value {
    serde_json::from_str(&get(net, ROOT, "operator/load").1).unwrap()
}

#[test]
fn a_server_limits_reads_and_writes_apart_and_only_counts_when_permissive() {
    let mut net = Net::new();
    let limits = RateLimits { read: Some(3_000), write: Some(500), ..RateLimits::default() };
    net.agent(PRIMARY).set_rate_limits(limits);
    for status in [200, 429, 200] {
        net.pass(1);
        assert_eq!(admitted(&mut net, "kv/a"), 3);
        assert_eq!(net.put(CLIENT, ROOT, "kv/a", &json!(1)).0, status);
    }
    assert!(
        get(&mut net, ROOT, "kv/a").1.contains("limits.request_limits.read_rate of n0 allows 3 ")
    );
    net.agent(PRIMARY).set_rate_limits(RateLimits { is_permissive: true, ..limits });
    assert_eq!(admitted(&mut net, "kv/a"), 10);
    assert!(net.agent(PRIMARY).counters().contains(&("rpc.rate_limit.exceeded", 30)));
}

#[test]
fn a_client_limits_its_calls_but_not_the_hits_of_a_view() {
    let mut net = Net::new();
    get(&mut net, ROOT, "health/service/web?cached");
    net.agent(CLIENT).set_rate_limits(RateLimits {
        client: Some(1_000),
        client_burst: 4,
        ..RateLimits::default()
    });
    assert_eq!(admitted(&mut net, "health/service/web?cached"), 10);
    assert_eq!(admitted(&mut net, "kv/a"), 4);
    assert!(get(&mut net, ROOT, "health/service/db?cached").1.contains("limits.rpc_rate of n1"));
}

#[test]
fn no_limit_stops_renewals_health_updates_token_lookups_or_the_operator() {
    let mut net = Net::new();
    let session = net.ok(PRIMARY, ROOT, "session/create", &json!({"TTL": "10s", "Checks": []}));
    for n in [PRIMARY, CLIENT] {
        net.agent(n).set_rate_limits(RateLimits {
            read: Some(0),
            write: Some(0),
            client: Some(0),
            ..RateLimits::default()
        });
    }
    assert_eq!(admitted(&mut net, "kv/a"), 0);
    net.ok(CLIENT, ROOT, &format!("session/renew/{}", session["ID"].as_str().unwrap()), &json!({}));
    let token = net.token("node", r#"node "n1" { policy = "write" }"#);
    net.ok(CLIENT, &token, "agent/check/register", &json!({"Name": "disk", "TTL": "1m"}));
    net.ok(
        CLIENT,
        ROOT,
        "catalog/register",
        &json!({"Node": "x", "Address": "192.0.2.9", "Check": {"Name": "ping"}}),
    );
    net.pass(5);
    assert!(
        net.agent(PRIMARY).view().store.checks().of_node("n1").any(|row| row.check.id == "disk")
    );
    for path in ["status/leader", "operator/load", "operator/raft/configuration", "acl/token/self"]
    {
        assert_eq!(get(&mut net, ROOT, path).0, 200, "{path}");
    }
}

#[test]
fn the_report_names_endpoint_agent_and_accessor_but_no_secret() {
    let mut net = Net::new();
    let token = net.token("kv", r#"key_prefix "" { policy = "write" }"#);
    let own: Value = serde_json::from_str(&get(&mut net, &token, "acl/token/self").1).unwrap();
    net.ok(CLIENT, &token, "kv/a", &json!(1));
    let index = net.agent(PRIMARY).view().store.modify_index();
    begin(&mut net, &token, &format!("kv/a?index={index}"));
    net.agent(PRIMARY).set_rate_limits(RateLimits { read: Some(50_000), ..RateLimits::default() });
    (0..100).for_each(|_| _ = get(&mut net, &token, "kv/a"));
    get(&mut net, "mistyped", "kv/a");
    assert_eq!(get(&mut net, &token, "operator/load").0, 403);
    let load = report(&mut net);
    for (table, name) in [
        ("Servers", "n0"),
        ("Endpoints", "KVS.Get"),
        ("Agents", "n1"),
        ("Tokens", own["AccessorID"].as_str().unwrap()),
    ] {
        let row = &load[table][0];
        assert_eq!((&row["Name"], &row["BlockingQueries"]), (&json!(name), &json!(1)));
        assert!(
            ["BytesPerSecond", "RefusedPerSecond"].iter().all(|it| row[it].as_f64() > Some(1.0)),
            "{row}"
        );
    }
    assert!([&token, ROOT, "mistyped"].iter().all(|secret| !load.to_string().contains(secret)));
    net.pass(30);
    assert_eq!(report(&mut net)["Servers"][0]["RefusedPerSecond"].as_f64(), Some(0.0));
}

#[test]
fn a_flood_of_callers_takes_bounded_memory_and_hides_no_large_one() {
    let mut net = Net::new();
    let meter = net.agent(PRIMARY).meter().clone();
    for n in 0..10_000 {
        let counts =
            Counts { requests: 1, bytes: if n == 777 { 1 << 30 } else { 1 }, ..Counts::default() };
        meter.for_caller(&format!("{n:-<500}"), false).count(
            Endpoint::KvGet,
            Accessor::Known(Uuid::from_u128(n)),
            counts,
            false,
        );
    }
    let window = meter.lock().windows[1].clone();
    assert_eq!([window.agents.len(), window.tokens.len()], [ROWS_MAX; 2]);
    let load = report(&mut net);
    assert_eq!(load["Agents"][report::SHOWN_MAX]["Name"], "(other)");
    assert!(
        load["Agents"]
            .as_array()
            .unwrap()
            .iter()
            .any(|row| row["Name"] == format!("{:-<128}", 777))
    );
}

#[test]
fn large_writes_that_wait_for_raft_take_only_an_eighth_of_a_servers_memory() {
    let mut net = Net::with_memory(200 << 20);
    let now = net.now;
    let write = |net: &mut Net, body_bytes| {
        let body = r#"{"Node": "n", "Address": "192.0.2.9"}"#.into();
        let request = http::Request { method: "PUT", target: "/v1/catalog/register", body };
        let Parsed::Servers(mut request) =
            http::parse_with_acls(&request, &context(PRIMARY), None, &mut Uuid::nil)
        else {
            panic!()
        };
        request.body_bytes = body_bytes;
        net.agent(PRIMARY).submit_cached(
            RpcRequest::with_token(RpcRequest::Api(request), &ROOT.into()),
            None,
            now,
        )
    };
    let status = |net: &mut Net, id| {
        http::Response::from(net.result(PRIMARY, id).unwrap().render().into_reply().unwrap()).status
    };
    net.agent(PRIMARY).run_server_batch(true, now);
    let ids = [10 << 20, 10 << 20, 10 << 20, 10 << 20, 100].map(|bytes| write(&mut net, bytes));
    net.agent(PRIMARY).run_server_batch(false, now);
    assert_eq!(ids.map(|id| status(&mut net, id)), [200, 200, 200, 429, 200]);
    let id = write(&mut net, 10 << 20);
    assert_eq!(status(&mut net, id), 200);
}
