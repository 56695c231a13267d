//! `sim audit` finds what is worse than with Serf when a rule is missing, and nothing with all rules.

use crate::program::{folder, sim, text};

#[test]
#[ignore = "runs in `cargo campaigns`"]
fn the_search_finds_the_losses_that_each_rule_prevents() {
    let dir = folder("audit-rules");
    for (situation, count, measure, rule) in [
        ("lan:restart", "30", "duplicates", "skip_old_queries=false"),
        ("lan:competing-queries", "60", "missed-replies", "bypass_backlog=false"),
        ("wan:competing-events", "20", "missed-events", "bypass_backlog=false"),
        ("local:leave", "150", "failed-leaves", "pace_leaves=false"),
        ("local:replaced-seed", "30", "lasting-splits", "compare_seed_lists=false"),
    ] {
        let search = |more: &[&str]| {
            let output = sim(
                &dir,
                &[&["audit", "rules", "--only", situation, "--count", count], more].concat(),
            );
            (output.status.code(), text(&output.stdout))
        };
        let loss = format!("WORSE     {}/{measure}", situation.trim_start_matches("lan:"));
        let (code, found) = search(&["--set", &format!("config.{rule}")]);
        assert!(code == Some(1) && found.contains(&loss), "{rule}: {found}");
        assert!(!search(&[]).1.contains(&loss), "{loss}");
    }
}

#[test]
fn pairs_of_runs_that_once_differed_agree() {
    let dir = folder("audit-pairs");
    for (seed, case) in [
        ("25", "an announcement before the join"),
        ("40", "a replay after a reconnect"),
        ("57", "the report of a host that was cut off"),
        ("95", "a new seed behind the old name"),
        ("30", "a snapshot that Serf's agent wrote"),
        ("13", "a new host that another new host has met first"),
        ("711242", "an event that a join has skipped is not passed on"),
    ] {
        let output = sim(&dir, &["audit", "pairs", "--seed", seed, "--count", "1"]);
        assert_eq!(output.status.code(), Some(0), "{case}: {}", text(&output.stdout));
    }
}

/// Serf's agent refuses the old events of a merging cluster here only because it has skipped those of its own.
#[test]
fn a_join_of_the_own_cluster_sets_no_floor_for_a_later_merge() {
    let output =
        sim(&folder("audit-floor"), &["audit", "pairs", "--seed", "304086", "--count", "1"]);
    assert_eq!(output.status.code(), Some(0), "{}", text(&output.stdout));
}

/// Serf's agent repeats an event here when a cluster merges, long after a replay from a peer that lacked it.
#[test]
fn an_earlier_replay_does_not_ask_for_the_repeats_of_a_later_merge() {
    let output =
        sim(&folder("audit-replay"), &["audit", "pairs", "--seed", "20010585", "--count", "1"]);
    assert_eq!(output.status.code(), Some(0), "{}", text(&output.stdout));
}

#[test]
fn a_scenario_of_the_search_can_be_printed_and_run() {
    let dir = folder("audit-print");
    std::fs::write(dir.join("case.toml"), sim(&dir, &["audit", "rules", "--print", "2"]).stdout)
        .expect("a file");
    let output = sim(&dir, &["run", "case.toml", "--no-report"]);
    assert!(
        output.status.success() && text(&output.stdout).contains("receiver-blackout"),
        "{output:?}"
    );
}

#[test]
fn unknown_names_are_refused_with_the_known_ones() {
    let dir = folder("audit-names");
    for (flag, value, hint) in [
        ("--only", "blackout", "receiver-blackout"),
        ("--only", "go:crash", "mixed"),
        ("--accept", "crash", "mass-failure/datagrams"),
        ("--accept", "crash/speed", "detection-time"),
        ("--set", "config.legacy=true", "legacy"),
    ] {
        let output = sim(&dir, &["audit", "rules", "--count", "1", flag, value]);
        assert!(
            output.status.code() == Some(2) && text(&output.stderr).contains(hint),
            "{output:?}"
        );
    }
}

#[test]
fn why_is_scored_for_each_kind_of_fault() {
    let output = sim(&folder("audit-why"), &["audit", "why", "--count", "44"]);
    let table = text(&output.stdout);
    assert!(output.status.success(), "{table}");
    assert!(
        ["| host powered off | others |", "| link cut | the host |"]
            .iter()
            .all(|it| table.contains(it)),
        "{table}"
    );
}

#[test]
#[ignore = "runs in `cargo campaigns`"]
fn doctor_is_scored_in_healthy_and_troubled_clusters() {
    // The last look-alikes, which are cured troubles, and the first troubles.
    let flags = ["audit", "doctor", "--seed", "11", "--count", "4"];
    let output = sim(&folder("audit-doctor"), &flags);
    let table = text(&output.stdout);
    assert!(
        output.status.success() && table.ends_with("4 cases: 100.0 % right, 0 false alarms\n"),
        "{table}"
    );
    for row in ["| a token gets its right back | yes | 1 |", "| most servers crash | no | 1 |"] {
        assert!(table.contains(row), "{table}");
    }
}

#[test]
fn a_set_that_adds_servers_gets_their_plugin() {
    let dir = folder("audit-servers");
    for subject in ["why", "rules"] {
        let output = sim(&dir, &["audit", subject, "--count", "1", "--set", "servers=3"]);
        assert_eq!(output.status.code(), Some(0), "{subject}: {}", text(&output.stderr));
    }
}
