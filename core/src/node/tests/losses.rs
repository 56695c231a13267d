//! Which members report that they have lost user events.

use super::members::{file, restore};
use super::rules::{config, quiet};
use super::*;
use crate::base::rng::Rng;
use crate::msg::serf::UserEventMessage;
use crate::msg::swim::MessageType;
use crate::snapshot::Restored;
use crate::wire::serf::encode_user_event;

const BUFFER: u32 = 16;

fn small() -> Options {
    Options { event_buffer: BUFFER, ..Options::lan() }
}

fn with_snapshot() -> Options {
    Options { snapshot: true, rejoin_after_leave: true, ..small() }
}

fn listening(settings: impl Into<Config>, nodes: usize) -> Wire {
    let mut wire = quiet(settings, nodes);
    wire.out.listen();
    wire
}

/// `n2` has joined `n0` and `n1`, which tell no ages, like Serf's agents.
fn beside_serf(options: Options) -> Wire {
    let mut wire = listening(config(options.clone(), |it| it.catch_up_events = false), 2);
    wire.config = Arc::new(traced(&options.into()));
    wire.start_as(2, "n2");
    wire.join_without_replay(2, &[0]);
    wire
}

impl Wire {
    /// Gossips the event `old` of Lamport time 1 to a node.
    fn offer_first_event(&mut self, node: usize, age: Option<u64>) {
        let event = UserEventMessage { ltime: 1, name: "old", payload: None, coalesce: false, age };
        let mut bytes = vec![MessageType::User as u8];
        encode_user_event(&event, &mut bytes);
        self.input(node, Input::Datagram { from: addr(1), bytes: &bytes });
    }

    /// Sends events that differ from all others, five per second.
    fn send_distinct(&mut self, node: usize, count: u32) {
        for _ in 0..count {
            let payload = self.commands.to_string().into();
            self.command(node, Command::UserEvent { name: "e".into(), payload, coalesce: false });
            self.run(Duration::from_millis(200));
        }
    }

    /// The number of lost events that each node has reported.
    fn reported(&self) -> Vec<u64> {
        let mut counts = vec![0; self.nodes.len()];
        for &(node, count) in &self.losses {
            counts[node] += count;
        }
        counts
    }

    /// Cuts `n0` and `n1` off from `n2`, while `n0` and `n2` send these numbers of events.
    fn send_during_cut(&mut self, [many, single]: [u32; 2]) {
        self.cut_at = 2;
        self.run(seconds(30));
        self.send_distinct(0, many);
        self.send_distinct(2, single);
        self.run(seconds(15));
        self.cut_at = 0;
    }
}

#[test]
fn a_restart_from_a_snapshot_reports_only_the_events_that_are_gone_from_the_buffer() {
    for (sent, lost) in [(BUFFER, 0), (BUFFER + 3, 3)] {
        let mut wire = listening(with_snapshot(), 3);
        wire.send_distinct(0, 2 * BUFFER);
        wire.crash(2);
        wire.send_distinct(0, sent);
        wire.run(seconds(3));
        wire.resume(&file(&wire, 2));
        assert_eq!(wire.reported(), [0, 0, lost]);
        wire.run(seconds(300));
        assert_eq!(wire.reported(), [0, 0, lost]);
    }
}

#[test]
fn gossip_that_moves_the_clock_before_the_merge_hides_no_loss() {
    let mut wire = listening(Options { probe_interval: seconds(3_600), ..small() }, 3);
    wire.send_during_cut([BUFFER + 4, 0]);
    wire.send_distinct(0, 1);
    assert_eq!((wire.user_events(2), wire.reported()), (1, vec![0, 0, 0]));
    wire.join_without_replay(0, &[2]);
    assert_eq!(wire.reported(), [0, 0, 5]);
}

#[test]
fn events_whose_lamport_times_both_sides_have_used_are_reported_on_both() {
    for (sent, expected) in [
        ([BUFFER, BUFFER], [false, false, false]),
        ([BUFFER + 1, BUFFER + 1], [true, true, true]),
        ([3 * BUFFER, 1], [true, true, true]),
        ([1, 3 * BUFFER], [true, true, true]),
        ([0, 3 * BUFFER], [true, true, false]),
    ] {
        let mut wire = listening(small(), 3);
        wire.send_distinct(1, 2 * BUFFER);
        wire.send_during_cut(sent);
        wire.run(seconds(120));
        assert_eq!(Vec::from_iter(wire.reported().iter().map(|it| *it > 0)), expected, "{sent:?}");
    }
}

#[test]
fn a_loss_is_reported_although_a_new_member_was_the_first_to_meet_the_sender() {
    let mut wire = listening(Options { reconnect_interval: Duration::ZERO, ..small() }, 3);
    wire.send_during_cut([3 * BUFFER, 1]);
    wire.start_as(3, "n3");
    wire.join_without_replay(3, &[0]);
    wire.join(2, &[3]);
    wire.run(seconds(120));
    assert_eq!(wire.reported(), [1, 1, 2 * u64::from(BUFFER), 0]);
}

#[test]
fn an_event_from_a_short_cut_is_reported_if_a_long_one_follows_before_any_merge() {
    let never = Duration::ZERO;
    let options = Options { push_pull_interval: never, probe_interval: seconds(3_600), ..small() };
    let mut wire = listening(options, 4);
    wire.cut_at = 2;
    wire.send_distinct(0, 1);
    wire.send_distinct(2, 1);
    wire.run(seconds(15));
    wire.cut_at = 0;
    wire.send_distinct(0, 2 * BUFFER);
    wire.join_without_replay(2, &[3]);
    wire.send_during_cut([BUFFER + 1, 0]);
    wire.join_without_replay(2, &[0]);
    wire.join_without_replay(2, &[0]);
    assert_eq!(wire.reported()[0], 1);
}

#[test]
fn a_new_event_with_a_lamport_time_from_before_a_members_join_is_reported_there() {
    let mut wire = listening(small(), 3);
    wire.cut_at = 1;
    wire.run(seconds(30));
    wire.send_distinct(1, 3);
    wire.start_as(3, "n3");
    wire.join_without_replay(3, &[1]);
    wire.run(seconds(10));
    wire.send_distinct(0, 1);
    wire.cut_at = 0;
    wire.run(seconds(300));
    assert_eq!((wire.user_events(3), wire.reported()), (0, vec![0, 0, 0, 1]));
}

#[test]
fn the_history_of_a_cluster_is_no_loss_for_a_new_member() {
    let joins: [&[(usize, usize)]; 4] =
        [&[(2, 0), (3, 0)], &[(0, 2), (0, 3)], &[(3, 2), (2, 0)], &[(3, 2), (2, 0), (3, 2)]];
    for joins in joins {
        let mut wire = listening(small(), 2);
        wire.send_distinct(0, 3 * BUFFER);
        wire.run(seconds(3));
        wire.start_as(2, "n2");
        wire.start_as(3, "n3");
        for &(node, seed) in joins {
            wire.join_without_replay(node, &[seed]);
        }
        wire.send_distinct(0, 1);
        wire.run(seconds(300));
        assert_eq!((wire.node(3).alive_len(), wire.reported()), (4, vec![0; 4]), "{joins:?}");
    }
}

#[test]
fn events_that_all_peers_have_forgotten_in_restarts_are_lost_only_for_a_former_member() {
    let mut wire = listening(with_snapshot(), 3);
    wire.send_distinct(0, 1);
    wire.crash(2);
    wire.send_distinct(0, 3);
    wire.run(seconds(3));
    for node in 0..3 {
        let restored = Restored::read(&file(&wire, node), true);
        restore(&mut wire, node, &restored);
        wire.run(seconds(3));
    }
    wire.start_as(3, "n3");
    wire.start_as(4, "n4");
    wire.join_without_replay(4, &[3]);
    wire.join_without_replay(3, &[0]);
    wire.run(seconds(400));
    assert_eq!(wire.reported(), [0, 0, 3, 0, 0]);
}

#[test]
fn a_first_peer_that_has_just_restarted_causes_no_report() {
    let mut wire = listening(with_snapshot(), 3);
    wire.send_distinct(0, 1);
    wire.crash(2);
    wire.send_distinct(1, 3);
    wire.run(seconds(3));
    let restored = Restored::read(&file(&wire, 0), true);
    restore(&mut wire, 0, &restored);
    wire.run(seconds(3));
    wire.resume(b"alive: n0 10.0.0.0:7946\nevent-clock: 1\n");
    wire.run(seconds(300));
    assert_eq!((wire.user_events(2), wire.reported()), (4, vec![0, 0, 0]));
}

#[test]
fn events_without_an_age_that_a_join_after_a_cut_skips_are_reported() {
    // With the long interval, no member notices the cut.
    for probe_interval in [seconds(1), seconds(3_600)] {
        for (sent, at_once) in [([BUFFER + 4, 0], 4), ([5, 0], 0), ([1, 1], 1)] {
            let mut wire = beside_serf(Options { probe_interval, ..small() });
            wire.send_distinct(0, 3);
            wire.run(seconds(3));
            wire.send_during_cut(sent);
            wire.join_without_replay(2, &[0]);
            assert_eq!(wire.reported()[2], at_once, "{sent:?}");
            wire.run(seconds(300));
            assert_eq!(wire.user_events(2), 3 + sent[1] as usize, "{sent:?}");
            assert_eq!(wire.reported()[2], u64::from(sent[0]), "{sent:?}");
        }
    }
}

#[test]
fn a_duplicate_that_a_join_skips_hides_no_earlier_loss() {
    let mut wire = beside_serf(Options { probe_interval: seconds(3_600), ..small() });
    wire.send_during_cut([2, 0]);
    wire.send_distinct(0, 1);
    wire.join_without_replay(2, &[0]);
    wire.run(seconds(300));
    assert_eq!((wire.user_events(2), wire.reported()[2]), (1, 2));
}

#[test]
fn an_old_event_that_a_paused_member_passes_on_as_fresh_is_no_loss() {
    let mut wire = listening(with_snapshot(), 3);
    wire.send_event("old", 0, false);
    wire.run(seconds(3));
    wire.crash(2);
    wire.resume(&file(&wire, 2));
    wire.start_as(3, "n3");
    wire.join_without_replay(3, &[0]);
    wire.run(seconds(10));
    wire.offer_first_event(2, Some(0));
    wire.offer_first_event(3, Some(0));
    wire.run(seconds(120));
    assert_eq!(wire.reported(), [0; 4]);
}

#[test]
fn a_new_event_with_an_old_lamport_time_is_reported_although_it_first_came_without_an_age() {
    let mut wire = listening(small(), 2);
    wire.send_distinct(0, 1);
    wire.start_as(2, "n2");
    wire.join_without_replay(2, &[0]);
    wire.run(seconds(10));
    wire.offer_first_event(2, None);
    wire.offer_first_event(2, Some(0));
    wire.run(seconds(120));
    assert_eq!(wire.reported(), [0, 0, 1]);
}

#[test]
fn a_gap_after_two_events_of_one_lamport_time_is_not_taken_for_a_time_that_serf_has_skipped() {
    let mut wire = listening(small(), 3);
    wire.send_event("one", 0, false);
    wire.send_distinct(1, 1);
    assert_eq!(wire.last_result(), Ok(Reply::EventSent { ltime: 1 }));
    wire.run(seconds(3));
    wire.send_during_cut([BUFFER + 1, 0]);
    wire.run(seconds(120));
    assert_eq!(wire.reported(), [0, 0, 1]);
}

#[test]
fn under_serfs_rule_nothing_is_reported() {
    let mut wire = listening(config(small(), |it| it.catch_up_events = false), 3);
    wire.send_during_cut([3 * BUFFER, 1]);
    wire.run(seconds(120));
    assert_eq!(wire.reported(), [0, 0, 0]);
}

/// Runs one random partition with random senders. Returns how many members have lost events, and how many have not.
fn check_random_partition(seed: u64) -> [usize; 2] {
    let mut rng = Rng::from_seed_stream([7; 32], seed);
    let nodes = 3 + rng.index(4);
    let mut wire = listening(small(), nodes);
    let senders = Vec::from_iter((0..=rng.index(4)).map(|_| rng.index(nodes)));
    let cut_at = 1 + rng.index(nodes - 1);
    let mut sent = 0;
    for (cut_at, most) in [(0, 2 * BUFFER), (cut_at, 4 * BUFFER), (0, BUFFER)] {
        wire.cut_at = cut_at;
        let pause = 1 + rng.below(2_000);
        for _ in 0..rng.below(most.into()) {
            wire.send_distinct(senders[rng.index(senders.len())], 1);
            wire.run(Duration::from_millis(rng.below(pause)));
            sent += 1;
        }
    }
    wire.run(seconds(180));
    let mut outcomes = [0, 0];
    for (node, reported) in wire.reported().into_iter().enumerate() {
        let lost = (sent - wire.user_events(node)) as u64;
        assert!(
            reported <= lost && (reported > 0) == (lost > 0),
            "seed {seed}: n{node} has lost {lost} events, and reports {reported}"
        );
        outcomes[usize::from(lost == 0)] += 1;
    }
    outcomes
}

#[test]
fn after_a_random_partition_exactly_the_members_that_have_lost_events_report_it() {
    let outcomes = Vec::from_iter((0..30).map(check_random_partition));
    let [losers, others] = [0, 1].map(|kind| outcomes.iter().map(|it| it[kind]).sum::<usize>());
    assert!(losers > 20 && others > 20, "{losers} members have lost events, and {others} have not");
}
