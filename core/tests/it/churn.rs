//! What a node keeps of members that come and go for a week of virtual time.

use std::net::SocketAddr;
use std::sync::Arc;

use uwasa_core::command::Command;
use uwasa_core::config::{Identity, Options};
use uwasa_core::internal::forget_old_names;
use uwasa_core::io::OpId;
use uwasa_core::io::{Cx, Input, Outbox};
use uwasa_core::msg::swim::{Alive, Dead};
use uwasa_core::node::Node;
use uwasa_core::pool::Pool;
use uwasa_core::recording::{Recorder, RecorderOptions, Recording};
use uwasa_core::time::{Instant, SECOND};
use uwasa_core::why::{Account, Evidence, Source};
use uwasa_core::wire::swim::{encode_alive, encode_dead};

const JOINS_PER_DAY: u16 = 144;

/// What the node holds at the end of a day.
#[derive(Clone, Copy, Debug)]
struct Holdings {
    members: usize,
    profiles: usize,
    names: usize,
    /// The fields and elements in its `Debug` text, which covers all its tables.
    values: usize,
}

/// Drops the earlier outputs first.
fn handle(node: &mut Node, input: Input<'_>, cx: &mut Cx<'_>) {
    while cx.out.pop().is_some() {}
    node.handle(input, cx);
}

/// Every ten minutes a member joins from a new port, under the next of so many names. Half of them leave, and the others fail.
fn week(names: u16) -> Vec<Holdings> {
    let (mut pool, mut out) = (Pool::new(1), Outbox::new());
    let cx = &mut Cx { now: Instant::ZERO, pool: &mut pool, out: &mut out };
    let config = Arc::new(Options::lan().validate().expect("the defaults"));
    let (vsn, ip) = (config.vsn(), [192, 0, 2, 2]);
    let me = Identity::new("me", ([192, 0, 2, 1], 7946).into()).expect("a name");
    let (mut node, mut days) = (Node::new(config, me, [1; 32], cx), Vec::new());
    for port in 1..=7 * JOINS_PER_DAY {
        let (name, from) = (&*format!("job-{}", port % names), SocketAddr::from((ip, port)));
        let (mut alive, mut dead, incarnation) = (Vec::new(), Vec::new(), port.into());
        let (addr, vsn) = (Some(&ip[..]), Some(&vsn.0[..]));
        encode_alive(&Alive { incarnation, node: name, addr, port, meta: None, vsn }, &mut alive);
        let reporter = if port % 2 == 0 { name } else { "other" };
        encode_dead(&Dead { incarnation, node: name, from: reporter }, &mut dead);
        for bytes in [&alive, &dead] {
            handle(&mut node, Input::Datagram { from, bytes }, cx);
            // The clock moves in steps, so that most periodic timers are skipped.
            for seconds in [1, 1, 1, 1, 1, 25, 90, 90, 90] {
                cx.now = cx.now.plus_nanos(seconds * SECOND);
                handle(&mut node, Input::Timeout, cx);
            }
        }
        if port % JOINS_PER_DAY == 0 {
            while cx.out.pop().is_some() {}
            forget_old_names(&node, cx.pool, &mut Evidence::new(), None);
            days.push(Holdings {
                members: node.members_len(),
                profiles: cx.pool.profiles_len(),
                names: cx.pool.names_len(),
                values: format!("{node:?}").matches(',').count(),
            });
        }
    }
    days
}

/// Former members are kept for a day, and 128 failed ones longer, so the fourth day is the measure.
fn assert_flat(days: &[Holdings], count: fn(&Holdings) -> usize) {
    let level = count(&days[3]);
    assert!(level >= JOINS_PER_DAY.into(), "{days:?}");
    assert!(days.iter().all(|it| count(it) <= level + level / 10), "{days:?}");
}

#[test]
fn a_week_of_churn_under_recurring_or_new_names_leaves_a_node_flat() {
    for days in [2 * JOINS_PER_DAY, u16::MAX].map(week) {
        assert_flat(&days, |it| it.members);
        assert_flat(&days, |it| it.profiles);
        assert_flat(&days, |it| it.names);
        assert_flat(&days, |it| it.values);
    }
}

#[test]
fn a_reused_id_inherits_nothing_in_the_node_or_its_recording() {
    let (mut pool, mut out) = (Pool::new(1), Outbox::new());
    let cx = &mut Cx { now: Instant::ZERO, pool: &mut pool, out: &mut out };
    let config = Arc::new(Options { trace: true, ..Options::lan() }.validate().unwrap());
    let (vsn, from) = (config.vsn(), SocketAddr::from(([192, 0, 2, 2], 1)));
    let me = Identity::new("me", ([192, 0, 2, 1], 7946).into()).unwrap();
    let (mut node, mut recorder) =
        (Node::new(config, me, [1; 32], cx), Recorder::new(&RecorderOptions::default(), 2));
    recorder.begin(&node, cx.pool, 0);
    for port in 1..=12 {
        let mut feed = |input: Input<'_>, cx: &mut Cx<'_>| {
            while cx.out.pop().is_some() {}
            cx.now = cx.now.plus_nanos(SECOND);
            node.handle(input, cx);
            recorder.observe(&node, cx.pool, Source::Own, cx.out);
        };
        let (name, mut bytes) = (&*format!("job-{port}"), Vec::new());
        let (addr, vsn) = (Some(&[192, 0, 2, 2][..]), Some(&vsn.0[..]));
        // An incarnation that was left behind would refuse this one.
        let incarnation = (100 - port).into();
        encode_alive(&Alive { incarnation, node: name, addr, port, meta: None, vsn }, &mut bytes);
        feed(Input::Datagram { from, bytes: &bytes }, cx);
        for second in (0..150).filter(|_| port < 12) {
            let prune = Input::Command {
                op: OpId(port.into()),
                command: Command::ForceLeave { name: name.into(), prune: true },
            };
            feed(if second == 60 { prune } else { Input::Timeout }, cx);
        }
        while cx.out.pop().is_some() {}
        forget_old_names(&node, cx.pool, &mut Evidence::new(), Some(&mut recorder));
    }
    let mut file = Vec::new();
    for write in recorder.take_writes(&node, &pool, Instant::MAX) {
        write.apply(&mut file);
    }
    let account = Recording::read(&file).unwrap().conclude(Account::of_all()).unwrap();
    // The recording keeps each member's evidence under its name, although the ids were reused.
    for (name, view) in [("job-1", "unknown"), ("job-12", "alive")] {
        let why = account.explain(name, None, &|_| String::new()).unwrap();
        assert_eq!((why.view.as_str(), why.changes.is_empty()), (view, name == "job-12"));
    }
    let members: Vec<_> = node.members(&pool).map(|it| (it.name, it.id.0 < 6)).collect();
    assert_eq!((members, pool.find("job-1")), (vec![("me", true), ("job-12", true)], None));
}
