//! `sim replay` of a flight recording that a real agent has written.

use std::fs;
use std::path::Path;

use serde_json::Value;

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

/// A member, and the gravest claim about it that the recorded node has received.
type Verdict = (&'static str, &'static str);

/// In `0.1.7`, a new host joins after another has met it, gets late acks, and sends an event and a query into a cut.
/// In `cut-off`, an agent restarts from its snapshot, loses nine of its eleven peers, and searches for the others.
const FORMAT_1: [(&str, &[Verdict]); 6] = [
    ("1", &[("web3", "failed")]),
    ("0.1.5", &[]),
    ("0.1.6", &[]),
    ("0.1.7", &[("web22", "suspect"), ("web28", "suspect")]),
    ("free-names", &[]),
    (
        "cut-off",
        &[
            ("web4", "failed"),
            ("web5", "suspect"),
            ("web6", "failed"),
            ("web8", "failed"),
            ("web11", "suspect"),
        ],
    ),
];

#[test]
fn recordings_of_format_1_are_listed() {
    let dir = folder("files-flight-1");
    for (name, verdicts) in FORMAT_1 {
        let name = format!("recording-{name}");
        let (said, summary) = replay(&dir, &name);
        assert!(said.contains("The sim of the agent's own release gives the causes"), "{said}");
        for (member, verdict) in verdicts {
            let listed = about(&summary["listed"], member).find(|it| it["view"] == *verdict);
            let listed = listed.unwrap_or_else(|| panic!("{member} is not {verdict}: {said}"));
            let (report, node) = (format!("out/{name}"), summary["node"].as_str().expect("text"));
            let why = text(&sim(&dir, &["why", &report, node, member]).stdout);
            assert!(why.contains(listed["text"].as_str().expect("text")), "{why}");
        }
    }
    let (_, summary) = replay(&dir, "recording-free-names");
    let held = about(&summary["listed"], "job-4").next().expect("a checkpoint has it");
    assert!(held["view"] == "alive" && held["text"].to_string().contains("is told by"), "{held}");
    assert!(summary["listed"].to_string().contains("me sees job-4 as alive at a checkpoint"));
}

#[test]
fn a_recording_of_format_2_is_explained_from_its_conclusions() {
    let dir = folder("files-flight-2");
    let (said, summary) = replay(&dir, "recording-2");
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

/// `web3` is paused, the recorded agent is killed and starts again, `web3` is killed, and `web2` leaves.
#[test]
fn a_recording_of_format_3_has_the_incidents_of_several_processes() {
    let dir = folder("files-flight-3");
    let (said, summary) = replay(&dir, "recording-3");
    let found = about(&summary["members"], "web3").next().expect("explained");
    let incidents = found["incidents"].as_array().expect("a list");
    let causes = Vec::from_iter(incidents.iter().map(|it| &it["cause"]));
    assert_eq!(causes, ["process_paused", "process_down"], "{said}");
    let at = incidents[0]["time"].as_str().expect("text").replace(' ', "");
    let why = text(&sim(&dir, &["why", "out/recording-3", "web1", "web3", "--at", &at]).stdout);
    assert!(why.contains("<- why?"), "{why}");
}

#[test]
fn the_recordings_of_releases_0_2_0_and_0_3_0_are_explained() {
    for release in ["0.2.0", "0.3.0"] {
        let dir = folder(&format!("files-flight-{release}"));
        let (said, summary) = replay(&dir, &format!("recording-{release}"));
        for (member, cause) in [("web2", "left"), ("web3", "process_down")] {
            let found = about(&summary["members"], member).next().expect(member);
            assert_eq!(found["cause"], cause, "{said}");
        }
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
