//! When an agent tries to join a gossip pool: `retry_join` until it has company, and again whenever it has lost the
//! cluster, since the names of its seeds may then resolve to new servers.

use core::time::Duration;

/// The pause after the first failed attempt. It is shorter than `retry_interval`, so that agents that start together find
/// each other quickly.
const FIRST_PAUSE: Duration = Duration::from_millis(500);
/// How often an agent checks whether it has lost the cluster.
const CHECK_INTERVAL: Duration = Duration::from_secs(3);
/// The shortest time between two warnings about failed attempts.
const WARNING_INTERVAL: Duration = Duration::from_secs(20);

/// The pauses between the attempts to join one pool.
#[derive(Clone, Debug)]
pub struct JoinSchedule {
    interval: Duration,
    attempts_max: u64,
    retry: Duration,
    check: Duration,
    next_warning: Duration,
}

impl JoinSchedule {
    /// The schedule for `retry_interval` and `retry_max`; 0 attempts mean no limit.
    #[must_use]
    pub fn new(interval: Duration, attempts_max: u64) -> Self {
        Self {
            interval,
            attempts_max,
            retry: FIRST_PAUSE.min(interval),
            check: CHECK_INTERVAL,
            next_warning: Duration::ZERO,
        }
    }

    /// Whether to log an attempt that has failed `elapsed` after the start.
    #[doc(hidden)]
    pub fn should_warn(&mut self, elapsed: Duration) -> bool {
        let is_due = elapsed >= self.next_warning;
        if is_due {
            self.next_warning = elapsed.saturating_add(WARNING_INTERVAL);
        }
        is_due
    }

    /// The pause after a failed attempt to join for the first time, `elapsed` after the start. `None`: the agent gives up,
    /// because the time of `retry_max` attempts at full intervals has passed.
    pub fn after_failure(&mut self, elapsed: Duration) -> Option<Duration> {
        let pauses = u32::try_from(self.attempts_max).unwrap_or(u32::MAX).saturating_sub(1);
        if self.attempts_max > 0 && elapsed >= self.interval.saturating_mul(pauses) {
            return None;
        }
        let pause = self.retry;
        self.retry = pause.saturating_mul(2).min(self.interval);
        Some(pause)
    }

    /// The pause before the next check of an agent that has joined. `is_lost`: it has just had to try again.
    pub fn after_check(&mut self, is_lost: bool) -> Duration {
        self.check = if is_lost {
            self.check.saturating_add(self.check / 2).min(self.interval).max(FIRST_PAUSE)
        } else {
            CHECK_INTERVAL
        };
        self.check
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const INTERVAL: Duration = Duration::from_secs(10);

    #[test]
    fn the_first_failure_is_logged_and_later_ones_are_rate_limited() {
        let mut schedule = JoinSchedule::new(INTERVAL, 0);
        let logged = [0, 1, 19, 20, 21].map(|at| schedule.should_warn(Duration::from_secs(at)));
        assert_eq!(logged, [true, false, false, true, false]);
    }

    #[test]
    fn pauses_double_up_to_the_interval_and_end_with_the_time_of_the_last_attempt() {
        let (mut schedule, mut elapsed) = (JoinSchedule::new(INTERVAL, 3), Duration::ZERO);
        let pauses = std::iter::from_fn(|| {
            schedule.after_failure(elapsed).inspect(|pause| elapsed += *pause)
        });
        let pauses: Vec<u128> = pauses.map(|pause| pause.as_millis()).collect();
        assert_eq!(pauses, [500, 1_000, 2_000, 4_000, 8_000, 10_000]);
        assert!(JoinSchedule::new(INTERVAL, 0).after_failure(Duration::MAX).is_some());
    }

    #[test]
    fn an_agent_that_has_lost_the_cluster_backs_off_until_it_is_connected_again() {
        let mut schedule = JoinSchedule::new(INTERVAL, 0);
        let pauses = [true, true, true, false].map(|lost| schedule.after_check(lost).as_millis());
        assert_eq!(pauses, [4_500, 6_750, 10_000, 3_000]);
    }
}
