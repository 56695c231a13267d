//! What users put into their CI: snapshots, JUnit files, and random faults for their own cluster.

use std::path::Path;

use crate::cli::{json, write};
use crate::program::{folder, sim, text};

const GOSSIP: &str = r#"
title = "Three"
nodes = 3
duration = "10s"
work = [{ at = "1s", event = "<a>&" }]
expect = [{ event_coverage = { event = "<a>&", within = "2s" }, reason = "]]>\u001b\uffff" }]
"#;

const KEY: &str = "c2VjcmV0c2VjcmV0c2VjcmV0c2VjcmV0";

/// Runs a command, checks its exit code, and returns all that it printed.
#[track_caller]
fn ends(code: i32, dir: &Path, command: &str) -> String {
    let output = sim(dir, &command.split(' ').collect::<Vec<_>>());
    let said = text(&output.stdout) + &text(&output.stderr);
    assert_eq!(output.status.code(), Some(code), "{said}");
    said
}

fn read(dir: &Path, name: &str) -> String {
    std::fs::read_to_string(dir.join(name)).expect(name)
}

#[test]
fn a_snapshot_with_insta() {
    let text = uwasa_sim::snapshot("2-nodes", &["../scenarios/configs/serf.json"], &["seeds=3"]);
    insta::assert_snapshot!(text.unwrap());
    let error = uwasa_sim::snapshot("2-nodes", &[], &["sedes=3"]).unwrap_err();
    assert!(error.to_string().contains("did you mean `seeds`?"), "{error}");
}

#[test]
fn a_snapshot_is_blessed_matched_and_told_apart() {
    let dir = &folder("ci-snapshot");
    write(dir, "a.toml", GOSSIP);
    let run = "run a.toml --no-report --quiet --snapshot kept/a.snap";
    assert!(ends(2, dir, run).contains("kept/a.snap: does not exist: add --bless"));
    ends(0, dir, &format!("{run} --bless"));
    let kept = read(dir, "kept/a.snap");
    assert_eq!(kept, uwasa_sim::snapshot(dir.join("a.toml"), &[], &[]).unwrap());
    let edited = format!("\u{feff}# ours\n\n{kept}").replace('\n', " \r\n").replace("  ", "\t");
    write(dir, "kept/a.snap", &edited);
    assert_eq!(ends(0, dir, run), "");

    let slower = format!("{run} --set network.latency=50ms");
    let said = ends(1, dir, &format!("{slower} --junit j.xml"));
    assert!(
        said.contains("\n+   slowest event reaches all nodes: 0.05 s\n")
            && !said.contains("verdict"),
        "{said}"
    );
    assert!(read(dir, "j.xml").contains("<failure message=\"snapshot kept/a.snap differs"));
    assert_eq!(read(dir, "kept/a.snap"), edited);
    ends(0, dir, &format!("{slower} --bless"));
    ends(0, dir, &slower);
    // Blessing a failure does not make it pass.
    ends(1, dir, &format!("{run} --set network.latency=3s --bless"));
}

#[test]
fn a_snapshot_matches_with_and_without_the_model() {
    let dir = &folder("ci-snapshot-model");
    let run = "run a.toml --no-report --quiet --snapshot a.snap";
    // The model cannot follow a node whose table is that small.
    for (key, line) in
        [("config.members_max = 99", "exercised"), ("unchecked = ['protocol']", "checked")]
    {
        write(dir, "a.toml", &format!("{key}\n{GOSSIP}"));
        ends(0, dir, &format!("{run} --model --bless"));
        let kept = read(dir, "a.snap");
        let listed = format!("  invariants not {line}: ");
        assert!(
            kept.lines().any(|it| it.starts_with(&listed) && it.ends_with("protocol")),
            "{kept}"
        );
        assert_eq!(ends(0, dir, run), "");
    }
}

#[test]
fn the_model_runs_on_request_in_capsules_and_in_the_swarm() {
    let dir = &folder("ci-model");
    write(dir, "a.toml", &format!("config.mutant = 'event_forwarded_changed'\n{GOSSIP}"));
    let run = |flags: &[&str]| {
        let output = json(&sim(dir, &[&["run", "a.toml", "--json"], flags].concat()));
        output["runs"][0].clone()
    };
    let (plain, modelled) = (run(&[]), run(&["--model"]));
    assert_eq!(plain["trace_hashes"], modelled["trace_hashes"]);
    assert!(!plain.to_string().contains("protocol"), "no verdict without evidence: {plain}");
    let verdicts = modelled["invariants"].as_array().expect("a list");
    assert!(verdicts.iter().any(|it| it["name"] == "protocol" && it["fail"] != 0), "{modelled}");

    let said = ends(1, dir, "run a.toml --model --no-report");
    let replay = said.lines().find_map(|line| line.trim().strip_prefix("replay: sim "));
    let capsule = plain["capsules"][0].as_str().expect("a capsule");
    for command in [
        replay.expect("a command"),
        &format!("replay {capsule}"),
        "swarm a.toml --count 1 --no-shrink",
    ] {
        let said = ends(1, dir, command);
        assert!(
            said.contains("protocol") && !said.contains("the runs differ"),
            "{command}: {said}"
        );
    }
}

#[test]
fn a_snapshot_that_differs_names_the_changed_settings_before_the_figures() {
    let dir = &folder("ci-settings");
    write(dir, "a.toml", GOSSIP);
    let run =
        format!("run a.toml --no-report --quiet --snapshot a.snap --set config.encrypt={KEY}");
    ends(0, dir, &format!("{run} --set network.latency=1ms --set network.loss=0 --bless"));
    assert!(!read(dir, "a.snap").contains(KEY));
    let slower = format!("{run} --set network.latency=50ms");
    let said = ends(1, dir, &format!("{slower} --junit j.xml"));
    let changes = "changed settings of a:\n  network.latency = \"50ms\" (was \"1ms\")\n  \
                   network.loss is not set (was 0)\n  scenario: a\n-";
    assert!(said.contains(changes), "{said}");
    assert!(read(dir, "j.xml").contains("network.loss is not set"));

    // A setting that changes no figure fails no check, but the next blessing records it.
    let same = format!("{run} --set network.latency=1ms");
    assert_eq!(ends(0, dir, &same), "");
    ends(0, dir, &format!("{same} --bless"));
    let kept = read(dir, "a.snap");
    assert!(!kept.contains("network.loss"), "{kept}");
    write(dir, "a.snap", &kept.replace("flaps: 0", "flaps: 1"));
    assert!(ends(1, dir, &same).contains("no setting has changed"));

    // The files of 0.1.7 have no settings.
    write(dir, "a.snap", kept.split_once("  # setting").unwrap().0);
    assert_eq!(ends(0, dir, &same), "");
    assert!(ends(1, dir, &slower).contains("lists no settings"));

    // The files of 0.2.0 have them.
    write(dir, "a.snap", include_str!("../formats/snapshot-settings.snap"));
    assert!(ends(1, dir, &slower).contains("network.latency = \"50ms\" (was \"1ms\")"));
}

#[test]
fn an_error_in_a_change_does_not_repeat_its_gossip_key() {
    let dir = &folder("ci-key-in-error");
    write(dir, "a.toml", GOSSIP);
    let said = ends(2, dir, &format!("run a.toml --set config.encrypt_key={KEY}"));
    assert!(said.contains("--set config.encrypt_key=…: ") && !said.contains(KEY), "{said}");
}

#[test]
fn a_scenario_is_never_overwritten() {
    let dir = &folder("ci-overwrite");
    write(dir, "a.toml", GOSSIP);
    assert!(ends(2, dir, "run 2-nodes --snapshot a.toml --bless").contains("is no snapshot"));
    assert!(ends(2, dir, "swarm --junit a.toml").contains("is named like a scenario"));
    std::fs::write(dir.join("kept.hcl"), "server = true").unwrap();
    assert!(ends(2, dir, "swarm --junit kept.hcl").contains("is no XML report"));
    assert_eq!(read(dir, "a.toml"), GOSSIP);
    assert!(ends(3, dir, "run a.toml --junit .").contains("cannot be written"));
    assert!(ends(2, dir, "swarm --set nodes=5").contains("name one"));
}

#[test]
fn junit_keeps_text_as_text_and_no_earlier_result() {
    let dir = &folder("ci-junit");
    write(dir, "a.toml", GOSSIP);
    ends(1, dir, "run a.toml --no-report --junit j.xml --set expect[0].event_coverage.within=1ns");
    let xml = read(dir, "j.xml");
    for part in [
        "failures=\"1\"",
        "&quot;&lt;a&gt;&amp;&quot;",
        "]]&gt;\u{fffd}\u{fffd}",
        "sim replay a.toml",
        "<skipped",
    ] {
        assert!(xml.contains(part), "{part}: {xml}");
    }
    ends(2, dir, "run missing.toml --junit j.xml");
    assert!(read(dir, "j.xml").contains("tests=\"1\" failures=\"0\" errors=\"1\""));
}

#[test]
fn a_violation_in_a_run_leaves_a_capsule_without_the_key() {
    let dir = &folder("ci-capsule");
    write(dir, "a.toml", GOSSIP);
    let sets =
        ["--set", "config.mutant=event_delivered_twice", "--set", &format!("config.encrypt={KEY}")];
    let output = json(&sim(dir, &[&["run", "a.toml", "--json"], &sets[..]].concat()));
    let capsule = output["runs"][0]["capsules"][0].as_str().expect("a capsule");
    assert!(read(dir, capsule).contains("encrypt") && !read(dir, capsule).contains(KEY));
    let said = ends(1, dir, &format!("replay {capsule}"));
    assert!(said.contains("as in the capsule") && !said.contains("the runs differ"), "{said}");
}

#[test]
fn random_faults_break_a_given_cluster_and_shrink() {
    let dir = &folder("ci-swarm");
    write(
        dir,
        "a.toml",
        "title = 't'\nduration = '9s'\nnodes = { count = 5, name = 'db{n}' }\nconfig.mutant = 'no_refutation'",
    );
    write(
        dir,
        "serf.json",
        &format!(r#"{{ "encrypt_key": "{KEY}", "tags": {{ "role": "db" }} }}"#),
    );
    ends(0, dir, "run a.toml --no-report");
    let said = ends(1, dir, "swarm a.toml --config-file serf.json --count 3 --junit j.xml");
    let named = |label| said.lines().find_map(|line| line.trim().strip_prefix(label)).expect(label);
    let (whole, small) = (named("capsule: "), named("replay:  sim replay "));
    assert!(read(dir, whole).contains("role = \"db\"") && !read(dir, whole).contains(KEY));
    assert!(said.contains("smallest: 2 nodes") || said.contains("smallest: 3 nodes"), "{said}");
    assert!(read(dir, "j.xml").contains(small));
    std::fs::remove_file(dir.join("serf.json")).unwrap();
    assert!(ends(1, dir, &format!("replay {small}")).contains("as in the capsule"));
}
