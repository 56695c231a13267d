//! One figure of one incident over the seeds, and its words.

use uwasa_sim_base::{seconds, thousands};
use uwasa_sim_engine::results::statistic::{Sample, Statistic};
use uwasa_sim_scenario::Nanos;
use uwasa_sim_scenario::figures::Unit;

#[derive(Clone, Copy)]
pub(crate) struct Cell {
    pub(super) unit: Unit,
    /// The median and the worst seed. What did not happen in time is at least as long as the incident was watched.
    pub(super) values: [Sample; 2],
}

impl Cell {
    /// `samples` has one for each seed.
    pub(super) fn new(samples: &[Sample], unit: Unit, watched: Nanos) -> Self {
        let statistic = Statistic::of(&mut samples.iter().copied());
        let worst = Sample::worst(&mut samples.iter().copied(), false);
        let median = match statistic.quantiles().median {
            Some(value) => Sample::Is(value).unended_if(samples.contains(&Sample::AtLeast(value))),
            None => worst,
        };
        let bounded = |it| if it == Sample::Never { Sample::AtLeast(seconds(watched)) } else { it };
        Self { unit, values: [median, worst].map(bounded) }
    }

    /// The median and the worst seed, each with about two digits.
    pub(crate) fn words(&self) -> [String; 2] {
        self.values.map(|sample| match sample {
            Sample::Is(value) => words(value, self.unit),
            Sample::AtLeast(value) => format!("≥ {}", words(value, self.unit)),
            Sample::Never | Sample::Absent => "no data".into(),
        })
    }
}

fn words(value: f64, unit: Unit) -> String {
    let (value, symbol) = match (unit, value) {
        (Unit::BytesPerSecond, 999_500.0..) => (value / 1e6, "MB/s"),
        (Unit::BytesPerSecond, 999.5..) => (value / 1e3, "kB/s"),
        (Unit::Seconds | Unit::Duration, 0.000_5..0.999_5) => return format!("{:.0} ms", value * 1e3),
        _ => (value, unit.symbol()),
    };
    let has_decimal = unit != Unit::Count && value > 0.0 && value < 9.95;
    format!("{} {symbol}", thousands(value, has_decimal.into())).trim_end().to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_has_not_ended_is_a_lower_bound_and_the_worst() {
        let words = |samples: &[Sample]| Cell::new(samples, Unit::Seconds, 60_000_000_000).words();
        assert_eq!(words(&[Sample::Is(0.0031), Sample::Never, Sample::Is(0.002)]), ["3 ms", "≥ 60 s"]);
        assert_eq!(words(&[Sample::AtLeast(59.7), Sample::AtLeast(59.9)]), ["≥ 60 s", "≥ 60 s"]);
        assert_eq!(words(&[Sample::Never, Sample::Never, Sample::Is(1.0)]), ["≥ 60 s", "≥ 60 s"]);
        assert_eq!(words(&[Sample::Absent]), ["no data", "no data"]);
    }

    #[test]
    fn a_value_has_about_two_digits() {
        let rates = [388.4, 999.7, 34_041.0, 2.5e6].map(|it| words(it, Unit::BytesPerSecond));
        assert_eq!(rates, ["388 B/s", "1.0 kB/s", "34 kB/s", "2.5 MB/s"]);
        assert_eq!([0.0, 0.9996, 8.96, 9.96].map(|it| words(it, Unit::Seconds)), ["0 s", "1.0 s", "9.0 s", "10 s"]);
        assert_eq!([3.0, 15_358.0].map(|it| words(it, Unit::Count)), ["3", "15,358"]);
    }
}
