//! Figures that must not hide the bad cases, and the verdict that a person reads.

use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use uwasa_sim_engine::run::run;
use uwasa_sim_report::snapshot::difference;
use uwasa_sim_report::terminal::{self, Style};
use uwasa_sim_scenario::Spec;
use uwasa_sim_summary::Summary;
use uwasa_sim_summary::outcome::Timing;

use crate::harness::options;
use crate::program::{folder, sim, text};

const HALVES: &str = "partition = [0.5, 0.5]";
const EVENTS: &str =
    "work = [{ at = '5s', event = 'e', payload = '{n}', every = '10s', count = 6 }]";

/// The summary of ten nodes.
fn shown(seconds: u64, seeds: u64, rest: &str) -> String {
    let spec = Spec::of(&format!("title = 't'\nnodes = 10\nduration = '{seconds}s'\n{rest}"));
    let runs = (1..=seeds).map(|seed| run(&spec, seed, &options())).collect();
    let summary = Summary::new(&spec, runs, &Timing::new(Duration::from_secs(1), 1, 1, 1));
    Style::Piped.text(terminal::of_run(&summary, 100))
}

#[track_caller]
fn has(said: &str, parts: &[&str]) {
    let words = Vec::from_iter(said.split_whitespace()).join(" ");
    parts.iter().for_each(|part| assert!(words.contains(part), "{part}:\n{said}"));
}

fn scenario(name: &str, rest: &str) -> PathBuf {
    let dir = folder(name);
    let text = format!("title = 't'\nnodes = 6\nduration = '60s'\n{rest}");
    fs::write(dir.join("s.toml"), text).expect("a file");
    dir
}

#[test]
fn the_summary_names_the_split_checks() {
    let said = shown(150, 1, &format!("fault = [{{ at = '9s', for = '1m', {HALVES} }}]\n{EVENTS}"));
    has(&said, &["yes each side kept", "yes each side noticed", "yes each side delivered"]);
    has(&said, &["yes nothing crossed", "yes the sides merged", "every e 6 sent, 0 lost"]);
}

#[test]
fn a_split_that_heals_undetected_counts_as_the_worst() {
    let said = shown(30, 8, &format!("fault = [{{ at = '1s', for = '14s', {HALVES} }}]"));
    has(&said, &["no each side noticed", "worst never; never in", "of 8 splits"]);
}

#[test]
fn equal_events_do_not_share_deliveries_across_a_cut() {
    let work = "work = [{ at = '30s', event = 'e', every = '1s', count = 20 }]";
    let said = shown(60, 1, &format!("fault = [{{ at = '1s', {HALVES} }}]\n{work}"));
    has(&said, &["every e 20 sent, 0 lost; 20 still held back by a cut"]);
}

#[test]
fn a_verdict_from_the_other_side_is_false_between_neighbors() {
    let rest = format!("config.rules = 'serf'\nfault = [{{ at = '1s', for = '9s', {HALVES} }}]");
    has(&shown(30, 8, &rest), &["no each side kept its members", "by healthy"]);
}

#[test]
fn a_cluster_that_keeps_flapping_has_not_converged() {
    let faults = "fault = [{ at = '10s', cut = { from = 'host1', to = 'host3..host10' } },
        { at = '10s', cut = { from = 'host3..host10', to = 'host1' } }]
        expect = [{ figure = { name = 'whole_again', at_most = '2m' } }]";
    has(&shown(300, 1, faults), &["MISS the figure whole_again is at most 120 s"]);
}

#[test]
fn a_split_that_widens_just_before_the_end_is_neither_noticed_nor_converged() {
    let late = format!("{{ at = '88s', {HALVES} }}");
    has(&shown(90, 1, &format!("fault = [{late}]")), &["converged never"]);
    let faults = format!("fault = [{{ at = '1s', partition = [0.3, 0.7] }}, {late}]");
    has(&shown(90, 1, &faults), &["no each side noticed"]);
}

#[test]
fn a_side_that_dies_has_not_merged() {
    let faults = "fault = [{ at = '1s', partition = [['host1'], ['host2..host10']] }, { at = '50s', crash = 'host1' }]";
    assert!(!shown(60, 1, faults).contains("merged"));
}

#[test]
fn members_are_seen_from_the_merge_and_not_from_the_next_sample() {
    let said = shown(1_500, 1, &format!("fault = [{{ at = '1s', until = '110s', {HALVES} }}]"));
    has(&said, &["10 from 11"]);
}

#[test]
fn an_expectation_on_several_events_shows_the_slowest() {
    let rest = format!(
        "{EVENTS}\nfault = [{{ at = '4s', for = '2s', degrade = {{ latency = '2s' }} }}]
        expect = [{{ event_coverage = {{ event = 'e', within = '9s' }} }}]"
    );
    assert!(!shown(70, 1, &rest).contains("needed after 0."));
}

#[test]
fn a_total_loss_is_a_cut() {
    let faults = "regions = ['a', 'b']
        fault = [{ at = '1s', degrade = { from = 'a', to = 'b', loss = 1.0 } },
        { at = '1s', degrade = { from = 'b', to = 'a', loss = 1.0 } }]";
    has(&shown(60, 1, faults), &["false positives 0", "yes each side noticed"]);
}

#[test]
fn events_must_follow_the_paths_of_a_ring() {
    let ring = format!("fault = [{{ at = '1s', partition = {{ ring = 1 }} }}]\n{EVENTS}");
    assert!(!shown(400, 1, &ring).contains("FAIL"));
    // With its search, gossip alone would follow the ring.
    let mutant = format!("config.mutant = 'push_pull_ignored'\nconfig.ring_gossip = false\n{ring}");
    has(&shown(400, 1, &mutant), &["never received event"]);
}

#[test]
fn an_event_that_waits_for_the_repair_has_not_used_its_path() {
    let fault =
        format!("fault = [{{ at = '1s', for = '80s', {HALVES}, one_way = true }}]\n{EVENTS}");
    has(&shown(200, 2, &fault), &["partial cut no", "only after the repair"]);
}

#[test]
fn a_figure_decides_the_verdict() {
    let dir = scenario("figures-verdict", &format!("fault = [{{ at = '1s', {HALVES} }}]"));
    for (bound, code, words) in [
        ("name = 'split_detected', at_most = '50s'", 0, "verdict: PASS (1 expectation met"),
        ("name = 'split_detected', at_most = '1s'", 1, "verdict: FAIL (1 of 1 expectation missed"),
        ("name = 'split_merged', at_least = '0s'", 1, "not measured"),
        ("name = 'flap', at_most = 1", 2, "flaps"),
        ("name = 'flaps'", 2, "has no bound"),
    ] {
        let set = format!("expect=[{{ figure = {{ {bound} }} }}]");
        let output = sim(&dir, &["run", "s.toml", "--no-report", "--set", &set]);
        assert_eq!(output.status.code(), Some(code), "{bound}");
        has(&(text(&output.stdout) + &text(&output.stderr)), &[words]);
    }
}

#[test]
fn a_sweep_draws_lines_or_a_heat_map() {
    let dir =
        scenario("figures-sweep", "expect = [{ figure = { name = 'suspicions', at_most = 0 } }]");
    for (out, nodes, parts) in [
        ("one", "nodes=4", ["share of the seeds", "network.loss"]),
        ("two", "nodes=4,5", ["2 of 2", "0 of 2"]),
    ] {
        let grid = ["sweep", "s.toml", "--grid", nodes, "--grid", "network.loss=0,0.7"];
        sim(&dir, &[&grid[..], &["--seeds", "2", "--out", out]].concat());
        has(&fs::read_to_string(dir.join(out).join("held.svg")).expect("a picture"), &parts);
    }
}

#[test]
fn only_a_figure_that_the_release_of_a_snapshot_lacked_is_a_note() {
    let of_0_1_3 = "scenario: s\n  verdict: PASS over 2 seeds\n";
    let of_0_1_4 = &format!("{of_0_1_3}  flaps: 0\n");
    let (of_0_1_5, now) = (
        format!("{of_0_1_4}  undetected splits: 0\n"),
        format!("{of_0_1_4}  undetected splits: 1\n"),
    );

    for (kept, notes) in [(of_0_1_3, 2), (of_0_1_4, 1), (&of_0_1_5, 0)] {
        let found = difference(kept, &now);
        assert_eq!((found.notes.len(), found.lines.is_empty()), (notes, notes > 0));
        let outage = difference(kept, &format!("{now}  reads were unavailable: 3 s\n"));
        has(&outage.lines.join("\n"), &["+ reads were unavailable"]);
    }
}

#[test]
#[cfg(target_os = "linux")]
fn a_world_that_cannot_fit_is_refused_with_a_size_that_would() {
    let dir = scenario("figures-memory", &format!("fault = [{{ at = '1s', {HALVES} }}]"));
    let script = "ulimit -v 1000000; exec \"$0\" run s.toml --set nodes=20000 --no-report";
    let mut command = std::process::Command::new("sh");
    command.current_dir(dir).args(["-c", script, env!("CARGO_BIN_EXE_sim")]);
    let output = command.output().expect("sh starts");
    assert_eq!(output.status.code(), Some(3));
    has(&text(&output.stderr), &["of memory", "try --set nodes="]);
}

#[test]
#[cfg(target_os = "linux")]
fn a_world_that_outgrows_the_memory_by_new_tags_ends_with_advice() {
    let work = "work = [{ at = '0s', set_tags = { version = '2' }, nodes = '*' }]";
    let script = "ulimit -v 300000; exec \"$0\" run s.toml --set nodes=4000 --seeds 1 --no-report";
    let mut command = std::process::Command::new("sh");
    command.current_dir(scenario("figures-tags", work));
    let output =
        command.args(["-c", script, env!("CARGO_BIN_EXE_sim")]).output().expect("sh starts");
    assert_eq!(output.status.code(), Some(3));
    has(&text(&output.stderr), &["out of memory", "try --set nodes="]);
}

#[test]
#[cfg(target_os = "linux")]
fn the_reserves_of_the_allocator_do_not_end_a_small_world() {
    let script = "ulimit -v 300000; exec \"$0\" run s.toml --seeds 2 --jobs 2 --no-report";
    let mut command = std::process::Command::new("sh");
    command.current_dir(scenario("figures-reserves", ""));
    let output =
        command.args(["-c", script, env!("CARGO_BIN_EXE_sim")]).output().expect("sh starts");
    assert_eq!(output.status.code(), Some(0), "{}", text(&output.stderr));
}
