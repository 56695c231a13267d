//! `sim replay` of a flight recording that a real agent has written.

use std::fs;
use std::path::Path;
use std::sync::Arc;

use serde_json::Value;
use uwasa_core::command::Command;
use uwasa_core::config::{Identity, Options};
use uwasa_core::io::{Cx, Input, OpId, Outbox};
use uwasa_core::node::Node;
use uwasa_core::pool::Pool;
use uwasa_core::recording::RecorderOptions;
use uwasa_core::time::{Instant, SECOND};

use crate::files::{refused, stored};
use crate::program::{folder, sim, text};

/// What `sim replay` prints for a sample, and its `replay.json`.
fn replay(dir: &Path, name: &str) -> (String, Value) {
    let file = stored(&format!("{name}.flight"));
    let output = sim(dir, &["replay", file.to_str().expect("UTF-8"), "--out", "out"]);
    assert!(output.status.success(), "{output:?}");
    assert!(dir.join(format!("out/{name}/report.html")).is_file());
    let summary = fs::read(dir.join(format!("out/{name}/replay.json"))).expect("a summary");
    (text(&output.stdout), serde_json::from_slice(&summary).expect("JSON"))
}

fn about<'a>(list: &'a Value, member: &'a str) -> impl Iterator<Item = &'a Value> {
    list.as_array().expect("a list").iter().filter(move |it| it["subject"] == member)
}

/// A member, and the verdict and the cause that the release which wrote the recording has given.
type Verdict = (&'static str, &'static str, &'static str);

/// In `0.1.7`, a new host joins after another has met it, gets late acks, and sends an event and a query into a cut.
/// In `cut-off`, an agent restarts from its snapshot, loses nine of its eleven peers, and searches for the others.
const FORMAT_1: [(&str, &[Verdict]); 6] = [
    ("1", &[("web3", "failed", "process_paused")]),
    ("0.1.5", &[]),
    ("0.1.6", &[]),
    ("0.1.7", &[("web22", "suspect", "process_paused"), ("web28", "suspect", "hearsay")]),
    ("free-names", &[]),
    (
        "cut-off",
        &[
            ("web4", "failed", "unknown"),
            ("web5", "suspect", "process_paused"),
            ("web6", "failed", "process_paused"),
            ("web8", "failed", "process_paused"),
            ("web11", "suspect", "process_paused"),
        ],
    ),
];

/// Each change of the gossip rules may shorten the part that replays, so this accepts a verdict in either form.
#[test]
fn recordings_of_format_1_show_their_verdicts_replayed_or_listed() {
    let dir = folder("files-flight-1");
    for (name, verdicts) in FORMAT_1 {
        let name = format!("recording-{name}");
        let (said, summary) = replay(&dir, &name);
        let is_whole = summary["listed_periods"].as_array().expect("a list").is_empty();
        assert_eq!(
            (said.contains("no divergence"), said.contains("only listed")),
            (is_whole, !is_whole),
            "{said}"
        );
        for (member, verdict, cause) in verdicts {
            let explained = about(&summary["members"], member).next();
            let given = explained.map_or("unknown", |it| it["cause"].as_str().expect("text"));
            assert!(given == *cause || given == "unknown" && !is_whole, "{member}: {said}");
            let mut changes = explained.iter().flat_map(|it| it["changes"].as_array()).flatten();
            let is_replayed = changes.any(|it| it["text"] == *verdict);
            let listed = about(&summary["listed"], member).find(|it| it["view"] == *verdict);
            assert!(is_replayed || listed.is_some(), "{member} is not {verdict}: {said}");
            let (report, node) = (format!("out/{name}"), summary["node"].as_str().expect("text"));
            let why = text(&sim(&dir, &["why", &report, node, member]).stdout);
            let shown = listed.map_or(*verdict, |it| it["text"].as_str().expect("text"));
            assert!(why.contains(shown) && why.contains("only listed") != is_whole, "{why}");
        }
    }
}

#[test]
fn a_recording_of_format_2_is_explained_by_another_build_without_its_inputs() {
    let dir = folder("files-flight-2");
    let (said, summary) = replay(&dir, "recording-2");
    assert!(said.contains("the agent's conclusions") && !said.contains("replayed"), "{said}");
    assert_eq!((&summary["format"], &summary["inputs"]), (&1.into(), &0.into()));
    for (member, view, cause) in [
        ("web3", "alive", "process_paused"),
        ("web4", "failed", "process_down"),
        ("web5", "left", "left"),
        ("web6", "failed", "wrong_key"),
        ("web1", "alive", "observer_paused"),
    ] {
        let found = about(&summary["members"], member).next().expect(member);
        assert_eq!((&found["view"], &found["cause"]), (&view.into(), &cause.into()), "{said}");
    }
    let why = text(&sim(&dir, &["why", "out/recording-2", "web1", "web3"]).stdout);
    assert!(why.contains("failed") && why.contains("no ack follows"), "{why}");
}

#[test]
fn a_recording_of_release_0_2_0_is_explained() {
    let (said, summary) = replay(&folder("files-flight-0.2.0"), "recording-0.2.0");
    for (member, cause) in [("web2", "left"), ("web3", "process_down")] {
        let found = about(&summary["members"], member).next().expect(member);
        assert_eq!(found["cause"], cause, "{said}");
    }
}

#[test]
fn a_recording_of_the_same_build_is_run_again() {
    let dir = folder("files-flight-own");
    let mut options = RecorderOptions::default();
    options.commit = option_env!("UWASA_COMMIT").unwrap_or("unknown");
    for is_faithful in [true, false] {
        let (mut pool, mut out) = (Pool::new(1), Outbox::new());
        let cx = &mut Cx { now: Instant::ZERO, pool: &mut pool, out: &mut out };
        let me = Identity::new("me", ([192, 0, 2, 1], 7946).into()).expect("valid");
        let config = Arc::new(Options::lan().validate().expect("valid"));
        let mut node = Node::new(config, me, [1; 32], cx);
        let mut recorder = uwasa_sim_scenario::recordings::recorder(&options, [2; 32]);
        recorder.begin(&node, cx.pool);
        while cx.out.pop().is_some() {}
        if !is_faithful {
            // The recorder does not see this join, so the replay lacks its timeout.
            let seeds = vec![([192, 0, 2, 2], 7946).into()];
            let command = Command::Join { seeds, replay_events: false };
            node.handle(Input::Command { op: OpId(1), command }, cx);
            while cx.out.pop().is_some() {}
        }
        cx.now = Instant::ZERO.plus_nanos(60 * SECOND);
        recorder.handle(&mut node, Input::Timeout, None, cx);
        let writes = recorder.take_writes(Instant::MAX).expect("it fits");
        let file: Vec<u8> = writes.into_iter().flat_map(|write| write.bytes).collect();
        fs::write(dir.join("own.flight"), file).expect("a file");
        let output = sim(&dir, &["replay", "own.flight"]);
        let (code, part) = if is_faithful { (0, "no divergence") } else { (1, "input 1 at") };
        assert!(
            output.status.code() == Some(code) && text(&output.stdout).contains(part),
            "{output:?}"
        );
    }
}

#[test]
fn a_recording_that_is_cut_short_or_newer_is_refused_with_the_remedy() {
    let dir = folder("files-flight-bad");
    let mut file = fs::read(stored("recording-1.flight")).expect("a recording");
    fs::write(dir.join("short"), &file[..100]).expect("a file");
    assert!(refused(&dir, &["replay", "short"]).contains("copy it again"));
    fs::write(dir.join("header"), &file[..64]).expect("a file");
    assert!(refused(&dir, &["replay", "header"]).contains("killed as it started"));
    fs::write(dir.join("empty"), "").expect("a file");
    assert!(refused(&dir, &["replay", "empty"]).contains("is empty"));
    fs::write(dir.join("headless"), &file[20..]).expect("a file");
    assert!(refused(&dir, &["replay", "headless"]).contains("neither text nor a flight recording"));
    for (missing, is_truncated) in [(0, false), (10, true)] {
        fs::write(dir.join("part"), &file[..file.len() - missing]).expect("a file");
        let said = text(&sim(&dir, &["replay", "part"]).stdout);
        assert_eq!(said.contains("ends inside a frame"), is_truncated, "{said}");
    }
    file[16] = 9;
    fs::write(dir.join("newer"), &file).expect("a file");
    assert!(refused(&dir, &["replay", "newer"]).contains("it has format 9"));
}
