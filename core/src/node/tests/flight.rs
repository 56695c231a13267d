//! A node's flight recording explains its verdicts, and replays to the same effects.

use super::*;
use crate::command::{KeyOp, QueryParams};
use crate::recording::{RING_BYTES_MIN, RecorderOptions, Recording, RecordingError, Replayed};
use crate::why::{Diagnosis, Explanation, View};

const KEY: &[u8; 16] = b"a-secret-key-123";
const PAYLOAD: &[u8] = b"a-secret-payload";

/// Six nodes with encryption; node 0 is recorded from its first input on.
fn recorded(options: &RecorderOptions) -> Wire {
    recorded_under(StateRules::default(), options)
}

fn recorded_under(rules: StateRules, options: &RecorderOptions) -> Wire {
    let keyring = Keyring::with_primary(Key::new(KEY).expect("16 bytes"));
    let config = Config::from(Options { keyring, snapshot: true, ..Options::lan() });
    let mut wire = Wire::new(config.with_rules(rules), 6);
    wire.out.listen();
    wire.recorder = Some(Recorder::new(options, [9; 32]));
    (1..6).for_each(|node| wire.join(node, &[0]));
    wire.run(seconds(5));
    wire
}

impl Wire {
    /// The file of the recorder. To be called once.
    fn file(&mut self) -> Vec<u8> {
        let mut file = Vec::new();
        let recorder = self.recorder.as_mut().expect("recorded");
        for write in recorder.take_writes(Instant::MAX).expect("fits") {
            let start = usize::try_from(write.offset).expect("small");
            file.resize(file.len().max(start + write.bytes.len()), 0);
            file[start..start + write.bytes.len()].copy_from_slice(&write.bytes);
        }
        assert_eq!(recorder.take_writes(Instant::MAX), Ok(Vec::new()), "the recorder has stopped");
        file
    }

    /// Events, a query and a key rotation step from `node`, and a cut.
    fn busy(&mut self, node: usize) {
        let payload = Bytes::from_static(PAYLOAD);
        let event =
            Command::UserEvent { name: "e".into(), payload: payload.clone(), coalesce: false };
        self.command(node, event);
        let query = QueryParams { name: "q".into(), payload, ..QueryParams::default() };
        self.command(node, Command::Query(query));
        for op in [KeyOp::List, KeyOp::Install(Bytes::from_static(b"a-secret-key-456"))] {
            self.command(node, Command::Keys { op, relay_factor: 1 });
        }
        self.run(seconds(10));
        self.cut_at = 1 + node;
        self.run(seconds(40));
        self.cut_at = 0;
        self.run(seconds(70));
    }
}

fn replay(file: &[u8]) -> Replayed {
    Recording::read(file).and_then(|recording| recording.replay()).expect("replays")
}

fn in_format_1(file: &[u8]) -> Vec<u8> {
    Recording::read(file).expect("a recording").rewritten(1, |_| ())
}

fn explain(run: &Replayed, name: &str) -> Explanation {
    run.account.explain(name, &|at| at.as_nanos().to_string()).expect("known")
}

fn explain_all(run: &Replayed) -> Vec<Explanation> {
    (0..6).map(|node| explain(run, &format!("n{node}"))).collect()
}

#[test]
fn a_replay_reaches_the_verdict_and_names_its_cause() {
    let mut wire = recorded(&RecorderOptions::default());
    (0..2).for_each(|node| wire.busy(node));
    wire.crash(5);
    wire.run(seconds(60));
    let run = replay(&wire.file());
    assert_eq!((run.divergences.len(), run.gaps, run.checkpoints), (0, 0, 1));
    let why = explain(&run, "n5");
    assert_eq!((why.view.as_str(), why.cause), ("failed", Diagnosis::ProcessDown));
}

#[test]
fn conclusions_explain_a_recording_whose_states_and_inputs_do_not_decode() {
    let mut wire = recorded(&RecorderOptions { bytes: 4 * RING_BYTES_MIN, ..Default::default() });
    (0..3).for_each(|node| wire.busy(node));
    wire.crash(5);
    wire.run(seconds(60));
    let file = wire.file();
    // This has no conclusions, so its explanations come from the inputs alone.
    let replayed = replay(&in_format_1(&file));
    assert!(replayed.checkpoints > 1 && replayed.listed.is_empty());
    assert_eq!(explain(&replayed, "n5").cause, Diagnosis::ProcessDown);

    // MessagePack never uses this byte.
    let foreign = Recording::read(&file).expect("a recording").rewritten(2, |it| it.fill(0xc1));
    let read = Recording::read(&foreign).and_then(|it| it.conclude()).expect("it opens");
    assert_eq!((read.inputs, &read.divergences[..]), (0, &[][..]));
    assert_eq!(explain_all(&read), explain_all(&replayed));
    let forced = replay(&foreign);
    assert_eq!(forced.divergences.len(), replayed.checkpoints as usize);
    assert_eq!(explain_all(&forced), explain_all(&replayed));
}

#[test]
fn conclusions_take_little_of_the_ring() {
    for (rounds, percent_max) in [(0, 1), (5, 8)] {
        let mut wire = recorded(&RecorderOptions::default());
        (0..rounds).for_each(|round| wire.busy(round));
        wire.run(seconds(if rounds == 0 { 600 } else { 0 }));
        let file = wire.file();
        let body = |file: &[u8]| Recording::read(file).expect("a recording").bodies().len();
        let (new, old) = (body(&file), body(&in_format_1(&file)));
        assert!(new * 100 <= old * (100 + percent_max), "{rounds}: {new} against {old} bytes");
    }
}

#[test]
fn format_1_is_listed_from_its_divergence_on_and_gives_no_cause_that_reaches_past_it() {
    let mut wire = recorded(&RecorderOptions::default());
    // The first incident is over long before the divergence, the second is still open, and the third follows it.
    wire.crash(3);
    wire.run(seconds(40));
    wire.start(3, 2);
    wire.join(3, &[0]);
    wire.run(seconds(60));
    wire.crash(4);
    wire.run(seconds(40));
    let (recorder, diverged) = (wire.recorder.take(), wire.now);
    wire.send_event("unrecorded", 0, false);
    wire.recorder = recorder;
    wire.crash(5);
    wire.run(seconds(60));
    let file = wire.file();
    let (whole, part) = (replay(&file), replay(&in_format_1(&file)));
    let causes = |run| ["n3", "n4", "n5"].map(|name| explain(run, name).cause);
    assert_eq!(causes(&whole), [Diagnosis::ProcessDown; 3]);
    assert_eq!(causes(&part), [Diagnosis::ProcessDown, Diagnosis::Unknown, Diagnosis::None]);
    assert_eq!(explain(&part, "n5").view, View::Unknown);

    let [period] = &part.listed_periods[..] else { panic!("{:?}", part.listed_periods) };
    assert!(part.divergences.is_empty() && period.from >= diverged);
    assert_eq!(period.until, whole.account.end());
    let about_n5 = part.listed.iter().filter(|it| part.account.name(it.subject) == "n5");
    let texts: Vec<_> = about_n5.map(|it| it.text.as_str()).collect();
    let is_death =
        |it: &&str| it.starts_with("is told by n") && it.contains("n5 was declared dead");
    assert!(texts.iter().any(is_death), "{texts:?}");
    assert!(part.listed.iter().any(|it| it.text.ends_with(": refused")));
}

#[test]
fn only_the_same_release_and_commit_are_the_same_build() {
    let commit = "0123456789abcdef0123456789abcdef01234567";
    let file = recorded(&RecorderOptions { commit, ..RecorderOptions::default() }).file();
    let recording = Recording::read(&file).expect("a recording");
    assert!(recording.is_of_build(commit));
    assert!(!recording.is_of_build("unknown") && !recording.is_of_build(&commit.replace('a', "b")));
}

#[test]
fn a_ring_that_has_wrapped_replays_from_any_checkpoint() {
    for rounds in 20..28 {
        let options = RecorderOptions { bytes: RING_BYTES_MIN, ..RecorderOptions::default() };
        let mut wire = recorded(&options);
        (0..rounds).for_each(|round| wire.busy(round % 5));
        let file = wire.file();
        assert!(file.len() <= RING_BYTES_MIN);
        let run = replay(&file);
        assert_eq!((&run.divergences[..], run.gaps), (&[][..], 0), "{rounds}");
        assert!(
            run.account.start() > Instant::ZERO && run.checkpoints >= 2,
            "{rounds}: {}",
            run.checkpoints
        );
        assert_eq!(run.account.end(), wire.node(0).now());
    }
}

#[test]
fn a_batch_of_inputs_does_not_outgrow_a_small_ring() {
    // With the copies that a search would send again, the node's state alone would be too large for this ring.
    let rules = StateRules { ring_gossip: false, ..StateRules::default() };
    let mut wire =
        recorded_under(rules, &RecorderOptions { bytes: RING_BYTES_MIN, ..Default::default() });
    let event = |number: u8| Command::UserEvent {
        name: "e".into(),
        payload: vec![number; 400].into(),
        coalesce: false,
    };
    (0..9).for_each(|number| wire.command(1, event(number)));
    wire.run(seconds(10));
    assert_eq!(replay(&wire.file()).account.end(), wire.node(0).now());
}

#[test]
fn keys_and_payloads_are_recorded_only_on_request() {
    for secrets in [false, true] {
        let options = RecorderOptions { bytes: 4 * RING_BYTES_MIN, secrets, ..Default::default() };
        let mut wire = recorded(&options);
        (0..12).for_each(|round| wire.busy(round % 2));
        let file = wire.file();
        assert_eq!(replay(&file).divergences, []);
        let text = Recording::read(&file).expect("a recording").bodies();
        // Lists of keys are in base64.
        for secret in [&KEY[..], PAYLOAD, b"a-secret-key-456", b"YS1zZWNyZXQta2V5"] {
            let is_found = text.windows(secret.len()).any(|window| window == secret);
            assert_eq!(is_found, secrets, "{}", String::from_utf8_lossy(secret));
        }
    }
}

#[test]
fn a_gossiped_event_keeps_its_age_when_its_payload_is_replaced() {
    let mut wire = recorded(&RecorderOptions::default());
    wire.crash(0);
    let payload = Bytes::from_static(PAYLOAD);
    wire.command(1, Command::UserEvent { name: "e".into(), payload, coalesce: false });
    wire.run(Duration::from_millis(50));
    // The new process withholds the late gossip. Without the age it would hold the event, and run it later.
    wire.start(0, 2);
    wire.recorder = Some(Recorder::new(&RecorderOptions::default(), [9; 32]));
    wire.run(seconds(20));
    assert_eq!(replay(&wire.file()).divergences, []);
}

#[test]
fn a_divergence_names_its_input() {
    let mut wire = recorded(&RecorderOptions::default());
    let recorder = wire.recorder.take();
    wire.send_event("unrecorded", 0, false);
    wire.recorder = recorder;
    wire.run(seconds(5));
    let run = replay(&wire.file());
    let [divergence] = &run.divergences[..] else { panic!("{:?}", run.divergences) };
    assert_eq!((divergence.number, divergence.at), (run.inputs + 1, Instant::ZERO + seconds(5)));
    assert_eq!(divergence.input, "Timeout");
}

#[test]
fn a_damaged_file_gives_an_error_or_its_intact_part() {
    let mut wire = recorded(&RecorderOptions { bytes: RING_BYTES_MIN, ..Default::default() });
    (0..8).for_each(|round| wire.busy(round % 5));
    let file = wire.file();
    let whole = replay(&file).inputs;
    let mut partial = 0;
    for place in (0..file.len()).step_by(file.len() / 40) {
        let mut flipped = file.clone();
        flipped[place] ^= 0x10;
        for damaged in [&flipped[..], &file[..place]] {
            let Ok(run) = Recording::read(damaged).and_then(|it| it.replay()) else { continue };
            assert!(run.divergences.is_empty() && run.inputs <= whole, "{place}");
            partial += usize::from(run.inputs < whole);
        }
    }
    assert!(partial > 40, "{partial}");
    assert!(matches!(Recording::read(b"{}"), Err(RecordingError::Header)));
}

#[test]
fn a_damaged_frame_after_the_last_checkpoint_counts_as_a_gap() {
    let mut wire = recorded(&RecorderOptions { bytes: 8 * RING_BYTES_MIN, ..Default::default() });
    (0..2).for_each(|node| wire.busy(node));
    let mut file = wire.file();
    let whole = replay(&file);
    assert_eq!((whole.checkpoints, whole.gaps), (1, 0));
    let place = file.len() / 3;
    file[place] ^= 0x10;
    let part = replay(&file);
    assert!(part.account.end() < whole.account.end());
    assert_eq!(part.gaps, 1);
}

#[test]
fn short_payloads_get_distinct_stand_ins() {
    let redactor = crate::wire::redact::Redactor::new([9; 32]);
    let stand_ins = |len: usize, count: u16| {
        let all = (0..count).map(|it| redactor.secret(&it.to_le_bytes()[..len]));
        all.collect::<std::collections::BTreeSet<_>>().len()
    };
    assert_eq!((stand_ins(1, 256), stand_ins(2, 4_096)), (256, 4_096));
    assert_ne!(redactor.secret(b"password"), b"password"[..]);
}
