//! What each expectation is about, which decides the unit of its figure and the chart that shows it.

use uwasa_sim_base::seconds;
use uwasa_sim_engine::results::metric_table::Unit;
use uwasa_sim_scenario::{
    Expect, ExpectKind, FigureBound, Objective, Scenario, TrafficBound, WritesAgain,
};
use uwasa_sim_summary::PoolSummary;
use uwasa_sim_summary::figures::NO_DATA;
pub use uwasa_sim_summary::figures::brief;
use uwasa_sim_summary::outcome::ExpectOutcome;

/// An `[[expect]]` block of any kind.
#[derive(Clone, Copy)]
pub enum Subject<'a> {
    Gossip(&'a Expect),
    Failover(&'a WritesAgain),
    Objective(&'a Objective),
    Traffic(&'a TrafficBound),
    Figure(&'a Expect, &'a FigureBound),
}

impl<'a> Subject<'a> {
    /// In the order of the verdicts.
    pub fn all(pool: &'a Scenario) -> Vec<Self> {
        let of =
            |it: &'a Expect| it.figure().map_or(Self::Gossip(it), |bound| Self::Figure(it, bound));
        let mut all = Vec::from_iter(pool.expects.iter().map(of));
        if let Some(servers) = pool.servers() {
            all.extend(servers.expects.iter().map(Self::Failover));
            all.extend(servers.objectives.iter().map(Self::Objective));
            all.extend(servers.traffic_bounds.iter().map(Self::Traffic));
        }
        all
    }

    /// Its line in the file; 0: it is from `--set`.
    pub(super) const fn line(self) -> usize {
        match self {
            Self::Gossip(it) | Self::Figure(it, _) => it.line,
            Self::Failover(it) => it.line,
            Self::Objective(it) => it.line,
            Self::Traffic(it) => it.line,
        }
    }

    /// The unit of [`ExpectOutcome::figures`].
    pub fn unit(self) -> Unit {
        match self {
            Self::Gossip(Expect { kind: ExpectKind::NoFalseFailures, .. }) => Unit::Count,
            Self::Gossip(_) | Self::Failover(_) => Unit::Seconds,
            Self::Objective(it) => Unit::of(it.measure),
            Self::Traffic(_) => Unit::BytesPerSecond,
            Self::Figure(_, it) => it.name.metric.unit,
        }
    }

    /// The lower and the upper bound in that unit, for the expectations that bound a figure of each seed.
    pub fn bounds(self) -> [Option<f64>; 2] {
        match self {
            Self::Gossip(Expect { kind: ExpectKind::NoFalseFailures, .. }) => [None, Some(0.0)],
            Self::Gossip(Expect {
                kind: ExpectKind::EventCoverage { within, .. } | ExpectKind::Detected { within, .. },
                ..
            }) => [None, Some(seconds(*within))],
            Self::Gossip(Expect { kind: ExpectKind::Query { within, .. }, .. }) => {
                [None, within.map(seconds)]
            }
            Self::Gossip(_) => [None, None],
            Self::Failover(it) => [None, Some(seconds(it.within))],
            Self::Objective(it) => [it.at_least, it.at_most].map(|bound| {
                let scale = match it.measure {
                    measure if measure.is_time() => 1e9,
                    measure if measure.is_count() => 1.0,
                    _ => 1e6,
                };
                Some(bound? as f64 / scale)
            }),
            Self::Traffic(it) => [None, Some(it.at_most as f64)],
            Self::Figure(_, it) => [it.at_least, it.at_most],
        }
    }

    /// The seconds within which an expectation about gossip must be met, if its figure is the time until it is.
    pub fn deadline(self) -> Option<f64> {
        let Self::Gossip(expect) = self else { return None };
        match expect.kind {
            ExpectKind::EventCoverage { within: time, .. }
            | ExpectKind::Detected { within: time, .. }
            | ExpectKind::Coordinates { by: time, .. }
            | ExpectKind::ShutDown { by: time, .. } => Some(seconds(time)),
            ExpectKind::Query { within, .. } => within.map(seconds),
            ExpectKind::Figure(_)
            | ExpectKind::FaultBegins { .. }
            | ExpectKind::NoFalseFailures
            | ExpectKind::ConvergedBy { .. }
            | ExpectKind::StateAt { .. }
            | ExpectKind::JoinedThenFailed { .. }
            | ExpectKind::Keys { .. }
            | ExpectKind::Tags { .. }
            | ExpectKind::Status { .. }
            | ExpectKind::ToldOnce { .. }
            | ExpectKind::Queues { .. }
            | ExpectKind::Up { .. } => None,
        }
    }

    /// The [`Self::deadline`], or else the second of the run at which an expectation about the member lists is judged.
    pub(super) fn due(self) -> Option<f64> {
        let Self::Gossip(expect) = self else { return None };
        if let ExpectKind::ConvergedBy { by: time }
        | ExpectKind::StateAt { at: time, .. }
        | ExpectKind::Status { by: time, .. }
        | ExpectKind::JoinedThenFailed { by: time, .. } = expect.kind
        {
            return Some(seconds(time));
        }
        self.deadline()
    }

    /// Whether the seed with the lowest value is the one that is nearest to a miss.
    pub(super) fn is_lower_worse(self) -> bool {
        matches!(self.bounds(), [Some(_), None])
    }

    /// The median and the worst value over the seeds; `None`: it measures no number.
    pub(super) fn median_and_worst(
        self,
        pool: &PoolSummary<'_>,
        outcome: &ExpectOutcome,
    ) -> Option<[String; 2]> {
        let it = outcome.figures.as_ref().filter(|it| it.seeds > 0)?;
        let worst = if self.is_lower_worse() && it.never == 0 { it.min } else { it.max };
        let unsampled = (0..pool.results.len()).filter(|seed| self.lacks_sample(pool, *seed));
        let lacks_samples = it.never > 0 && unsampled.count() == it.never;
        Some([it.median, worst].map(|value| self.in_brief(value, lacks_samples)))
    }

    /// Whether the clients of the seed at this position had no result from which to measure the figure.
    pub(super) fn lacks_sample(self, pool: &PoolSummary<'_>, seed: usize) -> bool {
        let Self::Objective(Objective { measure, zone, subject, .. }) = self else { return false };
        pool.writes.as_ref().and_then(|it| it.seeds.get(seed)).is_some_and(|it| {
            let reading = it.impact.reading(*measure, zone.as_deref(), subject.as_deref());
            reading.sample(*measure).value().is_none()
        })
    }

    /// Its figure in few characters. An outage without a value either had no sample, or did not end.
    pub(super) fn in_brief(self, value: Option<f64>, lacks_sample: bool) -> String {
        if value.is_none() && lacks_sample { NO_DATA.into() } else { brief(value, self.unit()) }
    }
}
