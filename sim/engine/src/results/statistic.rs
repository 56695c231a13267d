//! A statistic that covers every case, or says how many it lacks.

use uwasa_sim_base::{grouped, thousands};

use super::outcome::Quantiles;

/// One case of a figure. Unlike an `Option`, it cannot be flattened away.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Sample {
    Is(f64),
    /// It never happened, and counts as the worst.
    Never,
    /// The figure does not apply, as a time to merge without a split.
    Absent,
}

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
                Sample::Is(value) => ranked.push(Some(value)),
                Sample::Never => ranked.push(None),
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
