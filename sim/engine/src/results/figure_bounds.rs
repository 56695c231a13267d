//! Judges `figure`, the expectation on any row of the table of figures.

use uwasa_sim_base::trimmed;
use uwasa_sim_scenario::{FigureBound, Scenario};

use super::metric_table::{Kind, Metric, Scope, Unit, measure};
use super::metrics::{SeedResult, Verdict};
use super::statistic::Sample;

fn amount(value: f64, metric: &Metric) -> String {
    if metric.unit == Unit::Share {
        return trimmed(100.0 * value, 4) + " %";
    }
    trimmed(value, 4) + metric.unit.suffix()
}

/// Sets these verdicts in all pools of a run from their present figures. Every sample of a figure must be within its bounds.
pub fn judge(pools: &mut [(&Scenario, &mut SeedResult)]) {
    if pools.iter().flat_map(|it| &it.0.expects).all(|it| it.figure().is_none()) {
        return;
    }
    let all = Vec::from_iter(pools.iter().map(|(pool, run)| (Scope::of(pool), measure(pool, run))));
    for ((pool, run), (own, _)) in pools.iter_mut().zip(&all) {
        for (index, expect) in pool.expects.iter().enumerate() {
            let Some(bound @ FigureBound { name, .. }) = expect.figure() else { continue };
            // The name of a route says to which datacenter it belongs.
            let wanted = if name.scope == Scope::Run { own } else { &name.scope };
            let meant = all.iter().filter(|it| it.0 == *wanted || name.metric.kind == Kind::Route);
            let samples = meant.flat_map(|it| it.1.samples(&name.subject, name.metric));
            let (mut good, mut bad) = (Vec::new(), Vec::new());
            for it in samples {
                let is_open = matches!(it, Sample::AtLeast(_)) && bound.at_most.is_some();
                let is_good = it.value().is_some_and(|it| bound.admits(it)) && !is_open;
                if is_good { &mut good } else { &mut bad }.push(it);
            }
            let held = bad.is_empty() && !good.is_empty();
            let sample = Sample::worst(
                &mut if held { good } else { bad }.into_iter(),
                bound.at_most.is_none(),
            );
            let measured = match sample {
                Sample::Is(value) => amount(value, name.metric),
                Sample::AtLeast(value) => {
                    format!("≥ {}, and it had not ended", amount(value, name.metric))
                }
                Sample::Never if matches!(name.metric.kind, Kind::Zone | Kind::Request) => {
                    "no data".into()
                }
                Sample::Never => "never".into(),
                Sample::Absent => "not measured: the run has no such figure".into(),
            };
            run.verdicts[index] = Verdict { held, measured, at: None };
            // As with an objective, an outage that has not ended has no length to compare with an upper bound.
            let is_open = matches!(sample, Sample::AtLeast(_)) && !held;
            run.bounded.insert(index, if is_open { Sample::Never } else { sample });
        }
    }
}

/// What a bound demands, in words.
pub fn in_words(bound: &FigureBound) -> String {
    let metric = bound.name.metric;
    let limits = [("least", bound.at_least), ("most", bound.at_most)];
    let limits = limits
        .iter()
        .filter_map(|(word, it)| Some(format!("at {word} {}", amount((*it)?, metric))));
    format!("the figure {} is {}", bound.name, Vec::from_iter(limits).join(" and "))
}
