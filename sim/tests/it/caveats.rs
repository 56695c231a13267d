//! Every output says what limits its verdict, and a simulated `consul` is as heavy and as settled as a real one.

use std::path::{Path, PathBuf};

use uwasa_sim_report::snapshot::difference;
use uwasa_sim_scenario::Spec;

use crate::harness;
use crate::program::{folder, sim, text};

fn with_scenario(name: &str, rest: &str) -> PathBuf {
    let dir = folder(name);
    std::fs::write(dir.join("s.toml"), format!("title = 't'\nduration = '3s'\n{rest}"))
        .expect("written");
    dir
}

/// All that a command prints, which must end with this status.
fn said(dir: &Path, status: i32, command: &str) -> String {
    let output = sim(dir, &Vec::from_iter(command.split(' ')));
    let said = text(&output.stdout) + &text(&output.stderr);
    assert_eq!(output.status.code(), Some(status), "{command}: {said}");
    said
}

#[test]
fn hosts_on_no_side_and_a_load_without_cpu_time_are_named_in_every_output() {
    let dir = with_scenario(
        "caveats-everywhere",
        "nodes = 6\nservers = 1\nfault = [{ at = '2s', partition = [['host1'], ['host2']] }]\n\
         work = [{ at = '1s', for = '10ms', put = 'k', rate = 5000, timeout = '10ms' }]\n\
         expect = [{ no_false_failures = true }]",
    );
    let run = said(&dir, 0, "run s.toml --junit j.xml");
    let tuned = said(&dir, 0, "tune s.toml --vary suspicion_mult=5 --confirm 2 --quiet");
    said(&dir, 0, "run s.toml --no-report --snapshot s.snap --bless");
    let read = |file: &str| std::fs::read_to_string(dir.join(file)).expect(file);
    for (output, says_whose_agent) in [
        (run.lines().last().expect("a verdict").to_owned(), false),
        (run, true),
        (read("reports/s/report.html"), true),
        (read("reports/s/summary.json"), false),
        (read("j.xml"), false),
        (said(&dir, 0, "run s.toml --json --no-report"), false),
        (said(&dir, 0, "validate s.toml"), false),
        (said(&dir, 0, "replay s.toml --seed 1"), true),
        (said(&dir, 0, "sweep s.toml --grid work[0].rate=100,5000 --out sweep"), true),
        (said(&dir, 0, "merge sweep --out merged"), false),
        (read("merged/report.html"), true),
        (said(&dir, 0, "compare s.toml --set-a work[0].rate=100 --no-report"), true),
        (tuned.lines().last().expect("a verdict").to_owned(), false),
        (tuned, true),
        (read("reports/tune/tune.json"), false),
        (read("reports/tune/report.html").split("</header>").next().expect("a page").into(), false),
        (read("reports/s/seeds.csv"), false),
        (read("merged/results.jsonl"), false),
        (read("merged/table.csv"), false),
        (read("merged/table.md"), false),
        (read("s.snap"), false),
        (uwasa_sim::snapshot(dir.join("s.toml"), &[], &[]).expect("a run"), false),
    ] {
        for part in ["host3..host6 are on no side", "5,000 writes a second", "no CPU time"] {
            assert!(output.contains(part), "{part}: {output}");
        }
        assert!(!says_whose_agent || output.contains("on Uwasa"), "{output}");
    }
    let table = read("merged/table.csv");
    let mut light = table.lines().filter(|it| it.starts_with("100,")).peekable();
    assert!(light.peek().is_some() && light.all(|it| !it.contains("CPU")), "{table}");
}

#[test]
fn a_caution_does_not_fail_a_snapshot_that_has_none() {
    let with = include_str!("../formats/snapshot-caution.snap");
    let without =
        String::from_iter(with.split_inclusive('\n').filter(|it| !it.contains("caution:")));
    let found = difference(&without, with);
    assert_eq!((found.lines.len(), found.notes.len()), (0, 1));
    assert!(!difference(with, &without).lines.is_empty());
}

#[test]
fn more_nodes_do_not_undo_a_partition() {
    let dir = with_scenario(
        "caveats-nodes",
        "nodes = 3\nfault = [{ at = '1s', partition = [['host1'], ['host2..host3']] }]",
    );
    for command in [
        "run s.toml --set nodes=5",
        "sweep s.toml --grid nodes=3,5 --out out",
        "compare s.toml --set-b nodes=5",
    ] {
        let refusal = said(&dir, 2, command);
        assert!(
            refusal.contains("leaves host4..host5 on no side") && refusal.contains("\"30%\""),
            "{refusal}"
        );
    }
    said(&dir, 0, "init");
    assert!(!said(&dir, 0, "validate cluster.toml --set nodes=100").contains("no side"));
    assert!(said(&dir, 0, "validate cloudflare-2020 --set nodes=20").contains("no side"));
}

#[test]
fn no_command_takes_a_setting_that_consul_lacks() {
    let dir = with_scenario(
        "caveats-settings",
        "nodes = 3\nservers = 1\nexpect = [{ no_false_failures = true }]",
    );
    for command in [
        "run s.toml --set config.indirect_checks=5",
        "sweep s.toml --grid config.indirect_checks=3,5 --out out",
        "tune s.toml --vary indirect_checks=5",
    ] {
        assert!(said(&dir, 2, command).contains("`consul` has no such setting"), "{command}");
    }
}

#[test]
fn consul_agents_gossip_their_tags() {
    let bytes = |more: &str| {
        let text = format!("title = 't'\nnodes = 20\nduration = '5s'\nstart = 'cold'\n{more}");
        harness::run(&Spec::of(&text), 1).totals.datagram_bytes
    };
    let (plain, consul) = (bytes(""), bytes("servers = 1"));
    assert!(2 * consul > 3 * plain, "{consul} bytes with tags, {plain} without");
}

#[test]
fn a_warm_start_begins_after_the_bootstrap() {
    // The registration of 40 agents would take more than 20 kB, and a first election more than a second.
    let spec = Spec::of(
        "title = 't'\nnodes = 40\nservers = 3\nduration = '4s'\nservice = [{ name = 'web' }]\n\
         work = [{ at = '0s', for = '1s', put = 'k', every = '500ms', timeout = '50ms' }]\n\
         expect = [{ server_traffic = { at_most = '10kB/s' } }, { requests_failed = { at_most = 0 } }]",
    );
    let result = harness::run(&spec, 1);
    assert!(result.verdicts.iter().all(|it| it.held), "{:?}", result.verdicts);
}
