//! What views cost, and rate limits.

use serde_json::json;

use super::{CACHED, WEB, answer, cluster, get, register, watch};
use crate::agent::net::{CLIENT, Net, PRIMARY, ROOT};
use crate::agent::{Input, RateLimits};
use crate::cache_sizes::CacheSizes;

#[test]
fn a_view_keeps_neither_a_filter_nor_a_long_name() {
    let mut net = cluster(1);
    get(&mut net, CLIENT, ROOT, CACHED);
    let (size, long) = (net.agent(CLIENT).requests().views.size(), "x".repeat(10_000));
    for path in [
        format!("{CACHED}&filter=Node.ID=={long}"),
        format!("health/service/{long}?cached"),
        format!("health/node/{long}?cached"),
    ] {
        assert!(get(&mut net, CLIENT, ROOT, &path).nodes().is_empty());
    }
    let views = &net.agent(CLIENT).requests().views;
    assert_eq!((views.size(), views.readers.len()), (size, 0));
}

#[test]
fn a_name_that_is_read_once_soon_costs_only_rare_rechecks() {
    let mut net = cluster(1);
    for path in [CACHED, "health/service/typo?cached"] {
        get(&mut net, CLIENT, ROOT, path);
    }
    let fetches = net.agent(CLIENT).requests().views.fetches();
    net.pass(35);
    let (now, views) = (net.now, &net.agent(CLIENT).requests().views);
    assert_eq!((views.size().0, views.fetches()), (1, fetches));
    assert!(views.deadline().unwrap() > now + std::time::Duration::from_secs(80));
    let mut timers = 0;
    while let Some(due) = net.agent(CLIENT).requests().views.deadline()
        && due < now + std::time::Duration::from_secs(71 * 3_600)
    {
        (net.now, timers) = (due, timers + 1);
        net.pass(0);
    }
    assert_eq!((timers, net.agent(CLIENT).requests().views.fetches() - fetches), (12, 12));
    net.isolate(PRIMARY);
    assert_eq!(get(&mut net, CLIENT, ROOT, CACHED).nodes(), ["h0"]);
}

#[test]
fn a_rate_limit_counts_a_read_once_and_ends_no_query_that_waits() {
    for n in [PRIMARY, CLIENT] {
        let mut net = cluster(1);
        let ids = [(); 3].map(|()| watch(&mut net, CLIENT, ROOT, WEB));
        get(&mut net, CLIENT, ROOT, CACHED);
        net.agent(n).set_rate_limits(RateLimits {
            read: Some(4_000),
            client: Some(4_000),
            client_burst: 4,
            ..RateLimits::default()
        });
        assert_eq!(
            [(); 6].map(|()| get(&mut net, CLIENT, ROOT, WEB).0.status),
            [200, 200, 200, 200, 429, 429]
        );
        register(&mut net, 1, "passing");
        assert_eq!(ids.map(|id| answer(&mut net, CLIENT, id).nodes().len()), [2; 3]);
        assert_eq!(get(&mut net, CLIENT, ROOT, CACHED).nodes().len(), 2);
        // The holder of a lock gets ahead of those who poll, but not without end.
        assert_eq!(
            [(); 5]
                .map(|()| get(&mut net, CLIENT, ROOT, "kv/a?consistent&index=1&wait=1ms").0.status),
            [404, 404, 404, 404, 429]
        );
    }
}

/// Stores about `kilobytes` of values under a prefix.
fn store_tree(net: &mut Net, prefix: &str, kilobytes: usize) {
    for first in (0..kilobytes).step_by(40) {
        let set = |key| json!({"KV": {"Verb": "set", "Key": format!("{prefix}/{key}"), "Value": "eHh4".repeat(330)}});
        net.ok(PRIMARY, ROOT, "txn", &(first..first + 40).map(set).collect());
    }
}

#[test]
fn the_views_of_a_small_agent_stay_within_its_budget_and_every_read_is_answered() {
    let mut net = Net::new();
    for (prefix, kilobytes) in
        (0..10).map(|tree| (format!("tree{tree}"), 400)).chain([("huge".to_owned(), 800)])
    {
        store_tree(&mut net, &prefix, kilobytes);
    }
    net.restart_with_memory(CLIENT, 32 << 20);
    let mut read = |prefix: &str| {
        let answer = get(&mut net, CLIENT, ROOT, &format!("kv/{prefix}/?recurse&index=1"));
        assert_eq!(answer.0.status, 200);
        let (_, bytes) = net.agent(CLIENT).requests().views.size();
        assert!(bytes <= CacheSizes::within(32 << 20, false).views, "{bytes}");
        answer.header("X-Consul-Query-Backend") == "streaming"
    };
    assert!((0..10).all(|tree| read(&format!("tree{tree}"))));
    assert!(!read("huge"), "a snapshot above a sixth of the budget is not decoded");
}

#[test]
fn memory_pressure_drops_unused_views_but_keeps_watched_ones_and_those_for_an_outage() {
    let mut net = cluster(1);
    store_tree(&mut net, "tree", 40);
    let id = watch(&mut net, CLIENT, ROOT, "catalog/nodes?");
    get(&mut net, CLIENT, ROOT, "kv/tree/?recurse&index=1");
    get(&mut net, CLIENT, ROOT, CACHED);
    net.input(CLIENT, Input::MemoryPressure);
    assert_eq!(net.agent(CLIENT).requests().views.size().0, 2);
    register(&mut net, 1, "passing");
    assert_eq!(answer(&mut net, CLIENT, id).header("X-Consul-Query-Backend"), "streaming");
    net.isolate(PRIMARY);
    assert_eq!(get(&mut net, CLIENT, ROOT, CACHED).nodes(), ["h0", "h1"]);
}
