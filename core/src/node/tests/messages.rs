//! Application messages: connections, grants, turns, strangers, and peers that keep no connections.

use super::*;
use crate::command::JoinFailure;
use crate::internal::{self, RECEIVER_ROOM};
use crate::msg::swim::Ack;
use crate::tags::BOOT_TAG;
use crate::wire::frames::{Grant, Welcome, cost};
use crate::wire::swim::encode_ack;

const MIB: usize = 1 << 20;
const MILLI: Duration = Duration::from_millis(1);

impl Wire {
    fn with_applications(nodes: usize) -> Self {
        let mut wire = Self::new(Options::lan(), nodes);
        wire.out.listen();
        wire.out.accept_messages();
        wire
    }

    /// The same, after all have joined node 0.
    fn with_members(nodes: usize) -> Self {
        let mut wire = Self::with_applications(nodes);
        (1..nodes).for_each(|it| wire.join(it, &[0]));
        wire.run(2_000 * MILLI);
        wire
    }

    fn send(&mut self, from: usize, to: &str, len: usize) {
        let node = self.nodes[from].as_mut().expect("running");
        let mut cx = Cx { now: self.now, pool: &mut self.pool, out: &mut self.out };
        let message = crate::io::Control::SendMessage { to, payload: &vec![0; len].into() };
        node.handle(Input::Control(message), &mut cx);
        self.drain(from);
    }

    /// Node 0 learns by gossip of the only tag that node 1 has now.
    fn announce(&mut self, name: &str, value: &str) {
        let updates = self.times_heard(0, MemberEventKind::Update, 1);
        self.command(1, Command::SetTags([(name, value)].into_iter().collect()));
        while self.times_heard(0, MemberEventKind::Update, 1) == updates {
            self.run(MILLI);
        }
    }

    /// Node 0 gets an empty message from a member that it does not list.
    fn hear_of(&mut self, name: &str, from: SocketAddr) {
        let bytes =
            [&[8, 85, name.len().try_into().expect("short")], name.as_bytes(), b"\x02n0"].concat();
        self.input(0, Input::Datagram { from, bytes: &bytes });
        assert_eq!(self.messages.pop(), Some((0, name.into(), 0)));
    }

    /// A sender opens a connection to node 0, asks for these limits of long messages, and says nothing more.
    fn ask_for(&mut self, id: StreamId, name: &str, limits: &[u64]) {
        let len = u8::try_from(name.len()).expect("short");
        let greeting =
            [&b"\x08\x81\xaaUserMsgLen"[..], &[len + 5, 0x56, len], name.as_bytes(), b"\x02n0"];
        let from = b"\x01\0\0\0\x06\x1f\x0a\x0a\0\0\x09".to_vec();
        let wants =
            limits.iter().map(|it| [&b"\x02\0\0\0\x09\x01"[..], &it.to_be_bytes()].concat());
        self.input(0, Input::Stream { id, event: StreamInput::Accepted { from: addr(9) } });
        for bytes in [greeting.concat(), from].into_iter().chain(wants) {
            self.input(0, Input::Stream { id, event: StreamInput::Data(&bytes) });
        }
    }

    /// Completes the only dial of node 0 for messages, which has gone into the black hole.
    fn connect(&mut self) -> StreamId {
        let mut ids = (1..=2 * self.node(0).streams.dialed).map(StreamId);
        let id = ids.find(|it| self.node(0).messages().receiver_on(*it).is_some()).expect("dialed");
        self.input(0, Input::Stream { id, event: StreamInput::Connected });
        id
    }

    fn answer_greeting(&mut self, bytes: &[u8]) {
        let id = self.connect();
        self.input(0, Input::Stream { id, event: StreamInput::Data(bytes) });
    }

    fn connections(&self, node: usize) -> usize {
        let ids = (1..=2 * self.node(node).streams.dialed).map(StreamId);
        ids.filter(|it| self.node(node).messages().receiver_on(*it).is_some()).count()
    }

    fn lengths(&self) -> Vec<usize> {
        self.messages.iter().map(|it| it.2).collect()
    }

    fn given_up(&self) -> usize {
        let count =
            |it: &Note| if let Note::MessagesGivenUp { count, .. } = it { *count } else { 0 };
        self.notes.iter().map(count).sum()
    }
}

#[test]
fn steady_messages_share_one_connection_which_closes_when_it_is_idle() {
    let mut wire = Wire::with_members(2);
    let dialed = wire.node(0).streams.dialed;
    for count in 1..=500 {
        wire.send(0, "n1", 2_000);
        wire.run(if count == 1 { 4 * MILLI } else { MILLI });
        assert_eq!(wire.messages.len(), count, "no message waits for a round trip");
    }
    assert_eq!(wire.node(0).streams.dialed, dialed + 1);
    wire.run(11_000 * MILLI);
    assert_eq!((wire.connections(0), wire.node(1).streams.inbound_len()), (0, 0));
    wire.run(10_000 * MILLI);
    assert!(wire.nodes.iter().flatten().all(|it| it.streams.messages.is_none()));
    assert!(
        !wire
            .notes
            .iter()
            .any(|it| matches!(it, Note::MessagesDelayed { .. } | Note::Broken { .. }))
    );
}

#[test]
fn short_messages_pass_between_the_frames_of_a_long_one() {
    let mut wire = Wire::with_members(2);
    wire.send(0, "n1", 4 * MIB);
    wire.run(10 * MILLI);
    let datagrams = wire.datagrams;
    (0..200).for_each(|_| wire.send(0, "n1", 1_000));
    assert_eq!(wire.datagrams - datagrams, 43, "the allowance");
    wire.run(9 * MILLI);
    wire.send(0, "n1", 1);
    assert_eq!(wire.datagrams - datagrams, 44, "the allowance has grown again");
    wire.run(100 * MILLI);
    assert_eq!((wire.messages.len(), wire.lengths().last()), (202, Some(&(4 * MIB))));
}

#[test]
fn senders_to_a_slow_reader_take_turns_and_send_nothing_in_vain() {
    let mut wire = Wire::with_members(3);
    internal::set_application_backlog(&mut wire.out, RECEIVER_ROOM);
    (0..64).for_each(|_| wire.send(1, "n0", MIB / 8));
    (0..2).for_each(|_| wire.send(2, "n0", 4 * MIB));
    (0..2).for_each(|_| wire.send(0, "n0", 2 * MIB));
    wire.run(100_000 * MILLI);
    assert_eq!((wire.messages.len(), wire.given_up()), (0, 0));
    assert!(wire.node(0).stats().stream_bytes_in < 50_000);
    let datagrams = wire.datagrams;
    wire.send(1, "n0", 1);
    assert_eq!(wire.datagrams, datagrams, "a busy receiver gets no datagram");
    // There is room for one grant at a time.
    internal::set_application_backlog(&mut wire.out, RECEIVER_ROOM - cost(40_000));
    wire.run(2_000 * MILLI);
    let long = wire.messages.iter().filter(|it| it.2 > 1);
    let mut senders = Vec::from_iter(long.map(|it| it.1.as_str()));
    senders.dedup();
    assert_eq!(senders, ["n0", "n1", "n2", "n0", "n1", "n2", "n1"]);
    assert_eq!(wire.messages.len(), 69);
    assert!(wire.node(0).stats().stream_bytes_in < 16 * MIB as u64 + 100_000);
}

#[test]
fn more_members_than_slots_take_turns_within_the_limit() {
    let mut wire = Wire::with_applications(250);
    let names = Vec::from_iter((1..250).map(|it| format!("n{it}")));
    (1..250).for_each(|it| wire.hear_of(&names[it - 1], addr(it)));
    // No connection is ever idle.
    for _ in 0..60 {
        names.iter().for_each(|it| wire.send(0, it, 1_025));
        wire.run(4 * MILLI);
        assert!(wire.connections(0) <= 192);
    }
    wire.run(100 * MILLI);
    assert_eq!(wire.messages.len(), 60 * 249);
}

#[test]
fn a_connection_that_is_never_idle_yields_after_its_turn() {
    let mut wire = Wire::with_applications(194);
    (1..194).for_each(|it| wire.hear_of(&format!("n{it}"), addr(it)));
    wire.stream_delay = 100 * MILLISECOND;
    for _ in 0..20 {
        (1..194).for_each(|it| wire.send(0, &format!("n{it}"), 1_025));
        wire.run(100 * MILLI);
    }
    assert!(wire.messages.iter().any(|it| it.0 == 193));
}

#[test]
fn dead_members_wait_only_for_each_other() {
    let mut wire = Wire::with_members(2);
    wire.black_hole = true;
    for port in 1..=1_000 {
        wire.hear_of(&format!("dead{port}"), SocketAddr::from(([10, 8, 0, 1], port)));
        wire.send(0, &format!("dead{port}"), 2_000);
    }
    for second in 1..=30 {
        wire.run(1_000 * MILLI);
        assert!(wire.connections(0) <= 256);
        if second == 7 || second == 25 {
            wire.send(0, "n1", 2_000);
            wire.run(4 * MILLI);
            assert_eq!(wire.messages.pop(), Some((1, "n0".into(), 2_000)));
        }
    }
}

#[test]
fn members_that_have_died_together_delay_no_later_message() {
    let mut wire = Wire::with_members(2);
    wire.black_hole = true;
    for port in 1..=1_000 {
        wire.hear_of(&format!("dead{port}"), SocketAddr::from(([10, 8, 0, 1], port)));
        wire.send(0, &format!("dead{port}"), 2_000);
    }
    for _ in 0..10 {
        wire.send(0, "n1", 2_000);
        wire.run(140 * MILLI);
        assert_eq!(wire.messages.pop(), Some((1, "n0".into(), 2_000)));
        wire.run(500 * MILLI);
    }
}

#[test]
fn a_member_that_has_refused_once_does_not_wait_behind_dead_ones() {
    let mut wire = Wire::with_members(2);
    wire.black_hole = true;
    for port in 1..=150 {
        wire.hear_of(&format!("dead{port}"), SocketAddr::from(([10, 8, 0, 1], port)));
        wire.send(0, &format!("dead{port}"), 2_000);
    }
    wire.run(12_000 * MILLI);
    wire.black_hole = false;
    let process = wire.nodes[1].take();
    wire.send(0, "n1", 2_000);
    wire.run(10 * MILLI);
    wire.nodes[1] = process;
    assert_eq!(wire.messages, []);
    wire.run(700 * MILLI);
    assert_eq!(wire.lengths(), [2_000]);
}

#[test]
fn a_restart_ends_the_pause_after_refused_attempts_and_another_change_of_tags_does_not() {
    for (tag, arrived) in [(BOOT_TAG, 1), ("role", 0)] {
        let mut wire = Wire::with_members(2);
        let process = wire.nodes[1].take();
        wire.send(0, "n1", 2_000);
        // The third attempt has failed, and the fourth follows after 4.4 s.
        wire.run(2_000 * MILLI);
        wire.nodes[1] = process;
        wire.announce(tag, "2");
        wire.run(10 * MILLI);
        assert_eq!(wire.messages.len(), arrived, "{tag}");
    }
}

#[test]
fn a_restart_ends_a_connection_that_leads_nowhere() {
    for (unconfirmed, wait) in [(0, 10), (1, 1_010)] {
        let mut wire = Wire::with_members(2);
        wire.announce(BOOT_TAG, "1");
        wire.send(0, "n1", 2_000);
        wire.run(2_000 * MILLI);
        // The host's firewall drops the packets of the connections that it has had before.
        wire.peers.clear();
        (0..unconfirmed).for_each(|_| wire.send(0, "n1", 2_000));
        wire.announce(BOOT_TAG, "2");
        wire.send(0, "n1", 2_000);
        wire.run(wait * MILLI);
        assert_eq!(wire.messages.len(), 2 + unconfirmed);
        assert!(!wire.notes.iter().any(|it| matches!(it, Note::MessagesDelayed { .. })));
    }
}

#[test]
fn the_news_of_a_restart_spares_a_connection_that_the_new_process_is_using() {
    let mut wire = Wire::with_members(2);
    wire.stream_delay = 100 * MILLISECOND;
    wire.send(0, "n1", 2_000);
    wire.run(350 * MILLI);
    wire.announce(BOOT_TAG, "2");
    wire.run(3_000 * MILLI);
    assert_eq!((wire.messages.len(), wire.connections(0)), (1, 1));
}

#[test]
fn senders_that_died_with_grants_do_not_hold_up_the_others() {
    let mut wire = Wire::with_members(2);
    for number in 0..20 {
        wire.ask_for(StreamId(1_001 + 2 * number), "a", &[cost(4 * MIB)]);
    }
    wire.send(1, "n0", MIB);
    wire.run(400 * MILLI);
    assert_eq!(wire.lengths(), [MIB]);
}

#[test]
fn the_grants_of_a_failed_sender_go_to_those_that_wait() {
    let mut wire = Wire::with_members(3);
    wire.nodes[2] = None;
    wire.run(30_000 * MILLI);
    for number in 0..20 {
        wire.ask_for(StreamId(1_001 + 2 * number), "n2", &[cost(4 * MIB)]);
    }
    wire.send(1, "n0", 4 * MIB);
    wire.run(1_500 * MILLI);
    assert_eq!(wire.lengths(), [4 * MIB]);
}

#[test]
fn a_sender_cannot_hoard_grants() {
    let mut wire = Wire::with_applications(1);
    wire.ask_for(StreamId(1), "a", &[cost(4 * MIB), 2 * cost(4 * MIB)]);
    assert_eq!(wire.node(0).streams.inbound_len(), 1);
    wire.ask_for(StreamId(3), "a", &[cost(4 * MIB), 2 * cost(4 * MIB), 3 * cost(4 * MIB)]);
    assert_eq!(wire.node(0).streams.inbound_len(), 1);
}

#[test]
fn the_senders_to_a_slow_reader_leave_streams_for_a_join() {
    let mut wire = Wire::new(Options { streams_max: 4, ..Options::lan() }, 8);
    wire.out.accept_messages();
    for node in 1..7 {
        wire.join(node, &[0]);
        wire.run(100 * MILLI);
    }
    internal::set_application_backlog(&mut wire.out, RECEIVER_ROOM);
    for node in 1..7 {
        wire.send(node, "n0", 100_000);
        wire.run(10 * MILLI);
    }
    wire.run(60_000 * MILLI);
    wire.join(7, &[0]);
    wire.run(50 * MILLI);
    assert!(wire.status(7, 0).is_some());
    internal::set_application_backlog(&mut wire.out, 0);
    wire.run(2_000 * MILLI);
    assert_eq!(wire.lengths(), [100_000; 6]);
}

#[test]
fn a_receiver_closes_idle_connections_before_they_crowd_out_its_probes() {
    let mut wire = Wire::new(Options { streams_max: 4, ..Options::lan() }, 7);
    wire.out.accept_messages();
    for node in 1..7 {
        wire.join(node, &[0]);
        wire.run(100 * MILLI);
    }
    for node in (1..7).chain(1..7) {
        wire.send(node, "n0", 2_000);
        wire.run(20 * MILLI);
        assert!(wire.node(0).streams.inbound_len() <= 2);
    }
    assert_eq!(wire.messages.len(), 12);
}

#[test]
fn a_message_to_oneself_stays_in_the_node_and_takes_time() {
    let mut wire = Wire::with_applications(1);
    [1, 4 * MIB].into_iter().for_each(|len| wire.send(0, "n0", len));
    wire.input(0, Input::Timeout);
    assert_eq!(wire.messages, []);
    wire.run(MILLI);
    assert_eq!(
        (wire.lengths(), wire.datagrams, wire.node(0).streams.dialed),
        (vec![1, 4 * MIB], 0, 0)
    );
}

#[test]
fn a_sender_that_is_not_listed_can_be_answered() {
    for len in [1, 2_000] {
        let mut wire = Wire::with_applications(2);
        wire.hear_of("n1", addr(1));
        wire.send(0, "n1", len);
        wire.run(10 * MILLI);
        assert_eq!(wire.status(1, 0), None);
        [1, 2_000].into_iter().for_each(|len| wire.send(1, "n0", len));
        wire.run(10 * MILLI);
        assert_eq!(wire.lengths(), [len, 1, 2_000]);
    }
}

#[test]
fn a_datagram_does_not_replace_the_address_that_a_stranger_has_named() {
    let mut wire = Wire::with_applications(2);
    wire.input(1, Input::Datagram { from: addr(0), bytes: b"\x08\x55\x02n0\x02n1" });
    wire.send(1, "n0", 2_000);
    wire.run(10 * MILLI);
    wire.hear_of("n1", addr(9));
    wire.send(0, "n1", 2_001);
    wire.run(10 * MILLI);
    assert_eq!(wire.lengths(), [0, 2_000, 2_001]);
}

#[test]
fn the_messages_for_a_member_without_a_welcome_are_given_up_after_two_attempts() {
    let mut wire = Wire::with_members(2);
    (wire.nodes[1], wire.black_hole) = (None, true);
    (0..3).for_each(|_| wire.send(0, "n1", 2_000));
    for _ in 0..2 {
        assert_eq!(wire.given_up(), 0);
        wire.answer_greeting(b"\x02\x81\xa5SeqNo\x00");
        wire.run(700 * MILLI);
    }
    let failure = Some(JoinFailure::Incompatible);
    assert!(wire.notes.contains(&Note::MessagesGivenUp { to: "n1".into(), count: 3, failure }));
    assert_eq!(wire.connections(0), 0);
}

#[test]
fn a_welcome_opens_the_connection_whatever_its_number() {
    for seq_no in [0, 1, 2] {
        let mut wire = Wire::with_members(2);
        (wire.nodes[1], wire.black_hole) = (None, true);
        wire.send(0, "n1", 2_000);
        let grant = Grant { limits: [32 << 10; 2], taken: [0; 2], is_busy: seq_no == 1 };
        let (welcome, mut ack) = (Welcome { token: [7; 8], grant }.encode(), Vec::new());
        encode_ack(&Ack { seq_no, payload: Some(&welcome) }, &mut ack);
        let before = wire.node(0).stats().stream_bytes_out;
        wire.answer_greeting(&ack);
        assert_eq!(wire.connections(0), 1);
        assert!(wire.node(0).stats().stream_bytes_out > before + 2_000);
    }
}

#[test]
fn a_receiver_that_has_closed_once_without_a_welcome_gets_its_messages() {
    let mut wire = Wire::with_members(2);
    let process = wire.nodes[1].take();
    wire.black_hole = true;
    wire.send(0, "n1", 2_000);
    let id = wire.connect();
    wire.input(0, Input::Stream { id, event: StreamInput::Finished });
    (wire.nodes[1], wire.black_hole) = (process, false);
    wire.run(700 * MILLI);
    assert_eq!((wire.lengths(), wire.given_up()), (vec![2_000], 0));
}

#[test]
fn an_agent_gets_only_the_short_messages_in_paced_datagrams() {
    // Without an application, a node finishes the stream without an answer.
    let mut wire = Wire::new(Options::lan(), 2);
    wire.out.listen();
    wire.join(1, &[0]);
    wire.run(5_000 * MILLI);
    let datagrams = wire.datagrams;
    (0..200).for_each(|_| wire.send(0, "n1", 1_000));
    wire.send(0, "n1", 2_000);
    // The second attempt begins after 625 ms.
    wire.run(725 * MILLI);
    assert!((100..140).contains(&(wire.datagrams - datagrams)));
    wire.run(200 * MILLI);
    assert!((200..210).contains(&(wire.datagrams - datagrams)));
    assert_eq!(wire.given_up(), 1);
    assert!(wire.node(0).streams.messages.as_ref().is_none_or(|it| it.inbound_len() == 0));
    assert_eq!(wire.nodes[0].as_mut().unwrap().flush(true).0, 0);
}

#[test]
fn a_sender_that_exceeds_its_grant_is_cut_off() {
    let from = b"\x01\0\0\0\x06\x1f\x0a\x0a\0\0\x09";
    let ungranted = b"\x04\0\0\0\x04\0\x01\0\0";
    let too_much = b"\x02\0\0\0\x09\x01\0\0\0\x01\0\0\0\0";
    let overrun = b"\x04\0\0\0\x06\0\0\0\x01ab";
    for frame in [&ungranted[..], too_much, overrun, b"\x05\0\0\0\x01a"] {
        let (mut wire, id) = (Wire::with_applications(1), StreamId(1));
        wire.input(0, Input::Stream { id, event: StreamInput::Accepted { from: addr(9) } });
        for bytes in [&b"\x08\x81\xaaUserMsgLen\x06\x56\x01a\x02n0"[..], from, frame] {
            assert_eq!(wire.node(0).streams.inbound_len(), 1);
            wire.input(0, Input::Stream { id, event: StreamInput::Data(bytes) });
        }
        assert_eq!((wire.node(0).streams.inbound_len(), wire.messages.len()), (0, 0));
    }
}
