//! Loads what the next events will touch while the current one runs. In a large world every event is for another node, and
//! waiting for memory would otherwise take most of the time.

use uwasa_sim_base::{NodeIndex, prefetch, prefetch_span};

use super::World;
use crate::net::EngineEvent;

/// Smaller worlds fit the cache.
const NODES_MIN: usize = 500;

impl World<'_> {
    /// Each stage reads only what the stage before it has asked for.
    pub(super) fn look_ahead(&self) {
        if self.nodes.len() < NODES_MIN {
            return;
        }
        let fabric = &self.fabric;
        match fabric.queue.upcoming(2) {
            Some(EngineEvent::Packet(packet)) => prefetch(fabric.packets.get(packet)),
            Some(EngineEvent::Wake(node)) => prefetch(&self.alarms[node as usize]),
            _ => {}
        }
        if let Some(node) = self.upcoming_node(1) {
            prefetch(&self.nodes[node as usize]);
        }
        let Some(node) = self.upcoming_node(0) else { return };
        if let Some(EngineEvent::Packet(packet)) = fabric.queue.upcoming(0) {
            let packet = fabric.packets.get(packet);
            prefetch(&packet.bytes[..]);
            fabric.topology.prefetch(packet.from);
        }
        if let Some(node) = &self.nodes[node as usize] {
            node.hot_memory(&self.pool, prefetch_span);
        }
        prefetch(&self.alarms[node as usize]);
        prefetch(&fabric.presence[node as usize]);
        fabric.topology.prefetch(node);
        fabric.uplinks.prefetch(node);
    }

    /// The node that gets an input from the event after the next `skipped` ones.
    fn upcoming_node(&self, skipped: usize) -> Option<NodeIndex> {
        let event = self.fabric.queue.upcoming(skipped)?;
        if let EngineEvent::Packet(packet) = event {
            return Some(self.fabric.packets.get(packet).to);
        }
        let EngineEvent::Wake(node) = event else { return None };
        let alarm = &self.alarms[node as usize];
        (alarm.due <= alarm.wake).then_some(node)
    }
}
