//! The figures of one pool in one run.

use serde::{Serialize, Serializer};
use serde_json::Value;
use uwasa_sim_scenario::figures::{Kind, Metric, Subject, Unit};

use super::statistic::Sample;

/// The figures of one subject, such as the pool, one sending of an event, or one crash. In JSON they are an object.
#[derive(Clone)]
pub struct Part {
    pub subject: Subject,
    /// The host that has crashed or left; otherwise empty.
    pub host: String,
    /// A figure that does not apply has no cell, unless released JSON has a `null` for it.
    pub cells: Vec<(&'static Metric, Sample)>,
    /// The times of a zone that tables show as `none`, because no client would call them an outage.
    pub negligible: Vec<&'static Metric>,
}

impl Part {
    pub fn new(subject: Subject, cells: &[(&'static Metric, Sample)]) -> Self {
        Self { subject, host: String::new(), cells: cells.to_vec(), negligible: Vec::new() }
    }

    pub(super) fn add(&mut self, metric: &'static Metric, sample: impl Into<Sample>) {
        self.cells.push((metric, sample.into()));
    }

    /// Adds a figure that only some runs have.
    pub(super) fn add_some(&mut self, metric: &'static Metric, sample: Option<impl Into<Sample>>) {
        self.cells.extend(sample.map(|it| (metric, it.into())));
    }

    pub fn sample(&self, metric: &Metric) -> Sample {
        self.cells.iter().find(|it| it.0 == metric).map_or(Sample::Absent, |it| it.1)
    }

    /// The value of a [`Unit::Count`]; 0 if it has none.
    #[expect(clippy::cast_possible_truncation, reason = "a whole number below 2^53")]
    pub fn count(&self, metric: &Metric) -> usize {
        self.sample(metric).value().unwrap_or(0.0) as usize
    }

    /// Each figure with its value in JSON, where a count has no fraction.
    #[expect(clippy::cast_possible_truncation, reason = "a count below 2^53")]
    pub fn json(&self) -> impl Iterator<Item = (&'static Metric, Value)> {
        self.cells.iter().map(|&(metric, sample)| match sample.value() {
            Some(value) if metric.unit == Unit::Count => (metric, (value as u64).into()),
            value => (metric, value.into()),
        })
    }
}

impl Serialize for Part {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.json().map(|(metric, value)| (metric.json_key(), value)))
    }
}

/// All parts, in the order of the lines in `table.csv`.
#[derive(Clone)]
pub struct Values(pub Vec<Part>);

impl Values {
    /// The parts of one kind, such as the events.
    pub fn parts(&self, kind: Kind) -> impl Iterator<Item = &Part> + Clone {
        self.0.iter().filter(move |it| it.cells.first().is_some_and(|it| it.0.kind == kind))
    }

    /// The samples of a figure, of those subjects that `subject` covers. A run with three crashes has three of `crash.t100`.
    pub fn samples(&self, subject: &Subject, metric: &Metric) -> impl Iterator<Item = Sample> {
        let parts = self.parts(metric.kind).filter(|it| subject.covers(&it.subject));
        parts.map(|it| it.sample(metric)).filter(|it| *it != Sample::Absent)
    }

    /// The first sample of a figure, which for a figure of the pool is the only one.
    pub fn sample(&self, metric: &Metric) -> Sample {
        self.parts(metric.kind).next().map_or(Sample::Absent, |it| it.sample(metric))
    }

    pub fn get(&self, metric: &Metric) -> Option<f64> {
        self.sample(metric).value()
    }

    /// The value of a [`Unit::Count`].
    pub fn count(&self, metric: &Metric) -> usize {
        self.parts(metric.kind).next().map_or(0, |it| it.count(metric))
    }
}
