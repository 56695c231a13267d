//! How long the requests of one run took over time, in a fixed number of intervals.

use std::collections::BTreeMap;

use uwasa_sim_scenario::{Measure, Nanos};

/// A chart has about ten pixels for each.
const INTERVALS: u64 = 120;

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Latencies {
    /// The length of an interval.
    pub step: Nanos,
    /// By the measure of their latency and the number of the interval in which they began.
    pub intervals: BTreeMap<(Measure, u64), Interval>,
}

/// The requests of one kind that began in one interval.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Interval {
    /// How many succeeded. The next three are about those.
    pub succeeded: u64,
    pub fastest: Nanos,
    pub slowest: Nanos,
    pub total: Nanos,
    /// The longest time until a failure; `None`: none failed.
    pub slowest_failure: Option<Nanos>,
}

impl Latencies {
    pub(crate) fn new(duration: Nanos) -> Self {
        Self { step: duration.div_ceil(INTERVALS).max(1), intervals: BTreeMap::new() }
    }

    pub(crate) fn add(&mut self, measure: Measure, began: Nanos, took: Nanos, has_failed: bool) {
        let it = self.intervals.entry((measure, began / self.step)).or_default();
        if has_failed {
            it.slowest_failure = it.slowest_failure.max(Some(took));
            return;
        }
        it.fastest = if it.succeeded == 0 { took } else { it.fastest.min(took) };
        it.slowest = it.slowest.max(took);
        it.total = it.total.saturating_add(took);
        it.succeeded += 1;
    }
}
