//! Streams that carry application messages, and so may last long.
//!
//! Such a stream hands the line one chunk at a time. It therefore shares the line with the other transfers of its host, lets
//! datagrams pass, and notices a partition that begins on its way.

use uwasa_core::io::StreamId;
use uwasa_sim_scenario::NodeIndex;

use super::{Chunk, Side, Step, Streams};
use crate::net::fabric::{Fabric, LOOPBACK_DELAY};
use crate::net::link::draw_delay;
use crate::net::retransmit::recovery_time;

/// A receiver sees progress only once per chunk, whereas a real one sees it with each segment.
pub(super) const CHUNK_BYTES: usize = 16 * 1_024;

impl Streams {
    /// What `node` sends on this stream, which it has dialed, is a transfer.
    pub(crate) fn mark_transfer(&mut self, node: NodeIndex, id: StreamId) {
        if let Some(handle) = self.find(node, id) {
            self.connections[handle.connection as usize].is_transfer = true;
        }
    }

    /// The transfer of which the last step has sent a chunk, with its sender.
    pub(crate) const fn take_progress(&mut self) -> Option<(NodeIndex, StreamId)> {
        self.progressed.take()
    }

    pub(super) fn is_transfer(&self, connection: u32, side: Side) -> bool {
        side == Side::Client && self.connections[connection as usize].is_transfer
    }

    /// The first chunk leaves in a step of its own, by when the others wait behind it.
    pub(super) fn begin_transfer(&mut self, connection: u32, chunk: Chunk, fabric: &mut Fabric) {
        let pipe = &mut self.connections[connection as usize].pipes[Side::Client.index()];
        pipe.waiting.push_back(chunk);
        if !std::mem::replace(&mut pipe.again_planned, true) {
            self.plan(connection, fabric.now, Step::Again(Side::Client), fabric);
        }
    }

    pub(super) fn send_next_chunk(&mut self, connection: u32, fabric: &mut Fabric) {
        let record = &mut self.connections[connection as usize];
        let ([client, server], pipe) = (record.ends, &mut record.pipes[Side::Client.index()]);
        let Some(chunk) = pipe.waiting.pop_front() else { return };
        let (left, delay) = if record.loopback {
            (fabric.now, LOOPBACK_DELAY)
        } else {
            let (from, to) = (client.node, server.node);
            let bytes = if let Chunk::Data(_, len) = chunk { len } else { 0 };
            let departure = fabric.uplinks.depart_message(from, fabric.now, bytes);
            let link = fabric.topology.link(from, to);
            let burst = fabric.topology.hazards(from, to).and_then(|hazards| hazards.burst);
            let in_burst = || burst.is_some_and(|burst| fabric.hazards.is_lost(from, burst));
            let rng = fabric.uplinks.rng(from);
            let recovery = recovery_time(&link, bytes, rng, in_burst);
            (departure.saturating_add(recovery), draw_delay(&link, rng))
        };
        pipe.again_planned = !pipe.waiting.is_empty();
        if pipe.again_planned {
            self.plan(connection, left, Step::Again(Side::Client), fabric);
        }
        self.progressed = Some((client.node, StreamId(client.id)));
        self.send_off(connection, Side::Client, chunk, left.saturating_add(delay), fabric);
    }
}
