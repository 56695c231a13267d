//! `sim tune`: what it finds, what it writes, and what it says if nothing passes.

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use crate::program::{folder, sim, text};

/// A host is cut off for 12 s at a time, which the defaults take for a crash. Later another one does crash.
const FLAKY: &str = r#"
title = "A <flaky> host"
nodes = 6
duration = "100s"
fault = [
  { at = "2s", for = "40s", partition = "host1", cycle = { on = "12s", off = "8s", shuffle = true } },
  { at = "50s", crash = "host6" },
]
expect = [{ figure = { name = "flaps", at_most = 0 } }, { detected = { node = "host6", within = "45s" } }]
"#;

const LEADER_DIES: &str = r#"
title = "The leader dies"
nodes = 3
servers = { count = 3, election = "2s" }
duration = "13s"
work = [{ at = "0s", put = "k", every = "500ms", timeout = "1s", clients = 3 }]
fault = [{ at = "8s", crash = "leader" }]
expect = [{ writes_again = { within = "2.2s" } }]
"#;

fn with(name: &str, scenario: &str) -> PathBuf {
    let dir = folder(&format!("tune-{name}"));
    fs::write(dir.join("s.toml"), scenario).expect("a scenario");
    dir
}

/// All that the command prints. It must end with this code.
#[track_caller]
fn said(dir: &Path, code: i32, command: &str) -> String {
    let output = sim(dir, &Vec::from_iter(command.split(' ')));
    let said = text(&output.stdout) + &text(&output.stderr);
    assert_eq!(output.status.code(), Some(code), "{command}: {said}");
    said
}

#[track_caller]
fn has(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "no {part:?} in {text}");
    }
}

fn read(dir: &Path, file: &str) -> String {
    fs::read_to_string(dir.join(file)).expect(file)
}

fn parsed(dir: &Path, file: &str) -> Value {
    read(dir, file).parse().expect("JSON")
}

#[test]
fn one_change_is_found_confirmed_on_other_seeds_and_written_for_the_agent() {
    let dir = with("found", FLAKY);
    let tune = "tune s.toml --vary suspicion_mult,gossip_nodes --confirm 10 --quiet --out";
    let printed = said(&dir, 0, &format!("{tune} out --jobs 1"));
    has(&printed, &["set config.suspicion_mult = ", "(now 4)", "before: met in 0 of 8 seeds"]);
    has(&printed, &["With 1 change, every expectation is met, confirmed on 10 fresh seeds."]);
    has(&printed, &["serf agent -config-file out/agent.json"]);
    let chosen = &parsed(&dir, "out/tune.json")["chosen"];
    let seeds = chosen["confirmation_seeds"].as_array().expect("seeds");
    assert!(seeds.len() == 10 && seeds.iter().all(|it| it.as_u64() > Some(10_200)), "{seeds:?}");
    let value = chosen["changes"]["config.suspicion_mult"].as_str().expect("a value");
    let value: u32 = value.parse().expect("a number");
    assert_eq!(parsed(&dir, "out/agent.json"), json!({ "gossip": { "suspicion_mult": value } }));
    has(&read(&dir, "out/report.html"), &["A &lt;flaky&gt; host", "verdict pass", "<svg"]);
    let page = read(&dir, "out/report.html");
    has(&page, &["href=\"./agent.json\"", "href=\"./tuned.toml\"", "href=\"./tune.json\""]);
    let (_, row) = page.split_once("<td>chosen<").expect("the chosen settings");
    let row = row.split("</tr>").next().unwrap_or_default();
    assert!(row.contains(">10/10, "), "the table has the seeds of the cards: {row}");
    let results = ["<td>chosen<", "<td>no miss so far<", "<td>missed<"];
    let [chosen, open, missed] = results.map(|it| page.rfind(it).expect(it));
    assert!(
        chosen < open && Some(open) < page.find(results[2]) && open < missed,
        "passing ones come first"
    );

    said(&dir, 1, "run s.toml --no-report");
    said(&dir, 0, "run s.toml --no-report --config-file out/agent.json");
    has(&said(&dir, 0, "run out/tuned.toml --no-report"), &["10 seeds", "2 expectations met"]);
    said(&dir, 0, &format!("{tune} again --jobs 3"));
    assert_eq!(read(&dir, "out/tune.json"), read(&dir, "again/tune.json"));
}

#[cfg(unix)]
#[test]
fn a_terminal_shows_the_price_of_a_change_and_the_size_for_which_it_holds() {
    let dir = with("price", FLAKY);
    let args = ["tune", "s.toml", "--vary", "suspicion_mult=20", "--seeds", "2", "--confirm", "2"];
    let shown = crate::program::on_terminal(&dir, &args, "1", "confirmed on");
    assert_eq!(shown.matches("before: met in").count(), 2, "also for the crash:\n{shown}");
    let before = "at 6 hosts, a host may be silent for 4 s; a crash is known after 5.9 s";
    let after = "at 6 hosts, a host may be silent for 20 s; a crash is known after 21.9 s";
    for text in [shown, read(&dir, "reports/tune/report.html")] {
        has(&text, &[before, after, "Bytes sent per live node", "This holds for 6 hosts."]);
    }
}

#[test]
fn settings_that_pass_are_left_as_they_are() {
    let dir = with("unchanged", FLAKY);
    let printed =
        said(&dir, 0, "tune s.toml --set config.suspicion_mult=20 --confirm 4 --agent consul");
    has(&printed, &["The scenario's own settings meet every expectation", "1 candidate simulated"]);
    let file = parsed(&dir, "reports/tune/agent.json");
    assert_eq!(file, json!({ "gossip_lan": { "suspicion_mult": 20 } }));
}

#[test]
fn a_short_confirmation_is_warned_of() {
    let dir = with("short", FLAKY);
    let tune = "tune s.toml --set fault=[] --set expect=[{figure={name='flaps',at_most=0}}] --set duration=1s";
    has(&said(&dir, 0, &format!("{tune} --confirm 2")), &["can pass 2 seeds by chance"]);
    assert!(!said(&dir, 0, tune).contains("by chance"));
}

#[test]
fn two_changes_are_made_if_neither_is_enough() {
    let dir = with("two", FLAKY);
    // One cut of 20 s outlasts a suspicion of 15 s or of 8 s, but not one of 30 s.
    let cut = "--set fault[0]={at='2s',for='20s',partition='host1'} --seeds 4";
    let vary = "--vary suspicion_mult=3,15 --vary probe_interval=2s --vary gossip_nodes=4";
    has(
        &said(&dir, 0, &format!("tune s.toml {cut} {vary} --confirm 5 --out out")),
        &["With 2 changes"],
    );
    let changes = json!({ "config.suspicion_mult": "15", "config.probe_interval": "2s" });
    assert_eq!(parsed(&dir, "out/tune.json")["chosen"]["changes"], changes);
}

#[test]
fn goals_that_conflict_are_named_and_no_configuration_is_left() {
    let dir = with("conflict", FLAKY);
    let tune = "tune s.toml --vary suspicion_mult=2,20 --confirm 2 --out out";
    said(&dir, 0, tune);
    let printed = said(&dir, 1, &format!("{tune} --set expect[1].detected.within=10s"));
    has(
        &printed,
        &["These conflict", "the figure flaps is at most 0; and 100 % of the others mark host6"],
    );
    has(&printed, &["The nearest candidates:\n  config.suspicion_mult=20\n    MISS  100 %"]);
    assert!(!dir.join("out/agent.json").exists() && !dir.join("out/tuned.toml").exists());
    has(&read(&dir, "out/report.html"), &["verdict miss", "These conflict"]);
    let printed = said(&dir, 1, &format!("{tune} --set expect[1].detected.within=10ms"));
    has(&printed, &["All tested settings miss this: 100 % of the others mark host6"]);
    assert!(!printed.contains("These conflict"), "{printed}");
    said(
        &dir,
        1,
        "tune s.toml --vary gossip_nodes=4 --seeds 1 --set expect[1].detected.within=10ms --out out",
    );
    has(&read(&dir, "out/report.html"), &["own settings: no tested change came nearer"]);
}

#[test]
fn a_result_that_the_budget_cannot_confirm_is_no_pass() {
    let dir = with("budget", FLAKY);
    let printed = said(&dir, 1, "tune s.toml --vary suspicion_mult=20 --budget 12 --out out");
    has(&printed, &["only 6 of 100 fresh seeds have run", "raise --budget, or lower --confirm"]);
    let document = parsed(&dir, "out/tune.json");
    assert_eq!((&document["standing"], &document["runs"]), (&json!("unproven"), &json!(12)));
}

#[test]
fn servers_get_the_configuration_of_consul() {
    let dir = with("servers", LEADER_DIES);
    said(&dir, 0, "tune s.toml --vary servers.election=500ms --seeds 1 --confirm 1 --out out");
    assert_eq!(parsed(&dir, "out/agent.json"), json!({ "performance": { "raft_multiplier": 1 } }));
}

#[test]
fn a_cluster_that_answers_nothing_does_not_pass() {
    let dir = with("dead", LEADER_DIES);
    // Without a leader, Raft sends next to nothing.
    let goal = "--set expect=[{figure={name='raft_bytes_per_second',at_most='100B/s'}}]";
    let command = format!(
        "tune s.toml {goal} --set fault=[] --set start=cold --vary servers.election=60s --seeds 1"
    );
    has(&said(&dir, 1, &command), &["These conflict", "the clients get answers"]);
}

#[test]
fn a_cluster_that_answered_nothing_from_the_start_passes_only_with_a_warning() {
    let dir = with("silent", LEADER_DIES);
    let goal = "--set expect=[{figure={name='raft_bytes_per_second',at_most='100kB/s'}}]";
    let tune = format!(
        "tune s.toml {goal} --set fault=[] --set start=cold --seeds 1 --confirm 1 --out out"
    );
    let warning = "Some kind of request is never answered in 1 of 1 seed.";
    has(&said(&dir, 0, &format!("{tune} --set servers.election=60s")), &[warning]);
    has(&read(&dir, "out/report.html"), &[warning]);
    assert!(!said(&dir, 0, &tune).contains("never answered"));
}

#[test]
fn a_file_that_no_search_has_written_is_neither_replaced_nor_removed() {
    let dir = with("foreign", FLAKY);
    let tune = "tune s.toml --vary suspicion_mult=2 --seeds 1 --out .";
    let is_kept = || {
        fs::write(dir.join("agent.json"), "mine").expect("a file");
        has(&said(&dir, 2, tune), &["agent.json: the search would replace this file"]);
        assert_eq!(read(&dir, "agent.json"), "mine");
        fs::remove_file(dir.join("agent.json")).expect("the file");
    };
    is_kept();
    // A search without a result leaves its `tune.json`, but has written no configuration.
    said(&dir, 1, tune);
    is_kept();
}

#[test]
fn a_wrong_question_is_refused_before_anything_runs() {
    let dir = with("wrong", FLAKY);
    fs::write(dir.join("tuned.toml"), FLAKY).expect("a scenario");
    for (flags, part) in [
        ("s.toml --set expect=[]", "has no expectations"),
        ("s.toml --vary suspicion_mul", "did you mean suspicion_mult?"),
        ("s.toml --vary suspicion_mult=0", "must be 1 to 1000"),
        ("s.toml --set servers=3 --agent serf", "the servers are those of consul"),
        ("s.toml --want detect=5s", "cannot be used with"),
        ("--nodes 5 --want detect=5 --want speed=3", "no unit"),
        ("--nodes 5 --want detect=5s --set nodes=4", "change a scenario: name one"),
        ("tuned.toml --out .", "would replace this file"),
        ("--quiet", "sim tune [OPTIONS] <SCENARIO>"),
        ("nowhere.toml", "cannot be read"),
    ] {
        has(&said(&dir, 2, &format!("tune {flags}")), &[part]);
    }
    assert!(!dir.join("reports").exists());
}

#[test]
fn flaps_of_paused_nodes_are_not_hidden_behind_met_targets() {
    let dir = folder("tune-flaps");
    let tune = |pause| {
        let pauses = format!("--pauses share=0.25,on={pause},off=10s");
        let args = format!(
            "tune --nodes 6 {pauses} --want detect=3s --budget 4 --vary gossip_nodes --out out"
        );
        text(&sim(&dir, &Vec::from_iter(args.split(' '))).stdout) + &read(&dir, "out/report.html")
    };
    assert_eq!(tune("6s").matches("paused nodes are declared failed and come back").count(), 2);
    assert!(!tune("10ms").contains("come back"));
}

#[test]
fn targets_become_a_scenario_that_a_run_confirms() {
    let dir = folder("tune-targets");
    let wants =
        "--want detect=1.5x --want bytes=20kB/s --want t95=1s --want false-failures=1/node-hour";
    let printed = said(
        &dir,
        0,
        &format!(
            "tune --nodes 9 --loss 0.07 {wants} --confirm 20 --seeds 4 --vary probe_interval,probe_timeout --out out"
        ),
    );
    has(&printed, &["9 hosts at 7 % loss", "1.5 times as fast is 5.", "  set config."]);
    has(&printed, &["0 in 3.00 node-hours; with 95 % confidence at most 1.00 per node-hour"]);
    assert!(parsed(&dir, "out/agent.json")["gossip"].is_object());
    has(&said(&dir, 0, "run out/tuned.toml --no-report"), &["20 seeds", "4 expectations met"]);
}

#[test]
fn missed_targets_leave_their_scenario_but_no_configuration() {
    let dir = folder("tune-missed-targets");
    // The second search must know that the first has written the scenario.
    for _ in 0..2 {
        let printed = said(&dir, 1, "tune --nodes 5 --budget 12 --want detect=10ms --out out");
        has(&printed, &["No tested settings meet every expectation", "sim run out/tuned.toml"]);
    }
    assert!(!dir.join("out/agent.json").exists());
    said(&dir, 1, "run out/tuned.toml --no-report");
}

#[test]
fn a_rate_that_the_runs_are_too_few_to_prove_is_no_pass() {
    let dir = folder("tune-rate");
    let printed = said(
        &dir,
        1,
        "tune --nodes 5 --want false-failures=1/node-week --confirm 2 --seeds 1 --budget 9",
    );
    has(
        &printed,
        &[
            "OPEN  at most 1/node-week false positives",
            "needs 6,040 fresh seeds, so raise --budget",
        ],
    );
}
