//! What `sim run` shows on a terminal, in a pipe and on the first screen of its page.

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::Value;
#[cfg(unix)]
use uwasa_testkit::campaign;

use crate::program::{folder, sim, text};

const EVENT: &str = "nodes = 10\nduration = '5s'\nseeds = 3\ncompare_with_serf = true
    work = [{ at = '1s', event = 'deploy' }]
    expect = [{ event_coverage = { event = 'deploy', within = '50ms' } }]";
const WRITER: &str =
    "nodes = 4\nservers = 3\nduration = '12s'\nwork = [{ at = '0s', put = 'k', every = '500ms' }]";
const PAUSES: &str = "nodes = 4\nduration = '30s'\nseeds = 3
    fault = [{ at = '1s', for = '20s', crash = '*', cycle = { on = { low = '1s', high = '9s' }, off = '3s', pick = 1 } }]";

fn scenario(name: &str, rest: &str) -> PathBuf {
    let dir = folder(&format!("terminal-{name}"));
    fs::write(dir.join("s.toml"), format!("title = 't'\n{rest}")).expect("a file");
    dir
}

fn piped(dir: &Path, flags: &[&str]) -> String {
    let output = sim(dir, &[&["run", "s.toml", "--jobs", "1"], flags].concat());
    assert!(output.status.code() < Some(2), "{}", text(&output.stderr));
    text(&output.stdout)
}

fn file(dir: &Path, name: &str) -> String {
    fs::read_to_string(dir.join("reports/s").join(name)).expect("a file of the report")
}

fn summary(dir: &Path) -> Value {
    serde_json::from_str(&file(dir, "summary.json")).expect("JSON")
}

/// The first screen of the page.
fn header(dir: &Path) -> String {
    let page = file(dir, "report.html");
    let (_, rest) = page.split_once("<header>").expect("a header");
    rest.split_once("</header>").expect("its end").0.to_owned()
}

#[track_caller]
fn has_in_order(said: &str, parts: &[&str]) {
    let words = Vec::from_iter(said.split_whitespace()).join(" ");
    let mut rest = words.as_str();
    for part in parts {
        rest = rest.split_once(part).unwrap_or_else(|| panic!("{part}:\n{said}")).1;
    }
}

/// What `sim run` shows on a terminal.
#[cfg(unix)]
fn on_terminal(dir: &Path, flags: &[&str], no_color: &str) -> String {
    let args = [&["run", "--jobs", "1"], flags].concat();
    crate::program::on_terminal(dir, &args, no_color, "verdict: ")
}

#[test]
#[cfg(unix)]
fn a_terminal_shows_the_answer_in_colour_unless_the_user_declines() {
    let dir = scenario("colour", EVENT);
    let brief = on_terminal(&dir, &["s.toml"], "1");
    has_in_order(
        &brief,
        &["Uwasa's Serf's", "PASS event", "3/3 0/3", "Serf's rules: met in 0 of 3 seeds"],
    );
    has_in_order(&brief, &["invariants held", "wrong verdicts 0", "report.html", "verdict: PASS"]);
    let verbose = on_terminal(&dir, &["s.toml", "--no-report", "--verbose"], "1");
    for detail in ["config ", "engine events", "not exercised", "met in 3 of 3 seeds"] {
        assert!(verbose.contains(detail) && !brief.contains(detail), "{detail}:\n{verbose}{brief}");
    }
    assert!(!brief.contains('\x1b'));
    assert!(on_terminal(&dir, &["s.toml", "--no-report"], "").contains("\x1b[0;1;32mPASS\x1b[0m"));
}

#[test]
#[cfg(unix)]
fn a_study_without_expectations_shows_the_usual_figures_although_they_do_not_vary() {
    let keys = "nodes = 5\nduration = '5s'\nwork = [{ at = '1s', event = 'deploy' }]";
    let dir = scenario("usual", keys);
    let sweep = ["sweep", "s.toml", "--seeds=1", "--out=o", "--grid=config.suspicion_mult=4,5"];
    let compare = ["compare", "s.toml", "--seeds=1", "--set-b", "config.suspicion_mult=5"];
    for args in [sweep, compare] {
        let shown = crate::program::on_terminal(&dir, &args, "1", "report: ");
        assert!(shown.contains("t100") && shown.contains("B/s"), "{shown}");
    }
}

#[test]
#[cfg(unix)]
fn the_first_command_and_the_zone_outage_fit_one_screen() {
    let dir = folder("terminal-fit");
    let zones = [
        "zone-outage",
        "--set",
        "nodes=15",
        "--set",
        "work[2].from=host4",
        "--set",
        "work[3].from=host9",
    ];
    let outage = [&zones[..], &["--set", "duration=110s"]].concat();
    for flags in [&["52-nodes"][..], &outage[..]].into_iter().take(campaign::size(1, usize::MAX)) {
        let shown = on_terminal(&dir, &[flags, &["--seeds", "2", "--history", "0"]].concat(), "1");
        // The prompt takes the last row.
        assert!(shown.lines().count() < 24, "{shown}");
        assert!(shown.lines().all(|it| it.chars().count() <= 100), "{shown}");
    }
}

#[test]
fn the_result_under_the_rules_of_serf_is_in_every_output() {
    let dir = scenario("serf", EVENT);
    let said = piped(&dir, &[]);
    has_in_order(
        &said,
        &["in 3 of 3 seeds: median", "Serf's rules: missed; 0 of 3 seeds meet it; median"],
    );
    has_in_order(
        &said,
        &["false positives", "speed", "invariants held; not exercised", "verdict: PASS"],
    );
    assert!(!said.contains('\x1b'));
    has_in_order(
        &file(&dir, "report.html"),
        &[
            "0 of 1 met",
            "only under Serf&#39;s rules: event",
            "</header>",
            "met in 3 of 3 seeds",
            "met in 0 of 3 seeds",
        ],
    );
    assert_eq!(summary(&dir)["expectations"][0]["under_serf"]["held"], 0);
    let json: Value = serde_json::from_str(&piped(&dir, &["--json"])).expect("JSON");
    assert_eq!(json["runs"][0]["expects"][0]["under_serf"]["met"], false);
}

#[test]
fn each_seed_draws_its_own_faults_unless_the_file_asks_for_one_draw() {
    let dir = scenario("draws", PAUSES);
    let last_faults =
        |dir| Vec::from_iter((0..3).map(|seed| summary(dir)["runs"][seed]["departures"].clone()));
    piped(&dir, &["--set", "draw_per_seed=false"]);
    let shared = last_faults(&dir);
    piped(&dir, &[]);
    let own = last_faults(&dir);
    assert_eq!(shared[0][1]["at_s"], shared[1][1]["at_s"]);
    assert_ne!(own[0][1]["at_s"], own[1][1]["at_s"]);
    let hash = summary(&dir)["runs"][2]["trace_hash"].as_str().expect("a hash").to_owned();
    let replayed = sim(&dir, &["replay", "s.toml", "--seed", "3"]);
    has_in_order(&text(&replayed.stdout), &[&hash]);
}

#[test]
#[cfg(unix)]
fn a_host_that_is_evicted_while_paused_is_on_the_first_screen_also_with_servers() {
    let pause = |length| {
        format!(
            "nodes = 6\nservers = 3\nduration = '20s'\nwork = [{{ at = '0s', put = 'k', every = '1s', from = 'host5' }}]
            fault = [{{ at = '2s', for = '{length}', pause = 'host6' }}]\nexpect = [{{ no_false_failures = true }}]"
        )
    };
    let dir = scenario("evicted", &pause("15s"));
    let shown = on_terminal(&dir, &["s.toml"], "1");
    has_in_order(&shown, &["wrong verdicts 5; declared failed: host6 while paused (5)"]);
    has_in_order(&header(&dir), &["Wrong verdicts: 5", "host6 while paused"]);
    let shown = on_terminal(&scenario("kept", &pause("500ms")), &["s.toml", "--no-report"], "1");
    assert!(!shown.contains("wrong verdicts"), "{shown}");
}

#[test]
fn a_coalesced_event_is_judged_when_its_handlers_run_and_is_not_lost() {
    let rest = "nodes = 8\nduration = '9s'
        work = [{ at = '1s', event = 'e', coalesce = true, payload = '{n}', every = '200ms', count = 3, from = 'host1' }]
        expect = [{ event_coverage = { event = 'e', within = '2s' } }, { event_coverage = { event = 'e', within = '900ms' } }]";
    let dir = scenario("coalesced", rest);
    has_in_order(
        &piped(&dir, &[]),
        &[
            "PASS event \"e\" reaches the handlers of 100 % of the nodes within 2 s",
            "MISS event",
            "3 sent, 0 lost, 2 replaced by a newer one; until all live nodes had it: median 0.00",
            "until all handlers ran, which expectations judge: median 1.20",
        ],
    );
    has_in_order(&header(&dir), &["until all handlers ran", "until every node received"]);
    let at_once = piped(&dir, &["--no-report", "--set", "config.user_coalesce_period=0s"]);
    assert!(at_once.contains("verdict: PASS") && !at_once.contains("handlers"), "{at_once}");
}

#[test]
fn a_reboot_keeps_the_snapshot_that_the_settings_have() {
    let rest = "nodes = 4\nduration = '60s'\nconfig.snapshot = true\nfault = [{ at = '5s', for = '15s', crash = 'host3' }]
        work = [{ at = '10s', event = 'e', from = 'host1' }]\nexpect = [{ told_once = { event = 'e', nodes = 'host3' } }]";
    let dir = scenario("reboot", rest);
    has_in_order(&piped(&dir, &["--no-report"]), &["verdict: PASS"]);
    for set in ["fault[0].snapshot=none", "config.snapshot=false"] {
        has_in_order(&piped(&dir, &["--no-report", "--set", set]), &["verdict: FAIL"]);
    }
}

#[test]
fn a_fault_whose_trigger_came_in_no_seed_fails_the_run() {
    let rest = "nodes = 3\nservers = 3\nseeds = 2\nduration = '8s'\nfault = [{ at = '3s', crash = 'follower', when = 'transfer' }]
        expect = [{ figure = { name = 'flaps', at_most = 0 } }, { no_false_failures = true }]";
    let dir = scenario("aimed", rest);
    let missed =
        "MISS the fault at 3 s with when = \"transfer\" begins in 0 of 2 seeds (one required)";
    has_in_order(
        &piped(&dir, &["--no-report"]),
        &["PASS the figure", "PASS no live", missed, "verdict: FAIL"],
    );
    let cause = "work=[{ at = '4s', transfer_leader = 'follower' }]";
    let said = piped(&dir, &["--no-report", "--set", cause, "--snapshot", "s.snap", "--bless"]);
    has_in_order(&said, &["PASS the fault", "verdict: PASS"]);
    // Stored snapshots have the figures last, and no line about a fault that has begun.
    let snapshot = fs::read_to_string(dir.join("s.snap")).expect("a snapshot");
    has_in_order(&snapshot, &["no live", "the figure flaps"]);
    assert!(!snapshot.contains("begins"), "{snapshot}");
}

#[test]
fn a_seed_that_draws_no_fault_does_not_hide_the_convergence_of_the_others() {
    let rest = "nodes = 4\nseeds = 12\nduration = '30s'\ndraw_per_seed = true
        fault = [{ at = '2s', for = '10s', crash = 'host1', cycle = { on = '2s', off = { low = '1s', high = '14s' }, each = true } }]";
    let dir = scenario("no-fault", rest);
    has_in_order(
        &piped(&dir, &[]),
        &["converged median", "after the last fault (at ", " to ", "of 12 seeds had a fault"],
    );
    assert_eq!(summary(&dir)["over_seeds"]["last_fault_s"], 12.0, "the latest of all seeds");
}

#[test]
fn an_audit_draws_the_faults_of_each_seed() {
    let fault = "fault=[{ at = '2s', for = '4s', pause = 'host1..host2', cycle = { on = '1s', off = '1s', pick = 1 } }]";
    for audit in ["rules", "pairs", "why"] {
        let flags = ["audit", audit, "--count", "1", "--set", "draw_per_seed=true", "--set", fault];
        let output = sim(&folder("terminal-audit"), &flags);
        let said = text(&output.stderr);
        assert!(matches!(output.status.code(), Some(0 | 1)) && !said.contains("panic"), "{said}");
    }
}

#[test]
#[cfg(unix)]
fn a_terminal_shows_that_a_watcher_saw_no_instance() {
    let rest = "nodes = 4\nservers = 3\nduration = '25s'\nservice = [{ name = 'web' }]
        work = [{ at = '3s', watch_service = 'web', from = 'host1' }]
        fault = [{ at = '10s', fail_service = 'web' }]";
    let shown = on_terminal(&scenario("fewest", rest), &["s.toml", "--no-report"], "1");
    has_in_order(&shown, &["fewest instances that a watcher saw 0"]);
}

#[test]
#[cfg(unix)]
fn an_outage_without_a_sample_is_not_called_endless() {
    let rest = "nodes = 4\nservers = 3\nseeds = 2\nduration = '15s'\nnetwork.loss = 1.0\nservice = [{ name = 'web' }]
        work = [{ at = '1s', dns = 'web' }]
        expect = [{ dns_dead = { at_most = '5s' } }, { dns_failed = { at_most = '60s' } }]";
    let dir = scenario("unsampled", rest);
    let shown = on_terminal(&dir, &["s.toml"], "1");
    has_in_order(&shown, &["no data no data 0/2", "no end no end 0/2"]);
    assert!(!header(&dir).contains("no end"));
}

#[test]
fn a_capsule_has_the_faults_that_its_seed_has_drawn() {
    let dir = scenario(
        "capsule",
        &format!("draw_per_seed = true\nconfig.mutant = 'dead_without_suspicion'\n{PAUSES}"),
    );
    let json: Value =
        serde_json::from_str(&piped(&dir, &["--json", "--seeds", "2..2"])).expect("JSON");
    let run = &json["runs"][0];
    let capsule = fs::read_to_string(dir.join(run["capsules"][0].as_str().expect("a capsule")));
    has_in_order(&capsule.expect("its file"), &[run["trace_hashes"][0].as_str().expect("a hash")]);
}

#[test]
fn a_stepwise_simulation_draws_the_faults_of_its_seed() {
    use uwasa_sim_engine::run::{Options, Simulation, run};
    let spec =
        uwasa_sim_scenario::Spec::of(&format!("title = 't'\ndraw_per_seed = true\n{PAUSES}"));
    let drawn = spec.for_seed(2);
    let mut stepwise = Simulation::new(&drawn, 2, &Options::unchecked());
    stepwise.run_until(spec.root().duration);
    let whole = run(&spec, 2, &Options::unchecked());
    assert_eq!(stepwise.totals().datagrams_sent, whole.root().totals.datagrams_sent);
}

#[test]
fn a_running_host_can_be_restarted() {
    let dir = scenario(
        "restart",
        "nodes = 4\nduration = '20s'\nfault = [{ at = '5s', restart = 'host2', snapshot = 'kept' }]",
    );
    has_in_order(
        &piped(&dir, &["--no-report"]),
        &["after the last fault (at 5.0 s)", "verdict: PASS"],
    );
}

#[test]
fn a_dead_cluster_has_no_latency_and_meets_no_bound() {
    let rest = "nodes = 4\nservers = 3\nduration = '25s'\nnetwork.latency = '2s'\nservice = [{ name = 'web', on = 'host4' }]
        work = [{ at = '1s', put = 'k', timeout = '2s' }, { at = '1s', dns = 'web' }, { at = '1s', lock = 'l' }]
        expect = [{ write_latency = { at_most = '9s' } }, { requests_failed = { at_most = 0.5 } },
            { dns_dead = { at_most = '1s' } }, { locks_lost = { at_most = 0 } }]";
    let dir = scenario("dead", rest);
    has_in_order(
        &piped(&dir, &[]),
        &["no lock was ever acquired", "no data", "4 of 4 expectations missed"],
    );
    let zone = &summary(&dir)["runs"][0]["zones"][0];
    assert_eq!(zone["requests_failed"], 1.0);
    for key in ["write_latency_s", "dns_latency_s", "dns_dead_s", "locks_lost"] {
        assert_eq!(zone.get(key), Some(&Value::Null), "{key}");
    }
    sim(&dir, &["sweep", "s.toml", "--grid", "nodes=4", "--out", "out"]);
    let table = fs::read_to_string(dir.join("out/table.csv")).expect("a table");
    let row = table.lines().find(|it| it.contains("write_latency")).expect("a row");
    assert!(!row.contains("0.0"), "{row}");
}

#[test]
fn a_page_opens_on_the_missed_figure_or_else_on_the_latency_of_a_healthy_cluster() {
    let dir = scenario("page", WRITER);
    piped(&dir, &[]);
    has_in_order(&header(&dir), &["<table>", "picture-servers-latency\" checked"]);
    for (expect, parts) in [
        (
            "server_traffic = { at_most = '100B/s' }",
            ["picture-servers-traffic\" checked", "limit: 100 B/s"],
        ),
        (
            "write_latency = { at_most = '1ms' }",
            ["picture-servers-latency\" checked", "limit: 1 ms"],
        ),
        (
            "figure = { name = 'datagrams', at_most = 5 }",
            ["<h2>The missed figure by seed", "limit: 5"],
        ),
    ] {
        piped(
            &dir,
            &["--seeds", "2", "--history", "0", "--set", &format!("expect=[{{ {expect} }}]")],
        );
        has_in_order(&header(&dir), &["Expected: ", "Met in 0 of 2 seeds", parts[0], parts[1]]);
    }
}

#[test]
fn a_miss_of_gossip_opens_on_its_limit_and_not_on_marks_that_look_like_one() {
    let rest = "nodes = 4\nduration = '12s'\nseeds = 2\nnetwork.latency = '150ms'
        work = [{ at = '1s', event = 'e' }]\nfault = [{ at = '2s', crash = 'host3' }]";
    let dir = scenario("limit", rest);
    for (expect, opening, limit) in [
        (
            "detected = { node = 'host3', state = 'failed', within = '3s' }",
            "limit: 3.00 s",
            "100 % within 3.00 s",
        ),
        (
            "event_coverage = { event = 'e', share = 0.9, within = '100ms' }",
            "limit: 100 ms",
            "90 % within 100 ms",
        ),
        (
            "state_at = { at = '11s', subject = 'host3', state = 'alive' }",
            "limit: 11.0 s",
            "11.0 s",
        ),
    ] {
        piped(&dir, &["--history", "0", "--set", &format!("expect=[{{ {expect} }}]")]);
        let header = header(&dir);
        has_in_order(&header, &["<svg", opening, "missed", "</svg>"]);
        let line = format!("limit: {limit}, missed in 2 of 2 seeds");
        let chart = header.split("<figure>").find(|it| it.contains(&line)).expect(&line);
        assert!(["lower bound", "95 % in 1 s", "calculator"].iter().all(|it| !chart.contains(it)));
    }
}

#[test]
fn a_miss_leads_with_a_seed_that_missed() {
    let rest = "nodes = 4\nduration = '9s'\nseeds = 12\nfault = [{ at = '1s', crash = 'host3' }]
        expect = [{ state_at = { at = '2300ms', subject = 'host3', state = 'alive' } }]";
    let dir = scenario("leading-seed", rest);
    let json: Value =
        serde_json::from_str(&piped(&dir, &["--json", "--history", "0"])).expect("JSON");
    let expect = &json["runs"][0]["expects"][0];
    assert!(expect["held"] != 0 && expect["met"] == false, "{expect}");
    let seed = format!("seed {}: ", expect["misses"][0]["seed"]);
    assert!(expect["measured"].as_str().expect("text").starts_with(&seed), "{expect}");
    has_in_order(&file(&dir, "report.html"), &[&format!("MISS</span></td><td>{seed}")]);
    assert_eq!(piped(&dir, &["--no-report"]).matches(&seed).count(), 1);
}

#[test]
fn the_sides_of_a_split_have_short_names_and_no_check_is_red_in_a_run_that_passes() {
    let rest = "nodes = 10\nduration = '20s'\nfault = [{ at = '1s', until = '19999ms', partition = 'host4..host6' }]";
    let dir = scenario("sides", rest);
    has_in_order(&piped(&dir, &[]), &["no the sides merged"]);
    let header = header(&dir);
    has_in_order(
        &header,
        &["tag none\">no<", "not an expectation", "the 3 see the 7", "“the 3” are host4–host6"],
    );
    assert!(!header.contains("tag miss"));
}
