//! The CSV files of a report.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;

use serde_json::Value;

use crate::program::{folder, sim, text};

/// Runs a scenario, and returns its report directory.
fn report(test: &str, scenario: &str) -> PathBuf {
    let dir = folder(test);
    fs::write(dir.join("s.toml"), format!("title = 't'\n{scenario}")).expect("a scenario");
    let output = sim(&dir, &["run", "s.toml", "--quiet"]);
    assert_eq!(text(&output.stderr), "");
    dir.join("reports/s")
}

/// The lines of a file without quoted fields, each by column.
fn rows(file: PathBuf) -> Vec<BTreeMap<String, String>> {
    let text = fs::read_to_string(file).expect("a table");
    let mut lines = text.lines().map(|it| Vec::from_iter(it.split(',').map(String::from)));
    let header = lines.next().expect("a header");
    let row = |cells: Vec<String>| {
        assert_eq!(cells.len(), header.len(), "{text}");
        header.iter().cloned().zip(cells).collect()
    };
    lines.map(row).collect()
}

#[test]
fn each_seed_has_a_line_and_each_chart_its_points() {
    let out = report(
        "csv-gossip",
        "nodes = 5\nseeds = 3\nduration = '20s'\nwork = [{ at = '1s', event = 'go' }]\n\
         fault = [{ at = '2s', crash = 'host3' }, { at = '19.9s', crash = 'host4' }]",
    );
    let summary: Value =
        serde_json::from_slice(&fs::read(out.join("summary.json")).unwrap()).unwrap();
    let seeds = rows(out.join("seeds.csv"));
    assert_eq!(Vec::from_iter(seeds.iter().map(|it| &*it["seed"])), ["1", "2", "3"]);
    assert!(seeds.iter().all(|it| it["crash.t100 (s)"] == "never"), "the last crash is the worst");
    let times = seeds.iter().map(|it| it["event.go.t100 (s)"].parse::<f64>().unwrap());
    let slowest = summary["over_seeds"]["events"][0]["t100"]["max"].as_f64().unwrap();
    assert!((times.fold(0.0, f64::max) - slowest).abs() < 1e-6, "{seeds:?}");

    for file in fs::read_dir(&out).unwrap().map(|it| it.unwrap().path()) {
        assert!(file.extension().unwrap() != "svg" || file.with_extension("csv").exists());
    }
    let curve = fs::read_to_string(out.join("convergence.csv")).unwrap();
    assert!(curve.lines().next().unwrap().ends_with(",nodes that have the event (%)"), "{curve}");
    assert!(curve.contains("\nmedian of 3 runs,") && curve.contains(", upper edge\","), "{curve}");
}

#[test]
fn a_name_is_no_formula_and_the_figures_of_clients_have_columns() {
    let out = report(
        "csv-servers",
        "nodes = ['=1+1', '@b', '007']\nservers = 3\nduration = '5s'\nwork = [{ at = '0s', put = 'a' }]",
    );
    assert!(rows(out.join("seeds.csv"))[0].keys().any(|it| it.ends_with(".write_latency (s)")));
    let roles = fs::read_to_string(out.join("servers-leaders.csv")).unwrap();
    assert!(roles.starts_with("row,kind,from (time in seconds),"), "{roles}");
    assert!(["\n'=1+1,", "\n'@b,", "\n'007,"].iter().all(|it| roles.contains(it)), "{roles}");
}

#[test]
fn many_event_names_share_their_columns() {
    let work = Vec::from_iter((0..60).map(|it| format!("{{ at = '{it}ms', event = 'e{it}' }}")));
    let out =
        report("csv-many", &format!("nodes = 2\nduration = '2s'\nwork = [{}]", work.join(",")));
    let seed = &rows(out.join("seeds.csv"))[0];
    assert!(seed.contains_key("event.*.t100 (s)") && seed.len() < 40, "{seed:?}");
}
