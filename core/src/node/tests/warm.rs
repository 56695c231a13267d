//! Nodes that start in the middle of a cluster: what they do by the clock looks as if it had gone on for days.

use super::*;
use crate::base::math::push_pull_interval;

const NODES: u8 = 200;

/// Two hundred members of one cluster.
fn cluster() -> (Vec<Node>, Pool) {
    let options = Options { tcp_pings: false, ..Options::lan() };
    let (config, mut pool, mut out) =
        (Arc::new(Config::from(options)), Pool::new(1), Outbox::new());
    let identity =
        |host: u8| Identity::new(&format!("n{host}"), SocketAddr::from(([10, 0, 1, host], 7946)));
    let members: Vec<_> = (0..NODES).map(|host| identity(host).expect("valid")).collect();
    let view = WarmView::new(&config, &members, &mut pool);
    let start = |(me, host): (&Identity, u8)| {
        let mut cx = Cx { now: Instant::ZERO, pool: &mut pool, out: &mut out };
        Node::warm(Arc::clone(&config), me, [host; 32], &view, &mut cx)
    };
    let nodes = members.iter().zip(0..).map(start).collect();
    (nodes, pool)
}

/// How many nodes have this timer in each quarter of `period`.
fn quarters(nodes: &[Node], kind: TimerKind, period: u64) -> [u32; 4] {
    let mut counts = [0; 4];
    for node in nodes {
        let (at, _) = node.timers.next_of(kind).expect("armed");
        let quarter = (at.as_nanos() - 1) * 4 / period;
        counts[usize::try_from(quarter).expect("small")] += 1;
    }
    counts
}

fn assert_even(counts: [u32; 4], what: &str) {
    assert!(counts.iter().all(|count| (30..=70).contains(count)), "{what}: {counts:?}");
}

#[test]
fn push_pulls_of_a_warm_cluster_are_spread_over_the_scaled_period() {
    let (mut nodes, mut pool) = cluster();
    let period = push_pull_interval(30 * SECOND, usize::from(NODES));
    assert_eq!(period, 120 * SECOND);
    assert_even(quarters(&nodes, TimerKind::PushPull, period), "push/pull");
    // The first tick exchanges; it does not wait for another period, as that of a newcomer.
    let node = &mut nodes[0];
    let (now, _) = node.timers.next_of(TimerKind::PushPull).expect("armed");
    let mut out = Outbox::new();
    node.handle(Input::Timeout, &mut Cx { now, pool: &mut pool, out: &mut out });
    let mut dials = 0;
    while let Some(output) = out.pop() {
        dials +=
            u32::from(matches!(output, Output::Stream { action: StreamAction::Dial { .. }, .. }));
    }
    assert_eq!(dials, 1);
}

#[test]
fn housekeeping_of_a_warm_cluster_does_not_tick_in_step() {
    let (mut nodes, _) = cluster();
    for (kind, interval) in [(TimerKind::Reap, 15 * SECOND), (TimerKind::QueueCheck, 30 * SECOND)] {
        for node in &mut nodes {
            node.timers.arm_tick(kind, interval, Instant::ZERO);
        }
        assert_even(quarters(&nodes, kind, interval), "housekeeping");
    }
}
