//! Shortens the push/pull period while the sides of a partition merge.
//!
//! docs/protocol.md, "Healing". Every member refutes its death then. Gossip carries a few hundred refutations per second, and a
//! push/pull all that the peer has.
//!
//! When 16 members have returned within 6 s, the push/pull period is twice the time since the last such burst, and at least 2 s, with a
//! jitter of ±50 %. After 15 s it is regular again. These times scale with the shorter of `push_pull_interval` and `reconnect_interval`.
//! In the long run, a regular period has at most 16 early push/pulls.

use crate::base::rng::Rng;
use crate::base::time::Instant;

/// So many returns within a window are a burst.
const BURST: u32 = 16;
/// The window and the shortest period, as fractions of `base`.
const WINDOW_DIVISOR: u64 = 5;
const SHORTEST_DIVISOR: u64 = 15;
/// Early push/pulls per regular period. Without a limit, members that flap on a congested link would add to its load.
const EARLY_MAX: u64 = 16;

/// The returns of absent members. Durations are in nanoseconds, and `base` is 30 s by default.
#[derive(Debug, Default)]
pub(super) struct Returns {
    count: u32,
    since: Instant,
    burst_at: Option<Instant>,
    /// When the early push/pulls so far are paid for.
    paid_at: Instant,
}

impl Returns {
    /// Counts a return. Returns whether it completes a burst that does not follow another.
    pub(super) fn add(&mut self, now: Instant, base: u64) -> bool {
        let is_old = |at| now.nanos_since(at) > base / WINDOW_DIVISOR;
        if self.count == 0 || is_old(self.since) {
            (self.count, self.since) = (0, now);
        }
        self.count = (self.count + 1) % BURST;
        self.count == 0 && self.burst_at.replace(now).is_none_or(is_old)
    }

    /// The time until the next push/pull. It grows with the age of the last burst, up to the regular `period`.
    pub(super) fn wait(&mut self, now: Instant, base: u64, period: u64, rng: &mut Rng) -> u64 {
        let age = self.burst_at.map(|at| now.nanos_since(at));
        let Some(age) = age.filter(|age| *age < base / 2) else { return period };
        let mean = (2 * age).max(base / SHORTEST_DIVISOR);
        self.paid_at = self.paid_at.max(now).plus_nanos(period / EARLY_MAX);
        let debt = self.paid_at.nanos_since(now).saturating_sub(period);
        (mean / 2 + rng.stagger(mean)).max(debt).clamp(1, period)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::time::SECOND;

    const BASE: u64 = 30 * SECOND;
    const PERIOD: u64 = 7 * BASE;

    /// The push/pulls of ten periods, with so many returns in each second.
    fn push_pulls(returns: impl Fn(u64) -> u64) -> u64 {
        let (mut it, mut rng) = (Returns::default(), Rng::from_seed([1; 32]));
        let (mut next, mut count) = (PERIOD, 0);
        for second in 0..=10 * PERIOD / SECOND {
            let (now, is_due) = (Instant::from_nanos(second * SECOND), second * SECOND >= next);
            count += u64::from(is_due);
            if (0..returns(second)).fold(is_due, |any, _| it.add(now, BASE) | any) {
                next = now.as_nanos() + it.wait(now, BASE, PERIOD, &mut rng);
            }
        }
        count
    }

    #[test]
    fn a_merge_brings_a_few_push_pulls_and_a_rolling_restart_none() {
        assert!((12..=15).contains(&push_pulls(|second| if second == 1 { 500 } else { 0 })));
        assert_eq!(push_pulls(|_| 2), 10);
    }

    #[test]
    fn members_that_keep_flapping_cause_a_bounded_load() {
        assert!((100..=11 * EARLY_MAX).contains(&push_pulls(|_| 20)));
    }
}
