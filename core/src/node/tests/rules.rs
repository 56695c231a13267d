//! Eager gossip, verified deaths, healing and back-pressure, each with its switch on and off.

use super::*;

pub(super) fn config(options: Options, change: impl FnOnce(&mut StateRules)) -> Config {
    let mut rules = StateRules::default();
    change(&mut rules);
    Config::from(options).with_rules(rules)
}

/// A cluster whose queues are empty.
pub(super) fn quiet(settings: impl Into<Config>, nodes: usize) -> Wire {
    let mut wire = cluster(settings, nodes);
    wire.run(seconds(70));
    wire
}

impl Wire {
    fn restart_with(&mut self, node: usize, rules: StateRules, life: u8) {
        self.config = Arc::new(Config::clone(&self.config).with_rules(rules));
        self.start(node, life);
        self.join(node, &[0]);
    }

    fn reached(&self, events: usize) -> usize {
        (0..self.nodes.len()).filter(|node| self.user_events(*node) == events).count()
    }

    fn is_whole(&self) -> bool {
        (0..self.nodes.len()).all(|node| self.everybody_shows(node, Some(MemberStatus::Alive)))
    }

    fn attempts(&self) -> u64 {
        self.nodes.iter().flatten().map(|node| node.stats().reconnects).sum()
    }
}

#[test]
fn an_event_is_forwarded_before_the_next_tick_in_as_many_datagrams() {
    let run = |is_on| {
        let options = Options { probe_interval: seconds(36_000), ..Options::lan() };
        let mut wire = quiet(config(options, |rules| rules.eager_gossip = is_on), 30);
        let before = wire.datagrams;
        wire.send_event("e", 0, false);
        wire.run(Duration::from_millis(20));
        let reached = wire.reached(1);
        wire.run(seconds(3));
        (reached, wire.datagrams - before)
    };
    let ((eager, sent), (ticked, sent_on_ticks)) = (run(true), run(false));
    assert_eq!(eager, 30);
    assert!(ticked < 10, "{ticked}");
    assert_eq!(sent, sent_on_ticks);
}

#[test]
fn the_ring_reaches_the_members_that_random_targets_miss() {
    let missed = |is_on| {
        // Two transmissions per node, and no push/pull to repair a miss.
        let options = Options { retransmit_mult: 1, ..Options::lan() };
        let mut wire = cluster(config(options, |rules| rules.ring_gossip = is_on), 20);
        wire.run(seconds(600));
        assert!(wire.is_whole());
        wire.send_event("e", 0, false);
        wire.run(seconds(1));
        20 - wire.reached(1)
    };
    assert_eq!(missed(true), 0);
    assert!(missed(false) > 0);
}

#[test]
fn a_member_that_was_cut_off_gets_no_healthy_member_declared_failed() {
    let innocents = |is_on| {
        let mut count = 0;
        for cut in 26..34 {
            let mut wire = quiet(config(Options::lan(), |rules| rules.verify_deaths = is_on), 16);
            wire.cut_at = 1;
            wire.run(seconds(cut));
            wire.cut_at = 0;
            wire.run(seconds(60));
            let is_accused =
                |node: &usize| (1..16).any(|it| wire.heard(it, MemberEventKind::Failed, *node));
            count += (1..16).filter(is_accused).count();
        }
        count
    };
    assert_eq!(innocents(true), 0);
    assert!(innocents(false) > 0);
}

pub(super) fn forgetful(is_on: bool) -> Config {
    let options = Options { reconnect_timeout: seconds(120), ..Options::lan() };
    config(options, |rules| rules.heal_partitions = is_on)
}

#[test]
fn serfs_reconnect_interval_begins_when_the_last_attempt_has_timed_out() {
    let mut wire = quiet(Config::from(Options::lan()).with_rules(StateRules::serf()), 6);
    wire.cut_at = 3;
    wire.run(seconds(120));
    let before = wire.attempts();
    wire.run(seconds(400));
    // Behind a cut, agents of Serf 0.9.4 log an attempt every 40 s.
    assert_eq!(wire.attempts() - before, 6 * 10);
}

#[test]
fn halves_that_have_reaped_each_other_merge() {
    for is_on in [true, false] {
        let mut wire = quiet(forgetful(is_on), 6);
        wire.cut_at = 3;
        wire.run(seconds(3_600));
        assert_eq!(wire.status(0, 5), None);
        // Serf's reconnect sends eight SYNs per member and minute.
        assert!(wire.attempts() <= 6 * 8 * 60, "{} in an hour", wire.attempts());
        wire.cut_at = 0;
        wire.run(seconds(60));
        assert_eq!(wire.is_whole(), is_on);
    }
}

#[test]
fn a_merge_shortens_the_push_pull_period() {
    let mut wire = quiet(forgetful(true), 40);
    wire.cut_at = 20;
    wire.run(seconds(600));
    wire.cut_at = 0;
    let next = |wire: &Wire, node| wire.node(node).timers.next_of(TimerKind::PushPull);
    let mut started = [0; 40];
    for _ in 0..40 {
        let before: Vec<_> = (0..40).map(|node| next(&wire, node)).collect();
        wire.run(seconds(1));
        for (count, timer) in started.iter_mut().zip(before) {
            *count += u32::from(timer.is_some_and(|(at, _)| at <= wire.now));
        }
    }
    assert!(wire.is_whole() && started.iter().all(|it| (2..=7).contains(it)), "{started:?}");
    assert!(started.iter().sum::<u32>() > 100, "{started:?}");
}

#[test]
fn a_stranger_at_the_address_of_a_failed_member_is_not_joined() {
    for is_on in [true, false] {
        let mut wire = quiet(forgetful(is_on), 3);
        wire.crash(2);
        wire.run(seconds(45));
        wire.nodes.pop();
        wire.start_as(2, "stranger");
        wire.run(seconds(600));
        let stranger = wire.pool.find("stranger").expect("started");
        assert_eq!(wire.node(0).member_status(stranger).is_none(), is_on);
    }
}

#[test]
fn force_leave_ends_the_search_for_a_reaped_member() {
    let mut wire = quiet(forgetful(true), 3);
    wire.crash(2);
    wire.run(seconds(600));
    wire.command(0, Command::ForceLeave { name: "n2".into(), prune: false });
    wire.run(seconds(10));
    let attempts = wire.attempts();
    assert!(attempts > 0);
    wire.run(seconds(600));
    assert_eq!(wire.attempts(), attempts);
}

#[test]
fn a_flood_waits_at_its_sender_and_reaches_everybody() {
    let run = |is_on| {
        let options = Options { event_buffer: 64, ..Options::lan() };
        let mut wire = quiet(config(options, |rules| rules.pace_events = is_on), 12);
        wire.done.clear();
        (0..400).for_each(|_| wire.send_event("e", 30, false));
        let answered = wire.done.len();
        wire.run(seconds(60));
        assert!(wire.done.len() == 400 && wire.results().iter().all(Result::is_ok));
        (answered, wire.reached(400))
    };
    assert_eq!(run(true), (64, 12));
    assert_eq!(run(false), (400, 1));
}

#[test]
fn events_that_wait_are_answered_when_the_node_leaves() {
    let mut wire = quiet(Options { event_buffer: 4, ..Options::lan() }, 3);
    wire.done.clear();
    (0..10).for_each(|_| wire.send_event("e", 0, false));
    wire.command(0, Command::Leave);
    wire.run(seconds(20));
    assert_eq!(wire.done.len(), 11);
}

#[test]
fn a_late_round_outlasts_a_blackout_of_the_sender_or_a_receiver() {
    let reached = |nodes, sender| {
        let options = Options { push_pull_interval: Duration::ZERO, ..Options::lan() };
        let mut wire = quiet(options, nodes);
        wire.cut_at = 1;
        wire.command(
            sender,
            Command::UserEvent { name: "e".into(), payload: Bytes::new(), coalesce: false },
        );
        wire.run(Duration::from_millis(550));
        wire.cut_at = 0;
        wire.run(seconds(3));
        wire.reached(1)
    };
    for (nodes, sender) in [(3, 0), (3, 1), (8, 1), (20, 0), (20, 1)] {
        assert_eq!(reached(nodes, sender), nodes, "from n{sender}");
    }
}

/// A quiet cluster of twelve in which `n11` has the given rules.
fn beside(rules: StateRules) -> Wire {
    let mut wire = quiet(Options { probe_interval: seconds(36_000), ..Options::lan() }, 12);
    wire.restart_with(11, rules, 2);
    wire.run(seconds(70));
    wire
}

/// Whether gossip about an event resumes after a silence of more than one gossip interval.
fn has_late_round(wire: &mut Wire) -> bool {
    let mut before = wire.datagrams;
    wire.send_event("e", 0, true);
    let (mut was_silent, mut resumes) = (false, false);
    for _ in 0..16 {
        wire.run(Duration::from_millis(250));
        let is_silent = core::mem::replace(&mut before, wire.datagrams) == wire.datagrams;
        resumes |= was_silent && !is_silent;
        was_silent = is_silent;
    }
    resumes
}

#[test]
fn there_is_no_late_round_while_an_agent_of_serf_is_a_member() {
    let mut wire = beside(StateRules::serf());
    assert!(!has_late_round(&mut wire));
    assert_eq!(wire.reached(1), 12);
    wire.restart_with(11, StateRules::default(), 3);
    wire.run(seconds(10));
    assert!(has_late_round(&mut wire), "the last agent of Serf is replaced");
}

#[test]
fn beside_an_agent_of_serf_gossip_waits_for_the_ticks_and_so_outlasts_a_blackout() {
    // How many members have an event at once, and whether its gossip goes on after 600 ms.
    let course = |rules| {
        let mut wire = beside(rules);
        wire.send_event("e", 0, false);
        wire.run(Duration::from_millis(20));
        let at_once = wire.reached(1);
        wire.run(Duration::from_millis(580));
        let before = wire.datagrams;
        wire.run(Duration::from_millis(300));
        (at_once, wire.datagrams > before)
    };
    assert_eq!(course(StateRules::default()).0, 12);
    let (at_once, goes_on) = course(StateRules::serf());
    assert!(at_once <= 4 && goes_on, "{at_once}, {goes_on}");
}

#[test]
fn a_node_that_waits_for_its_late_round_wakes_when_an_agent_of_serf_joins() {
    let mut wire = beside(StateRules::default());
    wire.send_event("e", 0, false);
    wire.run(Duration::from_millis(300));
    wire.restart_with(11, StateRules::serf(), 3);
    wire.run(Duration::from_millis(680));
    assert!((0..11).all(|it| wire.node(it).info().event_queue == 0));
}

#[test]
fn a_command_that_waits_for_its_broadcast_has_no_late_round() {
    let mut wire = quiet(Options::lan(), 20);
    wire.done.clear();
    wire.command(0, Command::SetTags([("role", "db")].into_iter().collect()));
    wire.run(Duration::from_millis(450));
    assert_eq!(wire.results(), [Ok(Reply::TagsSet)]);
}

#[test]
fn queries_with_many_replies_are_delivered_staggered_and_in_order() {
    let mut wire = quiet(Options::lan(), 40);
    let delivered = |wire: &Wire, node| -> Vec<u64> {
        let events = wire.events.iter().filter(|(at, _)| *at == node);
        events
            .filter_map(
                |(_, it)| if let Event::Query(query) = it { Some(query.id.ltime) } else { None },
            )
            .collect()
    };
    let query = |relay_factor| crate::command::QueryParams {
        name: "q".into(),
        relay_factor,
        ..Default::default()
    };
    wire.command(0, Command::Query(query(0)));
    wire.run(Duration::from_millis(20));
    assert!((0..40).all(|node| delivered(&wire, node) == [1]), "40 replies may come at once");
    wire.run(seconds(5));
    for relay_factor in [9, 0] {
        wire.command(0, Command::Query(query(relay_factor)));
    }
    wire.run(Duration::from_millis(100));
    assert!((0..40).filter(|node| delivered(&wire, *node).len() > 1).count() < 20);
    wire.run(seconds(1));
    assert!((0..40).all(|node| delivered(&wire, node) == [1, 2, 3]));
}

#[test]
fn neither_relayed_events_nor_an_old_backlog_delay_an_event() {
    let options = Options { event_buffer: 64, ..Options::lan() };
    let mut wire = Wire::new(options, 3);
    (0..300).for_each(|_| wire.send_event("old", 300, false));
    wire.join(1, &[0]);
    wire.join(2, &[0]);
    wire.run(Duration::from_millis(100));
    let event =
        || Command::UserEvent { name: "e".into(), payload: vec![0; 300].into(), coalesce: false };
    for node in [1, 2, 0] {
        wire.done.clear();
        (0..64).for_each(|_| wire.command(node, event()));
        assert_eq!(wire.done.len(), 64, "n{node}");
        wire.run(seconds(2));
    }
}

#[test]
fn a_member_that_was_cut_off_is_back_within_a_quarter_of_the_reconnect_interval() {
    for cut in (120..150).step_by(4) {
        let mut wire = quiet(Options::lan(), 3);
        wire.cut_at = 1;
        wire.run(seconds(cut));
        wire.cut_at = 0;
        wire.run(seconds(9));
        assert!(wire.is_whole(), "after {cut} s");
    }
}
