//! The time of day on a host. Unlike the monotonic clock, which all timers use, it can be set back.

use std::time::Duration;

use uwasa_consul_core::agent::Agent;
use uwasa_core::time::Instant;
use uwasa_sim_scenario::Nanos;

use super::SECOND;

/// The Unix time at the start of a run. Clocks need room to go back.
const EPOCH: Nanos = 1_700_000_000 * SECOND;

/// What a host's time of day is ahead of the time of the run.
#[derive(Clone, Copy)]
pub(super) struct WallClock(Nanos);

impl WallClock {
    pub(super) const RIGHT: Self = Self(EPOCH);

    pub(super) const fn step(&mut self, by: i64) {
        self.0 = self.0.saturating_add_signed(by);
    }

    /// The Unix time that it shows.
    pub(super) const fn at(self, now: Nanos) -> Duration {
        Duration::from_nanos(self.0.saturating_add(now))
    }

    /// `head_start` is what the agent's monotonic clock shows when the run begins.
    pub(super) fn show_to(self, agent: &mut Agent, head_start: Nanos) {
        agent.set_wall_clock(self.at(0), Instant::from_nanos(head_start));
    }
}
