//! What holds for the figures of the swarm's scenarios whatever their definitions are. `recount.rs` checks that nothing arrives
//! before a path exists.

use serde_json::Value;
use toml::Table;
use uwasa_sim_engine::results::metric_table::{Kind, measure};
use uwasa_sim_engine::results::metrics::SeedResult;
use uwasa_sim_engine::run::{Options, run};
use uwasa_sim_lab::generate::generate;
use uwasa_sim_scenario::Spec;
use uwasa_sim_search::swarm::Bounds;
use uwasa_testkit::campaign;

use crate::program::{folder, sim};

fn scenarios(count: usize) -> impl Iterator<Item = (u64, String)> {
    let bounds = Bounds { nodes: 4..=6, mutant: None };
    let all = (1..).map(move |seed| (seed, generate(seed, &bounds).document.render()));
    all.filter(|it| !Spec::of(&it.1).has_servers()).take(count)
}

#[test]
#[ignore = "runs in `cargo campaigns`"]
fn no_maximum_lies_below_a_sample() {
    let (dir, mut compared) = (folder("physics-maximum"), 0);
    for (seed, text) in scenarios(campaign::size(2, 10)) {
        std::fs::write(dir.join("s.toml"), text).expect("a file");
        sim(&dir, &["run", "s.toml", "--seeds", "3", "--history", "0", "--jobs", "1"]);
        let summary = std::fs::read(dir.join("reports/s/summary.json")).expect("a summary");
        let summary: Value = serde_json::from_slice(&summary).expect("JSON");
        let rank = |it: &Value| it.as_f64().unwrap_or(f64::INFINITY);
        for (key, over) in summary["over_seeds"].as_object().expect("figures") {
            let runs = summary["runs"].as_array().expect("runs");
            for (sample, max) in runs.iter().filter_map(|it| it.get(key).zip(over.get("max"))) {
                assert!(rank(sample) <= rank(max), "seed {seed}: {key} is {sample}, above {max}");
                compared += 1;
            }
        }
    }
    assert!(compared > 30, "{compared}");
}

/// Runs a scenario with more faults, which last from 1 s to 31 s.
fn with_faults(text: &str, seed: u64, faults: &[String]) -> (Value, SeedResult) {
    let mut document: Table = text.parse().expect("TOML");
    let list = document.entry("fault").or_insert(toml::Value::Array(Vec::new()));
    for fault in faults {
        let fault: Table = format!("at = '1s'\nfor = '30s'\n{fault}").parse().expect("TOML");
        list.as_array_mut().expect("a list").push(fault.into());
    }
    let spec = Spec::of(&document.to_string());
    let run = run(&spec, seed, &Options::unchecked()).into_root();
    (serde_json::json!(measure(spec.root(), &run).parts(Kind::Pool).next()), run)
}

#[test]
fn the_spellings_of_a_partition_give_the_same_figures() {
    let mut splits = 0;
    for (seed, text) in scenarios(campaign::size(6, 40)) {
        let spec = Spec::of(&text);
        let names = Vec::from_iter(spec.root().nodes.iter().map(|it| &it.name));
        let (one, other) = names.split_at(2);
        let both = |kind, rest| {
            [(one, other), (other, one)]
                .map(|(from, to)| format!("{kind} = {{ from = {from:?}, to = {to:?}{rest} }}"))
        };
        let partition = with_faults(&text, seed, &[format!("partition = [{one:?}, {other:?}]")]);
        let cuts = with_faults(&text, seed, &both("cut", ""));
        assert_eq!(partition.0, cuts.0, "seed {seed}");
        // Loss takes random numbers, so the run is another one. Its network is the same.
        if spec.root().network.links.iter().all(|it| it.stream_loss) {
            let loss = with_faults(&text, seed, &both("degrade", ", loss = 1.0"));
            let [cut, lost] = [cuts.1, loss.1]
                .map(|it| it.membership.splits?.splits.first().map(|it| (it.at, it.sizes.clone())));
            assert_eq!(cut, lost, "seed {seed}");
            splits += usize::from(cut.is_some());
        }
    }
    assert!(splits > 0);
}
