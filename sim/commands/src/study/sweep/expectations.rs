//! What a row keeps of the scenario's expectations. `sim merge` has no scenario, so the rows must describe them.

use serde::{Deserialize, Serialize};
use uwasa_sim_engine::results::Run;
use uwasa_sim_engine::results::metric_table::Unit;
use uwasa_sim_report::expectations::Subject;
use uwasa_sim_scenario::Spec;
use uwasa_sim_summary::Summary;
use uwasa_sim_summary::outcome::{ExpectOutcome, Timing};

/// One expectation in one run. Whether it held is in the row's `verdicts`, at the same position.
#[derive(Serialize, Deserialize)]
pub(crate) struct Expectation {
    pub(super) expected: String,
    /// The share of the seeds that must meet it, in millionths.
    pub(super) seeds_ppm: u32,
    /// `None`: the expectation is about no number, or this run has nothing to measure.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) figure: Option<Measured>,
}

#[derive(Serialize, Deserialize)]
pub(super) struct Measured {
    #[serde(flatten)]
    pub(super) limits: Limits,
    /// `None`: it never happened.
    pub(super) value: Option<f64>,
}

/// The values that an expectation admits.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(crate) struct Limits {
    pub(crate) unit: Unit,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) at_least: Option<f64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) at_most: Option<f64>,
}

impl Expectation {
    /// All expectations, in the order of the run's verdicts. Words and figures are those that `sim run` shows for this seed.
    pub(super) fn all(spec: &Spec, run: Run) -> Vec<Self> {
        if spec.expectations() == 0 {
            return Vec::new();
        }
        let mut all = Vec::new();
        for pool in Summary::new(spec, vec![run], &Timing::default()).datacenters {
            let place = spec.wan.as_ref().map(|_| format!("datacenter {}: ", pool.scenario.name));
            let subjects = Subject::all(pool.scenario);
            for (outcome, subject) in pool.outcome.expects.iter().zip(subjects) {
                all.push(Self::of(outcome, subject, place.as_deref().unwrap_or_default()));
            }
        }
        all
    }

    fn of(outcome: &ExpectOutcome, subject: Subject<'_>, place: &str) -> Self {
        let figures = outcome.figures.as_ref().filter(|it| it.seeds > 0);
        let [at_least, at_most] = subject.bounds();
        let limits =
            Limits { unit: subject.unit(), at_least, at_most: at_most.or(subject.deadline()) };
        Self {
            expected: format!("{place}{}", outcome.expected),
            seeds_ppm: outcome.seeds_ppm,
            figure: figures.map(|it| Measured { limits, value: it.median }),
        }
    }
}
