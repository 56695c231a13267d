//! The released module `outcome`.

use serde::Serialize;
use uwasa_sim_base::{count, seconds};
use uwasa_sim_engine::results::metrics;
pub use uwasa_sim_engine::results::outcome::{
    CoordinateFigures, DepartureFigures, EventFigures, ExpectOutcome, Failure, InvariantOutcome,
    Miss, Note, Outcome, Quantiles, SizeFigures, Timing, WHOLE_AGAIN, WriteFigures, ZoneFigures,
    expectation_in_words, figure, misses_allowed, size_in_words, state_word, status_word,
};
use uwasa_sim_scenario::Scenario;

#[derive(Clone, Debug, Serialize)]
pub struct Aftermath {
    pub false_failures_by_healthy: Quantiles,
    pub false_failures_by_sick: Quantiles,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_fault_s: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub whole_again_s: Option<Quantiles>,
    pub cluster_size: Vec<SizeFigures>,
    #[serde(skip)]
    pub seeds: Vec<metrics::Aftermath>,
}

impl Aftermath {
    #[must_use]
    pub fn of(scenario: &Scenario, seeds: Vec<metrics::Aftermath>) -> Self {
        let by = |sick| seeds.iter().map(move |it| Some(count(it.false_failures_told_by(sick))));
        let recovery = Quantiles::of(seeds.iter().map(|it| it.whole_again.map(seconds)));
        Self {
            false_failures_by_healthy: Quantiles::of(by(false)),
            false_failures_by_sick: Quantiles::of(by(true)),
            last_fault_s: scenario.last_fault().map(seconds),
            whole_again_s: scenario.last_fault().and(Some(recovery)),
            cluster_size: SizeFigures::all(&seeds),
            seeds,
        }
    }
}
