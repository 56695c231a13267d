//! The schedule on which an agent joins its seeds: until the first success, whenever it is alone, and when a seed is not a member
//! (a *stranger*).
//!
//! The driver resolves names and runs the joins; every pause and decision is made here.

use core::net::SocketAddr;
use core::time::Duration;

use crate::base::time::Instant;

/// The first pause between two attempts. A seed may be only a moment late.
const FIRST_PAUSE: Duration = Duration::from_secs(1);
/// How often an agent checks whether it has become alone.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// When a seed that answered without becoming a member is tried again. It is the agent itself, or behind another address.
const ANSWERED_PAUSE: Duration = Duration::from_secs(600);

/// What a check asks of the driver.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Check {
    /// Nothing.
    Idle,
    /// The agent is alone: join all seeds.
    JoinAll,
    /// Pass the seeds that are not members to [`JoinRetry::wants_strangers`]. They may be the other side of a long partition.
    FindStrangers,
}

/// What a driver does next to keep its agent in the cluster.
#[doc(hidden)]
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Step {
    /// Attempt the first join.
    Join,
    /// The agent has joined before: look for its seeds again.
    Rejoin,
    Wait(Duration),
    /// The last attempt that is allowed has failed.
    GiveUp,
}

/// The decisions of a `serf` agent about its seeds. The agent and the simulator both drive it.
#[doc(hidden)]
#[derive(Clone, Debug)]
pub struct JoinLoop {
    retry: JoinRetry,
    has_joined: bool,
    /// The first [`Step::Rejoin`] shows the node which members its seeds are.
    knows_seeds: bool,
    /// The last step was an attempt.
    is_attempting: bool,
}

impl JoinLoop {
    /// `has_joined`: no first join is needed.
    #[must_use]
    pub const fn new(retry: JoinRetry, has_joined: bool) -> Self {
        Self { retry, has_joined, knows_seeds: false, is_attempting: false }
    }

    /// Whether the first join is over.
    #[must_use]
    pub const fn has_joined(&self) -> bool {
        self.has_joined
    }

    /// Call this at the start, and whenever a step has ended. `is_answered`: that was a join which reached a seed.
    pub fn next(&mut self, now: Instant, is_alone: bool, is_answered: bool) -> Step {
        match (core::mem::take(&mut self.is_attempting), self.has_joined) {
            (true, true) => return Step::Wait(self.retry.after_check(is_alone)),
            (true, false) if !is_answered => {
                return self.retry.after_failure().map_or(Step::GiveUp, Step::Wait);
            }
            (false, false) => {
                self.is_attempting = true;
                return Step::Join;
            }
            _ => self.has_joined = true,
        }
        let is_due = self.retry.check(now, is_alone) != Check::Idle;
        self.is_attempting = !core::mem::replace(&mut self.knows_seeds, true) || is_due;
        if self.is_attempting { Step::Rejoin } else { Step::Wait(self.retry.after_check(is_alone)) }
    }
}

/// The join schedule of one agent.
#[derive(Clone, Debug)]
pub struct JoinRetry {
    interval: Duration,
    attempts_max: u64,
    attempts: u64,
    pause: Duration,
    /// What is left of the current interval. The early attempts come on top of one per interval.
    left: Duration,
    is_alone: bool,
    strangers_checked: Option<Instant>,
    /// The strangers that were tried last, and when to try the same ones again.
    tried: Option<(Vec<SocketAddr>, Instant)>,
}

impl JoinRetry {
    /// The schedule for `retry_interval` and `retry_max_attempts`; 0 attempts mean no limit.
    #[must_use]
    pub fn new(interval: Duration, attempts_max: u64) -> Self {
        Self {
            interval: if interval.is_zero() { FIRST_PAUSE } else { interval },
            attempts_max,
            attempts: 0,
            pause: FIRST_PAUSE,
            left: Duration::ZERO,
            is_alone: false,
            strangers_checked: None,
            tried: None,
        }
    }

    /// The first join has failed: the pause before the next attempt, or `None` to give up. One attempt per interval counts.
    pub fn after_failure(&mut self) -> Option<Duration> {
        self.attempts += u64::from(self.left.is_zero());
        (self.attempts_max == 0 || self.attempts <= self.attempts_max).then(|| self.back_off())
    }

    fn back_off(&mut self) -> Duration {
        if self.left.is_zero() {
            self.left = self.interval;
        }
        let pause = self.pause.min(self.left);
        self.left -= pause;
        self.pause = self.pause.saturating_mul(2).min(self.interval);
        pause
    }

    /// The periodic check after the first join.
    pub fn check(&mut self, now: Instant, is_alone: bool) -> Check {
        let checked = *self.strangers_checked.get_or_insert(now);
        if !core::mem::replace(&mut self.is_alone, is_alone) && is_alone {
            (self.pause, self.left) = (FIRST_PAUSE, Duration::ZERO);
        }
        if is_alone {
            Check::JoinAll
        } else if now - checked >= self.interval.max(CHECK_INTERVAL) {
            self.strangers_checked = Some(now);
            Check::FindStrangers
        } else {
            Check::Idle
        }
    }

    /// The pause before the next check, once the driver has done what the last one asked for.
    pub fn after_check(&mut self, is_alone: bool) -> Duration {
        self.is_alone &= is_alone;
        if self.is_alone { self.back_off() } else { CHECK_INTERVAL }
    }

    /// Whether to join these seeds that are not members.
    #[must_use]
    pub fn wants_strangers(&self, now: Instant, strangers: &[SocketAddr]) -> bool {
        let is_paused =
            self.tried.as_ref().is_some_and(|(tried, again)| tried == strangers && now < *again);
        !strangers.is_empty() && !is_paused
    }

    /// Whether these are the strangers that were tried last.
    #[must_use]
    pub fn has_tried(&self, strangers: &[SocketAddr]) -> bool {
        self.tried.as_ref().is_some_and(|(tried, _)| tried == strangers)
    }

    /// The join of `strangers` has ended; `is_answered`: one of them has answered.
    pub fn strangers_tried(&mut self, now: Instant, strangers: Vec<SocketAddr>, is_answered: bool) {
        self.tried = Some((strangers, if is_answered { now + ANSWERED_PAUSE } else { now }));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: u64) -> Instant {
        Instant::ZERO + Duration::from_secs(seconds)
    }

    #[test]
    fn pauses_grow_to_the_interval_and_one_attempt_counts_in_it() {
        let pauses = |interval, attempts| {
            let mut retry = JoinRetry::new(Duration::from_secs(interval), attempts);
            core::iter::from_fn(|| retry.after_failure())
                .take(8)
                .map(|it| it.as_secs())
                .collect::<Vec<_>>()
        };
        assert_eq!(pauses(30, 0), [1, 2, 4, 8, 15, 30, 30, 30]);
        assert_eq!(pauses(30, 2), [1, 2, 4, 8, 15, 30]);
        assert_eq!(pauses(1, 3), [1, 1, 1]);
        assert_eq!(pauses(2, 2), [1, 1, 2]);
    }

    #[test]
    fn the_back_off_starts_anew_whenever_the_agent_becomes_alone() {
        let mut retry = JoinRetry::new(Duration::from_secs(30), 0);
        for _ in 0..2 {
            for pause in [1, 2, 4] {
                assert_eq!(retry.check(at(0), true), Check::JoinAll);
                assert_eq!(retry.after_check(true).as_secs(), pause);
            }
            assert_eq!(retry.after_check(false), CHECK_INTERVAL);
        }
    }

    #[test]
    fn a_stranger_that_has_answered_is_left_alone_for_ten_minutes() {
        let mut retry = JoinRetry::new(Duration::from_secs(30), 0);
        assert_eq!(
            [0, 29, 30].map(|it| retry.check(at(it), false)),
            [Check::Idle, Check::Idle, Check::FindStrangers]
        );
        let strangers = vec![SocketAddr::from(([10, 0, 0, 1], 7946))];
        assert!(retry.wants_strangers(at(30), &strangers) && !retry.wants_strangers(at(30), &[]));
        retry.strangers_tried(at(30), strangers.clone(), false);
        assert!(retry.wants_strangers(at(60), &strangers));
        retry.strangers_tried(at(60), strangers.clone(), true);
        assert!(
            !retry.wants_strangers(at(659), &strangers)
                && retry.wants_strangers(at(660), &strangers)
        );
    }

    #[test]
    fn the_loop_joins_until_a_seed_answers_and_then_whenever_it_is_alone() {
        let mut joins = JoinLoop::new(JoinRetry::new(Duration::from_secs(30), 0), false);
        let (second, check) = (Step::Wait(FIRST_PAUSE), Step::Wait(CHECK_INTERVAL));
        for (is_alone, is_answered, step) in [
            (true, false, Step::Join),
            (true, false, second),
            // Company does not replace the first join.
            (false, false, Step::Join),
            (false, true, Step::Rejoin),
            (false, false, check),
            (false, false, check),
            (true, false, Step::Rejoin),
            (true, true, second),
        ] {
            assert_eq!(joins.next(Instant::ZERO, is_alone, is_answered), step);
        }
    }
}
