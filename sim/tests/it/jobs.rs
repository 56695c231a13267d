//! Neither deferred compression nor the number of threads changes a result.

use uwasa_sim::swarm::{Bounds, generate};
use uwasa_sim_base::parallel::{has_helpers, pool, spawn};
use uwasa_sim_engine::run::memory::Footprint;
use uwasa_sim_engine::run::runner::{Progress, run_seeds};
use uwasa_sim_engine::run::{Options, Simulation};
use uwasa_sim_scenario::Spec;
use uwasa_testkit::campaign;

/// All results of a run, with its history. `None`: it cannot defer compression.
fn results(spec: &Spec, seed: u64, defers: bool) -> Option<String> {
    let options = Options { history: Some(10_000), ..Options::default() };
    let mut simulation = Simulation::new(spec, seed, &options);
    (!defers || simulation.root_mut().defer_compression(has_helpers().then_some(spawn)))
        .then(|| format!("{:?}", simulation.finish()))
}

/// Returns whether the scenario can defer compression.
fn compare(text: &str, seed: u64) -> bool {
    let spec = Spec::of(text);
    let deferred = |jobs| pool(jobs).expect("threads start").install(|| results(&spec, seed, true));
    let Some(alone) = (!spec.has_servers()).then(|| deferred(1)).flatten() else { return false };
    for other in [deferred(3), results(&spec, seed, false)] {
        assert!(other.as_ref() == Some(&alone), "seed {seed} of:\n{text}");
    }
    true
}

#[test]
fn random_scenarios_give_the_same_results() {
    let bounds = Bounds { nodes: 12..=24, mutant: None };
    let count = if crate::is_heavy() { 200 } else { campaign::size(1, 8) };
    let compared =
        (1..2_000).filter(|&seed| compare(&generate(seed, &bounds).document.render(), seed));
    assert_eq!(compared.take(count).count(), count);
}

#[test]
fn a_split_with_zones_and_random_latency_gives_the_same_results() {
    let split = "title = 't'\nnodes = 60\nregions = ['a', 'b']\nduration = '50s'\nstart = 'warm'\n\
        network = { latency = { median = '500us', p99 = '3ms' }, loss = 0.01 }\n\
        fault = [{ at = '2s', for = '25s', partition = 'b' }]\n";
    for config in ["", "config.label = 'blue'"] {
        assert!(compare(&format!("{split}{config}"), 1));
    }
}

fn short_split(nodes: usize) -> Spec {
    Spec::of(&format!(
        "title = 't'\nnodes = {nodes}\nduration = '6s'\nstart = 'warm'\n\
        fault = [{{ at = '1s', partition = [0.5, 0.5] }}]"
    ))
}

#[test]
fn a_large_world_gives_the_same_results_with_and_without_an_idle_thread() {
    let spec = short_split(200);
    let expected = results(&spec, 1, false);
    for seeds in [&[1][..], &[1, 2]] {
        let runs = run_seeds(&spec, None, seeds, 2, Some(10_000), &Progress::default());
        assert!(Some(format!("{:?}", runs.expect("no panic")[0])) == expected, "{seeds:?}");
    }
}

#[test]
fn a_second_thread_is_for_large_worlds_and_admits_no_more_seeds_than_fit() {
    let threads = |nodes, seeds, memory| {
        let spec = short_split(nodes);
        Footprint::of(&spec).jobs_within(seeds, 4, memory).threads(&spec, seeds, Some(4))
    };
    assert_eq!([1, 2, 3, 9].map(|seeds| threads(200, seeds, None)), [2, 4, 4, 4]);
    assert_eq!([1, 2].map(|seeds| threads(200, seeds, Some(1))), [2, 1]);
    assert_eq!(threads(20, 1, None), 1);
}
