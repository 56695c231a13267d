//! Measures how long acks take on a congested network, so that the check of a suspect waits long enough for its answer.
//!
//! docs/protocol.md, "Verified deaths". Probes keep their timeouts. Only an ack that arrives after a healthy node's probe window
//! counts here, so packet loss alone changes nothing.

use serde::{Deserialize, Serialize};

use crate::config::rule_table::Correction;
use crate::layer::SwimCx;
use crate::swim::suspicion::Sent;
use crate::time::{Instant, duration_nanos};

/// The acks of this many ended probes are still recognized.
const ENDED_MAX: usize = 8;
/// A late ack counts for this many probe intervals.
const MEMORY_INTERVALS: u32 = 30;

#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct LateAcks {
    /// The last probes whose window has ended without an ack in a datagram, oldest first.
    ended: Vec<Sent>,
    /// The estimated round-trip time in nanoseconds, and the time at which that estimate expires.
    rtt: u64,
    until: Instant,
    /// Set while all late acks have arrived together, to the time of the first. That shows a paused process and no slow network.
    #[serde(default)]
    burst_at: Option<Instant>,
}

impl LateAcks {
    /// The window of a probe has ended, and its ack may still be on its way.
    pub(super) fn expect(&mut self, ping: Sent, cx: &SwimCx<'_>) {
        if Correction::LateAcks.holds(cx.config.rules()) {
            self.ended.drain(..usize::from(self.ended.len() == ENDED_MAX));
            self.ended.push(ping);
        }
    }

    /// An ack has arrived that does not belong to the running probe.
    pub(super) fn on_ack(&mut self, seq_no: u32, cx: &SwimCx<'_>) {
        if let Some(index) = self.ended.iter().position(|it| it.1 == seq_no) {
            let Sent(at, _) = self.ended.remove(index);
            self.measure(cx.now.nanos_since(at), cx);
        }
    }

    /// A probe was answered after `rtt` nanoseconds. The estimate rises at once, and falls by half of the difference.
    pub(super) fn measure(&mut self, rtt: u64, cx: &SwimCx<'_>) {
        let interval = cx.config.probe_interval;
        if rtt > duration_nanos(interval) && Correction::LateAcks.holds(cx.config.rules()) {
            if cx.now >= self.until {
                (self.rtt, self.burst_at) = (0, Some(cx.now));
            }
            self.burst_at.take_if(|at| cx.now > *at + cx.config.probe_timeout);
            self.rtt = rtt.max(self.rtt.midpoint(rtt));
            self.until = cx.now + interval.saturating_mul(MEMORY_INTERVALS);
        }
    }

    /// How long the ping of a suspect waits for its ack, in nanoseconds. It is at most the longest probe window.
    pub(super) fn timeout(&self, cx: &SwimCx<'_>) -> u64 {
        let config = cx.config;
        if cx.now >= self.until || self.burst_at.is_some() {
            return duration_nanos(config.probe_timeout);
        }
        let window = config.probe_interval.saturating_mul(config.awareness_max_multiplier);
        self.rtt.saturating_add(self.rtt / 2).min(duration_nanos(window))
    }
}
