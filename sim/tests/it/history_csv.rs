//! `sim run --history-csv`.

use std::fs;
use std::path::PathBuf;

use crate::program::{folder, sim, text};

const GOSSIP: &str = "title = 't'\nnodes = 4\nduration = '15s'
work = [{ at = '1s', event = '=a,b' }]
fault = [{ at = '2s', crash = 'host3' }]\n";

/// The directory of the report, and what the run wrote to the standard error.
fn run(name: &str, scenario: &str, flags: &[&str], status: i32) -> (PathBuf, String) {
    let dir = folder(&format!("history-csv-{name}"));
    fs::write(dir.join("s.toml"), scenario).expect("a scenario");
    let output = sim(&dir, &[&["run", "s.toml", "--history-csv"], flags].concat());
    assert_eq!(output.status.code(), Some(status), "{}", text(&output.stderr));
    (dir.join("reports/s"), text(&output.stderr))
}

fn table(name: &str, scenario: &str, flags: &[&str]) -> String {
    fs::read_to_string(run(name, scenario, flags, 0).0.join("history.csv")).expect("a table")
}

#[test]
fn each_line_is_one_thing_that_happened_in_the_chosen_seed_in_order_of_time() {
    let table = table("gossip", GOSSIP, &["--seeds", "7..7"]);
    // Every second part lies outside quotes.
    let commas =
        |line: &str| line.split('"').step_by(2).map(|it| it.matches(',').count()).sum::<usize>();
    assert!(table.lines().all(|it| commas(it) == 12), "{table}");
    let time = |line: &str| line.strip_prefix("7,,")?.split(',').next()?.parse::<f64>().ok();
    let times: Option<Vec<f64>> = table.lines().skip(1).map(time).collect();
    assert!(times.expect("seed 7").is_sorted());
    let count = |part: &str| table.lines().filter(|it| it.contains(part)).count();
    let parts = [",event,", ",\"'=a,b\",", ",failed,", "2.000000,,process,host3,"];
    assert_eq!(parts.map(count), [4, 4, 3, 1], "{table}");
    assert!(count(",probe_step,") > count(",probe_failed,") && count(",probe_failed,") > 0);
}

#[test]
fn all_datacenters_and_their_servers_are_in_one_file() {
    let scenario = "title = 't'\nnodes = 2\nservers = 1\nduration = '6s'\nseeds = 2
        work = [{ at = '3s', put = 'k', every = '1s' }]\ndatacenter = [{ name = 'a' }, { name = 'b' }]";
    let table = table("servers", scenario, &[]);
    for (datacenter, part) in ["a", "b"].map(|it| [(it, ",leader,"), (it, ",put,")]).concat() {
        let mut own = table.lines().filter(|it| it.split(',').nth(1) == Some(datacenter));
        assert!(own.any(|it| it.contains(part)), "{datacenter} {part}: {table}");
    }
    let mut seeds = Vec::from_iter(table.lines().skip(1).map(|it| it.split(',').next()));
    seeds.dedup();
    assert_eq!(seeds.len(), 1);
}

#[test]
fn a_history_that_is_cut_short_or_switched_off_is_said() {
    let many = "title = 't'\nnodes = 40\nduration = '3s'\nstart = 'cold'";
    let (report, said) = run("cut", many, &["--history", "1000"], 0);
    assert!(said.contains("history.csv is incomplete") && said.contains("--history"), "{said}");
    assert!(fs::read_to_string(report.join("history.csv")).expect("a table").contains(",omitted,"));
    assert!(run("none", GOSSIP, &["--history", "0"], 2).1.contains("--history 0 records none"));
}
