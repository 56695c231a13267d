//! One clock for all processes of a flight recording, and its relation to the wall clock.
//!
//! Causes depend on the order and distance of observations, so they are weighed on a clock that never steps. The wall clock only
//! labels them.

use crate::base::time::Instant;

/// A period in which the wall clock has not stepped.
#[derive(Clone, Copy, Debug)]
struct Period {
    from: Instant,
    /// The Unix time of `from`, in nanoseconds.
    wall: u64,
}

#[derive(Debug, Default)]
pub(super) struct Timeline {
    periods: Vec<Period>,
    /// The process of the last frame, and the origin of its wall clock.
    last: Option<(u64, u64)>,
    /// When that process has started.
    pub(super) run_start: Instant,
}

impl Timeline {
    /// Continues with a frame of the process `run`, whose clock showed zero at the Unix time `origin`. The previous frame has ended
    /// at `end`. Returns whether the agent has restarted since.
    #[inline]
    pub(super) fn advance(&mut self, run: u64, origin: u64, end: Instant) -> bool {
        let last = self.last.replace((run, origin));
        let is_restart = last.is_some_and(|(earlier, _)| earlier != run);
        if is_restart {
            self.run_start = end.plus_nanos(origin.saturating_sub(self.wall(end)).max(1));
        }
        if last != self.last {
            let from =
                if last.is_none() || is_restart { self.run_start } else { end.plus_nanos(1) };
            let wall = origin.saturating_add(from.nanos_since(self.run_start));
            self.periods.push(Period { from, wall });
        }
        is_restart
    }

    /// The place of a time that the last process has read from its own clock.
    #[inline]
    pub(super) fn place(&self, at: Instant) -> Instant {
        at.plus_nanos(self.run_start.as_nanos())
    }

    /// The Unix time of `at`, in nanoseconds.
    #[inline]
    pub(super) fn wall(&self, at: Instant) -> u64 {
        let begun = &self.periods[..self.periods.partition_point(|it| it.from <= at)];
        begun.last().map_or(0, |it| it.wall.saturating_add(at.nanos_since(it.from)))
    }
}
