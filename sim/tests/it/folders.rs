//! Where results go: told before the first seed if they cannot go there, exchanged as a whole, and kept when somebody
//! presses Ctrl-C.

use std::fs;
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use crate::program::{command, sim, text};

/// So many seeds are never finished: whatever ends soon has not run them.
const ENDLESS: &str = "1000000";

const SMALL: &str = r#"
title = "Three"
nodes = 3
duration = "10s"

[[work]]
at = "1s"
event = "deploy"

[[expect]]
event_coverage = { event = "deploy", within = "2s" }
"#;

/// A fresh directory for one test, with the small scenario in it.
fn folder(test: &str) -> PathBuf {
    let dir = crate::program::folder(&format!("folders-{test}"));
    fs::write(dir.join("small.toml"), SMALL).expect("a scenario file");
    dir
}

/// Names and contents of a folder.
fn content(dir: &Path) -> Vec<(String, Vec<u8>)> {
    let mut files: Vec<(String, Vec<u8>)> = fs::read_dir(dir)
        .expect("a folder")
        .map(|entry| entry.expect("an entry").path())
        .map(|path| {
            let name = path.file_name().expect("a name").to_string_lossy().into_owned();
            (name, fs::read(&path).expect("a file"))
        })
        .collect();
    files.sort();
    files
}

#[test]
fn a_folder_that_takes_no_files_is_noticed_before_the_first_seed() {
    let dir = folder("refused");
    fs::write(dir.join("taken"), "a file where the folder should go").expect("a file");
    let line = r#"{"kind":"event","name":"deploy","audience":2,"delays_s":[0.0,0.5]}"#;
    fs::write(dir.join("measured.jsonl"), line).expect("measurements");
    let (seeds, out) = (["--seeds", ENDLESS], ["--out", "taken"]);
    for verb in [
        &["run", "small.toml"][..],
        &["overlay", "small.toml", "--measured", "measured.jsonl"],
        &["sweep", "small.toml", "--grid", "network.loss=0"],
    ] {
        let output = sim(&dir, &[verb, &seeds, &out].concat());
        let error = text(&output.stderr);
        assert_eq!(output.status.code(), Some(3), "{verb:?}: {error}");
        assert!(error.contains("taken") && error.contains("--out"), "{verb:?}: {error}");
    }
    for verb in [
        &["tune", "--nodes", "100000", "--want", "detect=1s"][..],
        &["papers", "detection"],
        &["swarm", "--count", ENDLESS],
    ] {
        let output = sim(&dir, &[verb, &out].concat());
        let error = text(&output.stderr);
        assert_eq!(output.status.code(), Some(3), "{verb:?}: {error}");
        assert!(error.contains("taken") && error.contains("--out"), "{verb:?}: {error}");
    }
}

#[test]
fn measurements_that_say_nothing_are_noticed_before_the_first_seed() {
    let dir = folder("measured");
    fs::write(dir.join("measured.jsonl"), "{\"kind\":\"sample\"}\n").expect("measurements");
    let args = ["overlay", "small.toml", "--measured", "measured.jsonl", "--seeds", ENDLESS];
    let output = sim(&dir, &args);
    assert_eq!(output.status.code(), Some(2));
    assert!(text(&output.stderr).contains("measured.jsonl: none of its events or departures"));
}

#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux: bash and its ulimit")]
#[test]
fn a_disk_that_is_full_in_the_end_leaves_the_old_report() {
    let dir = folder("full");
    assert_eq!(sim(&dir, &["run", "small.toml", "--seeds", "2"]).status.code(), Some(0));
    let report = dir.join("reports/small");
    fs::write(report.join("mine.txt"), "mine").expect("a file of the user");
    let before = content(&report);
    // No file may be longer than 1.1 MiB, and the summary of so many seeds is.
    let script = "trap '' XFSZ; ulimit -f 1100; exec \"$0\" run small.toml --seeds 300 --quiet \
                  --set 'work[0].every=100ms' --set 'work[0].count=30'";
    let output = Command::new("bash")
        .args(["-c", script, env!("CARGO_BIN_EXE_sim")])
        .current_dir(&dir)
        .output()
        .expect("a shell");
    let error = text(&output.stderr);
    assert_eq!(output.status.code(), Some(3), "{error}");
    assert!(error.contains("summary.json") && error.contains("free some space"), "{error}");
    assert!(content(&report) == before, "the folder holds one run");
}

/// Ends a process that this test started as Ctrl-C does, but with a signal that is never turned off: jobs in the background
/// of a script do not hear Ctrl-C.
#[cfg(unix)]
fn interrupt(child: &std::process::Child) {
    let id = nix::unistd::Pid::from_raw(child.id().try_into().expect("a process id"));
    nix::sys::signal::kill(id, nix::sys::signal::SIGTERM).expect("it runs");
}

#[cfg(not(unix))]
fn interrupt(_: &std::process::Child) {
    unreachable!("the tests that send signals are ignored here");
}

#[cfg_attr(not(unix), ignore = "needs Unix: signals")]
#[test]
fn ctrl_c_reports_the_seeds_that_are_finished() {
    let dir = folder("run");
    let mut child = command(&dir, &["run", "small.toml", "--seeds", ENDLESS, "--jobs", "2"])
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("sim starts");
    let mut lines = BufReader::new(child.stderr.take().expect("a pipe")).lines();
    let under_way = |line: &String| line.contains(" seeds") && !line.contains(": 0 of");
    lines.by_ref().map(|line| line.expect("a line")).find(under_way).expect("progress");
    interrupt(&child);
    let rest: Vec<String> = lines.map(|line| line.expect("a line")).collect();
    let output = child.wait_with_output().expect("sim ends");
    assert_eq!(output.status.code(), Some(143), "{rest:?}");
    let told = rest.iter().find(|line| line.contains("of 1,000,000 seeds are finished"));
    let told = told.unwrap_or_else(|| panic!("{rest:?}"));
    assert!(text(&output.stdout).contains("of 1,000,000 seeds are finished"));
    let summary = fs::read(dir.join("reports/small/summary.json")).expect("a report");
    let summary: serde_json::Value = serde_json::from_slice(&summary).expect("JSON");
    let finished = summary["seeds"].as_array().expect("seeds").len();
    assert!(told.contains(&format!("interrupted: {finished} of")), "{finished}: {told}");
    assert_eq!(summary["runs"].as_array().expect("runs").len(), finished);
}

#[cfg_attr(not(unix), ignore = "needs Unix: signals")]
#[test]
fn ctrl_c_keeps_the_finished_units_of_a_sweep() {
    let dir = folder("sweep");
    let args = ["sweep", "small.toml", "--grid", "network.loss=0,0.1", "--out", "out", "--seeds"];
    let journal = dir.join("out/rows.jsonl");
    let mut child = command(&dir, &[&args[..], &["5000", "--quiet"]].concat())
        .stderr(Stdio::piped())
        .spawn()
        .expect("sim starts");
    let has_rows = || fs::metadata(&journal).is_ok_and(|file| file.len() > 0);
    while !has_rows() && child.try_wait().expect("a child").is_none() {
        std::thread::yield_now();
    }
    interrupt(&child);
    let output = child.wait_with_output().expect("sim ends");
    let error = text(&output.stderr);
    assert_eq!(output.status.code(), Some(143), "{error}");
    let rows = fs::read_to_string(&journal).expect("a journal").lines().count();
    let told = format!("interrupted: {rows} of 10000 units are finished; rerun the same command");
    assert!(error.contains(&told), "{rows}: {error}");
}
