//! The answers of `sim sweep` and `sim compare`: their first sentence, their terminal and their page.

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::Value;

use crate::program::{folder, sim, text};

const CRASH: &str = r#"
title = "A crash"
nodes = 5
seeds = 3
duration = "40s"
work = [{ at = "1s", event = "<e>" }]
fault = [{ at = "2s", crash = "host3" }]
expect = [
  { event_coverage = { event = "<e>", within = "2s" } },
  { detected = { node = "host3", within = "12s" } },
]
"#;

/// With 600 ms each way, no leader is elected.
const FAR: &str = r#"
title = "Far apart"
nodes = 3
servers = 3
duration = "12s"
network = { latency = "5ms" }
work = [{ at = "4s", put = "k", every = "500ms", timeout = "2s" }]
"#;

fn with(name: &str, scenario: &str) -> PathBuf {
    let dir = folder(&format!("study-{name}"));
    fs::write(dir.join("s.toml"), scenario).expect("a scenario");
    dir
}

#[track_caller]
fn said(dir: &Path, command: &str) -> String {
    let output = sim(dir, &Vec::from_iter(command.split(' ')));
    assert_eq!(output.status.code(), Some(0), "{command}: {}", text(&output.stderr));
    text(&output.stdout)
}

#[track_caller]
fn has_in_order(text: &str, parts: &[&str]) {
    let mut rest = text;
    for part in parts {
        rest = rest.split_once(part).unwrap_or_else(|| panic!("no {part:?} in order in {text}")).1;
    }
}

fn read(dir: &Path, file: &str) -> String {
    fs::read_to_string(dir.join(file)).expect(file)
}

const SWEEP: &str = "sweep s.toml --grid config.suspicion_mult=2,4,16,24 --out out";
const ANSWER: &str =
    "The expectations hold with config.suspicion_mult up to 4, but not from 16 on.";

#[test]
fn a_sweep_says_where_the_expectations_stop_holding_and_draws_the_missed_one_first() {
    let dir = with("sweep", CRASH);
    let missed = "Missed at config.suspicion_mult=16: 100 % of the others mark host3 failed";
    has_in_order(&said(&dir, SWEEP), &[ANSWER, missed, "| runs |", "report: out/report.html"]);
    let page = read(&dir, "out/report.html");
    has_in_order(&page, &[ANSWER, "[1] 100 % of the others", "<svg", "limit", "[2] event", "<svg"]);
    has_in_order(&page, &["[2] event &quot;&lt;e&gt;&quot;", "All points", "PASS", "MISS"]);
    assert!(!page.contains("<e>"));
}

#[test]
fn two_axes_give_lines_and_the_page_links_every_picture() {
    let dir = with("lines", CRASH);
    let grid = "--grid nodes=50,5 --grid network.loss=0.01,0.1 --seeds 1 --set duration=15s";
    said(&dir, &format!("sweep s.toml {grid} --map flaps --out out"));
    let parts =
        ["reaches all nodes", "nodes (log scale)", "network.loss = 0.01", "network.loss = 0.1"];
    has_in_order(&read(&dir, "out/lines-event._e_.t100.svg"), &parts);
    said(&dir, "run s.toml --seeds 1 --out run");
    for out in ["out", "run/s"] {
        let page = read(&dir, &format!("{out}/report.html"));
        let files = fs::read_dir(dir.join(out)).expect("a report").flatten();
        let names = files.map(|it| it.file_name().to_string_lossy().into_owned());
        let pictures =
            Vec::from_iter(names.filter(|it| it.contains(".svg") || it.contains(".png")));
        let links = [".svg\">", ".png\">"].map(|it| page.matches(it).count());
        assert_eq!(links.iter().sum::<usize>(), pictures.len(), "{pictures:?}");
        for name in pictures {
            assert!(page.contains(&format!("href=\"./{name}\"")), "{name}");
        }
    }
    let page = read(&dir, "out/report.html");
    has_in_order(
        &page,
        &["./table.csv", "Times", "network.loss = 0.1", "Maps", "flaps", "<svg", "lines-flaps.svg"],
    );
    assert!(
        !read(&dir, "run/s/convergence.svg").contains("measured"),
        "a simulation measures nothing"
    );
}

#[test]
fn the_curves_of_an_event_are_overlaid_and_agree_with_the_table() {
    let dir = with("curves", CRASH);
    said(&dir, "sweep s.toml --grid network.loss=0,0.3,0.5 --set duration=15s --out out");
    let parts = ["100 % in 2 s", "95 % in 1 s", "network.loss = 0\n", "network.loss = 0.5"];
    has_in_order(&read(&dir, "out/convergence-_e_.svg"), &parts);
    has_in_order(&read(&dir, "out/report.html"), &["./convergence.csv", "Convergence", parts[0]]);
    let number = |file, start: &str, column| {
        let table = read(&dir, file);
        let line = table.lines().find(|it| it.starts_with(start)).expect(start);
        line.split(',').nth(column).expect("a column").parse::<f64>().expect("a number")
    };
    let of_curve = number("out/convergence.csv", "0.3,,<e>,100,", 4);
    assert!((of_curve - number("out/table.csv", "0.3,event.<e>.t100,", 5)).abs() < 1e-6);
}

#[test]
fn misses_that_an_expectation_allows_do_not_end_its_range() {
    let dir = with("share", CRASH);
    // With a limit near the median, some of the seeds miss it.
    let sweep = "sweep s.toml --seeds 10 --set expect[1].detected.within=5.6s --out out";
    let printed = said(&dir, &format!("{sweep} --grid expect[1].seeds_share=0.1,1"));
    has_in_order(&printed, &["hold with expect[1].seeds_share at 0.1, but not at 1."]);
}

#[test]
fn a_shard_has_no_answer() {
    let dir = with("shard", CRASH);
    assert!(!said(&dir, &format!("{SWEEP} --shard 1/2")).contains("The expectations"));
    assert!(!dir.join("out/report.html").exists());
}

#[test]
fn a_comparison_says_on_which_side_the_expectations_hold() {
    let dir = with("compare", CRASH);
    let compare = "compare s.toml --set-b config.suspicion_mult=16";
    let answer = "The expectations hold with A, but not with B.";
    has_in_order(
        &said(&dir, compare),
        &[answer, "median A", "report: reports/compare-s/report.html"],
    );
    let page = read(&dir, "reports/compare-s/report.html");
    has_in_order(&page, &[answer, "mark host3 failed", "<svg", "B: met in 0 of 3", "All figures"]);
    let document: Value =
        said(&dir, &format!("{compare} --json --out json")).parse().expect("JSON");
    let first = &document["expectations"][0];
    assert_eq!([&first["a"]["held"], &first["b"]["held"]], [3, 0]);
    assert_eq!(read(&dir, "json/report.html"), page);
}

#[test]
fn a_side_does_not_win_because_less_is_asked_of_it() {
    let dir = with("unequal", CRASH);
    fs::write(dir.join("far.toml"), FAR).expect("a scenario");
    for (flags, answer) in [
        (
            "s.toml --set config.suspicion_mult=16 --set-b expect=[]",
            "The expectations do not hold with A, which alone has expectations.",
        ),
        ("s.toml --set-a expect=[]", "The expectations hold with B, which alone has expectations."),
        (
            "s.toml --set-a expect[1].detected.within=1s",
            "with B, but not with A. Their expectations differ, and each side is judged by its own.",
        ),
        (
            "far.toml --set network.latency=600ms --set-b work=[]",
            "Some kind of request is never answered with A, which alone has clients.",
        ),
    ] {
        has_in_order(&said(&dir, &format!("compare {flags} --seeds 1 --no-report")), &[answer]);
    }
}

#[test]
fn a_comparison_fails_only_for_a_report_that_was_asked_for() {
    let dir = with("unwritable", CRASH);
    fs::write(dir.join("reports"), "a file in place of the directory").expect("a file");
    let compare = ["compare", "s.toml", "--set-b", "nodes=6"];
    for (flags, code, complains) in
        [(&[][..], 0, true), (&["--no-report"], 0, false), (&["--out", "reports"], 3, true)]
    {
        let output = sim(&dir, &[&compare, flags].concat());
        assert_eq!(output.status.code(), Some(code), "{flags:?}");
        assert_eq!(text(&output.stderr).contains("cannot write"), complains, "{flags:?}");
    }
}

#[test]
fn a_cluster_that_answers_nothing_is_the_worst_of_a_sweep_and_of_a_comparison() {
    let dir = with("dead", FAR);
    let map = "--map zone.default.write_latency";
    let printed =
        said(&dir, &format!("sweep s.toml --grid network.latency=5ms,600ms {map} --out out"));
    let answer = "The clients get answers with network.latency at 5ms, but not at 600ms.";
    has_in_order(&printed, &[answer, "Worst: never (network.latency: 600ms)"]);
    has_in_order(&read(&dir, "out/report.html"), &[answer, "Latency of writes", "DOWN", "no data"]);
    let compared = said(&dir, "compare s.toml --set-b network.latency=600ms --no-report");
    has_in_order(&compared, &["The clients get answers with A, but not with B."]);
    for line in compared.lines().filter(|it| it.starts_with("zone.")) {
        assert!(!["faster", "shorter", "less"].iter().any(|it| line.contains(it)), "{line}");
    }
}

#[cfg(unix)]
#[test]
fn a_terminal_gets_one_screen_in_colour_and_the_tables_only_on_request() {
    let dir = with("terminal", CRASH);
    let shown = |command: &str, no_color| {
        let args = Vec::from_iter(command.split(' '));
        let last = if command.contains("--verbose") { "results in " } else { "report: " };
        crate::program::on_terminal(&dir, &args, no_color, last)
    };
    let sweep = shown(SWEEP, "1");
    has_in_order(&sweep, &[ANSWER, "4    PASS", "16    MISS", "0/3", "[1] 100 % of the others"]);
    let compare = shown("compare s.toml --set-b config.suspicion_mult=16", "1");
    has_in_order(&compare, &["with A, but not with B", "PASS 3/3", "MISS 0/3", "s slower"]);
    for screen in [sweep, compare] {
        assert!(screen.lines().count() < 24, "{screen}");
        assert!(!["\x1b", "| runs |", "equal in"].iter().any(|it| screen.contains(it)), "{screen}");
    }
    has_in_order(
        &shown(&format!("{SWEEP} --verbose"), ""),
        &["\x1b[0;1;31mThe expect", "| runs |"],
    );
}

#[test]
fn parts_that_count_other_nodes_are_not_one_sweep() {
    let rest =
        "title = 't'\nnodes = 3\nseeds = 2\nduration = '3s'\nwork = [{ at = '1s', event = 'e' }]
        expect = [{ event_coverage = { event = 'e', within = '1s' } }]";
    let dir = with("of-reachable", rest);
    said(&dir, "sweep s.toml --shard 1/2 --out one");
    let file = dir.join("s.toml");
    let changed = read(&dir, "s.toml").replace("within", "of = 'reachable', within");
    fs::write(file, changed).expect("a file");
    said(&dir, "sweep s.toml --shard 2/2 --out two");
    let merged = sim(&dir, &["merge", "one", "two", "--out", "all"]);
    assert_eq!(merged.status.code(), Some(2));
}
