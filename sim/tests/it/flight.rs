//! `sim replay` of a flight recording that a real agent has written.

use std::fs;

use serde_json::Value;

use crate::files::{refused, stored};
use crate::program::{folder, sim, text};

#[test]
fn a_recording_of_format_1_replays_and_makes_a_report() {
    let (dir, file) = (folder("files-flight"), stored("recording-1.flight"));
    let output = sim(&dir, &["replay", file.to_str().expect("UTF-8"), "--out", "out"]);
    let said = text(&output.stdout);
    assert!(output.status.success() && said.contains("no divergence"), "{said}");
    let summary = fs::read(dir.join("out/recording-1/replay.json")).expect("a summary");
    let summary: Value = serde_json::from_slice(&summary).expect("JSON");
    let members = summary["members"].as_array().expect("a list");
    let paused = members.iter().find(|it| it["subject"] == "web3").expect("web3");
    assert_eq!((&summary["format"], &paused["cause"]), (&1.into(), &"process_paused".into()));
    assert!(dir.join("out/recording-1/report.html").is_file());
    let why = text(&sim(&dir, &["why", "out/recording-1", "web1", "web3"]).stdout);
    assert!(why.contains("failed") && why.contains("its suspicion expired"), "{why}");
}

#[test]
fn recordings_with_each_later_extension_of_the_format_replay() {
    let dir = folder("files-flight-release");
    // In `cut-off`, an agent restarts from its snapshot, loses nine of its eleven peers, and searches for the others.
    // In `0.1.7`, a new host joins after another has met it, gets late acks, and sends an event and a query into a cut.
    for name in ["0.1.5", "0.1.6", "0.1.7", "free-names", "cut-off"] {
        let file = stored(&format!("recording-{name}.flight"));
        let output = sim(&dir, &["replay", file.to_str().expect("UTF-8"), "--out", "out"]);
        assert!(
            output.status.success() && text(&output.stdout).contains("no divergence"),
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
