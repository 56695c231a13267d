//! Which earlier events and queries a node takes after a restart or a partition.

use super::members::{file, restore};
use super::rules::{config, quiet};
use super::*;
use crate::command::QueryParams;
use crate::internal::{Past, with_replay, write_claim};
use crate::snapshot::has_event_clock;

fn with_snapshot() -> Options {
    Options { snapshot: true, rejoin_after_leave: true, ..Options::lan() }
}

impl Wire {
    pub(super) fn join_without_replay(&mut self, node: usize, seeds: &[usize]) {
        let seeds = seeds.iter().map(|it| addr(*it)).collect();
        self.command(node, Command::Join { seeds, replay_events: false });
        self.run(seconds(3));
    }

    /// Sends events from `n0`, until gossip has ended.
    fn spread_events(&mut self, count: usize) {
        (0..count).for_each(|_| self.send_event("e", 0, false));
        self.run(seconds(3));
    }

    /// Starts `n2` from a file, with itself and `n0` as seeds.
    pub(super) fn resume(&mut self, file: &[u8]) {
        let rejoins = self.config.rejoin_after_leave;
        restore(self, 2, &Restored::read(file, rejoins));
        if has_event_clock(file, rejoins) {
            self.nodes[2].as_mut().expect("running").resume_events();
        }
        self.join_without_replay(2, &[2, 0]);
    }
}

/// `n2` has joined `n0` and `n1` after `old` events.
fn joined_after(settings: impl Into<Config>, old: usize) -> Wire {
    let mut wire = quiet(settings, 2);
    wire.spread_events(old);
    wire.start_as(2, "n2");
    wire.join_without_replay(2, &[0]);
    wire
}

#[test]
fn a_join_beside_the_snapshot_delivers_the_missed_events_once_and_no_older_ones() {
    for (is_on, old) in [(true, 0), (true, 5), (false, 5)] {
        let mut wire = joined_after(config(with_snapshot(), |it| it.catch_up_events = is_on), old);
        for restarts in 1..3 {
            wire.crash(2);
            wire.spread_events(2);
            wire.resume(&file(&wire, 2));
            assert_eq!(wire.user_events(2), if is_on { 2 * restarts } else { 0 }, "after {old}");
        }
    }
}

#[test]
fn a_snapshot_without_an_event_clock_or_of_another_cluster_replays_nothing() {
    for file in
        ["alive: n0 10.0.0.0:7946\nclock: 3\n", "alive: other 10.0.0.9:7946\nevent-clock: 1\n"]
    {
        let mut wire = quiet(with_snapshot(), 2);
        wire.spread_events(5);
        wire.nodes.push(None);
        wire.resume(file.as_bytes());
        assert_eq!((wire.node(2).alive_len(), wire.user_events(2)), (3, 0), "{file}");
    }
}

#[test]
fn an_event_during_the_leave_is_not_repeated_and_a_final_leave_forgets_the_rest() {
    for rejoin_after_leave in [true, false] {
        let mut wire = joined_after(Options { rejoin_after_leave, ..with_snapshot() }, 1);
        wire.command(2, Command::Leave);
        wire.spread_events(1);
        wire.crash(2);
        wire.spread_events(2);
        wire.resume(&file(&wire, 2));
        assert_eq!(wire.user_events(2), if rejoin_after_leave { 3 } else { 1 });
    }
}

#[test]
fn a_join_that_ends_a_partition_skips_no_event() {
    let mut wire =
        joined_after(Options { reconnect_interval: Duration::ZERO, ..Options::lan() }, 2);
    wire.cut_at = 2;
    wire.run(seconds(120));
    wire.spread_events(3);
    wire.cut_at = 0;
    wire.join_without_replay(2, &[0]);
    assert_eq!(wire.user_events(2), 3);
}

#[test]
fn a_new_member_that_is_dialed_gets_old_events_only_with_replay() {
    for replays in [false, true] {
        let mut wire = quiet(Options::lan(), 2);
        wire.config = Arc::new(with_replay(Config::clone(&wire.config), replays));
        wire.spread_events(3);
        wire.start_as(2, "n2");
        wire.join_without_replay(0, &[2]);
        wire.spread_events(1);
        wire.run(seconds(90));
        assert_eq!(wire.user_events(2), if replays { 4 } else { 1 });
    }
}

#[test]
fn an_announcement_before_the_join_reaches_each_new_seed() {
    let mut wire = quiet(Options::lan(), 1);
    wire.start_as(1, "n1");
    wire.start_as(2, "n2");
    wire.spread_events(1);
    wire.join_without_replay(0, &[1, 2]);
    assert_eq!([1, 2].map(|it| wire.user_events(it)), [1, 1]);
}

#[test]
fn history_that_the_first_peer_lacks_is_withheld_too_until_a_join_asks_for_it() {
    let mut wire = joined_after(Options::lan(), 3);
    wire.out.listen();
    wire.start_as(3, "n3");
    wire.join_without_replay(2, &[3]);
    wire.join_without_replay(0, &[3]);
    assert_eq!((wire.node(3).alive_len(), wire.user_events(3)), (4, 0));
    assert_eq!(wire.notes.iter().filter(|it| **it == Note::EventWithheld).count(), 3);
    wire.command(3, Command::Join { seeds: vec![addr(0)], replay_events: true });
    wire.run(seconds(3));
    assert_eq!(wire.user_events(3), 3);
}

#[test]
fn only_the_member_that_wrote_a_snapshot_catches_up_from_its_event_clock() {
    let mut claim = Vec::new();
    write_claim("n2", &mut claim);
    assert_eq!(claim, b"# events of n2\n");
    for (tail, expected) in [
        ("# events of n2\n", 3),
        ("# events of image\n", 0),
        // Go's agent wrote the file on another host, or has run on it here.
        ("", 0),
        ("# events of n2\nalive: n2 10.0.0.2:7946\n", 3),
    ] {
        let mut wire = quiet(with_snapshot(), 2);
        wire.spread_events(5);
        wire.nodes.push(None);
        let file = format!("alive: n0 10.0.0.0:7946\nevent-clock: 2\n{tail}").into_bytes();
        restore(&mut wire, 2, &Restored::read(&file, true));
        let past = Past::read(&file, "n2", true, wire.config.rules());
        wire.nodes[2].as_mut().expect("running").recall(&past);
        wire.run(seconds(90));
        assert_eq!((wire.node(2).alive_len(), wire.user_events(2)), (3, expected), "{tail}");
    }
}

#[test]
fn a_members_join_delivers_what_gossip_has_lost_unless_a_newer_event_replaces_it() {
    for coalesce in [false, true] {
        let (period, never) = (seconds(1), Duration::ZERO);
        let options = Options {
            user_coalesce_period: period,
            user_quiescent_period: period,
            push_pull_interval: never,
            probe_interval: seconds(3_600),
            ..Options::lan()
        };
        let mut wire = joined_after(options, 0);
        for cut_at in [2, 0] {
            wire.cut_at = cut_at;
            wire.send_event("e", 0, coalesce);
            wire.run(seconds(10));
        }
        assert_eq!(wire.user_events(2), 1);
        wire.join_without_replay(2, &[0]);
        assert_eq!(wire.user_events(2), if coalesce { 1 } else { 2 });
    }
}

#[test]
fn an_event_that_is_not_coalescable_neither_drops_nor_overtakes_one_of_its_name() {
    let period = seconds(2);
    let mut wire = quiet(
        Options { user_coalesce_period: period, user_quiescent_period: period, ..Options::lan() },
        2,
    );
    wire.send_event("e", 0, true);
    wire.send_event("e", 0, false);
    assert_eq!(wire.user_events(0), 2);
}

#[test]
fn the_late_round_does_not_repeat_a_query_after_a_restart() {
    for (is_on, joins) in [(true, true), (true, false), (false, true)] {
        let mut wire = quiet(config(Options::lan(), |it| it.skip_old_queries = is_on), 11);
        let query = || Command::Query(QueryParams { name: "q".into(), ..QueryParams::default() });
        wire.command(0, query());
        wire.run(Duration::from_millis(700));
        wire.start(5, 2);
        if joins {
            wire.join(5, &[5, 0]);
        }
        wire.run(Duration::from_millis(if joins { 20 } else { 2_000 }));
        wire.command(0, query());
        wire.run(seconds(5));
        assert_eq!(wire.node(5).stats().queries_delivered, if is_on { 1 } else { 2 });
    }
}
