//! One figure of one incident over the seeds, and its words.

use uwasa_sim_base::seconds;
use uwasa_sim_engine::results::statistic::{Sample, Statistic};
use uwasa_sim_scenario::Nanos;
use uwasa_sim_scenario::figures::Unit;
use uwasa_sim_summary::figures::brief;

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

    /// The median and the worst seed.
    pub(crate) fn words(&self) -> [String; 2] {
        self.values.map(|sample| match sample {
            Sample::Is(value) => brief(Some(value), self.unit),
            Sample::AtLeast(value) => format!("≥ {}", brief(Some(value), self.unit)),
            Sample::Never | Sample::Absent => "no data".into(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_has_not_ended_is_a_lower_bound_and_the_worst() {
        let words = |samples: &[Sample]| Cell::new(samples, Unit::Seconds, 60_000_000_000).words();
        assert_eq!(
            words(&[Sample::Is(0.0031), Sample::Never, Sample::Is(0.002)]),
            ["3 ms", "≥ 60.0 s"]
        );
        assert_eq!(
            words(&[Sample::AtLeast(59.7), Sample::AtLeast(59.9)]),
            ["≥ 59.7 s", "≥ 59.9 s"]
        );
        assert_eq!(
            words(&[Sample::Never, Sample::Never, Sample::Is(1.0)]),
            ["≥ 60.0 s", "≥ 60.0 s"]
        );
        assert_eq!(words(&[Sample::Absent]), ["no data", "no data"]);
    }
}
