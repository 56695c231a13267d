//! How long the ping of a suspect waits while acks arrive late, and when they prevent a search: docs/protocol.md, "Verified deaths"
//! and "Cut off".

use std::collections::VecDeque;

use uwasa_core::time::duration_nanos;
use uwasa_sim_scenario::Nanos;

use super::step::Step;

const ENDED_MAX: usize = 8;
const RECENT_MAX: usize = 6;
const MEMORY_INTERVALS: u64 = 30;

#[derive(Default)]
pub(super) struct LateAcks {
    /// The sequence number and the start of each of the last probes that have ended without an ack in a datagram.
    ended: VecDeque<(u32, Nanos)>,
    /// For each of the last probes that were answered, when it began and when its ack arrived.
    answered: VecDeque<(Nanos, Nanos)>,
}

impl LateAcks {
    pub(super) fn expect(&mut self, seq_no: u32, started_at: Nanos) {
        self.ended.drain(..usize::from(self.ended.len() == ENDED_MAX));
        self.ended.push_back((seq_no, started_at));
    }

    /// Returns whether the ack is that of a probe that has ended.
    pub(super) fn on_ack(&mut self, seq_no: u32, step: &Step<'_>) -> bool {
        let index = self.ended.iter().position(|it| it.0 == seq_no);
        if let Some((_, started_at)) = index.and_then(|it| self.ended.remove(it)) {
            self.measure(started_at, step);
        }
        index.is_some()
    }

    /// The probe that began at `started_at` is answered now.
    pub(super) fn measure(&mut self, started_at: Nanos, step: &Step<'_>) {
        self.answered.drain(..usize::from(self.answered.len() == RECENT_MAX));
        self.answered.push_back((started_at, step.now));
    }

    pub(super) fn has_arrived_since(&self, at: Nanos, step: &Step<'_>) -> bool {
        let interval = duration_nanos(step.config.probe_interval);
        step.rules.verify_deaths
            && self.answered.iter().any(|it| it.1 >= at && it.1 - it.0 > interval)
    }

    /// The longest round-trip time, if late acks have arrived recently and not all together.
    pub(super) fn slowest(&self, step: &Step<'_>) -> Option<Nanos> {
        let interval = duration_nanos(step.config.probe_interval);
        let late = self.answered.iter().filter(|(started_at, acked_at)| {
            acked_at - started_at > interval && step.now - acked_at < MEMORY_INTERVALS * interval
        });
        let span = late.clone().next_back()?.1 - late.clone().next()?.1;
        let is_slow = span > duration_nanos(step.config.probe_timeout) && step.rules.verify_deaths;
        late.map(|it| it.1 - it.0).max().filter(|_| is_slow)
    }

    pub(super) fn wait(&self, step: &Step<'_>) -> Nanos {
        let config = step.config;
        let window =
            duration_nanos(config.probe_interval) * u64::from(config.awareness_max_multiplier);
        let timeout = duration_nanos(config.probe_timeout);
        self.slowest(step).map_or(timeout, |it| window.min(it + timeout))
    }
}
