//! Views of a client, in virtual time.

mod causes;
mod churn;
mod extracts;
mod limits;

use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};
use uuid::Uuid;

use super::VIEWS_MAX;
use crate::agent::net::{CLIENT, Net, PRIMARY, ROOT, context};
use crate::agent::{CachePolicy, Input, Member, MemberStatus, RequestId};
use crate::api::Reply;
use crate::dns::tests as dns;
use crate::http::{self, Parsed};
use crate::rpc::{DnsQuestion, RpcRequest, Staleness};

const WEB: &str = "health/service/web?";
const CACHED: &str = "health/service/web?cached";
const READER: &str = r#"service "web" { policy = "read" } node_prefix "" { policy = "read" }"#;

struct Answer(http::Response);

impl Answer {
    fn header(&self, name: &str) -> &str {
        self.0.headers.iter().find(|it| it.0 == name).map_or("", |it| &it.1)
    }

    fn nodes(&self) -> Vec<String> {
        let rows: Vec<Value> =
            serde_json::from_slice(&self.0.body).unwrap_or_else(|_| panic!("{:?}", self.0));
        rows.iter().map(|row| row["Node"]["Node"].as_str().unwrap().to_owned()).collect()
    }
}

fn register(net: &mut Net, node: usize, status: &str) {
    let service = json!({"Service": "web", "Tags": [format!("t{}", node % 2)]});
    let check = json!({"CheckID": "c", "Name": "c", "ServiceID": "web", "Status": status});
    net.ok(PRIMARY, ROOT, "catalog/register", &json!({"Node": format!("h{node}"), "Address": "192.0.2.99", "Service": service, "Check": check}));
}

fn cluster(instances: usize) -> Net {
    let mut net = Net::new();
    (0..instances).for_each(|node| register(&mut net, node, "passing"));
    net
}

fn send(net: &mut Net, n: u8, token: &str, path: &str, cache_control: &str) -> RequestId {
    let request = http::Request { method: "GET", target: &format!("/v1/{path}"), body: "".into() };
    let Parsed::Servers(request) =
        http::parse_with_acls(&request, &context(n), None, &mut Uuid::nil)
    else {
        panic!("{path}")
    };
    let (policy, now) = (CachePolicy::of_http(&request, cache_control), net.now);
    net.agent(n).submit_cached(
        RpcRequest::with_token(RpcRequest::Api(request), &token.into()),
        policy,
        now,
    )
}

fn answer(net: &mut Net, n: u8, id: RequestId) -> Answer {
    let result = net.result(n, id);
    let headers = result.as_ref().map(|it| it.view_headers()).unwrap_or_default();
    let mut response = http::Response::from(
        result.map_or_else(|error| Reply::from(&error), |it| it.render().into_reply().unwrap()),
    );
    response.headers.extend(headers);
    Answer(response)
}

fn get(net: &mut Net, n: u8, token: &str, path: &str) -> Answer {
    let id = send(net, n, token, path, "");
    answer(net, n, id)
}

fn watch(net: &mut Net, n: u8, token: &str, path: &str) -> RequestId {
    let path = format!("{path}&index={}", get(net, PRIMARY, ROOT, path).header("X-Consul-Index"));
    let id = send(net, n, token, &path, "");
    net.pass(0);
    assert!(!net.done.contains_key(&(n, id)), "{path}");
    id
}

fn gossip(net: &mut Net, node: &str, status: MemberStatus) {
    net.input(
        CLIENT,
        Input::Member(Arc::new(Member::new(node, [192, 0, 2, 99].into(), status, node, None))),
    );
}

#[test]
fn watchers_with_the_same_rules_share_one_delta() {
    let mut net = cluster(50);
    let tokens: Vec<_> = (0..100).map(|n| net.token(&format!("p{n}"), READER)).collect();
    let ids: Vec<_> = tokens.iter().map(|token| watch(&mut net, CLIENT, token, WEB)).collect();
    net.replies.clear();
    register(&mut net, 7, "critical");
    let expected = get(&mut net, PRIMARY, ROOT, WEB).0.body;
    ids.into_iter().for_each(|id| assert_eq!(answer(&mut net, CLIENT, id).0.body, expected));
    assert!(net.replies.len() < 1_000, "{}", net.replies.len());
}

#[test]
fn each_topic_gives_the_answer_of_a_server() {
    let mut net = cluster(3);
    let token = net.token(
        "p",
        &format!(
            r#"{READER} node "h1" {{ policy = "deny" }} key_prefix "a/1" {{ policy = "read" }}"#
        ),
    );
    let paths = [
        WEB,
        "health/checks/web?stale",
        "catalog/service/WEB?",
        "catalog/nodes?pretty",
        "catalog/services?",
        "kv/a/?recurse",
    ];
    let ids =
        paths.map(|path| [ROOT, &token].map(|token| (token, watch(&mut net, CLIENT, token, path))));
    let set = |key| json!({"KV": {"Verb": "set", "Key": key}});
    let service = json!({"Service": {"Verb": "set", "Node": "h2", "Service": {"ID": "web", "Service": "web", "Tags": ["new"]}}});
    net.ok(PRIMARY, ROOT, "txn", &json!([set("a/1"), set("a/2"), service, {"Node": {"Verb": "delete", "Node": {"Node": "h0"}}}]));
    for (path, (token, id)) in
        paths.into_iter().zip(ids).flat_map(|(path, ids)| ids.map(|it| (path, it)))
    {
        let expected =
            get(&mut net, PRIMARY, token, path).0.with("X-Consul-Query-Backend", "streaming");
        assert_eq!(answer(&mut net, CLIENT, id).0, expected, "{path}");
    }
}

#[test]
fn a_default_read_sees_a_write_that_the_view_has_not_heard_of() {
    let mut net = cluster(1);
    let id = watch(&mut net, CLIENT, ROOT, WEB);
    net.input(CLIENT, Input::Cancel(id));
    register(&mut net, 1, "passing");
    let read = get(&mut net, CLIENT, ROOT, WEB);
    assert_eq!((read.nodes().len(), read.header("X-Consul-Query-Backend")), (2, "streaming"));
    net.isolate(PRIMARY);
    assert_eq!(get(&mut net, CLIENT, ROOT, WEB).0.status, 500);
}

#[test]
fn a_query_keeps_waiting_while_only_instances_change_that_it_leaves_out() {
    for n in [PRIMARY, CLIENT] {
        let mut net = cluster(2);
        let (tagged, list) = (
            watch(&mut net, n, ROOT, "health/service/web?tag=t1"),
            watch(&mut net, n, ROOT, "health/checks/web?filter=t1+in+ServiceTags"),
        );
        register(&mut net, 0, "critical");
        register(&mut net, 2, "passing");
        net.pass(1);
        assert!(net.done.is_empty());
        register(&mut net, 3, "passing");
        assert_eq!(answer(&mut net, n, tagged).nodes(), ["h1", "h3"]);
        assert_eq!(answer(&mut net, n, list).0.status, 200);
    }
}

/// A router reads the details when such a list returns.
#[test]
fn a_list_wakes_for_a_change_of_a_row_that_it_stands_for() {
    let node = |address| json!({"Node": "h0", "Address": address});
    let instance = |id| {
        let mut body = node("192.0.2.99");
        body["Service"] = json!({"ID": id, "Service": "web", "Tags": ["t0"], "Port": 81});
        body
    };
    let checks =
        ["health/state/any?", "health/state/passing?", "health/node/h0?", "health/checks/web?"];
    let services = ["catalog/services?", "catalog/services?filter=ServiceName==web"];
    for (target, body, paths) in [
        ("catalog/register", instance("web"), [&checks[..], &services].concat()),
        ("catalog/register", instance("second"), services.to_vec()),
        ("catalog/register", node("192.0.2.98"), checks.to_vec()),
        ("kv/a/b", json!(2), vec!["kv/a?keys", "kv/?keys&separator=/"]),
    ] {
        let mut net = cluster(1);
        let token = net.token("p", &format!(r#"{READER} key_prefix "a" {{ policy = "read" }}"#));
        net.ok(PRIMARY, ROOT, "kv/a/b", &json!(1));
        let mut waiting = Vec::new();
        for path in paths {
            for (n, token) in [(PRIMARY, ROOT), (PRIMARY, &token), (CLIENT, ROOT), (CLIENT, &token)]
            {
                waiting.push((path, (n, watch(&mut net, n, token, path))));
            }
        }
        net.ok(PRIMARY, ROOT, target, &body);
        net.pass(1);
        waiting.retain(|(_, request)| !net.done.contains_key(request));
        assert!(waiting.is_empty(), "{body} does not wake {waiting:?}");
    }
}

#[test]
fn a_list_of_checks_wakes_for_a_node_check_and_for_an_instance_to_which_only_that_applies() {
    let body = |address, port, status| {
        let check = json!({"Name": "disk", "Status": status});
        json!({"Node": "h0", "Address": address, "Service": {"Service": "db", "Port": port}, "Check": check})
    };
    for changed in [
        body("192.0.2.99", 2, "passing"),
        body("192.0.2.98", 1, "passing"),
        body("192.0.2.99", 1, "critical"),
    ] {
        let mut net = Net::new();
        net.ok(PRIMARY, ROOT, "catalog/register", &body("192.0.2.99", 1, "passing"));
        let mut waiting = Vec::new();
        for path in ["health/state/any?", "health/node/h0?", "health/node/H0?"] {
            // A server judges the change itself, and a client's cache gets an extract.
            for (n, mode) in [(PRIMARY, ""), (PRIMARY, "stale"), (CLIENT, ""), (CLIENT, "cached")] {
                waiting.push((path, mode, (n, watch(&mut net, n, ROOT, &format!("{path}{mode}")))));
            }
        }
        net.ok(PRIMARY, ROOT, "catalog/register", &changed);
        net.pass(2);
        waiting.retain(|(.., request)| !net.done.contains_key(request));
        assert!(waiting.is_empty(), "{changed} does not wake {waiting:?}");
    }
}

#[test]
fn a_list_keeps_waiting_for_a_change_of_a_row_that_its_token_may_not_read() {
    let mut net = cluster(1);
    let token = net.token("p", READER);
    let body = |port| {
        let check = json!({"Name": "disk", "Status": "passing"});
        json!({"Node": "h0", "Address": "192.0.2.99", "Service": {"Service": "db", "Port": port}, "Check": check})
    };
    net.ok(PRIMARY, ROOT, "catalog/register", &body(1));
    for path in ["health/state/any?", "health/node/h0?", "catalog/services?", "kv/?keys"] {
        watch(&mut net, PRIMARY, &token, path);
    }
    net.ok(PRIMARY, ROOT, "catalog/register", &body(2));
    net.ok(PRIMARY, ROOT, "kv/a", &json!(1));
    net.pass(1);
    assert!(net.done.is_empty());
}

#[test]
fn a_narrowed_token_leaves_the_view_that_it_shared() {
    let mut net = cluster(2);
    let [kept, narrowed] = ["kept", "narrowed"].map(|name| net.token(name, READER));
    let ids = [&kept, &narrowed].map(|token| watch(&mut net, CLIENT, token, WEB));
    assert_eq!(get(&mut net, CLIENT, &narrowed, CACHED).nodes().len(), 2);
    net.set_rules("narrowed", r#"service "web" { policy = "read" } node "h1" { policy = "read" }"#);
    register(&mut net, 2, "passing");
    assert_eq!(ids.map(|id| answer(&mut net, CLIENT, id).nodes().len()), [3, 1]);
    assert_eq!(get(&mut net, CLIENT, &narrowed, CACHED).nodes(), ["h1"]);
    for path in [CACHED, "health/service/web?index=1"] {
        assert_eq!(get(&mut net, CLIENT, "unknown", path).0.status, 403);
    }
}

#[test]
fn hits_ask_no_server_and_follow_changes() {
    for path in [CACHED, "health/service/web?cached&near=h0"] {
        let mut net = cluster(1);
        assert_eq!(get(&mut net, CLIENT, ROOT, path).header("X-Cache"), "MISS");
        register(&mut net, 1, "passing");
        net.pass(20);
        net.calls.clear();
        let hit = get(&mut net, CLIENT, ROOT, path);
        assert_eq!(
            (hit.nodes().len(), hit.header("X-Cache"), hit.header("Age"), net.calls.len()),
            (2, "HIT", "0", 0)
        );
    }
}

#[test]
fn without_servers_a_view_ages_and_leaves_out_failed_nodes_but_not_all() {
    let mut net = cluster(2);
    get(&mut net, CLIENT, ROOT, CACHED);
    gossip(&mut net, "h0", MemberStatus::Failed);
    net.pass(100);
    assert_eq!(get(&mut net, CLIENT, ROOT, CACHED).nodes().len(), 2);
    net.isolate(PRIMARY);
    net.pass(10);
    let hit = get(&mut net, CLIENT, ROOT, CACHED);
    assert_eq!(hit.nodes(), ["h1"]);
    assert!((10..=12).contains(&hit.header("Age").parse::<u64>().unwrap()));
    assert_eq!(get(&mut net, CLIENT, ROOT, &format!("{CACHED}&tag=t0")).nodes(), ["h0"]);
    for (cache_control, status) in
        [("max-age=60", 200), ("max-age=5, stale-if-error=60", 200), ("max-age=5", 500)]
    {
        let id = send(&mut net, CLIENT, ROOT, CACHED, cache_control);
        assert_eq!(answer(&mut net, CLIENT, id).0.status, status, "{cache_control}");
    }
    net.isolated.clear();
    net.pass(3);
    assert_eq!(get(&mut net, CLIENT, ROOT, CACHED).nodes().len(), 2);
}

#[test]
fn a_view_of_a_lost_history_is_replaced_although_its_index_fits() {
    let mut net = cluster(1);
    get(&mut net, CLIENT, ROOT, CACHED);
    net.isolate(PRIMARY);
    net.start(PRIMARY);
    (1..20).for_each(|node| register(&mut net, node, "passing"));
    net.isolated.clear();
    net.pass(20);
    assert_eq!(
        get(&mut net, CLIENT, ROOT, CACHED).nodes(),
        get(&mut net, PRIMARY, ROOT, WEB).nodes()
    );
}

#[test]
fn without_subscriptions_queries_are_forwarded_and_rows_cached() {
    for n in [PRIMARY, CLIENT] {
        let mut net = cluster(1);
        let settings = &mut net.agent(n).shared().settings;
        (settings.subscribes, settings.serves_subscriptions) = (false, false);
        let id = watch(&mut net, CLIENT, ROOT, WEB);
        register(&mut net, 1, "passing");
        let woken = answer(&mut net, CLIENT, id);
        assert_eq!((woken.nodes().len(), woken.header("X-Consul-Query-Backend")), (2, ""));
        get(&mut net, CLIENT, ROOT, CACHED);
        net.isolate(PRIMARY);
        net.pass(100);
        assert_eq!(get(&mut net, CLIENT, ROOT, CACHED).nodes().len(), 2);
    }
}

#[test]
fn views_expire_and_unknown_names_displace_no_service() {
    let mut net = cluster(1);
    get(&mut net, CLIENT, ROOT, "health/service/web?index=1");
    net.pass(130);
    let views = &net.agent(CLIENT).requests().views;
    assert_eq!((views.all.len(), views.bytes), (0, 0));
    get(&mut net, CLIENT, ROOT, CACHED);
    net.pass(1);
    (0..VIEWS_MAX + 10)
        .for_each(|n| _ = get(&mut net, CLIENT, ROOT, &format!("health/service/{n}?cached")));
    assert!(net.agent(CLIENT).requests().views.all.len() <= VIEWS_MAX);
    assert_eq!(get(&mut net, CLIENT, ROOT, CACHED).header("X-Cache"), "HIT");
}

#[test]
fn dns_reads_a_view_at_once_only_while_it_and_the_token_are_current() {
    let mut net = cluster(3);
    let (token, now) = (net.token("dns", READER), net.now);
    net.agent(CLIENT).set_tokens([(http::TokenKind::Dns, token.as_str().into())].into(), now);
    let question = dns::question("web.service.consul", dns::A).to_vec().unwrap();
    let policy = CachePolicy::of_dns(Duration::ZERO, None);
    let at_once = |net: &mut Net, seconds| {
        net.pass(seconds);
        let now = net.now;
        let rows =
            net.agent(CLIENT).dns_view(&question, &dns::settings(), (Staleness::Any, policy), now);
        rows.map(|it| it.services().all().count())
    };
    let submit = |net: &mut Net| {
        let (request, now) =
            (DnsQuestion::new(question.clone().into(), dns::settings(), "n1"), net.now);
        net.agent(CLIENT).submit_cached(RpcRequest::Dns(request).into(), Some(policy), now);
    };
    assert_eq!(at_once(&mut net, 0), None);
    submit(&mut net);
    assert_eq!(at_once(&mut net, 1), Some(3));
    register(&mut net, 3, "passing");
    assert_eq!(at_once(&mut net, 5), Some(4));
    net.set_rules("dns", &format!(r#"{READER} node "h1" {{ policy = "deny" }}"#));
    assert_ne!(at_once(&mut net, 0), Some(4));
    assert!(!net.agent(CLIENT).requests().views.has_warned_of_dns);
    submit(&mut net);
    assert_eq!(at_once(&mut net, 1), Some(3));
    assert!(net.agent(CLIENT).requests().views.has_warned_of_dns);
    net.isolate(PRIMARY);
    assert_eq!(at_once(&mut net, 4), None);
}
