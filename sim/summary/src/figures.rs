//! Gathers the figures of several runs by their names, and reduces each to its quantiles.

use uwasa_sim_base::{thousands, trimmed};
use uwasa_sim_engine::results::statistic::{Quantiles, Sample};
use uwasa_sim_engine::results::values::Values;
use uwasa_sim_scenario::figures::{Kind, MORE, Name, Scope, UNRESOLVED, Unit, VERDICT};

pub const NO_DATA: &str = "no data";

/// The samples of one figure; `None`: it never happened.
#[derive(Clone)]
pub struct Series {
    pub name: Name,
    pub samples: Vec<Option<f64>>,
    /// Whether a sample is the length of an outage that had not ended when the run did.
    pub is_lower_bound: bool,
}

/// Collects series in the order in which their names first occur.
#[derive(Default)]
pub struct Collector {
    pub series: Vec<Series>,
}

/// Each sample of one run with its name. `pools` has the figures of each of its pools.
pub fn named(pools: &[(Scope, Values)]) -> Vec<(Name, Sample)> {
    let (mut of_run, mut others) = (Vec::new(), Vec::new());
    for (scope, values) in pools {
        for part in &values.0 {
            for &(metric, sample) in part.cells.iter().filter(|it| it.1 != Sample::Absent) {
                // The WAN pool has the verdict of the whole run, and the name of a route has its datacenter.
                let is_of_run =
                    metric.kind == Kind::Route || *scope == Scope::Wan && metric.is(VERDICT);
                let (list, scope) = if is_of_run {
                    (&mut of_run, Scope::Run)
                } else {
                    (&mut others, scope.clone())
                };
                list.push((Name { scope, subject: part.subject.clone(), metric }, sample));
            }
        }
    }
    [of_run, others].concat()
}

impl Collector {
    pub fn add(&mut self, name: Name, sample: Sample) {
        let at = self.series.iter().position(|it| it.name == name).unwrap_or_else(|| {
            self.series.push(Series { name, samples: Vec::new(), is_lower_bound: false });
            self.series.len() - 1
        });
        self.series[at].samples.push(sample.value());
        self.series[at].is_lower_bound |= matches!(sample, Sample::AtLeast(_));
    }

    /// Adds the samples that [`named`] gives.
    pub fn add_run(&mut self, run: &[(Name, Sample)]) {
        for (name, sample) in run {
            self.add(name.clone(), *sample);
        }
    }
}

/// One figure over a set of runs.
#[derive(Clone)]
pub struct Figure {
    pub name: Name,
    pub unit: Unit,
    pub quantiles: Quantiles,
    /// Whether an outage had not ended when some run did.
    pub is_lower_bound: bool,
}

impl Figure {
    pub fn of(Series { name, samples, is_lower_bound }: &Series) -> Self {
        let quantiles = Quantiles::of(samples.iter().copied());
        Self {
            name: name.clone(),
            unit: name.metric.unit,
            quantiles,
            is_lower_bound: *is_lower_bound,
        }
    }

    /// The series that measure something. Verdicts are goals, and the member count over time is no single figure.
    pub fn all(series: &[Series]) -> Vec<Self> {
        let is_figure = |Series { name: Name { metric, .. }, .. }: &&Series| {
            !metric.is(VERDICT) && *metric != UNRESOLVED && metric.kind != Kind::Moment
        };
        series.iter().filter(is_figure).map(Self::of).collect()
    }

    pub fn find<'a>(all: &'a [Self], name: &Name) -> Option<&'a Self> {
        all.iter().find(|it| it.name == *name)
    }

    /// The worst value; `None`: in some run it never happened.
    pub const fn worst_value(&self) -> Option<f64> {
        let it = &self.quantiles;
        if self.name.metric.is(MORE) && it.never == 0 { it.min } else { it.max }
    }

    /// A value with its unit, and with `≥` if an outage had not ended.
    fn words(&self, value: Option<f64>) -> String {
        let sign = if self.is_lower_bound && value.is_some() { "≥ " } else { "" };
        format!("{sign}{}", brief(value, self.unit))
    }

    /// The median with its unit. It says so if some runs have no value although the median has one.
    pub fn median(&self) -> String {
        let Quantiles { median, never, seeds, .. } = self.quantiles;
        let text = self.words(median);
        if never > 0 && median.is_some() {
            return format!("{text} ({} in {never} of {seeds})", self.words(None));
        }
        text
    }

    /// The worst value with its unit.
    pub fn worst(&self) -> String {
        self.words(self.worst_value())
    }
}

/// A figure in few characters: `3 ms`, `13.5 s`, `34 kB/s`, `never`.
pub fn brief(value: Option<f64>, unit: Unit) -> String {
    let Some(value) = value else {
        return match unit {
            Unit::Duration => "no end",
            Unit::Latency | Unit::Share | Unit::Count => NO_DATA,
            Unit::Seconds | Unit::Mean | Unit::Percent | Unit::PerSecond | Unit::BytesPerSecond => {
                "never"
            }
        }
        .into();
    };
    match unit {
        Unit::Seconds | Unit::Duration | Unit::Latency => match value {
            0.0 => "0 s".into(),
            ..0.000_95 => format!("{} ms", trimmed(1e3 * value, 2)),
            ..0.999_5 => format!("{:.0} ms", 1e3 * value),
            ..9.995 => format!("{value:.2} s"),
            _ => format!("{} s", thousands(value, 1)),
        },
        Unit::Share => format!("{} %", trimmed(100.0 * value, 2)),
        Unit::BytesPerSecond if value >= 1e6 => format!("{} MB/s", trimmed(value / 1e6, 1)),
        Unit::BytesPerSecond if value >= 1e4 => format!("{} kB/s", trimmed(value / 1e3, 1)),
        Unit::Count | Unit::Mean | Unit::Percent | Unit::PerSecond | Unit::BytesPerSecond => {
            thousands(value, unit.decimals()) + unit.suffix()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_keeps_its_significant_digits() {
        let times =
            [0.0, 0.000_4, 0.003, 0.999_9, 3.2, 13.47].map(|it| brief(Some(it), Unit::Seconds));
        assert_eq!(times, ["0 s", "0.4 ms", "3 ms", "1.00 s", "3.20 s", "13.5 s"]);
        assert_eq!(brief(None, Unit::Latency), "no data");
    }
}
