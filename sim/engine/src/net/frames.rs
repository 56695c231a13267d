//! The delay of one message on a connection between `consul` agents: it arrives late when segments are lost.

use uwasa_core::rng::Rng;
use uwasa_sim_scenario::{Nanos, NodeIndex};

use super::fabric::{Fabric, LOOPBACK_DELAY};
use super::link::draw_delay;
use super::retransmit::{DATA_RTO, segment_delay};

/// One transmission of a TCP segment.
pub struct Flight {
    pub delay: Nanos,
    pub is_lost: bool,
}

impl Fabric {
    /// Draws what happens to a segment that is sent now.
    pub fn draw_flight(&mut self, from: NodeIndex, to: NodeIndex, rng: &mut Rng) -> Flight {
        if from == to {
            return Flight { delay: LOOPBACK_DELAY, is_lost: false };
        }
        let link = self.topology.link(from, to);
        let burst = self.topology.hazards(from, to).and_then(|hazards| hazards.burst);
        let delay = draw_delay(&link, rng);
        let is_dropped = link.stream_loss
            && (rng.chance(link.loss_ppm)
                || burst.is_some_and(|it| self.hazards.is_lost(from, it)));
        Flight { delay, is_lost: is_dropped || self.topology.is_stream_blocked(from, to) }
    }

    /// When so many bytes arrive that are sent now; `None`: never. Cuts are judged now.
    pub fn carry(
        &mut self,
        (from, to): (NodeIndex, NodeIndex),
        bytes: usize,
        rng: &mut Rng,
    ) -> Option<Nanos> {
        if from == to {
            return Some(self.now.saturating_add(LOOPBACK_DELAY));
        }
        let departure = self.uplinks.depart(from, self.now, bytes);
        if self.topology.is_stream_blocked(from, to) {
            return None;
        }
        let link = self.topology.link(from, to);
        let burst = self.topology.hazards(from, to).and_then(|hazards| hazards.burst);
        let hazards = &mut self.hazards;
        let in_burst = || burst.is_some_and(|burst| hazards.is_lost(from, burst));
        Some(departure.saturating_add(segment_delay(&link, DATA_RTO, rng, in_burst)))
    }
}
