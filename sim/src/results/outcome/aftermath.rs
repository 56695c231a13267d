//! How the cluster fared after the faults and over time, over all seeds.

use serde::Serialize;

use super::{Quantiles, SizeFigures, size};
use crate::base::{count, seconds};
use crate::results::metrics;
use crate::scenario::Scenario;

/// Figures over seeds that stand beside those of an [`Outcome`](super::Outcome).
#[derive(Clone, Debug, Serialize)]
pub struct Aftermath {
    /// How often a healthy member declared a live, reachable one dead, over seeds.
    pub false_failures_by_healthy: Quantiles,
    /// How often a member did whom a fault made sick, over seeds.
    pub false_failures_by_sick: Quantiles,
    /// The moment of the last fault, in seconds after the start: its end, if it lasts. `None`: there is no time after it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_fault_s: Option<f64>,
    /// How long after that the cluster was whole again, in seconds over seeds: [`WHOLE_AGAIN`](super::WHOLE_AGAIN) says what
    /// that is. A seed in which it never was counts as later than any other. `None`: there is no last fault.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub whole_again_s: Option<Quantiles>,
    /// How many members there were and were seen over time.
    pub cluster_size: Vec<SizeFigures>,
    /// What each seed measured, in the order of the results.
    #[serde(skip)]
    pub seeds: Vec<metrics::Aftermath>,
}

impl Aftermath {
    /// The figures of these runs of `scenario`.
    #[must_use]
    pub fn of(scenario: &Scenario, seeds: Vec<metrics::Aftermath>) -> Self {
        let told_by = |sick| {
            Quantiles::of(seeds.iter().map(|seed| Some(count(seed.false_failures_told_by(sick)))))
        };
        let last_fault = scenario.last_fault();
        Self {
            false_failures_by_healthy: told_by(false),
            false_failures_by_sick: told_by(true),
            last_fault_s: last_fault.map(seconds),
            whole_again_s: last_fault
                .map(|_| Quantiles::of(seeds.iter().map(|seed| seed.whole_again.map(seconds)))),
            cluster_size: size::figures(&seeds),
            seeds,
        }
    }
}
