//! Follows the ping that a node sends to a suspect before it declares it failed, to learn whether a cut drops it or its ack.

use std::collections::BTreeSet;

use uwasa_core::note::Note;
use uwasa_sim_base::NodeIndex;

use super::World;
use crate::fact::GroundTruth;
use crate::net::{Fate, Sending};

#[derive(Debug, Default)]
pub(super) struct LastPings {
    /// The suspects that the current input pings, until their datagrams are sent.
    pub(super) unsent: Vec<NodeIndex>,
    /// The serial numbers of the pings that are on their way.
    in_flight: BTreeSet<u64>,
}

impl LastPings {
    /// A datagram has come to its end. Returns whether it was such a ping.
    pub(super) fn take(&mut self, serial: u64) -> bool {
        self.in_flight.remove(&serial)
    }
}

impl World<'_> {
    /// Makes the world report [`GroundTruth::LastPing`]. To be called before the start.
    pub(crate) fn follow_last_pings(&mut self) {
        self.outbox.listen();
        self.last_pings = Some(LastPings::default());
    }

    /// A new ping replaces the earlier one, whatever became of that.
    pub(super) fn note_last_ping(&mut self, observer: NodeIndex, note: &Note) {
        if let (Some(pings), Note::Verifying { node, .. }) = (&mut self.last_pings, note) {
            pings.unsent.push(node.0);
            self.emit_truth(GroundTruth::LastPing { observer, subject: node.0, is_cut: false });
        }
    }

    /// `observer` has sent a datagram. The first one to a suspect that it pings is that ping.
    #[inline]
    pub(super) fn follow_datagram(&mut self, observer: NodeIndex, sending: Sending, serial: u64) {
        let (Some(pings), Some(subject)) = (&mut self.last_pings, sending.to) else { return };
        let Some(index) = pings.unsent.iter().position(|it| *it == subject) else { return };
        pings.unsent.swap_remove(index);
        if let Fate::Once(_) | Fate::Twice(..) = sending.fate {
            pings.in_flight.insert(serial);
        } else if self.fabric.topology.stops(observer, subject)[0] {
            self.emit_truth(GroundTruth::LastPing { observer, subject, is_cut: true });
        }
    }

    /// The receiver of a datagram reads it. If it is such a ping, the ack leaves now, and a one-way cut may drop that.
    #[inline]
    pub(super) fn follow_ack(&mut self, packet: u32) {
        let Some(pings) = &mut self.last_pings else { return };
        let packet = self.fabric.packets.get(packet);
        let (observer, subject) = (packet.from, packet.to);
        if pings.take(packet.serial)
            && !packet.damaged
            && self.fabric.topology.stops(subject, observer)[0]
        {
            self.emit_truth(GroundTruth::LastPing { observer, subject, is_cut: true });
        }
    }
}
