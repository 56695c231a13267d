//! Neither deferred compression nor the number of threads changes a result.

use uwasa_sim::swarm::{Bounds, generate};
use uwasa_sim_base::parallel::pool;
use uwasa_sim_engine::run::{Options, Simulation};
use uwasa_sim_scenario::Spec;

/// All results of a run, with its history. `None`: it cannot defer compression.
fn results(spec: &Spec, seed: u64, defers: bool) -> Option<String> {
    let options = Options { history: Some(10_000), ..Options::default() };
    let mut simulation = Simulation::new(spec, seed, &options);
    (!defers || simulation.root_mut().defer_compression())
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
    let count = if crate::is_heavy() { 200 } else { 8 };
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
