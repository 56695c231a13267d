//! A statistic that covers every case, or says how many it lacks.

use serde::Serialize;
use uwasa_sim_base::{grouped, quantile_among, sorted, thousands};

/// Quantiles of one number over seeds. A seed in which the thing never happened counts as later than any other, so a
/// quantile is `None` when that share of seeds did not get there.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Quantiles {
    /// Seeds that contributed.
    pub seeds: usize,
    /// Seeds in which it never happened.
    pub never: usize,
    /// Smallest.
    pub min: Option<f64>,
    /// Median.
    pub median: Option<f64>,
    /// 90th percentile.
    pub p90: Option<f64>,
    /// 99th percentile.
    pub p99: Option<f64>,
    /// Largest.
    pub max: Option<f64>,
}

impl Quantiles {
    /// Nearest-rank quantiles: every figure is one that some seed really had.
    #[must_use]
    pub fn of(values: impl IntoIterator<Item = Option<f64>>) -> Self {
        let all: Vec<Option<f64>> = values.into_iter().collect();
        let known = sorted(all.iter().flatten().copied());
        let at = |percent: usize| quantile_among(&known, all.len(), 10 * percent);
        Self {
            seeds: all.len(),
            never: all.len() - known.len(),
            min: at(0),
            median: at(50),
            p90: at(90),
            p99: at(99),
            max: at(100),
        }
    }

    /// The same in another unit.
    #[must_use]
    pub fn scaled(&self, factor: f64) -> Self {
        let scale = |value: Option<f64>| value.map(|value| factor * value);
        Self {
            min: scale(self.min),
            median: scale(self.median),
            p90: scale(self.p90),
            p99: scale(self.p99),
            max: scale(self.max),
            ..*self
        }
    }
}

/// One case of a figure. Unlike an `Option`, it cannot be flattened away.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Sample {
    Is(f64),
    /// The length of an outage that had not ended when the run did.
    AtLeast(f64),
    /// It never happened, and counts as the worst.
    Never,
    /// The figure does not apply, as a time to merge without a split.
    Absent,
}

impl Sample {
    pub const fn value(self) -> Option<f64> {
        if let Self::Is(value) | Self::AtLeast(value) = self { Some(value) } else { None }
    }

    /// Turns a value into a lower bound if `condition` holds.
    #[must_use]
    pub fn unended_if(self, condition: bool) -> Self {
        self.value().filter(|_| condition).map_or(self, Self::AtLeast)
    }

    /// The worst of several: "never", else an outage without an end, else the largest value, or the smallest if more is better.
    pub fn worst(all: &mut dyn Iterator<Item = Self>, is_more_better: bool) -> Self {
        let rank = |it: Self| match it {
            Self::Absent => (0, 0.0),
            Self::Is(value) => (1, if is_more_better { -value } else { value }),
            Self::AtLeast(value) => (2, value),
            Self::Never => (3, 0.0),
        };
        all.fold(Self::Absent, |worst, it| if rank(it) > rank(worst) { it } else { worst })
    }
}

macro_rules! sample_from {
    ($($number:ty: $convert:expr),*) => {$(
        impl From<$number> for Sample {
            fn from(number: $number) -> Self {
                Self::Is($convert(number))
            }
        }
    )*};
}
sample_from!(f64: f64::from, u64: |it| it as f64, usize: uwasa_sim_base::count);

impl From<Option<f64>> for Sample {
    fn from(value: Option<f64>) -> Self {
        value.map_or(Self::Never, Self::Is)
    }
}

#[derive(Clone, Debug, PartialEq)]
pub struct Statistic {
    quantiles: Quantiles,
    absent: usize,
}

impl From<Quantiles> for Statistic {
    fn from(quantiles: Quantiles) -> Self {
        Self { quantiles, absent: 0 }
    }
}

impl Statistic {
    pub fn of(samples: &mut dyn Iterator<Item = Sample>) -> Self {
        let (mut ranked, mut absent) = (Vec::new(), 0);
        for sample in samples {
            match sample {
                Sample::Is(_) | Sample::AtLeast(_) | Sample::Never => ranked.push(sample.value()),
                Sample::Absent => absent += 1,
            }
        }
        Self { quantiles: Quantiles::of(ranked), absent }
    }

    /// With the number of cases, and of those that never happened.
    pub const fn quantiles(&self) -> &Quantiles {
        &self.quantiles
    }

    /// The median with its unit and `remark`, and then what it lacks.
    pub fn median(&self, decimals: usize, unit: &str, remark: &str) -> String {
        words(self.quantiles.median, decimals, unit) + remark + &self.lacks("seeds")
    }

    /// The only value, or the median and the worst.
    pub fn range(&self, decimals: usize, unit: &str) -> String {
        let Quantiles { seeds, never, median, max, .. } = self.quantiles;
        let [median, worst] = [median, max].map(|it| words(it, decimals, unit));
        if seeds == 1 || seeds == never {
            median
        } else {
            format!("median {median}, worst {worst}")
        }
    }

    /// `; never in 3 of 12 seeds`. Empty if it lacks none, or has one case.
    pub fn lacks(&self, cases: &str) -> String {
        let all = (self.quantiles.seeds + self.absent) as u64;
        let mut text = String::new();
        for (count, what) in [(self.quantiles.never, "never"), (self.absent, "does not apply")] {
            if count > 0 && all > 1 {
                text +=
                    &format!("; {what} in {} of {} {cases}", grouped(count as u64), grouped(all));
            }
        }
        text
    }
}

fn words(value: Option<f64>, decimals: usize, unit: &str) -> String {
    value.map_or_else(|| "never".into(), |it| thousands(it, decimals) + unit)
}
