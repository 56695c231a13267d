//! Every command and scenario that an output prints repeats its run, and none has a gossip key.
#![cfg(unix)]

use std::fs;
use std::io::Read as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;

use crate::program::{folder, text};

const KEY: &str = "cGxlYXNlLWRvLW5vdC1sZWFrLXRoaXMta2V5LTAwMDA=";
const MISSED: &str = "title = 't'\nnodes = 4\nseeds = [7, 3]\nduration = '3s'
work = [{ at = '1s', event = 'e' }]
expect = [{ event_coverage = { event = 'e', within = '50ms' } }]\n";
/// Only with these does [`MISSED`] miss its expectation.
const FLAGS: &str =
    "\"my ci/it's.toml\" --config-file serf.json --set 'network={\nlatency = \"90ms\" }'";

fn with_scenario(name: &str, scenario: &str) -> PathBuf {
    let dir = folder(&format!("printed-{name}"));
    fs::create_dir(dir.join("my ci")).expect("a directory");
    fs::write(dir.join("my ci/it's.toml"), scenario).expect("a file");
    let serf = format!(r#"{{"encrypt_key": "{KEY}", "gossip": {{"gossip_nodes": 2}}}}"#);
    fs::write(dir.join("serf.json"), serf).expect("a file");
    dir
}

/// Pastes a line into a shell, and returns what it prints.
#[track_caller]
fn paste(dir: &Path, line: &str, status: i32) -> String {
    let script = format!("sim() {{ \"$0\" \"$@\"; }}; {line}");
    let mut shell = Command::new("sh");
    let output = shell.args(["-c", &script, env!("CARGO_BIN_EXE_sim")]).current_dir(dir).output();
    let output = output.expect("a shell");
    assert_eq!(output.status.code(), Some(status), "{line}: {}", text(&output.stderr));
    text(&output.stdout)
}

/// The text between two marks in a file of HTML or XML.
fn between(file: &Path, start: &str, end: &str) -> String {
    let markup = fs::read_to_string(file).expect("a file");
    let (_, rest) =
        markup.split_once(start).unwrap_or_else(|| panic!("{} lacks {start}", file.display()));
    let escapes = [("&#39;", "'"), ("&quot;", "\""), ("&lt;", "<"), ("&gt;", ">"), ("&amp;", "&")];
    let inner = rest.split_once(end).expect("its end").0.to_owned();
    escapes.iter().fold(inner, |text, (escape, letter)| text.replace(escape, letter))
}

fn on_page(directory: &Path, class: &str) -> String {
    between(&directory.join("report.html"), &format!("<pre class=\"{class}\">"), "</pre>")
}

fn replay_line(said: &str) -> &str {
    said.lines().find_map(|it| it.trim().strip_prefix("replay: ")).expect("a command")
}

fn run_as_json(dir: &Path, command: &str, status: i32) -> Value {
    let said = paste(dir, &format!("{command} --json"), status);
    serde_json::from_str::<Value>(&said).expect("JSON")["runs"][0].take()
}

fn assert_has_no_key(path: &Path) {
    if path.is_dir() {
        let entries = fs::read_dir(path).expect("a directory");
        return entries.for_each(|it| assert_has_no_key(&it.expect("an entry").path()));
    }
    let mut bytes = fs::read(path).expect("a file");
    if path.extension().is_some_and(|it| it == "gz") {
        let packed = std::mem::take(&mut bytes);
        flate2::read::GzDecoder::new(&packed[..]).read_to_end(&mut bytes).expect("gzip");
    }
    let content = String::from_utf8_lossy(&bytes);
    for spelling in [&KEY[..12], "706c656173652d", "please-do-not"] {
        assert!(!content.contains(spelling), "{} has the key", path.display());
    }
}

#[test]
fn the_terminal_json_junit_and_the_page_repeat_a_run_with_its_changes() {
    let dir = &with_scenario("run", MISSED);
    let run = run_as_json(dir, &format!("sim run {FLAGS} --history 0 --junit junit.xml"), 1);
    let said = paste(dir, &format!("sim run {FLAGS} --no-report"), 1);
    let junit = format!("sim {}", between(&dir.join("junit.xml"), "\nsim ", "</failure>"));
    assert_eq!([replay_line(&said), &junit], [run["replay"].as_str().expect("a command"); 2]);
    assert!(paste(dir, &junit, 1).contains(run["trace_hashes"][0].as_str().expect("a hash")));
    let report = &dir.join("reports/it's");
    fs::write(dir.join("shown.toml"), on_page(report, "scenario")).expect("a file");
    for command in [&on_page(report, "command"), "sim run shown.toml"] {
        let again = run_as_json(dir, &format!("{command} --no-report"), 1);
        assert_eq!(again["trace_hashes"], run["trace_hashes"], "{command}");
    }
}

#[test]
fn several_datacenters_keep_their_changes_in_every_command() {
    let datacenters = "servers = 1\n[[datacenter]]\nname = 'a'\n[[datacenter]]\nname = 'b'\n";
    let dir = &with_scenario("datacenters", &format!("{MISSED}{datacenters}"));
    let flags = "\"my ci/it's.toml\" --set network.latency=90ms --seeds 2..2";
    let run = run_as_json(dir, &format!("sim run {flags} --history 0"), 1);
    let replay = run["replay"].as_str().expect("a command");
    assert_eq!(replay_line(&paste(dir, replay, 1)), replay);
    let command = on_page(&dir.join("reports/it's"), "command");
    assert_eq!(on_page(&dir.join("reports/it's/b"), "command"), command);
    let again = run_as_json(dir, &format!("{command} --no-report"), 1);
    assert_eq!(again["trace_hashes"], run["trace_hashes"]);
}

#[test]
fn the_pages_of_studies_repeat_them_with_their_changes() {
    let dir = &with_scenario("studies", MISSED);
    let page = |out: &str| fs::read_to_string(dir.join(out).join("report.html")).expect("a page");
    paste(dir, &format!("sim sweep {FLAGS} --grid nodes=3,4 --out sweep"), 0);
    let command = on_page(&dir.join("sweep"), "command");
    paste(dir, &command, 0);
    let results =
        |out: &str| fs::read_to_string(dir.join(out).join("results.jsonl")).expect("rows");
    let (_, out) = command.split_once(" --out ").expect("a directory");
    assert_eq!(results(paste(dir, &format!("echo {out}"), 0).trim()), results("sweep"));
    for (study, status) in [
        (format!("compare {FLAGS} --set-b nodes=5 --seeds 2"), 0),
        (format!("tune {FLAGS} --vary gossip_nodes=3,4 --seeds 2 --confirm 2 --budget 8"), 1),
        ("tune --nodes 4 --loss 0.1 --want detect=100ms --seeds 2 --budget 4".into(), 1),
    ] {
        paste(dir, &format!("rm -rf first; sim {study} --out first"), status);
        let command = on_page(&dir.join("first"), "command");
        paste(dir, &format!("rm -rf again; {command} --out again"), status);
        let answer = |out| page(out).split("<h2>The scenario").next().map(str::to_owned);
        assert!(!study.starts_with("compare") || answer("first") == answer("again"), "{command}");
        let search = |out: &str| fs::read_to_string(dir.join(out).join("tune.json")).ok();
        assert_eq!(search("first"), search("again"), "{command}");
    }
}

#[test]
fn no_output_has_a_gossip_key_and_the_stand_ins_give_the_same_verdicts() {
    let scenario = format!(
        "title = 't'\nnodes = 4\nduration = '4s'\nconfig.encrypt = '{}' # next: {KEY}
         work = [{{ at = '1s', keys = 'install', key = '{KEY}' }}, {{ at = '2s', keys = 'use', key = '{KEY}' }}]
         expect = [{{ keys = {{ primary = '{KEY}', by = '4s' }} }}, {{ keys = {{ count = 3, by = '4s' }} }}]",
        "f".repeat(32)
    );
    let dir = &with_scenario("keys", &scenario);
    let (file, set) = ("\"my ci/it's.toml\"", format!("--set 'work[1].key={KEY}'"));
    let script = format!(
        "mkdir out; sim run {file} {set} --out out --junit out/junit.xml > out/said
         sim sweep {file} --grid 'work[0].key={KEY},{}' --out out/sweep >> out/said
         sim compare {file} {set} --set-b nodes=3 --out out/compare --json >> out/said
         sim tune {file} {set} --set 'expect[1].keys.count=2' --vary gossip_nodes=2 --seeds 1 --confirm 3 --out out/tune >> out/said
         ls out/tune/tuned.toml out/compare/report.html out/sweep/report.html",
        "e".repeat(32)
    );
    paste(dir, &script, 0);
    assert_has_no_key(&dir.join("out"));
    let report = &dir.join("out/it's");
    fs::write(dir.join("shown.toml"), on_page(report, "scenario")).expect("a file");
    for command in [&on_page(report, "command"), "sim run shown.toml"] {
        let run = run_as_json(dir, &format!("{command} --no-report"), 1);
        assert_eq!(
            [&run["expects"][0]["met"], &run["expects"][1]["met"]],
            [true, false],
            "{command}"
        );
    }
}

#[test]
fn the_command_of_a_page_finds_scenarios_that_were_named_by_absolute_paths() {
    let dir = &with_scenario("absolute", MISSED);
    let (inner, outer) = ("\"$(pwd -P)/it's.toml\"", "\"$(cd ..; pwd -P)/it's.toml\"");
    fs::write(dir.join("it's.toml"), MISSED.replace("nodes = 4", "nodes = 5")).expect("a file");
    let dir = &dir.join("my ci");
    paste(dir, &format!("sim run {outer} --history 0 --out run"), 0);
    let command = on_page(&dir.join("run/it's"), "command");
    let hashes = |command: &str| {
        run_as_json(dir, &format!("{command} --no-report"), 0)["trace_hashes"].take()
    };
    assert_eq!(hashes(&command), hashes(&format!("sim run {outer}")), "{command}");
    let first = paste(dir, &format!("sim compare {inner} {outer} --out compare"), 0);
    let command = on_page(&dir.join("compare"), "command");
    assert_eq!(command.matches("printed-absolute").count(), 1, "only one is elsewhere: {command}");
    let again = paste(dir, &format!("{command} --out compare"), 0);
    // The lines before this one name the files and their changes as they were given.
    let [first, again] = [&first, &again].map(|it| it.split_once("2 seeds, the same").expect(it).1);
    assert_eq!(first, again);
}
