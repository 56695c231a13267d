//! How long the ping of a suspect waits while acks arrive late: docs/protocol.md, "Verified deaths".

use std::collections::VecDeque;

use uwasa_core::internal::Correction;
use uwasa_core::time::duration_nanos;
use uwasa_sim_scenario::Nanos;

use super::step::Step;

const ENDED_MAX: usize = 8;
const MEMORY_INTERVALS: u64 = 30;

#[derive(Default)]
pub(super) struct LateAcks {
    /// The sequence number and the start of each of the last probes that have ended without an ack in a datagram.
    ended: VecDeque<(u32, Nanos)>,
    /// The estimated round-trip time, and when it expires.
    estimate: Option<(Nanos, Nanos)>,
    /// When the first and the last ack of that estimate have arrived.
    span: (Nanos, Nanos),
}

impl LateAcks {
    pub(super) fn expect(&mut self, seq_no: u32, started_at: Nanos) {
        self.ended.drain(..usize::from(self.ended.len() == ENDED_MAX));
        self.ended.push_back((seq_no, started_at));
    }

    pub(super) fn on_ack(&mut self, seq_no: u32, step: &Step<'_>) {
        let index = self.ended.iter().position(|it| it.0 == seq_no);
        if let Some((_, started_at)) = index.and_then(|it| self.ended.remove(it)) {
            self.measure(started_at, step);
        }
    }

    /// The probe that began at `started_at` is answered now.
    pub(super) fn measure(&mut self, started_at: Nanos, step: &Step<'_>) {
        let (rtt, interval) = (step.now - started_at, duration_nanos(step.config.probe_interval));
        if rtt > interval && Correction::LateAcks.holds(&step.rules) {
            self.span = (self.rtt(step.now).map_or(step.now, |_| self.span.0), step.now);
            let rtt = self.rtt(step.now).map_or(rtt, |old| rtt.max(old.midpoint(rtt)));
            self.estimate = Some((rtt, step.now + MEMORY_INTERVALS * interval));
        }
    }

    fn rtt(&self, now: Nanos) -> Option<Nanos> {
        self.estimate.filter(|it| now < it.1).map(|it| it.0)
    }

    pub(super) fn wait(&self, step: &Step<'_>) -> Nanos {
        let config = step.config;
        let window =
            duration_nanos(config.probe_interval) * u64::from(config.awareness_max_multiplier);
        let timeout = duration_nanos(config.probe_timeout);
        let rtt = self.rtt(step.now).filter(|_| self.span.1 - self.span.0 > timeout);
        rtt.map_or(timeout, |it| window.min(it * 3 / 2))
    }
}
