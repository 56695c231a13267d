//! User events and queries of one sender arrive in the order in which they were sent.

use super::*;
use crate::command::QueryParams;
use crate::serf::order::{Rank, rank};
use crate::testing::like_serf;
use crate::wire::packet::Unpacked;

impl Wire {
    pub(super) fn send_event(&mut self, name: &str, bytes: usize, coalesce: bool) {
        let payload = vec![b'x'; bytes].into();
        self.command(0, Command::UserEvent { name: name.into(), payload, coalesce });
    }

    fn send_query(&mut self, bytes: usize) {
        let payload = vec![b'x'; bytes].into();
        let params = QueryParams { name: "q".into(), payload, ..QueryParams::default() };
        self.command(0, Command::Query(params));
    }

    /// What the application of `node` was given, in order.
    fn delivered(&self, node: usize) -> Vec<Rank> {
        let own = self.events.iter().filter(|(to, _)| *to == node);
        own.filter_map(|(_, event)| {
            if let Event::User(event) = event {
                Some(Rank::Event(event.ltime))
            } else if let Event::Query(query) = event {
                Some(Rank::Query(query.id.ltime))
            } else {
                None
            }
        })
        .collect()
    }

    fn assert_all_got(&self, expected: &[Rank]) {
        for node in 0..self.nodes.len() {
            assert_eq!(self.delivered(node), expected, "node {node}");
        }
    }
}

fn events(count: u64) -> Vec<Rank> {
    (1..=count).map(Rank::Event).collect()
}

#[test]
fn events_and_queries_of_any_size_keep_their_order_over_several_hops() {
    // The sender makes eight transmissions: most nodes hear from others.
    for nodes in [2, 20] {
        for sizes in [[0, 0, 0], [10, 50, 90], [90, 50, 10], [50, 90, 10]] {
            let mut wire = cluster(Options::lan(), nodes);
            wire.run(seconds(60));
            for bytes in sizes {
                wire.send_event("e", bytes, false);
            }
            for bytes in sizes {
                wire.send_query(bytes);
            }
            wire.run(seconds(3));
            let queries = (1..=3).map(Rank::Query);
            wire.assert_all_got(&events(3).into_iter().chain(queries).collect::<Vec<_>>());
        }
    }
}

#[test]
fn a_burst_that_needs_several_packets_is_sent_oldest_first() {
    // Without probes: what rides on a ping reaches one target only.
    let options = Options { probe_interval: seconds(3_600), ..Options::lan() };
    for nodes in 2..=4 {
        let mut wire = cluster(options.clone(), nodes);
        for number in 0..30 {
            wire.send_event("e", [470, 470, 470, 5][number % 4], false);
        }
        wire.run(seconds(10));
        wire.assert_all_got(&events(30));
    }
}

#[test]
fn a_packet_is_written_newest_first_for_go_receivers() {
    let mut wire = cluster(Options::lan(), 2);
    for bytes in [90, 10, 50] {
        wire.send_event("e", bytes, false);
    }
    while in_flight(&wire).is_empty() && wire.delivered(1).is_empty() {
        wire.run(Duration::from_nanos(DELAY / 2));
    }
    assert_eq!(in_flight(&wire)[..3], [3, 2, 1].map(Rank::Event));
}

/// The events and queries in the datagrams that are under way, as they stand there.
fn in_flight(wire: &Wire) -> Vec<Rank> {
    let mut ranks = Vec::new();
    for (_, delivery) in wire.in_flight.values() {
        let Delivery::Datagram { bytes, .. } = delivery else { continue };
        let mut unpacked = Unpacked::default();
        unpacked.unpack(bytes, &wire.node(0).rules(), &mut Stats::default());
        let messages = (0..unpacked.len()).map(|index| unpacked.message(bytes, index));
        ranks.extend(messages.filter_map(|message| rank(message.strip_prefix(&[8])?)));
    }
    ranks
}

#[test]
fn a_packet_in_the_order_of_memberlists_queue_is_read_by_lamport_time() {
    let mut wire = Wire::new(like_serf(Options::lan()), 2);
    wire.config = Arc::new(traced(&Options::lan().into()));
    wire.start(1, 1);
    wire.join(1, &[0]);
    wire.run(seconds(5));
    for bytes in [50, 10, 90] {
        wire.send_event("e", bytes, false);
    }
    wire.run(seconds(3));
    assert_eq!(wire.delivered(1), events(3));
}

#[test]
fn a_push_pull_delivers_in_order_where_the_ring_wraps() {
    let mut wire = Wire::new(Options { event_buffer: 4, ..Options::lan() }, 2);
    for _ in 0..5 {
        wire.send_event("e", 0, false);
    }
    wire.command(1, Command::Join { seeds: vec![addr(0)], replay_events: true });
    wire.run(seconds(1));
    assert_eq!(wire.delivered(1), events(5)[1..]);
}

#[test]
fn coalesced_events_are_not_sorted_by_name() {
    let (user_coalesce_period, user_quiescent_period) = (seconds(3), seconds(1));
    let options = Options { user_coalesce_period, user_quiescent_period, ..Options::lan() };
    let mut wire = cluster(options, 2);
    for name in ["stop", "deploy", "start"] {
        wire.send_event(name, 0, true);
    }
    wire.run(seconds(5));
    wire.assert_all_got(&events(3));
}

#[test]
fn a_new_event_does_not_wait_for_the_backlog_of_an_overloaded_queue() {
    let rules = StateRules { pace_events: false, ..StateRules::default() };
    let mut wire = cluster(Config::from(Options::lan()).with_rules(rules), 2);
    for _ in 0..400 {
        wire.send_event("e", 400, false);
    }
    wire.run(seconds(1));
    assert!(wire.delivered(1).contains(&Rank::Event(400)));
}
