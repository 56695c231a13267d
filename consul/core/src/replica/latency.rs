//! Samples how long an index takes to reach the end of the log.

use uwasa_core::time::Instant;

#[derive(Default)]
pub(super) struct Latency {
    pending: Option<(u64, Instant)>,
    /// The nanoseconds of the last sample that has ended.
    pub(super) last: u64,
}

impl Latency {
    /// Returns the entry of a sample that has just ended.
    pub(super) fn sample(&mut self, reached: u64, end: u64, now: Instant) -> Option<u64> {
        let done = self.pending.take_if(|(index, _)| *index <= reached);
        self.last = done.map_or(self.last, |(_, since)| now.nanos_since(since));
        self.pending = self.pending.or((reached < end).then_some((end, now)));
        done.map(|(index, _)| index)
    }

    /// How far the index is behind in time; 0 once it has caught up. The last sample counts too, so that a slow disk does not look
    /// well after each of its writes.
    pub(super) fn current(&self, now: Instant) -> u64 {
        self.pending.map_or(0, |(_, since)| now.nanos_since(since).max(self.last))
    }
}
