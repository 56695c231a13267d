//! Measures how long acks take on a congested network, so that the check of a suspect waits long enough for its answer, and
//! so that congestion is not taken for a cut.
//!
//! docs/protocol.md, "Verified deaths". Probes keep their timeouts. Only an ack that arrives after a healthy node's probe window
//! counts here, so packet loss alone changes nothing.
//!
//! A node looks at the last six acks of its probes, unless they are older than 30 probe intervals. It also recognizes the acks of its
//! last eight probes that have ended without one. An ack is *late* if it arrives more than `probe_interval` after its probe began. The
//! network is slow while two of the six are late and have arrived more than `probe_timeout` apart. A single burst does not count, because
//! it comes from a process that was paused. On a slow network, these rules apply:
//!
//! - The ping of a suspect waits for the longest round-trip time of the six plus `probe_timeout`, but at most
//!   `awareness_max_multiplier` × `probe_interval`.
//! - The ping is sent that much earlier, so it still overlaps the timeout, and it stays recent that much longer. For example, at a
//!   round-trip time of 2 s it leaves 3 s before the deadline.
//! - The ping counts whatever the health score is, because the delay alone raises that score.
//!
//! No late ack revives a dead member.

use crate::base::time::{Instant, duration_nanos};
use crate::layer::SwimCx;
use crate::swim::suspicion::Sent;

/// The acks of this many ended probes are still recognized.
const ENDED_MAX: usize = 8;
/// The wait follows the acks of this many probes. With more, a few overloaded members would make the whole network look slow, and
/// the wait would outlast the congestion. With fewer, it would lapse while half of the members are still slow.
const RECENT_MAX: usize = 6;
/// An ack counts for at most this many probe intervals.
const MEMORY_INTERVALS: u32 = 30;

#[derive(Debug, Default)]
pub(super) struct LateAcks {
    /// The last probes whose window has ended without an ack in a datagram, oldest first.
    ended: Vec<Sent>,
    /// The late ones among the last [`RECENT_MAX`] acks, oldest first.
    late: Vec<LateAck>,
}

#[derive(Debug)]
struct LateAck {
    arrived_at: Instant,
    /// The round-trip time in nanoseconds.
    rtt: u64,
    /// The number of acks that have arrived since.
    successors: usize,
}

impl LateAcks {
    /// The window of a probe has ended, and its ack may still be on its way.
    pub(super) fn expect(&mut self, ping: Sent, cx: &SwimCx<'_>) {
        if cx.config.rules().verify_deaths {
            self.ended.drain(..usize::from(self.ended.len() == ENDED_MAX));
            self.ended.push(ping);
        }
    }

    /// An ack has arrived that does not belong to the running probe. Returns whether it belongs to one that has ended.
    pub(super) fn on_ack(&mut self, seq_no: u32, cx: &SwimCx<'_>) -> bool {
        let Some(index) = self.ended.iter().position(|it| it.1 == seq_no) else { return false };
        let Sent(at, _) = self.ended.remove(index);
        self.measure(cx.now.nanos_since(at), cx);
        true
    }

    /// A probe was answered after `rtt` nanoseconds.
    pub(super) fn measure(&mut self, rtt: u64, cx: &SwimCx<'_>) {
        self.late.retain_mut(|it| {
            it.successors += 1;
            it.successors < RECENT_MAX
        });
        if rtt > duration_nanos(cx.config.probe_interval) && cx.config.rules().verify_deaths {
            self.late.push(LateAck { arrived_at: cx.now, rtt, successors: 0 });
        }
    }

    /// The longest recent round-trip time in nanoseconds, if the network is slow.
    fn slowest(&self, cx: &SwimCx<'_>) -> Option<u64> {
        let memory = cx.config.probe_interval.saturating_mul(MEMORY_INTERVALS);
        let recent = self.late.iter().filter(|it| cx.now < it.arrived_at + memory);
        let (first, last) = recent.clone().next().zip(self.late.last())?;
        // Late acks that arrive all together show a paused process, and no slow network.
        let is_spread = last.arrived_at > first.arrived_at + cx.config.probe_timeout;
        recent.map(|it| it.rtt).max().filter(|_| is_spread)
    }

    pub(super) fn has_arrived_since(&self, at: Instant) -> bool {
        self.late.last().is_some_and(|it| it.arrived_at >= at)
    }

    pub(super) fn is_network_slow(&self, cx: &SwimCx<'_>) -> bool {
        self.slowest(cx).is_some()
    }

    /// How long the ping of a suspect waits for its ack, in nanoseconds. It is at most the longest probe window.
    pub(super) fn timeout(&self, cx: &SwimCx<'_>) -> u64 {
        let (config, timeout) = (cx.config, duration_nanos(cx.config.probe_timeout));
        let window = config.probe_interval.saturating_mul(config.awareness_max_multiplier);
        self.slowest(cx)
            .map_or(timeout, |it| it.saturating_add(timeout).min(duration_nanos(window)))
    }
}
