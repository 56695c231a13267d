//! What the summary of real runs has beyond that of simulated seeds: how punctual the machine was, and each figure beside the
//! simulator's.

use std::path::PathBuf;

use serde::Serialize;
use uwasa_sim_base::{quantile, reached, seconds, sorted};
use uwasa_sim_engine::results::metric_table::{self as table, INSIDE, Subject, Unit};
use uwasa_sim_engine::results::metrics::{SeedResult, Writes};
use uwasa_sim_engine::results::real::{Conditions, NEEDS_INSIDE};
use uwasa_sim_engine::results::values::Values;
use uwasa_sim_scenario::{Measure, Nanos, Scale};

use crate::PoolSummary;

/// The quantiles of the simulated seeds, in permille, between which a real figure counts as inside. The charts have the same band.
const BAND: [usize; 2] = [50, 950];

/// One figure of the real runs beside that of the simulated seeds. An infinite time means never, which JSON shows as `null`.
#[derive(Clone, Serialize)]
pub struct Comparison {
    pub figure: String,
    #[serde(rename = "unit", serialize_with = "symbol")]
    pub unit: Unit,
    /// The medians.
    pub real: f64,
    pub simulated: f64,
    pub band: [f64; 2],
    pub inside: bool,
}

fn symbol<S: serde::Serializer>(unit: &Unit, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(unit.symbol())
}

#[derive(Serialize)]
pub struct RealRuns {
    /// Each with its version.
    pub programs: Vec<String>,
    /// The programs as `--real` has named them.
    #[serde(skip)]
    pub paths: Vec<PathBuf>,
    pub runs: Vec<Conditions>,
    pub simulated_seeds: usize,
    #[serde(skip)]
    pub simulated: Vec<SeedResult>,
    pub figures: Vec<Comparison>,
}

impl RealRuns {
    pub fn inconclusive(&self) -> Option<&str> {
        self.runs.iter().find_map(|it| it.inconclusive.as_deref())
    }

    pub fn is_busy(&self) -> bool {
        self.runs.iter().any(|it| it.is_busy)
    }

    pub fn exits(&self) -> impl Iterator<Item = &String> {
        self.runs.iter().flat_map(|it| &it.exits)
    }
}

impl PoolSummary<'_> {
    /// Declares that these results are those of real programs, and compares them with `simulated`.
    pub fn make_real(
        &mut self,
        (programs, paths): (Vec<String>, Vec<PathBuf>),
        runs: Vec<Conditions>,
        simulated: PoolSummary<'_>,
    ) {
        for part in self.values.iter_mut().flat_map(|it| &mut it.0) {
            part.cells.retain(|it| !it.0.is(INSIDE) || it.0.kind != table::Kind::Pool);
        }
        for it in &mut self.outcome.invariants {
            let is_off = |off: &uwasa_sim_engine::check::Excuse| {
                off.invariant == it.name && off.reason == NEEDS_INSIDE
            };
            it.unchecked |= self.excuses.iter().any(is_off);
        }
        // Real requests do cost CPU time.
        self.outcome.caveats.retain(|it| it.topic != uwasa_sim_scenario::Topic::Load);
        self.outcome.met &= runs.iter().all(|it| it.exits.is_empty());
        let of_simulator = figures(&simulated);
        let compared = figures(self).into_iter().filter_map(|real| {
            compare(&real, of_simulator.iter().find(|it| it.label == real.label)?)
        });
        let (figures, simulated) = (compared.collect(), simulated.results);
        let simulated_seeds = simulated.len();
        self.real = Some(RealRuns { programs, paths, runs, simulated_seeds, simulated, figures });
    }

    /// Whether the real runs have no verdict. A violated invariant or an exit is always a failure, and a missed expectation is one
    /// unless the machine was too busy.
    pub fn is_inconclusive(&self) -> bool {
        let is_open = |it: &RealRuns| {
            it.inconclusive().is_some()
                && it.exits().next().is_none()
                && (it.is_busy() || self.outcome.met)
        };
        self.real.as_ref().is_some_and(is_open)
            && self.outcome.invariants.iter().all(|it| it.fail == 0)
    }

    /// Why the real runs have no verdict; `None`: they have one, or the seeds were simulated.
    pub fn inconclusive_cause(&self) -> Option<&'static str> {
        let is_busy = self.real.as_ref().filter(|_| self.is_inconclusive())?.is_busy();
        Some(if is_busy { "the machine was too busy" } else { "the check of the history gave up" })
    }
}

/// One value for each seed that has it.
struct Figure {
    label: String,
    unit: Unit,
    values: Vec<f64>,
}

fn compare(real: &Figure, simulated: &Figure) -> Option<Comparison> {
    let (values, of_simulator) = (sorted(real.values.clone()), sorted(simulated.values.clone()));
    let (median, [low, high]) =
        (quantile(&values, 500)?, BAND.map(|it| quantile(&of_simulator, it)));
    let band = [low?, high?];
    // Most measures of clients are outages that neither side has had.
    let is_idle = real.unit == Unit::Duration && median == 0.0 && band[1] == 0.0;
    (!is_idle).then_some(Comparison {
        figure: real.label.clone(),
        unit: real.unit,
        real: median,
        simulated: quantile(&of_simulator, 500)?,
        band,
        inside: (band[0]..=band[1]).contains(&median),
    })
}

fn time(nanos: Option<Nanos>) -> f64 {
    nanos.map_or(f64::INFINITY, seconds)
}

fn median(values: impl Iterator<Item = f64>) -> Option<f64> {
    quantile(&sorted(values), 500)
}

fn figures(pool: &PoolSummary<'_>) -> Vec<Figure> {
    let mut all = Vec::new();
    let mut add = |label: String, unit, values: &mut dyn Iterator<Item = Option<f64>>| {
        all.push(Figure { label, unit, values: values.flatten().collect() });
    };
    // A seed with several samples of a figure, such as several crashes, counts with their median.
    let mut rows = Vec::new();
    for (permille, known, share) in
        [(500, table::KNOWN_T50, "half of the"), (1_000, table::KNOWN_T100, "all")]
    {
        let label = format!("an event reaches {share} nodes");
        add(label, Unit::Latency, &mut pool.results.iter().map(|it| event_time(it, permille)));
        for subject in [Subject::Crash, Subject::Leave] {
            rows.push((format!("{share} nodes know of a {}", subject.words().0), subject, known));
        }
    }
    let of_pool = [
        (table::FORMED_AT, "the cluster has formed"),
        (table::SPLIT_DETECTED, "a split is detected"),
        (table::RECOVERY, "converged after the last fault"),
        (table::FALSE_FAILURES, "false positives"),
        (table::QUERY_ACKS, "query acks"),
        (table::QUERY_RESPONSES, "query responses"),
        (table::BYTE_RATE, "bytes sent per node"),
        (table::FAILOVER, "writes resume after the loss of a leader"),
    ];
    rows.extend(of_pool.map(|(metric, label)| (label.into(), Subject::Pool, metric)));
    for (label, subject, metric) in rows {
        let of_seed = |it: &Values| {
            median(it.samples(&subject, metric).map(|it| it.value().unwrap_or(f64::INFINITY)))
        };
        add(label, metric.unit, &mut pool.values.iter().map(of_seed));
    }
    let writes: &[Writes] = pool.writes.as_ref().map_or(&[], |it| &it.seeds);
    for &measure in Measure::ALL.iter().filter(|it| it.is_time()) {
        let of_seed = |it: &Writes| {
            let is_measured = it.impact.zones.iter().any(|zone| zone.measures.contains(&measure));
            let reading = it.impact.reading(measure, None, None);
            is_measured.then(|| reading.sample(measure).value().unwrap_or(f64::INFINITY))
        };
        let quantile = if measure.scale() == Scale::Latency { ", p99 latency" } else { "" };
        add(
            format!("{}{quantile}", measure.label()),
            Unit::of(measure),
            &mut writes.iter().map(of_seed),
        );
    }
    all
}

/// The median time in which the events of one seed have reached a share of the nodes to which they had a path.
fn event_time(result: &SeedResult, permille: u32) -> Option<f64> {
    median(result.events.iter().enumerate().map(|(index, event)| {
        let reachable = result.membership.reachable.get(index).and_then(Option::as_ref);
        let (delays, audience) =
            reachable.map_or((&event.delays, event.audience), |it| (&it.delays, it.audience));
        time(reached(delays, audience, permille))
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn figure(values: &[f64]) -> Figure {
        Figure { label: String::new(), unit: Unit::Seconds, values: values.to_vec() }
    }

    #[test]
    fn a_figure_is_inside_between_the_5th_and_the_95th_percentile() {
        let simulated = figure(&Vec::from_iter((1..=100).map(f64::from)));
        let inside = |real: f64| compare(&figure(&[real]), &simulated).map(|it| it.inside);
        let verdicts = [2.0, 5.0, 95.0, 96.0, f64::INFINITY].map(inside);
        assert_eq!(verdicts, [false, true, true, false, false].map(Some));
        let never = figure(&[f64::INFINITY]);
        assert!(compare(&never, &never).is_some_and(|it| it.inside));
    }
}
