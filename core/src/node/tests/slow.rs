//! Verified deaths on a slow network, and at a member with slower timers than the others.

use super::attacks::encoded;
use super::reach::{listening, listening_with};
use super::*;
use crate::msg::swim::{Dead, Suspect};
use crate::wire::swim::{encode_dead, encode_suspect};

impl Wire {
    pub(super) fn delay_all(&mut self, milliseconds: u64) {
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
    let failures = |is_on| {
        let mut wire = listening_with(|it| it.verify_deaths = is_on, 20);
        wire.delay_all(1_500);
        wire.run(seconds(60));
        (1..20).filter(|it| wire.heard(0, MemberEventKind::Failed, *it)).count()
    };
    assert_eq!(failures(true), 0);
    assert!(failures(false) > 0);
}

#[test]
fn late_acks_do_not_keep_a_crashed_member_alive() {
    let mut wire = listening(10);
    wire.delay_all(900);
    wire.run(seconds(20));
    wire.crash(9);
    assert!(wire.seconds_until_failed(0, 9) <= 30);
}

#[test]
fn repeated_dead_messages_do_not_postpone_a_verdict_while_acks_are_late() {
    let mut wire = listening(3);
    wire.delay_all(3_000);
    wire.run(seconds(20));
    wire.crash(2);
    let dead = Dead { incarnation: 1_000, node: "n2", from: "n1" };
    let dead = encoded(|out| encode_dead(&dead, out));
    for _ in 0..20 {
        wire.input(0, Input::Datagram { from: addr(1), bytes: &dead });
        wire.run(seconds(1));
    }
    assert_eq!(wire.status(0, 2), Some(MemberStatus::Failed));
}

/// A process that was paused answers all waiting pings at once.
#[test]
fn one_burst_of_late_acks_does_not_delay_the_next_verdict() {
    let seconds_after = |delay| {
        let mut wire = listening(3);
        // Each node begins one probe in this second.
        wire.datagram_delay = delay * MILLISECOND;
        wire.run(seconds(1));
        wire.delay_all(1);
        wire.run(seconds(15));
        wire.crash(2);
        wire.seconds_until_failed(0, 2)
    };
    let (prompt, late) = (seconds_after(1), seconds_after(7_000));
    assert!(late <= prompt + 1, "{late} s against {prompt} s");
}

#[test]
fn prompt_acks_end_the_long_wait_after_a_slow_spell() {
    let seconds_after = |delay| {
        let mut wire = listening(3);
        wire.delay_all(delay);
        wire.run(seconds(30));
        wire.delay_all(1);
        wire.run(seconds(18));
        wire.crash(2);
        wire.seconds_until_failed(0, 2)
    };
    let (prompt, slow) = (seconds_after(1), seconds_after(3_000));
    assert!(slow <= prompt + 1, "{slow} s against {prompt} s");
}

/// The delay keeps the health score above 0, which must not void the node's unanswered ping.
#[test]
fn a_dead_message_costs_no_second_ping_on_a_slow_network() {
    let mut wire = listening(10);
    wire.delay_all(1_500);
    wire.run(seconds(30));
    wire.crash(9);
    let accuse = |wire: &mut Wire, bytes: Vec<u8>| {
        wire.input(0, Input::Datagram { from: addr(1), bytes: &bytes });
    };
    let suspect = Suspect { incarnation: 1_000, node: "n9", from: "n1" };
    accuse(&mut wire, encoded(|out| encode_suspect(&suspect, out)));
    wire.run(Duration::from_millis(3_700));
    assert!(wire.node(0).swim.health() > 0);
    assert_eq!(wire.status(0, 9), Some(MemberStatus::Alive));
    let dead = Dead { incarnation: 1_000, node: "n9", from: "n1" };
    accuse(&mut wire, encoded(|out| encode_dead(&dead, out)));
    assert_eq!(wire.seconds_until_failed(0, 9), 1);
}

/// `n0` has the WAN profile, and the five others have that of a LAN.
fn with_remote_member() -> Wire {
    let mut wire = Wire::new(Options::wan(), 1);
    wire.config = Arc::new(traced(&Config::from(Options::lan())));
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
    let mut wire = with_remote_member();
    wire.crash(5);
    wire.seconds_until_failed(1, 5);
    assert!(wire.seconds_until_failed(0, 5) <= 7);
}

#[test]
fn a_member_with_slower_timers_follows_no_false_verdict_if_one_of_its_pings_is_answered() {
    let mut wire = with_remote_member();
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
