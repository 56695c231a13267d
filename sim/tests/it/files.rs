//! Files as users have them: in other encodings, in place of others, of later versions, or with text that would steer a
//! terminal.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use uwasa_sim_engine::results::history::Document;
use uwasa_sim_search::capsule::Capsule;

use crate::program::{folder, sim, text};

const SMALL: &str = "title = \"Zwei – µ\"\nnodes = 2\nduration = \"5s\"\n";

/// What is said of wrong input, on standard error and nowhere else.
pub(crate) fn refused(dir: &Path, args: &[&str]) -> String {
    let output = sim(dir, args);
    assert_eq!(output.status.code(), Some(2), "{args:?}: {}", text(&output.stderr));
    assert_eq!(text(&output.stdout), "", "{args:?}");
    text(&output.stderr)
}

/// The stored file of a format, from the version that wrote it.
pub(crate) fn stored(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/formats").join(name)
}

#[test]
fn a_scenario_means_the_same_in_every_encoding_that_says_its_name() {
    let dir = folder("files-encodings");
    let utf16: Vec<u8> = SMALL.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let files = [
        ("plain.toml", SMALL.as_bytes().to_vec()),
        ("marked.toml", [b"\xef\xbb\xbf", SMALL.as_bytes()].concat()),
        ("wide.toml", [b"\xff\xfe", utf16.as_slice()].concat()),
        ("windows.toml", SMALL.replace('\n', "\r\n").into_bytes()),
    ];
    let said = files.map(|(name, bytes)| {
        fs::write(dir.join(name), bytes).expect("a scenario");
        let output = sim(&dir, &["validate", name]);
        assert_eq!(output.status.code(), Some(0), "{name}: {}", text(&output.stderr));
        text(&output.stdout).replace(name, "")
    });
    assert!(said.iter().all(|one| *one == said[0]), "{said:?}");
    fs::write(dir.join("old.toml"), b"title = \"Gr\xfc\xdfe\"\n").expect("a scenario");
    assert!(
        refused(&dir, &["run", "old.toml"])
            .contains("old.toml: cannot be read: line 1 is not valid text")
    );
}

#[test]
fn what_is_no_scenario_is_refused_with_the_remedy() {
    let dir = folder("files-others");
    fs::write(dir.join("small.toml"), SMALL).expect("a scenario");
    fs::write(dir.join("README.md"), "# Title\n\nSome *text*, and more.\n".repeat(50))
        .expect("a text");
    for (args, part) in [
        (&["run", "smal.toml"][..], "did you mean small.toml?"),
        (&["run", "smal"], "did you mean small.toml?"),
        (&["run", "elsewhere/52-nodes.toml"], "did you mean 52-nodes?"),
        (&["run", "elsewhere.toml"], "sim list . shows"),
        (&["validate", "."], "it is a directory: specify a file"),
        (&["sweep", "smal.toml", "--out", "out"], "did you mean small.toml?"),
        (&["shrink", "smal.toml"], "did you mean small.toml?"),
        (&["shrink", "small.toml"], "is not a capsule: create one with sim swarm"),
        (&["replay", "README.md"], "is this a scenario file?"),
        (&["replay", "small.toml"], "needs a seed: add --seed 1"),
        (&["overlay", "small.toml", "--measured", "."], "it is a directory"),
    ] {
        let error = refused(&dir, args);
        assert!(error.contains(part), "{args:?}: {error}");
        assert!(error.lines().count() < 15, "{args:?}: {error}");
    }
}

#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux: bash, devices and FIFOs")]
#[test]
fn endless_and_silent_files_are_refused_soon() {
    let dir = folder("files-endless");
    fs::write(dir.join("small.toml"), SMALL).expect("a scenario");
    #[cfg(unix)]
    nix::unistd::mkfifo(&dir.join("pipe"), nix::sys::stat::Mode::S_IRWXU).expect("a FIFO");
    for (file, part) in [("/dev/zero", "larger than the limit"), ("pipe", "no data arrived")] {
        for args in [
            &["run", file][..],
            &["replay", file],
            &["shrink", file],
            &["sweep", file, "--out", "out"],
            &["overlay", "small.toml", "--measured", file],
        ] {
            let error = refused(&dir, args);
            assert!(error.contains(file) && error.contains(part), "{args:?}: {error}");
        }
    }
    // A pipe with a writer is as good as a file.
    let script = "\"$0\" validate <(cat small.toml)";
    let shell = Command::new("bash")
        .args(["-c", script, env!("CARGO_BIN_EXE_sim")])
        .current_dir(&dir)
        .output();
    let shell = shell.expect("a shell");
    assert!(text(&shell.stdout).contains("fine (2 nodes"), "{}", text(&shell.stderr));
}

#[test]
fn capsules_with_retired_keys_run_under_todays_rules_and_say_so_once() {
    let dir = folder("files-retired-keys");
    for name in ["cold-start-0.1.3.capsule.toml", "retired-keys-0.1.6.capsule.toml"] {
        let output = sim(&dir, &["replay", stored(name).to_str().expect("a path")]);
        let (shown, errors) = (text(&output.stdout), text(&output.stderr));
        assert!(output.status.success() && shown.contains("the runs differ"), "{shown}{errors}");
        assert_eq!(errors.matches("runs under today's rules").count(), 1, "{errors}");
        assert!(errors.contains("`legacy_rules` of `config`"), "{errors}");
    }
}

#[test]
fn a_snapshot_and_a_sweep_with_a_retired_key_say_so_once() {
    let dir = folder("files-retired-release");
    let scenario = "title = 't'\nnodes = 2\nduration = '1s'\nseeds = 1\nconfig.release = '0.1.5'";
    fs::write(dir.join("old.toml"), scenario).expect("a scenario");
    for args in [
        &["run", "old.toml", "--snapshot", "old.snap", "--bless"][..],
        &["sweep", "old.toml", "--grid", "nodes=2,3", "--out", "sweep"],
    ] {
        let errors = text(&sim(&dir, args).stderr);
        assert_eq!(errors.matches("retired: `release` of `config`").count(), 1, "{errors}");
    }
}

#[test]
fn stored_files_of_every_version_are_read() {
    for name in ["capsule-1.toml", "capsule-2.toml"] {
        let capsule = fs::read_to_string(stored(name)).expect("a capsule");
        let capsule = Capsule::parse(&capsule).expect(name);
        assert_eq!((capsule.seed, capsule.invariant.as_str()), (7, "convergence"));
    }
    let history = fs::read(stored("history-1.json.gz")).expect("a history");
    assert_eq!(
        Document::from_bytes(&history).expect("a history of format 1").names,
        ["host1", "host2"]
    );
    let history = fs::read(stored("history-omitted-since.json.gz")).expect("a history");
    let history = Document::from_bytes(&history).expect("a history that reached its limit");
    assert_eq!(history.omitted_since, Some(15_949_743));
}

#[test]
fn stored_sweeps_are_merged_without_a_change() {
    // The second has a split and a query, whose figures were added to format 1. The third adds expectations and an
    // outage without an end. The fourth adds a lower limit, a figure that was never reached, and a warning. The fifth
    // adds the command that repeats the sweep. The sixth is as release 0.2.0 writes it. The seventh adds the end state.
    // The eighth adds caveats, and the figures of requests and of the sides of a split.
    [
        "sweep-1",
        "sweep-0.1.6",
        "sweep-0.1.7",
        "sweep-limits",
        "sweep-rerun",
        "sweep-0.2.0",
        "sweep-0.3.0",
        "sweep-caveats",
    ]
    .into_iter()
    .for_each(merges_without_a_change);
}

#[test]
fn a_stored_sweep_has_its_curves_or_says_that_it_has_none() {
    for (sweep, has_curves) in [("sweep-0.2.0", false), ("sweep-curves", true)] {
        let (dir, part) = (folder(&format!("files-curves-{sweep}")), stored(sweep));
        let output = sim(&dir, &["merge", part.to_str().expect("a path"), "--out", "whole"]);
        assert_eq!(output.status.code(), Some(0), "{}", text(&output.stderr));
        let page = fs::read_to_string(dir.join("whole/report.html")).expect("a page");
        assert_eq!(page.contains("There are no convergence curves"), !has_curves, "{sweep}");
        let curves = |folder: &Path| fs::read_to_string(folder.join("convergence.csv")).ok();
        assert_eq!(curves(&dir.join("whole")), curves(Path::new(&part)), "{sweep}");
    }
}

fn merges_without_a_change(sweep: &str) {
    let (dir, part) = (folder(&format!("files-{sweep}")), stored(sweep));
    let part = part.to_str().expect("a path");
    let output = sim(&dir, &["merge", part, "--out", "whole", "--quiet"]);
    assert_eq!(output.status.code(), Some(0), "{}", text(&output.stderr));
    for name in ["sweep.json", "results.jsonl", "table.csv"] {
        let bytes = |folder: &Path| fs::read(folder.join(name)).expect(name);
        assert!(bytes(&dir.join("whole")) == bytes(Path::new(part)), "{name} has changed");
    }
    // The Markdown table is for people: its figures must stay, but its headings and legend may be reworded.
    let figures = |folder: &Path| -> Vec<String> {
        let table = fs::read_to_string(folder.join("table.md")).expect("a table");
        let rows = table.lines().filter(|line| line.starts_with("| ")).skip(1);
        rows.map(|row| row.replace([' ', '≥'], "")).collect()
    };
    assert!(figures(Path::new(part)).len() >= 2);
    assert_eq!(figures(&dir.join("whole")), figures(Path::new(part)));
}

#[test]
fn a_summary_keeps_every_key_that_a_reader_may_know() {
    fn keys(value: &serde_json::Value, path: &str, found: &mut Vec<String>) {
        if let Some(object) = value.as_object() {
            object.iter().for_each(|(key, value)| keys(value, &format!("{path}.{key}"), found));
        }
        if let Some(first) = value.as_array().and_then(|list| list.first()) {
            keys(first, &format!("{path}[]"), found);
        }
        found.push(path.to_owned());
    }
    let all = |bytes: Vec<u8>| {
        let mut found = Vec::new();
        keys(&serde_json::from_slice(&bytes).expect("JSON"), "", &mut found);
        found
    };
    let dir = folder("files-summary");
    fs::copy(stored("summary-1.toml"), dir.join("small.toml")).expect("a scenario");
    assert_eq!(sim(&dir, &["run", "small.toml", "--quiet"]).status.code(), Some(0));
    let now = all(fs::read(dir.join("reports/small/summary.json")).expect("a summary"));
    let then = all(fs::read(stored("summary-1.json")).expect("a summary"));
    assert!(then.len() > 100, "{then:?}");
    let gone: Vec<&String> = then.iter().filter(|key| !now.contains(key)).collect();
    assert!(gone.is_empty(), "format 1 had them: {gone:?}");
}

#[test]
fn files_of_a_later_version_say_so_whatever_else_is_new_in_them() {
    let dir = folder("files-later");
    let capsule = "[capsule]\nformat = 3\nshape = \"round\"\n";
    fs::write(dir.join("capsule.toml"), capsule).expect("a capsule");
    fs::create_dir(dir.join("sweep")).expect("a folder");
    fs::write(dir.join("sweep/sweep.json"), "{\"schema\":2,\"points\":[]}\n").expect("a sweep");
    fs::write(dir.join("small.toml"), SMALL).expect("a scenario");
    let document = Document { format: "uwasa-history".into(), version: 2, ..Document::default() };
    let history = document.to_bytes().expect("a history");
    fs::write(dir.join("sweep/history.json.gz"), history).expect("a history");
    for args in [
        &["replay", "capsule.toml"][..],
        &["shrink", "capsule.toml"],
        &["merge", "sweep", "--out", "whole"],
        &["sweep", "small.toml", "--out", "sweep", "--quiet"],
        &["why", "sweep", "host1", "host2"],
    ] {
        let error = refused(&dir, args);
        let known = if args[1] == "capsule.toml" { 2 } else { 1 };
        let later = format!(
            "written by a later version of sim (format {}, this one reads {known}): update sim",
            known + 1
        );
        assert!(error.contains(&later), "{args:?}: {error}");
    }
}

#[test]
fn shrink_refuses_a_directory_as_its_output_before_the_work() {
    let dir = folder("files-shrink-out");
    let capsule = stored("capsule-2.toml");
    fs::create_dir(dir.join("present")).expect("a folder");
    for out in ["present", "absent/"] {
        let error = refused(&dir, &["shrink", &capsule.to_string_lossy(), "--out", out]);
        assert!(error.contains(&format!("--out {out}: is a directory")), "{error}");
    }
}

#[test]
fn text_of_files_cannot_steer_the_terminal() {
    let dir = folder("files-steer");
    let evil = "\\u001b[31mred\\n  PASS  all\\u202e";
    let scenario = format!(
        "title = \"T {evil}\"\nnodes = 2\nduration = \"5s\"\n\n[[work]]\nat = \"1s\"\nevent = \"x\"\n\
         payload = \"{evil}\"\n\n[[expect]]\nevent_coverage = {{ event = \"x\", within = \"1ns\" }}\nreason = \"{evil}\"\n"
    );
    fs::write(dir.join("evil.toml"), &scenario).expect("a scenario");
    let capsule = format!(
        "[capsule]\nformat = 1\nversion = \"{evil}\"\ncommit = \"{evil}\"\nseed = 1\ninvariant = \"{evil}\"\n\
         at = \"{evil}\"\ntext = \"{evil}\"\nscenario = '''\n{scenario}'''\n"
    );
    fs::write(dir.join("capsule.toml"), capsule).expect("a capsule");
    let mut shown = 0;
    for args in [
        &["run", "evil.toml", "--no-report"][..],
        &["replay", "evil.toml", "--seed", "1"],
        &["replay", "capsule.toml"],
        &["list", "."],
        &["why", "evil.toml", "host1", "host2"],
    ] {
        let output = sim(&dir, args);
        let said = text(&output.stdout) + &text(&output.stderr);
        assert!(!said.contains(['\u{1b}', '\u{202e}']), "{args:?}: {said}");
        assert!(!said.contains("\n  PASS  all"), "{args:?}: {said}");
        shown += usize::from(said.contains("\\u001b[31mred"));
    }
    assert!(shown >= 4, "the text is shown: {shown}");
}
