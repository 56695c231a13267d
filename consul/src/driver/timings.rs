//! The timings that alerts on Consul read as quantiles.

use std::collections::VecDeque;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

/// The quantiles are of the latest samples, up to this many and this old.
const SAMPLES_MAX: usize = 1_024;
const AGE_MAX: Duration = Duration::from_secs(60);

pub(crate) static COMMIT: Timing = Timing::new("raft.commitTime");
pub(crate) static LAST_CONTACT: Timing = Timing::new("raft.leader.lastContact");
pub(crate) static KV_APPLY: Timing = Timing::new("kvs.apply");

/// A metric in milliseconds, with its latest samples.
pub(crate) struct Timing {
    pub(crate) name: &'static str,
    samples: Mutex<VecDeque<(Instant, f64)>>,
}

impl Timing {
    const fn new(name: &'static str) -> Self {
        Self { name, samples: Mutex::new(VecDeque::new()) }
    }

    pub(super) fn record(&self, time: Duration, now: Instant) {
        let milliseconds = time.as_secs_f64() * 1_000.0;
        metrics::histogram!(self.name).record(milliseconds);
        let mut samples = self.samples.lock().unwrap_or_else(PoisonError::into_inner);
        if samples.len() == SAMPLES_MAX {
            samples.pop_front();
        }
        samples.push_back((now, milliseconds));
    }

    /// The median, and the 90th and 99th percentile; NaN without samples.
    pub(crate) fn quantiles(&self) -> [(&'static str, f64); 3] {
        let samples = self.samples.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let mut times: Vec<f64> = samples
            .into_iter()
            .filter(|(at, _)| at.elapsed() < AGE_MAX)
            .map(|(_, time)| time)
            .collect();
        times.sort_by(f64::total_cmp);
        let at =
            |percent: usize| times.get(times.len() * percent / 100).copied().unwrap_or(f64::NAN);
        [("0.5", at(50)), ("0.9", at(90)), ("0.99", at(99))]
    }
}
