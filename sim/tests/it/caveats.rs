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

#[test]
fn a_snapshot_lists_the_figures_of_a_zone_in_the_order_of_stored_files() {
    let dir = folder("caveats-snapshot-order");
    let scenario = "title = 't'\nnodes = 4\nservers = 1\nseeds = 1\nduration = '12s'\nservice = [{ name = 'web' }]\n\
        work = [{ at = '0s', read = 'k', every = '500ms' }, { at = '0s', dns = 'web' }]\n\
        fault = [{ at = '2s', for = '8s', partition = [['host1'], ['host2..host4']] }]";
    std::fs::write(dir.join("s.toml"), scenario).expect("written");
    let text = uwasa_sim::snapshot(dir.join("s.toml"), &[], &[]).expect("a run");
    let [dns, reads] = ["  DNS ", "  reads were unavailable"].map(|it| text.find(it).expect(&text));
    assert!(dns < reads, "{text}");
}

#[test]
fn the_table_of_a_sweep_begins_with_an_unended_outage_and_marks_its_lower_bounds() {
    let dir = folder("caveats-unended-route");
    let scenario = "title = 't'\nnodes = 2\nservers = 1\nseeds = 1\nduration = '20s'\n\
        wan.fault = [{ at = '6s', for = '4s', partition = 'us' }, { at = '15s', partition = 'us' }]\n\
        datacenter = [{ name = 'eu', work = [{ at = '4s', put = 'c', datacenter = 'us' }] }, { name = 'us' }]";
    std::fs::write(dir.join("s.toml"), scenario).expect("written");
    for (out, shard) in [("whole", "1/1"), ("part", "1/2")] {
        let said =
            said(&dir, 0, &format!("sweep s.toml --grid nodes=2,3,4 --shard {shard} --out {out}"));
        let table = std::fs::read_to_string(dir.join(out).join("table.md")).expect("a table");
        assert!(said.contains("An outage has not ended"), "{said}");
        assert!(table.starts_with("An outage has not ended"), "{table}");
        assert!(
            table.lines().any(|it| it.contains("| eu.us.put |") && it.contains("(≥ ")),
            "{table}"
        );
    }
}

#[test]
fn a_shard_prints_its_cautions_and_rows_without_any_take_those_of_the_manifest() {
    let dir = with_scenario(
        "caveats-shard",
        "nodes = 3\nservers = 1\nseeds = 1\n\
         work = [{ at = '1s', for = '10ms', put = 'k', rate = 5000, timeout = '10ms' }]",
    );
    let sweep = "sweep s.toml --grid work[0].rate=100,5000";
    assert!(said(&dir, 0, &format!("{sweep} --shard 2/2 --out part")).contains("no CPU time"));
    said(&dir, 0, &format!("{sweep} --out whole"));
    let read = |file: &str| std::fs::read_to_string(dir.join(file)).expect(file);
    let table = read("whole/table.csv");
    assert!(
        table.lines().skip(1).all(|it| it.contains("CPU") == it.starts_with("5000,")),
        "{table}"
    );
    let old = read("whole/results.jsonl").replace("\"caveats\":", "\"unknown\":");
    std::fs::write(dir.join("whole/results.jsonl"), old).expect("written");
    said(&dir, 0, "merge whole --out merged");
    assert!(read("merged/table.csv").lines().skip(1).all(|it| it.contains("CPU")));
}

fn parsed(rest: &str) -> Result<Spec, String> {
    let text = format!("title = 't'\nnodes = 10\nduration = '70s'\n{rest}");
    Spec::parse(&text, "t.toml".as_ref(), &[]).map_err(|it| it.to_string())
}

#[test]
fn a_host_that_churn_replaces_between_its_crash_and_its_reboot_stays_down() {
    for exit in ["leave", "crash"] {
        for (crash, reboots) in [
            ("at = '10s', crash = '*', every = '5s', for = '10s'", 9),
            ("at = '50s', crash = '*', for = '15s'", 9),
            ("at = '50s', crash = 'b', for = '15s'", 4),
            ("at = '50s', crash = 'b', for = '20s'", 0),
        ] {
            let rest = format!(
                "regions = ['a', 'b']\nchurn = {{ rate = '10%/m', exit = '{exit}' }}\nfault = [{{ {crash} }}]"
            );
            let spec = parsed(&rest).expect(&rest);
            let back = spec.root().faults.iter().filter_map(|it| it.kind.restarted());
            assert_eq!(back.flatten().count(), reboots, "{rest}");
            assert!(spec.root().workload.is_empty(), "{rest}");
        }
    }
}

#[test]
fn a_cycle_of_hosts_that_churn_replaces_is_refused_once_with_advice_that_works() {
    for key in ["pause", "block", "crash"] {
        let with = |churned: &str, hosts: &str| {
            parsed(&format!(
                "regions = ['a', 'b']\nchurn = {{ rate = '1/4s', nodes = '{churned}' }}\n\
                 fault = [{{ at = '10s', {key} = {hosts}, cycle = {{ on = '1s', off = '5s' }} }}]"
            ))
        };
        let error = with("*", "'*'").expect_err("refused");
        assert!(error.matches("cannot follow").count() == 1 && !error.contains("boot"), "{error}");
        with("*", "['host3', 'host4']").expect("named hosts stay");
        with("b", "'a'").expect("other hosts stay");
    }
}

#[test]
fn a_request_or_side_that_no_run_can_have_is_refused_with_the_valid_forms() {
    let with = |name: &str| {
        parsed(&format!("expect = [{{ figure = {{ name = '{name}', at_most = '1s' }} }}]"))
    };
    for (wrong, right) in [
        ("request.put.p99", "request.write.p99"),
        ("side.a.detected", "side.*.detected"),
        ("side.0.detected", "side.1.detected"),
        ("side.1.mostly_detected", "side.all.mostly_detected"),
    ] {
        assert!(with(wrong).expect_err(wrong).contains(right), "{wrong}");
        with(right).expect(right);
    }
}
