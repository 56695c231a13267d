//! When an agent tries to join a gossip pool: `retry_join` until it has company, and again whenever it has lost the
//! cluster, since the names of its seeds may then resolve to new servers.
//!
//! New servers cannot be told from another cluster, so an agent without servers joins any seed that answers ([`Step::Join`]). One
//! that still sees a server joins only seeds of its own cluster ([`Step::Rejoin`]).

use core::time::Duration;

use uwasa_core::retry::Step;

/// The pause after the first failed attempt. It is shorter than `retry_interval`, so that agents that start together find
/// each other quickly.
const FIRST_PAUSE: Duration = Duration::from_millis(500);
/// How often an agent checks whether it has lost the cluster.
const CHECK_INTERVAL: Duration = Duration::from_secs(3);
/// The shortest time between two warnings about failed attempts.
const WARNING_INTERVAL: Duration = Duration::from_secs(20);

/// An agent's contact with the servers, or on the WAN with the other datacenters.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Contact {
    /// It lacks neither a leader nor a link.
    Full,
    /// It lacks a leader or a link, but gossip shows servers of its cluster.
    Partial,
    /// Clients that still see each other may have lost them all.
    Lost,
}

/// What an agent knows when a [`Step`] has ended.
#[derive(Clone, Copy, Debug)]
pub struct JoinStatus {
    /// Since the first step.
    pub elapsed: Duration,
    /// It sees no other member of the pool.
    pub is_alone: bool,
    /// Its contact with the servers.
    pub contact: Contact,
    /// The step was an attempt that reached a seed.
    pub is_answered: bool,
}

/// The decisions of a `consul` agent about the seeds of one pool. The agent and the simulator both drive it.
#[derive(Clone, Debug)]
pub struct PoolJoins {
    schedule: JoinSchedule,
    is_wan: bool,
    has_joined: bool,
    /// An agent that has just joined is given time to find the servers.
    has_waited: bool,
    /// The last step was an attempt.
    is_attempting: bool,
    /// The attempt before the last step may have left a seed unreached.
    has_failed: bool,
}

impl PoolJoins {
    /// `has_joined`: no first join is needed.
    #[must_use]
    pub const fn new(schedule: JoinSchedule, is_wan: bool, has_joined: bool) -> Self {
        Self {
            schedule,
            is_wan,
            has_joined,
            has_waited: false,
            is_attempting: false,
            has_failed: false,
        }
    }

    /// Whether the first join is over.
    #[must_use]
    pub const fn has_joined(&self) -> bool {
        self.has_joined
    }

    /// Whether to log the errors of the attempt that the last call of [`Self::next`] was told of.
    pub fn should_warn(&mut self, elapsed: Duration) -> bool {
        core::mem::take(&mut self.has_failed) && self.schedule.should_warn(elapsed)
    }

    /// Call this at the start, and whenever a step has ended.
    pub fn next(&mut self, status: JoinStatus) -> Step {
        let JoinStatus { elapsed, is_alone, contact, is_answered } = status;
        let has_attempted = core::mem::take(&mut self.is_attempting);
        if self.has_joined {
            self.has_failed = has_attempted;
            let is_check = core::mem::replace(&mut self.has_waited, true) && !has_attempted;
            self.is_attempting = is_check && contact != Contact::Full;
            if self.is_attempting {
                return if contact == Contact::Lost { Step::Join } else { Step::Rejoin };
            }
            return Step::Wait(self.schedule.after_check(has_attempted));
        }
        // The seeds may include this agent's own address, so an answer is not enough. In the WAN pool company is not enough
        // either: the servers of one datacenter meet there by themselves.
        self.has_joined = !is_alone && (!self.is_wan || has_attempted && is_answered);
        // Each WAN seed may be the only way to its datacenter.
        self.has_failed = has_attempted && (!self.has_joined || self.is_wan);
        if !self.has_joined {
            if !has_attempted {
                self.is_attempting = true;
                return Step::Join;
            }
            if let Some(pause) = self.schedule.after_failure(elapsed) {
                return Step::Wait(pause);
            }
            if !self.is_wan || contact == Contact::Lost {
                return Step::GiveUp;
            }
            self.has_joined = true;
        }
        self.has_waited = true;
        Step::Wait(self.schedule.after_check(false))
    }
}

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

    #[test]
    fn an_agent_joins_until_it_has_company_and_again_when_it_has_lost_the_servers() {
        let mut joins = PoolJoins::new(JoinSchedule::new(INTERVAL, 0), false, false);
        for (is_alone, contact, step) in [
            (true, Contact::Lost, Step::Join),
            // It has answered itself.
            (true, Contact::Lost, Step::Wait(FIRST_PAUSE)),
            (false, Contact::Lost, Step::Wait(CHECK_INTERVAL)),
            (false, Contact::Lost, Step::Join),
            (false, Contact::Lost, Step::Wait(CHECK_INTERVAL * 3 / 2)),
            (false, Contact::Full, Step::Wait(CHECK_INTERVAL)),
            (false, Contact::Partial, Step::Rejoin),
        ] {
            let status =
                JoinStatus { elapsed: Duration::ZERO, is_alone, contact, is_answered: true };
            assert_eq!(joins.next(status), step);
        }
    }
}
