//! A node that is cut off from most members finds the others, and a `dead` message leaves its subject time to refute.

use super::attacks::encoded;
use super::rules::{config, quiet};
use super::*;
use crate::msg::swim::Dead;
use crate::wire::swim::encode_dead;

pub(super) fn listening(nodes: usize) -> Wire {
    listening_with(|_| {}, nodes)
}

pub(super) fn listening_with(change: impl FnOnce(&mut StateRules), nodes: usize) -> Wire {
    let mut wire = quiet(config(Options::lan(), change), nodes);
    wire.out.listen();
    wire
}

impl Wire {
    /// The pings and the answers of each search that has ended.
    fn searches(&self) -> Vec<(usize, usize)> {
        let counts = |note: &Note| {
            if let Note::Searched { pinged, answered } = *note {
                Some((pinged, answered))
            } else {
                None
            }
        };
        self.notes.iter().filter_map(counts).collect()
    }
}

#[test]
fn gossip_on_a_small_side_is_not_wasted_on_the_members_behind_the_cut() {
    let reached = |is_on| {
        let mut wire = listening_with(|it| it.ring_gossip = is_on, 50);
        wire.cut_at = 5;
        wire.run(seconds(5));
        wire.send_event("failover", 200, false);
        wire.run(seconds(2));
        (0..5).filter(|node| wire.user_events(*node) == 1).count()
    };
    assert_eq!(reached(true), 5);
    assert!(reached(false) < 5);
}

/// With LAN settings, the nacks of a healthy node's probe arrive just after its window.
#[test]
fn late_nacks_call_off_the_search_after_a_crash() {
    let mut wire = listening(12);
    wire.crash(11);
    wire.run(seconds(60));
    assert!(wire.everybody_shows(11, Some(MemberStatus::Failed)));
    assert_eq!(wire.searches(), []);
}

#[test]
fn late_acks_of_earlier_probes_start_no_search_on_a_congested_network() {
    let searches = |is_on| {
        let mut wire = listening_with(|it| it.verify_deaths = is_on, 20);
        // No probe window is as long as this round trip.
        wire.delay_all(4_500);
        wire.run(seconds(60));
        wire.searches().len()
    };
    // Only a node that verifies deaths keeps track of late acks.
    let (with, without) = (searches(true), searches(false));
    assert!(2 * with < without, "{with} searches against {without}");
}

#[test]
fn the_late_ack_that_ends_a_probe_does_not_postpone_the_search_after_a_cut() {
    let mut wire = listening(50);
    wire.delay_all(900);
    wire.run(seconds(20));
    wire.delay_all(1);
    wire.cut_at = 5;
    wire.run(seconds(6));
    let searches = wire.searches();
    assert!(searches.iter().filter(|it| **it == (49, 4)).count() >= 4, "{searches:?}");
}

#[test]
fn a_node_that_is_cut_off_alone_sends_at_most_ten_pings_a_second() {
    let mut wire = listening(120);
    wire.cut_at = 1;
    wire.run(seconds(60));
    let searches = wire.searches();
    assert!(searches.len() > 1 && searches.iter().all(|it| *it == (119, 0)), "{searches:?}");
    assert!(119 * (searches.len() - 1) <= 10 * 60, "{searches:?}");
}

#[test]
fn a_second_cut_does_not_wait_for_the_search_of_the_first_to_be_paid_for() {
    let mut wire = listening(120);
    for count in 1..=2 {
        wire.cut_at = 1;
        wire.run(seconds(3));
        wire.cut_at = 0;
        wire.run(seconds(7));
        assert_eq!(wire.searches().len(), count);
    }
}

#[test]
fn one_lost_ping_after_a_dead_message_declares_no_member_failed() {
    let is_failed = |is_on| {
        let mut wire = listening_with(|it| it.verify_deaths = is_on, 12);
        let incarnation = wire.node(1).swim.own().incarnation;
        let dead = encoded(|out| encode_dead(&Dead { incarnation, node: "n1", from: "n2" }, out));
        wire.cut_at = 1;
        wire.input(0, Input::Datagram { from: addr(2), bytes: &dead });
        wire.run(Duration::from_millis(600));
        wire.cut_at = 0;
        wire.run(seconds(30));
        wire.heard(0, MemberEventKind::Failed, 1)
    };
    assert!(!is_failed(true));
    assert!(is_failed(false));
}

#[test]
fn a_dead_message_about_a_crashed_member_takes_effect_after_the_shortest_timeout() {
    let mut wire = listening(10);
    let incarnation = wire.node(1).swim.own().incarnation;
    let dead = encoded(|out| encode_dead(&Dead { incarnation, node: "n1", from: "n2" }, out));
    wire.crash(1);
    wire.cut_at = 1;
    wire.input(0, Input::Datagram { from: addr(2), bytes: &dead });
    wire.run(Duration::from_millis(3_900));
    assert_eq!(wire.sees(0, 1), Some(MemberState::Suspect));
    wire.run(Duration::from_millis(200));
    assert_eq!(wire.sees(0, 1), Some(MemberState::Dead));
}
