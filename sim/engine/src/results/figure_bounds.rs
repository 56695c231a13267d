//! Judges `figure`, the expectation on any entry of the table of metrics.

use uwasa_sim_base::trimmed;
use uwasa_sim_scenario::{FigureBound, Scenario};

use super::metric_table::{Metric, Values};
use super::metrics::{SeedResult, Verdict};
use super::statistic::Sample;
use crate::results::statistic::Quantiles;
use crate::results::words::figure;

fn amount(value: f64, metric: &Metric) -> String {
    trimmed(value, 4) + metric.unit.suffix()
}

/// Sets these verdicts of a run from its present figures.
pub fn judge(pool: &Scenario, run: &mut SeedResult) {
    for (index, expect) in pool.expects.iter().enumerate() {
        let Some(bound) = expect.figure() else { continue };
        let metric = Metric::named(bound.name);
        let (held, measured) = match Values::of(pool, run).sample(metric) {
            Sample::Is(value) => (bound.admits(value), amount(value, metric)),
            Sample::Never => (false, "never".into()),
            Sample::Absent => (false, "not measured: the run has no such figure".into()),
        };
        run.verdicts[index] = Verdict { held, measured, at: None };
    }
}

/// What a bound demands, in words.
pub fn in_words(bound: &FigureBound) -> String {
    let metric = Metric::named(bound.name);
    let limits = [("least", bound.at_least), ("most", bound.at_most)];
    let limits = limits
        .iter()
        .filter_map(|(word, it)| Some(format!("at {word} {}", amount((*it)?, metric))));
    format!("the figure {} is {}", bound.name, Vec::from_iter(limits).join(" and "))
}

/// The figure of expectation number `index` over the seeds, in words and as numbers.
pub fn measure(
    bound: &FigureBound,
    index: usize,
    results: &[SeedResult],
    values: &[Values],
) -> (String, Option<Quantiles>) {
    let metric = Metric::named(bound.name);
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
    (measured, Some(it.clone()))
}
