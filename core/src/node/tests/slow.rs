//! Verified deaths on a slow network, and at a member with slower timers than the others.

use super::attacks::encoded;
use super::reach::listening;
use super::*;
use crate::config::rule_table::{Release, as_released};
use crate::msg::swim::Dead;
use crate::wire::swim::encode_dead;

impl Wire {
    fn delay_all(&mut self, milliseconds: u64) {
        self.datagram_delay = milliseconds * MILLISECOND;
        self.stream_delay = self.datagram_delay;
    }

    /// The seconds until `observer` shows `subject` as failed.
    fn seconds_until_failed(&mut self, observer: usize, subject: usize) -> usize {
        let is_failed = |_: &usize| {
            self.run(seconds(1));
            self.status(observer, subject) == Some(MemberStatus::Failed)
        };
        (1..120).find(is_failed).expect("a verdict")
    }
}

#[test]
fn delay_alone_fails_no_live_member() {
    let failures = |release| {
        let mut wire = listening(release, 20);
        wire.delay_all(1_500);
        wire.run(seconds(60));
        (1..20).filter(|it| wire.heard(0, MemberEventKind::Failed, *it)).count()
    };
    assert_eq!(failures(Release::CURRENT), 0);
    assert!(failures(Release::V0_1_6) > 0);
}

#[test]
fn late_acks_do_not_keep_a_crashed_member_alive() {
    let mut wire = listening(Release::CURRENT, 10);
    wire.delay_all(900);
    wire.run(seconds(20));
    wire.crash(9);
    assert!(wire.seconds_until_failed(0, 9) <= 30);
}

/// `n0` has the WAN profile, and the five others have that of a LAN.
fn with_remote_member(release: Release) -> Wire {
    let rules = as_released(StateRules::default(), release);
    let mut wire = Wire::new(Config::from(Options::wan()).with_rules(rules), 1);
    wire.config = Arc::new(traced(&Config::from(Options::lan()).with_rules(rules)));
    for node in 1..6 {
        wire.nodes.push(None);
        wire.start(node, 1);
        wire.join(node, &[0]);
    }
    wire.run(seconds(70));
    wire
}

#[test]
fn a_member_with_slower_timers_follows_the_verdict_of_the_others() {
    let lag = |release| {
        let mut wire = with_remote_member(release);
        wire.crash(5);
        wire.seconds_until_failed(1, 5);
        wire.seconds_until_failed(0, 5)
    };
    assert!(lag(Release::CURRENT) <= 7);
    assert!(lag(Release::V0_1_6) > 20);
}

#[test]
fn a_member_with_slower_timers_follows_no_false_verdict_if_one_of_its_pings_is_answered() {
    let mut wire = with_remote_member(Release::CURRENT);
    let incarnation = wire.node(1).swim.own().incarnation;
    let dead = encoded(|out| encode_dead(&Dead { incarnation, node: "n1", from: "n2" }, out));
    wire.cut_at = 1;
    // The first four pings are lost, and a repeat of the message must not cut the series short.
    for _ in 0..5 {
        wire.input(0, Input::Datagram { from: addr(2), bytes: &dead });
        wire.run(Duration::from_millis(500));
    }
    wire.cut_at = 0;
    wire.run(seconds(60));
    assert!(!wire.heard(0, MemberEventKind::Failed, 1));
}
