//! Whole worlds from a few lines of scenario.

use std::path::Path;

use uwasa_sim_engine::results::metrics::SeedResult;
use uwasa_sim_scenario::Spec;
use uwasa_sim_search::capsule::Capsule;
use uwasa_sim_search::swarm::Generated;

use crate::harness::{run, run_text};

pub(crate) fn read(text: &str) -> Spec {
    let text = format!("title = \"T\"\nnetwork = {{ latency = \"1ms\" }}\n{text}");
    Spec::parse(&text, Path::new("scenarios/x.toml"), &[])
        .unwrap_or_else(|errors| panic!("{errors}"))
}

/// Runs seeds 1 to 3; every expectation must hold in each.
pub(crate) fn held(text: &str) -> Vec<SeedResult> {
    let scenario = read(text);
    let results: Vec<_> = (1..=3).map(|seed| run(&scenario, seed)).collect();
    for result in &results {
        for (index, verdict) in result.verdicts.iter().enumerate() {
            assert!(
                verdict.held,
                "seed {}, expectation {index}: {}; notes: {:?}",
                result.seed, verdict.measured, result.notes
            );
        }
    }
    results
}

/// The capsule of a random scenario, if it violates this invariant.
pub(crate) fn capsule(generated: &Generated, invariant: &str) -> Option<Capsule> {
    let text = generated.document.render();
    let trial = run_text(&text, generated.seed, invariant).expect("a valid scenario");
    Some(Capsule::new(&text, generated.seed, trial.hash(), trial.failure(invariant)?, "unknown"))
}
