//! What the terminal, the page, JSON and sweeps say of a split, and figures that must not be mixed.

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::Value;
use uwasa_sim_report::snapshot::difference;

use crate::program::{folder, sim, text};

/// A finished `sim run`.
struct Report {
    said: String,
    first_screen: String,
    page: String,
    summary: Value,
}

fn scenario(name: &str, rest: &str) -> PathBuf {
    let dir = folder(&format!("split-reports-{name}"));
    fs::write(dir.join("s.toml"), format!("title = 't'\n{rest}")).expect("a scratch file");
    dir
}

/// The output with single spaces, if the command ends with this code.
#[track_caller]
fn said(dir: &Path, code: i32, args: &[&str]) -> String {
    let output = sim(dir, args);
    let all = text(&output.stdout) + &text(&output.stderr);
    assert_eq!(output.status.code(), Some(code), "{all}");
    Vec::from_iter(all.split_whitespace()).join(" ")
}

#[track_caller]
fn report(name: &str, rest: &str) -> Report {
    let dir = scenario(name, rest);
    let said = said(&dir, 0, &["run", "s.toml", "--out", "out"]);
    let read = |name| fs::read_to_string(dir.join("out/s").join(name)).expect(name);
    let page = read("report.html");
    let header = page.lines().skip_while(|it| *it != "<header>");
    let first_screen = header.take_while(|it| *it != "</header>").collect();
    let summary = serde_json::from_str(&read("summary.json")).expect("JSON");
    Report { said, first_screen, page, summary }
}

#[track_caller]
fn has(text: &str, parts: &[&str]) {
    parts.iter().for_each(|part| assert!(text.contains(part), "{part}:\n{text}"));
}

#[test]
fn a_short_split_that_went_well_opens_with_its_checks_and_no_alarm() {
    let it = report(
        "well",
        "nodes = 40\nseeds = 3\nduration = '60s'\n\
         fault = [{ at = '5s', for = '10s', partition = [0.5, 0.5] }]\n\
         expect = [{ no_false_failures = true },\n\
         { figure = { name = 'own_side_verdicts', at_most = 0 } },\n\
         { figure = { name = 'split_noticed', at_least = 0.01, at_most = 0.99 } }]",
    );
    assert!(it.summary["over_seeds"]["late_verdicts"]["max"].as_f64() > Some(0.0));
    has(&it.said, &["yes each side kept its members no", "% of the pairs did", "late verdicts"]);
    let checks = ["Each side kept", "Each side noticed", "Each side delivered", "Nothing crossed"];
    has(&it.first_screen, &checks);
    has(
        &it.first_screen,
        &[
            "The sides merged",
            "% of the pairs did",
            "wrong verdicts",
            "declared failed: hosts just after a cut had ended",
        ],
    );
    for alarm in ["never", "while alive", "while reachable", "tag miss"] {
        assert!(!it.first_screen.contains(alarm), "{alarm}");
    }
}

#[test]
fn the_figure_of_own_side_verdicts_is_the_count_of_the_split_check() {
    let it = report(
        "own-side",
        "nodes = 20\nseeds = 4\nduration = '40s'\nconfig.rules = 'serf'\n\
         fault = [{ at = '1s', for = '10s', partition = [0.5, 0.5] }]",
    );
    let runs = it.summary["runs"].as_array().expect("runs");
    let sum = |key: &str| runs.iter().map(|it| it[key].as_u64().expect("a count")).sum::<u64>();
    let own = sum("own_side_verdicts");
    assert!(0 < own && own <= sum("false_failures") && sum("late_verdicts") == 0);
    has(&it.said, &[&format!("no each side kept its members: {own} verdict")]);
}

#[test]
fn sides_are_shown_apart_only_where_they_differ() {
    // Two hosts need far longer to probe 28 than 28 need to probe two.
    let it = report(
        "sides",
        "nodes = 30\nduration = '60s'\nconfig.rules = 'serf'\n\
         fault = [{ at = '1s', partition = 'host1..host2' }]",
    );
    has(
        &it.said,
        &["yes each side kept its members no each", "no host1–host2:", "yes host3–host30:"],
    );
    has(&it.first_screen, &["the 2: ", "the 28: ", "there was no repair"]);
    let noticed = it.summary["runs"][0]["split_noticed"].as_f64().expect("a share");
    assert!((50.0..100.0).contains(&noticed), "{noticed}");
}

#[test]
fn an_event_that_only_a_cut_holds_back_is_not_lost() {
    let head = "nodes = 10\nduration = '30s'\nwork = [{ at = '20s', event = 'e', from = 'host1' }]";
    for (name, end) in [("open", ""), ("ends-with-the-run", ", until = '30s'")] {
        let it = report(
            name,
            &format!("{head}\nfault = [{{ at = '1s', partition = [0.5, 0.5]{end} }}]"),
        );
        has(
            &it.said,
            &["1 sent, 0 lost; 1 still held back by a cut", "violated, 1 event held back"],
        );
        has(&it.page, &["as far as the cut allowed"]);
        assert!(!it.page.contains("<b>never</b>"), "{name}");
        assert!(it.summary["runs"][0]["split_delivered_s"].as_f64() < Some(2.0));
        assert_eq!(it.summary["runs"][0]["events"][0]["held_back"], true);
    }
}

#[test]
fn an_event_that_lacks_on_its_own_side_or_has_died_with_it_is_lost() {
    let head = "nodes = 10\nduration = '30s'\nwork = [{ at = '20s', event = 'e', from = 'host1' }]";
    let cut = "{ at = '1s', partition = [0.5, 0.5] }";
    for (name, fault) in [
        ("own-side-lacks", "{ at = '19s', degrade = { to = 'host2', loss = 0.999999 } }"),
        ("side-dies", "{ at = '25s', crash = 'host1..host5' }"),
    ] {
        let it = report(name, &format!("{head}\nfault = [{cut}, {fault}]"));
        has(&it.said, &["1 sent, 1 lost", "1 event lost"]);
    }
}

#[test]
fn a_second_cut_does_not_excuse_an_event_that_failed_to_cross_after_the_first() {
    let it = report(
        "second-cut",
        "nodes = 10\nduration = '30s'\nconfig.push_pull_interval = '1h'\n\
         work = [{ at = '2s', event = 'e', from = 'host1' }]\n\
         fault = [{ at = '1s', for = '4s', partition = 'host10' }, { at = '29s', partition = 'host10' }]",
    );
    has(&it.said, &["1 sent, 1 lost"]);
    has(&it.first_screen, &["<b>1 event</b> had not reached all live nodes"]);
}

#[test]
fn a_side_that_has_crashed_is_not_blamed_for_not_noticing() {
    let it = report(
        "crashed-side",
        "nodes = 20\nduration = '40s'\n\
         fault = [{ at = '5s', partition = 'host1..host3' }, { at = '6s', crash = 'host1..host3' }]",
    );
    assert!(!it.said.contains("% of the pairs did"), "{}", it.said);
}

const TWO_QUERIES: &str = "nodes = 9\nduration = '20s'\n\
    fault = [{ at = '1s', cut = { from = 'host7..host9', to = 'host1' } }]\n\
    work = [{ at = '2s', query = 'plain', from = 'host1' },\n\
    { at = '3s', query = 'relayed', from = 'host1', relay_factor = 5 }]";

#[test]
fn queries_of_two_names_do_not_share_a_figure() {
    let it = report("queries", TWO_QUERIES);
    let lines =
        ["plain 1 sent; responses: 66.7 % (6 of 9)", "relayed 1 sent; responses: 100.0 % (9 of 9)"];
    has(&it.said, &lines);
    has(
        &it.page,
        &["Query plain: 1 sent; responses: 66.7 %", "Query relayed: 1 sent; responses: 100.0 %"],
    );
    let dir = scenario("queries-sweep", TWO_QUERIES);
    said(&dir, 0, &["sweep", "s.toml", "--out", "out"]);
    let csv = fs::read_to_string(dir.join("out/table.csv")).expect("a table");
    has(&csv, &["query.plain.responses,1,0,66.6", "query.relayed.responses,1,0,100,"]);
}

#[test]
fn leaves_and_crashes_do_not_share_a_median() {
    let leaves = "nodes = 24\nduration = '60s'\nwork = [{ at = '1s', leave = 'host1..host13', every = '1s' }]";
    has(&report("leaves", leaves).said, &["all departures until all knew"]);
    let said =
        report("both", &format!("{leaves}\nfault = [{{ at = '20s', crash = 'host24' }}]")).said;
    let time = |label: &str| -> f64 {
        let (_, rest) = said.split_once(label).expect(label);
        rest.split(' ').next().and_then(|it| it.parse().ok()).expect("a time")
    };
    assert!(time("all leaves until all knew: median ") < time("all crashes until all knew: "));
    assert!(!said.contains("all departures"), "{said}");
}

#[test]
fn a_snapshot_of_0_1_5_does_not_differ_by_the_new_figures_of_a_split() {
    let kept = "scenario: s\n  verdict: PASS over 2 seeds\n  flaps: 0\n  undetected splits: 0\n";
    let now = format!(
        "{kept}  pairs that noticed: 100 %\n  own-side verdicts: 0\n  late verdicts: 0\n  \
         split delivered: never\n  never happened, split delivered: 2 of 2\n"
    );
    let found = difference(kept, &now);
    assert_eq!((found.lines.len(), found.notes.len()), (0, 5));
    let worse = now.replace("own-side verdicts: 0", "own-side verdicts: 3");
    has(&difference(&now, &worse).lines.join("\n"), &["+   own-side verdicts: 3"]);
}

const SMALL_SPLIT: &str =
    "nodes = 6\nduration = '60s'\nfault = [{ at = '1s', for = '9s', partition = 'host1' }]";
const SWEEP: [&str; 6] =
    ["sweep", "s.toml", "--grid", "config.rules=uwasa,serf", "--grid", "fault[0].for=2s,20s"];

#[test]
fn a_sweep_maps_any_figure_and_a_merge_draws_the_same() {
    let dir = scenario("map", SMALL_SPLIT);
    let map = ["--map", "split_detected", "--label", "fault[0].for=length of the cut"];
    let printed = said(&dir, 0, &[&SWEEP[..], &map, &["--out", "one"]].concat());
    has(
        &printed,
        &["| config.rules | 2s | 20s |", "| uwasa | never |", "Worst: never (config.rules: uwasa;"],
    );
    let read = |name: &str| fs::read_to_string(dir.join(name)).expect(name);
    has(&read("one/map-split_detected.svg"), &["length of the cut", "serf", "20s", "never"]);
    has(&read("one/table.md"), &["| runs |", "Worst: never"]);
    said(&dir, 0, &[&["merge", "one", "--out", "two"], &map[..]].concat());
    assert_eq!(read("one/map-split_detected.svg"), read("two/map-split_detected.svg"));
    said(&dir, 0, &["merge", "one", "--out", "one", "--map", "flaps"]);
    assert!(dir.join("one/map-flaps.png").exists());
}

#[test]
fn a_wrong_map_or_label_is_refused_with_a_remedy() {
    let dir = scenario("wrong-map", SMALL_SPLIT);
    let refused = |flags: &[&str]| said(&dir, 2, &[&SWEEP[..], flags, &["--out", "out"]].concat());
    has(&refused(&["--map", "split_merge"]), &["--map split_merge:", "did you mean split_merged?"]);
    has(&refused(&["--label", "nodes=n"]), &["nodes is no axis", "config.rules, fault[0].for"]);
    has(&refused(&["--label", "nodes"]), &["write key=text"]);
    has(&refused(&["--map", "flaps", "--shard", "1/2"]), &["give --map to sim merge"]);
    has(&said(&dir, 2, &["sweep", "s.toml", "--map", "flaps", "--out", "out"]), &["add a --grid"]);
    assert!(!dir.join("out").exists(), "nothing has run");
    has(&refused(&["--map", "event.e.t100"]), &["no run has this figure", "own_side_verdicts"]);
    let corrected = said(&dir, 0, &[&SWEEP[..], &["--map", "flaps", "--out", "out"]].concat());
    has(&corrected, &["4 units of them from an earlier run"]);
}
