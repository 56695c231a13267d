//! What agents keep of names that come and go.

use serde_json::json;
use uwasa_core::time::SECOND;

use super::{CACHED, cluster, get};
use crate::agent::net::{CLIENT, Net, PRIMARY, ROOT, SECONDARY};

/// Moves the clock in one step, so that each periodic timer fires only once.
fn skip(net: &mut Net, minutes: u64) {
    net.now = net.now.plus_nanos(minutes * 60 * SECOND);
    net.pass(0);
}

fn register(net: &mut Net, name: &str) {
    let body = json!({"Node": name, "Address": "192.0.2.77", "Service": {"Service": name}, "Check": {"Name": name}});
    net.ok(PRIMARY, ROOT, "catalog/register", &body);
}

fn deregister(net: &mut Net, name: &str) {
    net.ok(PRIMARY, ROOT, "catalog/deregister", &json!({"Node": name}));
}

fn read(net: &mut Net, path: &str) {
    assert_eq!(get(net, CLIENT, ROOT, &format!("{path}?cached")).0.status, 200, "{path}");
}

fn views(net: &mut Net) -> usize {
    net.agent(CLIENT).requests().views.size().0
}

/// What an agent holds. The names in a store are counted in its `Debug` text, which covers all its tables.
fn holdings(net: &mut Net, n: u8) -> [(&'static str, usize); 7] {
    let agent = net.agent(n);
    let names = |it: &dyn std::fmt::Debug| format!("{it:?}").matches("job-").count();
    let rows = agent.view_states().map(|(it, _)| names(&it.store)).sum();
    [
        ("views", agent.requests().views.size().0),
        ("bytes of views", agent.requests().views.size().1),
        ("names in views", rows),
        ("names in the store", names(&agent.shared().store())),
        ("names in the local state", names(agent.local())),
        ("watched names", names(&agent.requests().tasks.watchers)),
        ("tasks", agent.requests().tasks.all().count() + agent.requests().tasks.fetches.len()),
    ]
}

/// One service is registered in the catalog and read once. Another is registered at the client, and followed until it is deleted.
fn churn_for_an_hour(net: &mut Net, hour: usize) {
    let [once, followed] = ["a", "b"].map(|it| format!("job-{it}{hour:03}"));
    register(net, &once);
    let service = json!({"Name": followed, "Check": {"TTL": "24h"}});
    net.ok(CLIENT, ROOT, "agent/service/register", &service);
    net.pass(1);
    read(net, "catalog/services");
    read(net, &format!("health/service/{once}"));
    read(net, &format!("health/node/{once}"));
    for _ in 0..2 {
        read(net, &format!("health/service/{followed}"));
        skip(net, 1);
    }
    deregister(net, &once);
    net.ok(CLIENT, ROOT, &format!("agent/service/deregister/{followed}"), &json!({}));
    net.pass(1);
    skip(net, 58);
    net.pass(1);
    // The driver does this.
    net.agent(CLIENT).shared().local.take_unsaved();
}

#[test]
fn a_week_of_churn_leaves_server_and_client_flat() {
    let mut net = cluster(1);
    net.isolate(SECONDARY);
    let mut samples = Vec::new();
    for hour in 0..7 * 24 {
        churn_for_an_hour(&mut net, hour);
        samples.push([PRIMARY, CLIENT].map(|n| holdings(&mut net, n)).concat());
        assert_eq!(views(&mut net), 1, "hour {hour}");
    }
    let (early, late) = samples.split_at(3 * 24);
    for (at, (what, _)) in samples[0].iter().enumerate() {
        let [early, late] = [early, late].map(|it| it.iter().map(|it| it[at].1).max().unwrap());
        assert!(late <= early + early / 10, "{what}: {early}, then {late}");
    }
}

#[test]
fn a_deleted_name_goes_within_minutes_whether_it_is_followed_or_not() {
    for (reads, is_streaming) in [(1, true), (1, false), (2, true)] {
        let mut net = cluster(0);
        net.agent(PRIMARY).shared().settings.serves_subscriptions = is_streaming;
        register(&mut net, "job");
        for _ in 0..reads {
            read(&mut net, "health/service/job");
            skip(&mut net, 1);
        }
        deregister(&mut net, "job");
        assert_eq!(views(&mut net), 1);
        skip(&mut net, 4);
        net.pass(1);
        assert_eq!(views(&mut net), 0);
    }
}

#[test]
fn a_recheck_that_needs_a_snapshot_gets_it_at_once() {
    let mut net = cluster(1);
    get(&mut net, CLIENT, ROOT, CACHED);
    skip(&mut net, 1);
    net.isolate(PRIMARY);
    net.start(PRIMARY);
    net.isolated.clear();
    net.pass(65);
    assert_eq!(views(&mut net), 0);
}

#[test]
fn a_live_name_outlasts_the_rechecks_of_a_long_outage() {
    let mut net = cluster(1);
    get(&mut net, CLIENT, ROOT, CACHED);
    skip(&mut net, 1);
    net.isolate(PRIMARY);
    (0..71).for_each(|_| skip(&mut net, 60));
    assert_eq!(get(&mut net, CLIENT, ROOT, CACHED).nodes(), ["h0"]);
}
