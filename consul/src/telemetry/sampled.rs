//! Timings of work that is too quick to time each time. All of it is counted, because dashboards take rates from the count.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// How many are timed between two publications.
const TIMED_MAX: u64 = 100;

pub(crate) static DOMAIN_QUERY: Sampled = Sampled::new("dns.domain_query");
pub(crate) static PTR_QUERY: Sampled = Sampled::new("dns.ptr_query");
pub(crate) static RESOLVE_TOKEN: Sampled = Sampled::new("acl.ResolveToken");
static READS: [Sampled; 3] = [
    Sampled::new("txn.read"),
    Sampled::new("prepared-query.execute"),
    Sampled::new("prepared-query.explain"),
];

pub(crate) struct Sampled {
    name: &'static str,
    /// How many have begun since the last publication.
    begun: AtomicU64,
    state: Mutex<State>,
}

struct State {
    /// How many had begun at the last publication.
    total: u64,
    /// Those that wait for a mean to be recorded with.
    untimed: u64,
    /// The number and the sum of the times since the last publication.
    timed: (u32, Duration),
}

/// Records its age when it is dropped.
pub(crate) struct Timer(&'static Sampled, Instant);

impl Drop for Timer {
    fn drop(&mut self) {
        let time = self.1.elapsed();
        super::record(self.0.name, time);
        let timed = &mut self.0.lock().timed;
        *timed = (timed.0 + 1, timed.1 + time);
    }
}

impl Sampled {
    const fn new(name: &'static str) -> Self {
        let state = State { total: 0, untimed: 0, timed: (0, Duration::ZERO) };
        Self { name, begun: AtomicU64::new(0), state: Mutex::new(state) }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn begin(&'static self) -> Option<Timer> {
        (self.begun.fetch_add(1, Relaxed) < TIMED_MAX).then(|| Timer(self, Instant::now()))
    }

    /// How many had begun at the last publication.
    pub(crate) fn total(&self) -> u64 {
        self.lock().total
    }

    /// The mean of those that were timed, and how many were not.
    fn take_untimed(&self) -> Option<(Duration, u64)> {
        let (mut state, begun) = (self.lock(), self.begun.swap(0, Relaxed));
        state.total += begun;
        state.untimed += begun.saturating_sub(TIMED_MAX);
        let (count, sum) = std::mem::take(&mut state.timed);
        Some((sum.checked_div(count)?, std::mem::take(&mut state.untimed)))
    }
}

pub(crate) fn begin_read(name: &str) -> Option<Timer> {
    READS.iter().find(|it| it.name == name)?.begin()
}

pub(crate) fn publish() {
    for it in [&DOMAIN_QUERY, &PTR_QUERY, &RESOLVE_TOKEN].into_iter().chain(&READS) {
        if let Some((mean, count @ 1..)) = it.take_untimed() {
            let count = usize::try_from(count).unwrap_or(usize::MAX);
            metrics::histogram!(it.name).record_many(mean.as_secs_f64() * 1_000.0, count);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn untimed_work_is_counted_once_a_time_is_known() {
        static WORK: Sampled = Sampled::new("work");
        let timers: Vec<_> = (0..250).filter_map(|_| WORK.begin()).collect();
        assert_eq!((timers.len(), WORK.take_untimed(), WORK.total()), (100, None, 250));
        drop(timers);
        assert_eq!(WORK.take_untimed().map(|it| it.1), Some(150));
        assert!(WORK.begin().is_some());
        assert_eq!(WORK.take_untimed().map(|it| it.1), Some(0));
    }
}
