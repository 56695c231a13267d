//! `sim audit` finds what the first version of the rules did worse than Serf, and nothing in today's.

use crate::program::{folder, sim, text};

#[test]
#[ignore = "runs in `cargo campaigns`"]
fn the_search_finds_the_losses_of_earlier_rules() {
    let dir = folder("audit-rules");
    for (situation, count, measure, rule) in [
        ("lan:receiver-blackout", "80", "missed-events", "legacy_rules=true"),
        ("lan:small-buffer", "20", "missed-replies", "legacy_rules=true"),
        ("lan:restart", "30", "duplicates", "skip_old_queries=false"),
        ("lan:competing-queries", "60", "missed-replies", "bypass_backlog=false"),
        ("wan:competing-events", "20", "missed-events", "bypass_backlog=false"),
        ("local:leave", "150", "failed-leaves", "pace_leaves=false"),
        ("local:replaced-seed", "30", "lasting-splits", "compare_seed_lists=false"),
        ("lan:slow-line", "80", "lasting-splits", "release='0.1.6'"),
        ("lan:seed-reboot", "5", "duplicates", "release='0.1.4'"),
        ("lan:new-seed", "5", "old-events", "release='0.1.4'"),
        ("lan:switched-seed", "5", "wrong-merges", "release='0.1.4'"),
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
fn pairs_of_runs_differ_under_the_rules_of_0_1_5_and_not_under_todays() {
    let dir = folder("audit-pairs");
    for (seed, difference) in [
        // An announcement before the join, a replay after a reconnect, and the report of a host that was cut off.
        ("25", "host1 runs \"deploy 2\" of host2 only under Serf's"),
        ("40", "host1 runs \"alert 1\" of host2 only under Serf's"),
        ("57", "host1 runs \"alert 2\" of host2 only under Serf's"),
        // A new seed behind the old name, and a snapshot that Serf's agent wrote.
        ("95", "host1 lists host3 only under Uwasa's"),
        ("30", "host2 runs \"deploy 2\" of host1 only under Serf's"),
    ] {
        let search = |more: &[&str]| {
            sim(&dir, &[&["audit", "pairs", "--seed", seed, "--count", "1"], more].concat())
        };
        let old = search(&["--set", "config.release='0.1.5'"]);
        let found = text(&old.stdout);
        assert!(old.status.code() == Some(1) && found.contains(difference), "{seed}: {found}");
        assert!(found.contains("[[node]]"), "it is not shrunk: {found}");
        assert_eq!(search(&[]).status.code(), Some(0), "{seed}");
    }
}

#[test]
fn a_new_host_that_another_has_met_first_runs_old_events_under_the_rules_of_0_1_6_only() {
    let dir = folder("audit-newcomers");
    let search = |more: &[&str]| {
        sim(&dir, &[&["audit", "pairs", "--seed", "13", "--count", "1"], more].concat())
    };
    let found = text(&search(&["--set", "config.release='0.1.6'"]).stdout);
    assert!(found.contains("although it was no member then"), "{found}");
    assert_eq!(search(&[]).status.code(), Some(0));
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
fn a_set_that_adds_servers_gets_their_plugin() {
    let dir = folder("audit-servers");
    for subject in ["why", "rules"] {
        let output = sim(&dir, &["audit", subject, "--count", "1", "--set", "servers=3"]);
        assert_eq!(output.status.code(), Some(0), "{subject}: {}", text(&output.stderr));
    }
}
