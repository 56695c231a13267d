//! Single events, departures, zones, routes and kinds of requests, each over the seeds that have it.

use std::collections::BTreeMap;

use uwasa_core::collections::Order as _;
use uwasa_sim_engine::results::statistic::{Quantiles, Sample};
use uwasa_sim_engine::results::values::{Part, Values};
use uwasa_sim_scenario::figures::{EVENT_RECEIVED, Kind, MORE, Metric};

/// One subject, with its figures in each seed that has it.
pub struct Occurrence<'a> {
    /// The word before its name in that of a figure, such as `event` or `crash`.
    pub kind: &'static str,
    /// Its name, or the host that has departed.
    pub name: &'a str,
    /// Its place among all of its kind, from 0.
    pub index: usize,
    pub seeds: Vec<&'a Part>,
}

impl<'a> Occurrence<'a> {
    /// What happens differs from seed to seed where nodes stop themselves, so places in the list do not tell who is who. The second
    /// leave of a node is not its first, nor its crash.
    pub fn all(runs: &'a [Values], kind: Kind) -> Vec<Self> {
        let (mut places, mut all) = (BTreeMap::new(), Vec::new());
        for run in runs {
            let mut before = BTreeMap::new();
            for part in run.parts(kind) {
                let (kind, name) = part.subject.words();
                let name = if part.host.is_empty() { name } else { &part.host };
                let nth: &mut usize = before.entry((kind, name)).or_default();
                let index = *places.entry((kind, name, *nth)).or_insert(all.len());
                all.extend((index == all.len()).then(|| Self {
                    kind,
                    name,
                    index,
                    seeds: Vec::new(),
                }));
                all[index].seeds.push(part);
                *nth += 1;
            }
        }
        all
    }

    pub fn is_coalesced(&self) -> bool {
        self.seeds.iter().flat_map(|it| &it.cells).any(|it| it.0 == EVENT_RECEIVED)
    }

    pub fn samples(&self, metric: &Metric) -> impl Iterator<Item = Sample> {
        self.seeds.iter().map(move |it| it.sample(metric))
    }

    pub fn has(&self, metric: &Metric) -> bool {
        self.samples(metric).any(|it| it != Sample::Absent)
    }

    pub fn over(&self, metric: &Metric) -> Quantiles {
        Quantiles::of(self.samples(metric).map(Sample::value))
    }

    /// The sum of a count.
    pub fn total(&self, metric: &Metric) -> u64 {
        self.seeds.iter().map(|it| it.count(metric) as u64).sum()
    }

    /// The number of seeds in which the figure is a lower bound or has no value.
    pub fn unresolved(&self, metric: &Metric) -> usize {
        self.samples(metric).filter(|it| matches!(it, Sample::AtLeast(_) | Sample::Never)).count()
    }

    /// The seeds that have the median and the worst value of a figure; `None`: the subject lacks that figure.
    pub fn median_and_worst(&self, metric: &'static Metric) -> Option<[&'a Part; 2]> {
        let rank = |it: &Part| {
            let (sample, is_outage) = (it.sample(metric), !it.negligible.contains(&metric));
            // The bits of numbers that are not negative have the same order as the numbers.
            let value = sample.value().map_or(u64::MAX, f64::to_bits);
            (is_outage, value, matches!(sample, Sample::AtLeast(_)))
        };
        let mut all = self.has(metric).then(|| self.seeds.clone())?;
        all.order_by_key(|it| rank(it));
        let last = all.len() - 1;
        let is_least_worst = metric.is(MORE) && all[last].sample(metric) != Sample::Never;
        Some([all[last / 2], all[if is_least_worst { 0 } else { last }]])
    }
}

#[cfg(test)]
mod tests {
    use uwasa_sim_engine::results::metric_table::{KNOWN_T100, measure};
    use uwasa_sim_engine::run::{Options, run};
    use uwasa_sim_scenario::Spec;

    use super::*;

    /// The second departure of one seed was taken for the second of the other, whoever it was.
    #[test]
    fn figures_of_a_node_are_of_that_node_in_every_seed() {
        let text = "title = \"t\"\nnodes = 6\nduration = \"40s\"\n\
                    [[fault]]\nat = \"1s\"\ncrash = [\"host2\"]\n\
                    [[work]]\nat = \"20s\"\nleave = [\"host3\"]\n";
        let spec = Spec::of(text);
        let mut results: Vec<_> =
            (1..=2).map(|seed| run(&spec, seed, &Options::default()).into_root()).collect();
        results[1].departures.remove(0);
        let mut runs = Vec::from_iter(results.iter().map(|it| measure(spec.root(), it)));
        let all = Occurrence::all(&runs, Kind::Departure);
        assert_eq!(
            Vec::from_iter(all.iter().map(|it| (it.name, it.seeds.len()))),
            [("host2", 1), ("host3", 2)]
        );
        assert!(
            all[0].over(KNOWN_T100).median > Some(1.0) && all[1].over(KNOWN_T100).max < Some(2.0)
        );
        runs.reverse();
        assert_eq!(
            Occurrence::all(&runs, Kind::Departure).len(),
            2,
            "also what the first seed lacks"
        );
    }
}
