//! A node's flight recording explains its verdicts.

use super::*;
use crate::command::KeyOp;
use crate::msg::swim::Alive;
use crate::recording::{
    Lookup, RING_BYTES_MIN, Recorder, RecorderOptions, Recording, RecordingError, answer,
};
use crate::why::{Account, Diagnosis, Evidence, Explanation, Source, View};
use crate::wire::swim::encode_alive;

/// The Unix time at which the wire's clock shows zero.
const ORIGIN: u64 = 1_800_000_000 * SECOND;
const HOUR: u64 = 3_600 * SECOND;

/// What an agent keeps about its node.
pub(super) struct Flight {
    recorder: Recorder,
    file: Vec<u8>,
    memory: Evidence,
}

impl Flight {
    pub(super) fn observe(&mut self, node: &Node, pool: &Pool, source: Source, out: &Outbox) {
        self.memory.observe_with(node, pool, source, out);
        self.recorder.observe(node, pool, source, out);
        self.write(node, pool, node.now());
    }

    fn write(&mut self, node: &Node, pool: &Pool, now: Instant) {
        for write in self.recorder.take_writes(node, pool, now) {
            write.apply(&mut self.file);
        }
    }
}

/// A cluster whose node 0 is recorded in a ring of `bytes`.
fn recorded(options: Options, nodes: usize, bytes: usize) -> Wire {
    let mut wire = Wire::new(options, nodes);
    wire.out.listen();
    wire.record(bytes, ORIGIN);
    (1..nodes).for_each(|node| wire.join(node, &[0]));
    wire.run(seconds(20));
    wire
}

fn six() -> Wire {
    recorded(Options::lan(), 6, RecorderOptions::default().bytes)
}

impl Wire {
    /// Starts a recorder for node 0, which continues the file if there is one.
    fn record(&mut self, bytes: usize, origin: u64) {
        let options = RecorderOptions { bytes, ..RecorderOptions::default() };
        let file = self.flight.take().map(|it| it.file).unwrap_or_default();
        let resumed = Recorder::resume(&options, &file);
        assert_eq!(resumed.is_none(), file.is_empty());
        let mut recorder = resumed.unwrap_or_else(|| Recorder::new(&options, 9));
        recorder.begin(self.node(0), &self.pool, origin);
        self.flight = Some(Flight { recorder, file, memory: Evidence::new() });
    }

    fn recorded(&mut self) -> (&mut Flight, &Node, &Pool) {
        let node = self.nodes[0].as_ref().expect("running");
        (self.flight.as_mut().expect("recorded"), node, &self.pool)
    }

    fn file(&mut self) -> Vec<u8> {
        let (flight, node, pool) = self.recorded();
        flight.write(node, pool, Instant::MAX);
        flight.file.clone()
    }

    /// What the agent answers with this file. Times are Unix times in nanoseconds.
    fn why_with(
        &mut self,
        file: &[u8],
        is_complete: bool,
        name: &str,
        at: Option<u64>,
    ) -> Explanation {
        let (flight, node, pool) = self.recorded();
        let clock = |at: Instant| (ORIGIN + at.as_nanos()).to_string();
        let remembered = flight.memory.explain_at(node, pool, name, at, ORIGIN, &clock);
        let lookup = Lookup::new(&flight.recorder, node, pool, name, at);
        answer(remembered, lookup.read(file, &|it| it.to_string()), is_complete).expect("known")
    }

    fn why(&mut self, name: &str, at: Option<u64>) -> Explanation {
        let file = self.file();
        self.why_with(&file, true, name, at)
    }

    /// Lets a node crash and return. Returns the time of the crash.
    fn incident(&mut self, node: usize) -> u64 {
        let at = self.now.as_nanos();
        self.crash(node);
        self.run(seconds(40));
        self.start(node, 2);
        self.join(node, &[0]);
        self.run(seconds(80));
        at
    }
}

fn account(file: &[u8]) -> Result<Account, RecordingError> {
    Recording::read(file)?.conclude(Account::of_all())
}

fn causes(why: &Explanation) -> Vec<Diagnosis> {
    why.incidents.iter().map(|it| it.cause).collect()
}

/// Whether the explained incident has begun in the 20 s after `at`.
fn began_after(why: &Explanation, at: u64) -> bool {
    let incident = why.incidents.iter().find(|it| it.is_explained).expect("one is explained");
    (at..at + 20 * SECOND).contains(&incident.time.parse().expect("a number"))
}

#[test]
fn the_recording_says_what_the_agent_remembers() {
    let mut wire = six();
    wire.incident(5);
    wire.crash(4);
    wire.run(seconds(600));
    wire.start(4, 2);
    wire.join(4, &[0]);
    wire.cut_at = 1;
    wire.run(seconds(40));
    wire.cut_at = 0;
    wire.run(seconds(120));
    for name in (0..6).map(|node| format!("n{node}")) {
        let (recorded, remembered) = (wire.why(&name, None), wire.why_with(&[], true, &name, None));
        assert_eq!((recorded.notes.len(), remembered.notes.len()), (0, 1), "{recorded:?}");
        assert_eq!((recorded.cause, recorded.view), (remembered.cause, remembered.view), "{name}");
        assert!(
            recorded
                .incidents
                .ends_with(&remembered.incidents[1.min(remembered.incidents.len())..])
        );
    }
}

#[test]
fn a_time_selects_an_incident_from_before_a_restart() {
    let mut wire = six();
    let crash = ORIGIN + wire.incident(5);
    wire.crash(4);
    wire.run(seconds(40));
    wire.file();
    // The wire's clock goes on, so the new process has a later origin instead.
    wire.start(0, 2);
    wire.record(RecorderOptions::default().bytes, ORIGIN + HOUR);
    wire.join(0, &[1]);
    wire.run(seconds(80));
    let cut = ORIGIN + HOUR + wire.now.as_nanos();
    wire.black_hole = true;
    wire.incident(5);

    let latest = wire.why("n5", None);
    assert_eq!(causes(&latest), [Diagnosis::ProcessDown, Diagnosis::Unreachable]);
    assert!(began_after(&latest, cut) && latest.cause == Diagnosis::Unreachable);
    let earlier = wire.why("n5", Some(crash + 30 * SECOND));
    assert!(began_after(&earlier, crash) && earlier.notes.is_empty(), "{earlier:?}");
    assert!(
        earlier.cause == Diagnosis::ProcessDown && earlier.text().contains("connection refused")
    );
    assert!(
        wire.why("n5", Some(crash - HOUR)).text().contains("No incident is known at that time")
    );
    // The restart has ended the incident of a member that the new process has never seen alive.
    let gone = wire.why("n4", Some(crash));
    assert!(gone.cause == Diagnosis::ProcessDown && gone.incidents[0].until.is_some(), "{gone:?}");
}

#[test]
fn an_incident_keeps_its_wall_time_when_the_clock_steps_later() {
    let mut wire = six();
    let mut crashes = Vec::new();
    for origin in [ORIGIN, ORIGIN + 9 * HOUR, ORIGIN + 5 * HOUR] {
        let (flight, node, pool) = wire.recorded();
        flight.recorder.follow_clock(node, pool, origin);
        crashes.push(origin + wire.incident(5));
    }
    let all = wire.why("n5", None);
    assert_eq!(causes(&all), [Diagnosis::ProcessDown; 3]);
    for (incident, crash) in all.incidents.iter().zip(&crashes) {
        assert!((*crash..crash + 20 * SECOND).contains(&incident.time.parse().expect("a number")));
        assert!(began_after(&wire.why("n5", Some(crash + 30 * SECOND)), *crash), "{crash}");
    }
}

#[test]
fn events_keys_and_tags_write_nothing_among_52_members() {
    let mut wire = recorded(Options::lan(), 52, RecorderOptions::default().bytes);
    wire.incident(5);
    let before = wire.file();
    let key = Bytes::from_static(b"a-secret-key-456");
    wire.command(1, Command::Keys { op: KeyOp::Install(key), relay_factor: 0 });
    wire.command(2, Command::SetTags([("load", "high")].into_iter().collect()));
    for minute in 1..6 {
        let payload = Bytes::from_static(b"a-secret-payload");
        wire.command(minute, Command::UserEvent { name: "e".into(), payload, coalesce: false });
        wire.run(seconds(60));
    }
    assert!(wire.file() == before && before.len() < 10_000, "{}", before.len());
    assert_eq!(wire.why("n5", None).cause, Diagnosis::ProcessDown);
}

#[test]
fn the_rosters_of_a_restart_loop_among_5000_members_displace_no_incident() {
    let mut wire = recorded(Options::lan(), 6, 1 << 20);
    wire.incident(5);
    let vsn = wire.config.vsn();
    for number in 0..5_000_u16 {
        let name = format!("host-{:08x}", crc32fast::hash(&number.to_be_bytes()));
        let ([high, low], mut bytes) = (number.to_be_bytes(), Vec::new());
        let (addr, vsn) = (Some(&[10, 1, high, low][..]), Some(&vsn.0[..]));
        encode_alive(
            &Alive { incarnation: 1, node: &name, addr, port: 1, meta: None, vsn },
            &mut bytes,
        );
        wire.input(0, Input::Datagram { from: silent(1), bytes: &bytes });
    }
    for restart in 1..20 {
        wire.file();
        wire.record(1 << 20, ORIGIN + restart * HOUR);
    }
    let file = wire.file();
    assert!(file.len() < 140_000, "{}", file.len());
    assert_eq!(causes(&wire.why("n5", None)), [Diagnosis::ProcessDown]);
    assert!(account(&file).expect("it opens").observations(&|_| String::new()).len() > 5_000);
}

#[test]
fn a_ring_that_has_wrapped_has_the_latest_incidents_and_all_members() {
    let mut wire = recorded(Options::lan(), 4, RING_BYTES_MIN);
    let mut crash = 0;
    for round in 0..150 {
        if round % 40 == 39 {
            wire.file();
            wire.record(RING_BYTES_MIN, ORIGIN);
        }
        crash = ORIGIN + wire.incident(3);
    }
    let file = wire.file();
    let recording = Recording::read(&file).expect("a recording");
    assert!(file.len() <= RING_BYTES_MIN && recording.gaps() == 0 && !recording.is_truncated());
    let why = wire.why("n3", None);
    assert!((20..100).contains(&why.incidents.len()) && began_after(&why, crash), "{why:?}");
    let healthy = account(&file).expect("it opens").explain("n1", None, &|_| String::new());
    assert_eq!(healthy.expect("listed").view, View::Alive);
}

#[test]
fn a_damaged_file_gives_an_error_or_its_intact_part() {
    let mut wire = six();
    (1..6).for_each(|node| _ = wire.incident(node));
    let file = wire.file();
    let explained = |file: &[u8]| {
        let account = account(file).ok()?;
        let why = |node| account.explain(&format!("n{node}"), None, &|_| String::new());
        Some((1..6).filter_map(why).filter(|it| it.cause == Diagnosis::ProcessDown).count())
    };
    assert_eq!(explained(&file), Some(5));
    for place in (64..file.len()).step_by(file.len() / 40) {
        let mut flipped = file.clone();
        flipped[place] ^= 0x10;
        assert!(explained(&flipped) >= Some(4) && explained(&file[..place]) <= Some(5), "{place}");
    }
    assert!(matches!(Recording::read(b"{}"), Err(RecordingError::Header)));
}

#[test]
fn memory_supplies_an_incident_whose_write_was_lost() {
    let mut wire = six();
    let first = ORIGIN + wire.incident(5);
    wire.file();
    wire.record(RecorderOptions::default().bytes, ORIGIN);
    let file = wire.file();
    wire.run(seconds(100));
    let second = ORIGIN + wire.incident(5);
    for (at, crash, note) in [(None, second, "memory"), (Some(first), first, "could not write")] {
        let why = wire.why_with(&file, false, "n5", at);
        assert!(began_after(&why, crash) && why.text().contains(note), "{why:?}");
    }
}

#[test]
fn a_member_that_was_never_suspected_gets_no_cause() {
    let mut wire = recorded(Options::lan(), 2, RING_BYTES_MIN);
    // Acks take longer than the probe's timeout, and arrive before its end.
    (wire.datagram_delay, wire.stream_delay) = (300 * MILLISECOND, SECOND);
    wire.run(seconds(5));
    let why = wire.why("n1", None);
    assert!(why.incidents.is_empty() && !why.evidence.is_empty(), "{why:?}");
    assert_eq!((why.cause, &*why.summary), (Diagnosis::None, "n0 has not suspected it."));
}

/// Starts a new process of node 0, which continues the recording.
fn restart(wire: &mut Wire) {
    wire.file();
    wire.start(0, 2);
    wire.record(RecorderOptions::default().bytes, ORIGIN + HOUR);
}

#[test]
fn a_member_that_the_new_process_has_never_met_is_not_alive() {
    let mut wire = six();
    (1..6).for_each(|node| wire.crash(node));
    restart(&mut wire);
    let recorded = account(&wire.file()).expect("a recording");
    assert_eq!(
        recorded.explain("n5", None, &|_| String::new()).expect("known").view,
        View::Unknown
    );
}

#[test]
fn the_incident_of_a_pruned_member_does_not_last_until_the_question() {
    let mut wire = six();
    wire.crash(5);
    wire.run(seconds(15));
    wire.command(0, Command::ForceLeave { name: "n5".into(), prune: true });
    let pruned = ORIGIN + wire.now.as_nanos();
    wire.run(seconds(600));
    let why = wire.why("n5", None);
    let until: u64 = why.incidents[0].until.as_ref().expect("an end").parse().expect("a number");
    assert!(why.incidents.len() == 1 && until < pruned + 90 * SECOND, "{why:?}");
}

#[test]
fn a_graceful_restart_is_no_accusation_of_the_agent() {
    let mut wire = six();
    wire.command(0, Command::Leave);
    wire.run(seconds(10));
    restart(&mut wire);
    wire.join(0, &[1]);
    wire.run(seconds(10));
    let why = wire.why("n0", None);
    assert!(why.incidents.is_empty() && why.cause == Diagnosis::None, "{why:?}");
}

#[test]
fn a_lost_write_does_not_replace_an_incident_before_the_start_with_a_remembered_one() {
    let mut wire = six();
    let first = ORIGIN + wire.now.as_nanos();
    wire.crash(5);
    wire.run(seconds(15));
    wire.start(5, 2);
    wire.join(5, &[0]);
    wire.run(seconds(5));
    restart(&mut wire);
    wire.join(0, &[1]);
    wire.run(seconds(5));
    let file = wire.file();
    wire.incident(5);
    assert!(began_after(&wire.why_with(&file, false, "n5", Some(first + 10 * SECOND)), first));
}

#[test]
fn a_cloned_recording_brings_no_incident_of_another_host() {
    let mut wire = six();
    wire.incident(5);
    wire.file();
    wire.nodes.swap(0, 1);
    wire.record(RecorderOptions::default().bytes, ORIGIN + HOUR);
    let why = wire.why("n5", None);
    assert!(why.observer == "n1" && why.incidents.is_empty(), "{why:?}");
}
