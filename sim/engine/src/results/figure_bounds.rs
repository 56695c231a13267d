//! Judges `figure`, the expectation on any entry of the table of metrics.

use uwasa_sim_base::trimmed;
use uwasa_sim_scenario::{FigureBound, Scenario};

use super::metric_table::{Metric, Values};
use super::metrics::{SeedResult, Verdict};
use super::outcome::{ExpectOutcome, figure, tally};
use super::statistic::Sample;

/// The position of the first such verdict: they come last.
fn first(pool: &Scenario) -> usize {
    pool.expectations() - pool.figure_bounds.len()
}

fn amount(value: f64, metric: &Metric) -> String {
    trimmed(value, 4) + metric.unit.suffix()
}

/// Sets these verdicts of a run from its present figures.
pub fn judge(pool: &Scenario, run: &mut SeedResult) {
    for (index, bound) in (first(pool)..).zip(&pool.figure_bounds) {
        let metric = Metric::named(bound.name);
        let (held, measured) = match Values::of(pool, run).sample(metric) {
            Sample::Is(value) => (bound.admits(value), amount(value, metric)),
            Sample::Never => (false, "never".into()),
            Sample::Absent => (false, "not measured: the run has no such figure".into()),
        };
        run.verdicts.truncate(index);
        run.verdicts.push(Verdict { held, measured, at: None });
    }
}

pub(super) fn outcomes(
    pool: &Scenario,
    results: &[SeedResult],
    values: &[Values],
) -> Vec<ExpectOutcome> {
    let outcome = |(index, bound): (usize, &FigureBound)| {
        let metric = Metric::named(bound.name);
        let limits = [("least", bound.at_least), ("most", bound.at_most)];
        let limits = limits
            .iter()
            .filter_map(|(word, it)| Some(format!("at {word} {}", amount((*it)?, metric))));
        let all = metric.over(values);
        let it = all.quantiles();
        let measured = match results.first().and_then(|it| it.verdicts.get(index)) {
            Some(first) if results.len() == 1 || it.seeds == 0 => first.measured.clone(),
            _ => {
                let [least, median, most] = [it.min, it.median, it.max]
                    .map(|it| figure(it, metric.unit.decimals(), metric.unit.suffix()));
                format!("minimum {least}, median {median}, maximum {most}{}", all.lacks("seeds"))
            }
        };
        ExpectOutcome {
            place: pool.place(bound.line),
            expected: format!(
                "the figure {} is {}",
                bound.name,
                Vec::from_iter(limits).join(" and ")
            ),
            reason: bound.reason.clone(),
            measured,
            figures: Some(it.clone()),
            ..tally(results, index, bound.seeds_ppm)
        }
    };
    (first(pool)..).zip(&pool.figure_bounds).map(outcome).collect()
}
