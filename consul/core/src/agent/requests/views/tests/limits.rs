//! What views cost, and rate limits.

use super::{CACHED, WEB, answer, cluster, get, register, watch};
use crate::agent::RateLimits;
use crate::agent::net::{CLIENT, PRIMARY, ROOT};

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
