//! Streams that carry application messages, and so may last long.
//!
//! Such a stream hands the line one chunk at a time. It therefore shares the line with the other transfers of its host, lets
//! datagrams pass, and notices a partition that begins on its way.

use uwasa_core::io::StreamId;
use uwasa_core::time::MILLISECOND;
use uwasa_sim_scenario::{Nanos, NodeIndex};

use super::{Chunk, Side, Step, Streams};
use crate::net::fabric::{Fabric, LOOPBACK_DELAY};
use crate::net::link::draw_delay;
use crate::net::retransmit::recovery_time;

/// A receiver sees progress only once per chunk, whereas a real one sees it with each segment.
pub(super) const CHUNK_BYTES: usize = 16 * 1_024;
const REPEAT_INTERVAL: Nanos = 20 * MILLISECOND;

impl Streams {
    /// What `node` sends on this stream, which it has dialed, is a transfer.
    pub(crate) fn mark_transfer(&mut self, node: NodeIndex, id: StreamId) {
        if let Some(handle) = self.find(node, id) {
            self.connections[handle.connection as usize].is_transfer = true;
        }
    }

    /// The transfer whose last chunk has left with the last step, and its sender.
    pub(crate) const fn take_drained(&mut self) -> Option<(NodeIndex, StreamId)> {
        self.drained.take()
    }

    /// The sender's process cannot learn now that its transfer is drained, so that is reported again later.
    pub(crate) fn repeat_drained(&mut self, connection: u32, fabric: &mut Fabric) {
        self.plan_next_chunk(connection, fabric.now + REPEAT_INTERVAL, fabric);
    }

    fn plan_next_chunk(&mut self, connection: u32, at: Nanos, fabric: &mut Fabric) {
        let pipe = &mut self.connections[connection as usize].pipes[Side::Client.index()];
        if !std::mem::replace(&mut pipe.again_planned, true) {
            self.plan(connection, at, Step::Again(Side::Client), fabric);
        }
    }

    pub(super) fn is_transfer(&self, connection: u32, side: Side) -> bool {
        side == Side::Client && self.connections[connection as usize].is_transfer
    }

    /// The first chunk leaves in a step of its own, by when the others wait behind it.
    pub(super) fn begin_transfer(&mut self, connection: u32, chunk: Chunk, fabric: &mut Fabric) {
        let pipe = &mut self.connections[connection as usize].pipes[Side::Client.index()];
        pipe.waiting.push_back(chunk);
        self.plan_next_chunk(connection, fabric.now, fabric);
    }

    pub(super) fn send_next_chunk(&mut self, connection: u32, fabric: &mut Fabric) {
        let record = &mut self.connections[connection as usize];
        let ([client, server], pipe) = (record.ends, &mut record.pipes[Side::Client.index()]);
        let Some(chunk) = pipe.waiting.pop_front() else {
            self.drained = client.open.then_some((client.node, StreamId(client.id)));
            return;
        };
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
        self.plan_next_chunk(connection, left, fabric);
        self.send_off(connection, Side::Client, chunk, left.saturating_add(delay), fabric);
    }
}
