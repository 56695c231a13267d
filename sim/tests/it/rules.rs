//! Each scenario about a rule meets its expectations with the rule, and misses them without.

use std::fs;

use serde_json::Value;
use uwasa_testkit::campaign;

use crate::program::{folder, sim, text};

#[test]
fn each_rule_has_a_scenario_that_fails_without_it() {
    let dir = folder("files-rules");
    let cases = [
        ("one-event", "10", "eager_gossip", &[][..]),
        ("one-event", "100", "ring_gossip", &["config.retransmit_mult=2"]),
        ("cut-off-rack", "3", "ring_gossip", &[]),
        ("one-cut-off", "3", "verify_deaths", &[]),
        ("partition-long", "1", "heal_partitions", &[]),
        ("event-flood", "1", "pace_events", &["nodes=12", "work[0].count=1500"]),
    ];
    for (scenario, seeds, rule, sets) in cases.into_iter().take(campaign::size(1, usize::MAX)) {
        for (is_on, code) in [(true, 0), (false, 1)] {
            let switch = format!("config.{rule}={is_on}");
            let mut args = vec!["run", scenario, "--seeds", seeds, "--no-report", "--set", &switch];
            args.extend(sets.iter().flat_map(|set| ["--set", set]));
            let output = sim(&dir, &args);
            assert_eq!(output.status.code(), Some(code), "{switch}: {}", text(&output.stdout));
        }
    }
}

#[test]
fn a_host_that_is_cut_off_reports_a_mass_failure() {
    let dir = folder("files-mass-failure");
    for (fault, is_reported) in [("partition = 'host3'", true), ("crash = 'host2..host4'", false)] {
        let scenario =
            format!("title = 'T'\nnodes = 12\nduration = '60s'\n[[fault]]\nat = '1s'\n{fault}");
        fs::write(dir.join("cut.toml"), scenario).expect("a scenario");
        let shown = text(&sim(&dir, &["run", "cut.toml", "--no-report"]).stdout);
        assert_eq!(shown.contains("mass failure"), is_reported, "{shown}");
        assert_eq!(shown.contains("host3 reported"), is_reported, "{shown}");
    }
}

const POWER_FAILURE: &str = r#"
title = "A host loses power between two events"
nodes = 4
duration = "30s"
start = { kind = "cold", join = ["host1"], join_after = "0s" }
work = [{ at = "5s", event = "before", from = "host1" }, { at = "10s", event = "during", from = "host1" }]
fault = [{ at = "6s", for = "15s", crash = "host2", snapshot = "kept" }]
expect = [{ told_once = { event = "before", nodes = "*" } }, { told_once = { event = "during", nodes = "*" } }]
"#;

#[test]
fn a_power_failure_neither_loses_nor_repeats_an_event() {
    let dir = folder("files-power-failure");
    fs::write(dir.join("power.toml"), POWER_FAILURE).expect("a scenario");
    for (set, code) in [("config.catch_up_events=true", 0), ("config.catch_up_events=false", 1)] {
        let output =
            sim(&dir, &["run", "power.toml", "--seeds", "20", "--no-report", "--set", set]);
        assert_eq!(output.status.code(), Some(code), "{set}: {output:?}");
    }
}

const SEED_RETURNS: &str = r#"
title = "The only seed returns without its state, after the others have stopped looking for it"
nodes = 4
duration = "8m"
start = { kind = "cold", join = ["host1"], retry = "10s" }
config = { reconnect_interval = "0s", reconnect_timeout = "30s" }

[[fault]]
at = "20s"
crash = ["host1"]

[[fault]]
at = "3m"
restart = ["host1"]
keep_state = false

[[expect]]
converged_by = "470s"

[[expect]]
state_at = { at = "470s", subject = "host1", state = "alive" }
"#;

#[test]
fn simulated_nodes_retry_their_seeds_as_the_agents_do() {
    let dir = folder("files-seed-returns");
    fs::write(dir.join("seed.toml"), SEED_RETURNS).expect("a scenario");
    for (retry, code) in [("start.retry=10s", 0), ("start.retry=0s", 1)] {
        let output =
            sim(&dir, &["run", "seed.toml", "--seeds", "5", "--no-report", "--set", retry]);
        assert_eq!(output.status.code(), Some(code), "{retry}: {}", text(&output.stdout));
    }
}

#[test]
fn the_chart_shows_both_rule_sets_on_request() {
    let dir = folder("files-both-rules");
    for is_on in [true, false] {
        let set = format!("compare_with_serf={is_on}");
        assert!(sim(&dir, &["run", "one-event", "--seeds", "3", "--set", &set]).status.success());
        let chart = fs::read_to_string(dir.join("reports/one-event/convergence.svg"));
        assert_eq!(chart.expect("a chart").contains("s rules, median of 3 runs"), is_on);
    }
}

const LARGE: &str = r#"
title = "Push/pulls between views that differ"
nodes = 1001
duration = "50s"
start = "warm"
network = { latency = { median = "500us", p99 = "3ms" }, loss = 0.03 }

[config]
compression = false
coordinates = false
push_pull_interval = "5s"
eager_gossip = false
ring_gossip = false
verify_deaths = false
heal_partitions = false

[[work]]
at = "1s"
event = "deploy"

[[work]]
at = "3s"
set_tags = { role = "db" }
nodes = ["host10..host12"]

[[work]]
at = "5s"
leave = ["host20"]

[[fault]]
at = "6s"
crash = ["host30..host32"]

[[fault]]
at = "35s"
restart = ["host30"]
"#;

#[test]
#[ignore = "runs in `cargo campaigns`"]
fn abridged_states_have_the_bytes_and_outcome_of_full_ones() {
    let dir = folder("files-abridged");
    fs::write(dir.join("large.toml"), LARGE).expect("a scenario");
    assert!(sim(&dir, &["run", "large.toml", "--history", "0"]).status.success());
    let summary = fs::read(dir.join("reports/large/summary.json")).expect("a summary");
    let summary: Value = serde_json::from_slice(&summary).expect("JSON");
    let totals =
        ["engine_events", "datagram_bytes", "stream_bytes", "push_pulls", "intents_accepted"]
            .map(|key| summary["runs"][0]["totals"][key].as_u64());
    // As counted by 5d9a8cd, which sends every state in full, plus the bytes of the event's age.
    assert_eq!(totals, [490_575, 19_313_557, 264_384_766, 3_277, 3_929].map(Some));
}
