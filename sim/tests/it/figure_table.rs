//! Every row of the table of figures can be seen, expected, swept, compared and tuned, under one name and in one unit.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use serde_json::{Value, json};
use uwasa_sim_engine::results::statistic::Sample;
use uwasa_sim_engine::results::words::latency;
use uwasa_sim_engine::run::run;
use uwasa_sim_report::snapshot::difference;
use uwasa_sim_scenario::Spec;
use uwasa_sim_scenario::figures::{self, Kind, Name, Unit, VERDICT};
use uwasa_sim_summary::Summary;
use uwasa_sim_summary::outcome::Timing;
use uwasa_testkit::campaign;

use crate::harness::options;
use crate::program::{folder, sim, text};

const GOSSIP: &str = "
nodes = 8
regions = ['a', 'b']
duration = '150s'
start = { kind = 'cold', join = ['host1'] }
config = { user_coalesce_period = '3s', user_quiescent_period = '1s' }
work = [
  { at = '5s', event = 'e', coalesce = true },
  { at = '6s', query = 'q', ack = true },
  { at = '20s', event = 'cut', from = 'host1' },
  { at = '125s', leave = 'host7' },
]
fault = [{ at = '10s', for = '80s', partition = [0.5, 0.5] }, { at = '130s', crash = 'host8' }]";

const ARRIVALS: &str = "
nodes = 4
duration = '10s'
node = [{ nodes = 'host4', at = '2s' }]";

const SERVERS: &str = "
nodes = 5
servers = 3
duration = '30s'
service = [{ name = 'web' }]
wan.fault = [{ at = '5s', for = '4s', partition = 'us' }]
[[datacenter]]
name = 'eu'
fault = [{ at = '12s', crash = 'leader' }]
work = [
  { at = '0s', put = 'k', every = '200ms' },
  { at = '0s', read = 'k', every = '200ms' },
  { at = '0s', watch = 'k' },
  { at = '0s', lock = 'l' },
  { at = '0s', dns = 'web' },
  { at = '0s', health = 'web' },
  { at = '0s', watch_service = 'web' },
  { at = '4s', put = 'r', datacenter = 'us' },
]
[[datacenter]]
name = 'us'
servers = 1";

fn summary(spec: &Spec) -> Summary<'_> {
    Summary::new(spec, vec![run(spec, 1, &options())], &Timing::default())
}

/// A bound as a user writes it in this unit.
fn written(value: f64, unit: Unit) -> String {
    match unit {
        Unit::Seconds | Unit::Duration | Unit::Latency => format!("'{:.0}us'", 1e6 * value),
        Unit::BytesPerSecond => format!("'{value:.0}B/s'"),
        Unit::Percent => format!("{:.5}", (value / 100.0).min(1.0)),
        Unit::Share => format!("{:.5}", value.min(1.0)),
        Unit::Count | Unit::Mean | Unit::PerSecond => format!("{value:.5}"),
    }
}

/// For each row that seed 1 of a scenario has, its first name, and the largest sample of that name.
fn largest(scenario: &str) -> Vec<(Name, f64)> {
    let (spec, mut all) = (Spec::of(scenario), Vec::<(Name, f64)>::new());
    for (name, sample) in summary(&spec).samples().flatten() {
        assert_eq!(Name::parse(&name.to_string()).as_ref(), Some(&name));
        assert!(!name.title().contains("{}"), "{name}");
        let Sample::Is(value) = sample else { continue };
        match all.iter_mut().find(|it| it.0.metric == name.metric) {
            Some(known) if known.0 == name => known.1 = known.1.max(value),
            Some(_) => {}
            None => all.push((name, value)),
        }
    }
    all
}

#[track_caller]
fn said(dir: &Path, command: &str) -> String {
    let output = sim(dir, &Vec::from_iter(command.split(' ').chain(["--jobs", "1"])));
    assert_eq!(output.status.code(), Some(0), "{}{}", text(&output.stdout), text(&output.stderr));
    text(&output.stdout)
}

fn parsed(text: &str) -> Value {
    serde_json::from_str(text.lines().next().filter(|it| it.len() > 1).unwrap_or(text))
        .expect("JSON")
}

/// Bounds each figure just above its value, and finds that value and its unit in every output.
fn agrees_everywhere(case: &str, scenario: &str, all: &[(Name, f64)]) {
    let dir = folder(&format!("figure-table-{case}"));
    let bounded = Vec::from_iter(all.iter().filter(|it| !it.0.metric.is(VERDICT)));
    let limit = |name: &Name, value: f64| {
        1.01 * value + if name.metric.unit == Unit::BytesPerSecond { 1.0 } else { 1e-4 }
    };
    let expect = |(name, value): &&(Name, f64)| {
        let most = written(limit(name, *value), name.metric.unit);
        format!("{{ figure = {{ name = '{name}', at_most = {most} }} }}")
    };
    let expects = Vec::from_iter(bounded.iter().map(expect)).join(",\n");
    fs::write(dir.join("s.toml"), format!("seeds = 1\nexpect = [{expects}]\n{scenario}"))
        .expect("a file");
    let read = |name: &str| fs::read_to_string(dir.join(name)).expect(name);
    said(&dir, "sweep s.toml --out sweep");
    let (row, table) = (parsed(&read("sweep/results.jsonl")), read("sweep/table.csv"));
    let compared = parsed(&said(&dir, "compare s.toml s.toml --no-report --json"));
    sim(&dir, &["tune", "s.toml", "--budget", "1", "--seeds", "1", "--out", "tune"]);
    let tuned = parsed(&read("tune/tune.json"));
    for (index, (name, value)) in bounded.into_iter().enumerate() {
        let is_near = |found: &Value, wanted: f64| {
            found.as_f64().is_some_and(|it| (it - wanted).abs() <= 1e-9 * wanted)
        };
        let figure = &row["expectations"][index]["figure"];
        assert_eq!(row["verdicts"][index]["held"], true, "{name}: {figure}");
        assert_eq!(figure["unit"], json!(name.metric.unit), "{name}");
        assert!(is_near(&figure["value"], *value), "{name}: {figure}");
        let most = figure["at_most"].as_f64().expect("a bound");
        assert!(most <= limit(name, *value) + 1.0, "{name} is bounded in another unit: {figure}");
        let line = table.lines().find(|it| it.starts_with(&format!("{name},")));
        let max = line.and_then(|it| it.rsplit(',').next()?.parse::<f64>().ok());
        assert!(is_near(&json!(max), *value), "{name} is {value}, but table.csv has {line:?}");
        let mut metrics = compared["metrics"].as_array().expect("a list").iter();
        let unit = metrics.find(|it| it["name"] == name.to_string()).map(|it| &it["unit"]);
        assert!(
            name.metric.kind == Kind::Moment || unit == Some(&json!(name.metric.unit.symbol())),
            "{name}"
        );
        assert!(
            is_near(&tuned["tried"][0]["goals"][index]["figures"]["max"], *value),
            "{name} in tune.json"
        );
    }
}

#[test]
fn every_figure_can_be_expected_swept_compared_and_tuned_in_its_unit() {
    let mut lacking = Vec::from_iter(figures::all());
    for (case, rest) in [("gossip", GOSSIP), ("arrivals", ARRIVALS), ("servers", SERVERS)] {
        let scenario = format!("title = 't'{rest}");
        let all = largest(&scenario);
        lacking.retain(|row| all.iter().all(|it| it.0.metric != *row));
        if case == "gossip" || campaign::is_on() {
            agrees_everywhere(case, &scenario, &all);
        }
    }
    assert!(lacking.is_empty(), "no scenario of this test has {lacking:?}");
}

#[test]
fn the_manual_names_every_figure_and_no_key_is_ambiguous() {
    let (manual, mut rows) = (include_str!("../../../docs/sim/results.md"), BTreeMap::new());
    for it in figures::all() {
        let key = it.key;
        assert!(
            [format!("`{key}`"), format!(".{key}`"), format!("`{key}.")]
                .iter()
                .any(|it| manual.contains(it)),
            "{key}"
        );
        // These kinds can be named without a prefix.
        let is_bare = matches!(it.kind, Kind::Pool | Kind::Failover | Kind::Zone);
        let prefix = if is_bare { String::new() } else { format!("{:?}", it.kind) };
        assert_eq!(rows.insert((prefix, key), it), None);
    }
}

#[test]
fn the_table_of_requests_shows_the_figures_that_a_sweep_has_for_the_same_seeds() {
    let dir = folder("figure-table-requests");
    let scenario = "title = 't'\nnodes = 4\nservers = 1\nduration = '3s'\nseeds = 3\nwork = [{ at = '0s', put = 'k' }]";
    fs::write(dir.join("s.toml"), scenario).expect("a file");
    let run = said(&dir, "run s.toml --out run");
    said(&dir, "sweep s.toml --out sweep");
    let table = fs::read_to_string(dir.join("sweep/table.csv")).expect("a table");
    let worst = ["p50", "p90", "p99", "max"].map(|key| {
        let line = table.lines().find(|it| it.starts_with(&format!("request.write.{key},")));
        latency(line.and_then(|it| it.rsplit(',').next()?.parse().ok()).expect(key))
    });
    let cells = worst.map(|it| format!(" {it:>9}")).concat();
    assert!(run.lines().any(|it| it.ends_with(&cells)), "{cells}: {run}");
}

fn worst(rest: &str, name: &str) -> Option<f64> {
    let spec = Spec::of(&format!("title = 't'\nnodes = 10\nduration = '60s'\n{rest}"));
    summary(&spec).figure(name)?.worst_value()
}

#[test]
fn a_paused_host_has_wrong_verdicts_but_no_false_positives() {
    let pause = "fault = [{ at = '10s', for = '20s', pause = 'host3' }]";
    let counts = ["wrong_verdicts", "paused_verdicts", "false_failures"].map(|it| worst(pause, it));
    assert_eq!(counts, [9.0, 9.0, 0.0].map(Some));
}

#[test]
fn bytes_between_zones_are_the_share_of_the_peers_in_other_zones() {
    assert_eq!(worst("", "cross_zone_bytes_per_second"), None);
    let [across, of_node] = ["cross_zone_bytes_per_second", "bytes_per_node_second"]
        .map(|it| worst("regions = ['a', 'b']", it).expect(it));
    let share = across / (10.0 * of_node);
    assert!((share - 5.0 / 9.0).abs() < 0.1, "{share}");
}

#[test]
fn a_burst_of_events_deepens_the_queue_and_crashed_hosts_stay_listed() {
    let burst = "config.rules = 'serf'\nwork = [{ at = '5s', event = 'e', payload = '{n}', from = 'host1', every = '1ms', count = 40 }]";
    assert_eq!([worst("", "deepest_queue"), worst(burst, "deepest_queue")], [0.0, 40.0].map(Some));
    let gone =
        "fault = [{ at = '5s', crash = 'host1..host3' }]\nwork = [{ at = '5s', leave = 'host4' }]";
    assert_eq!(worst(gone, "failed_listed"), Some(3.0));
    assert_eq!(
        worst(&format!("config.reconnect_timeout = '10s'\n{gone}"), "failed_listed"),
        Some(0.0)
    );
}

#[test]
fn a_bound_on_several_crashes_holds_for_each_and_a_wrong_name_gets_advice() {
    let dir = folder("figure-table-bounds");
    let faults = "fault = [{ at = '5s', crash = 'host1' }, { at = '39s', crash = 'host2' }]";
    fs::write(dir.join("s.toml"), format!("title = 't'\nnodes = 6\nduration = '40s'\n{faults}"))
        .expect("a file");
    for (name, code, words) in [
        ("crash.t100", 1, "never"),
        ("leave.t100", 1, "not measured"),
        ("crash.t1000", 2, "did you mean \"crash.t100\"?"),
        ("invariants_broken", 2, "is no figure that can be expected"),
    ] {
        let set = format!("expect=[{{ figure = {{ name = '{name}', at_most = '30s' }} }}]");
        let output = sim(&dir, &["run", "s.toml", "--no-report", "--set", &set]);
        let said = text(&output.stdout) + &text(&output.stderr);
        assert!(output.status.code() == Some(code) && said.contains(words), "{said}");
    }
}

#[test]
fn a_snapshot_of_0_2_0_passes_with_notes_on_the_new_figures() {
    let kept = include_str!("../formats/snapshot-0.2.0.snap");
    let now = uwasa_sim::snapshot(
        concat!(env!("CARGO_MANIFEST_DIR"), "/tests/formats/snapshot-0.2.0.toml"),
        &[],
        &[],
    )
    .expect("a run");
    let found = difference(kept, &now);
    assert_eq!((found.lines, found.notes.len()), (Vec::new(), 5), "{:?}", found.notes);
    assert!(
        !difference(&now, &now.replace("ended: converged", "ended: still split")).lines.is_empty()
    );
}
