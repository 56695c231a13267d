//! What the engine's queue holds.

use uwasa_sim_scenario::NodeIndex;

use super::step::Step;

/// One engine event. It carries indexes only; what they stand for lives in slabs.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum EngineEvent {
    /// A node's deadline may have come.
    Wake(NodeIndex),
    /// A datagram arrives: index into [`Packets`](super::Packets).
    Packet(u32),
    /// Something happens on a connection.
    Stream {
        /// Which connection.
        connection: u32,
        /// The step.
        step: Step,
    },
    /// A node's process starts.
    Boot(NodeIndex),
    /// A node in this life joins.
    Join {
        /// The node.
        node: NodeIndex,
        /// The life that asked; a later life ignores it.
        life: u32,
    },
    /// A node that was to rejoin by itself is looked after.
    Lonely {
        /// The node.
        node: NodeIndex,
        /// The life that was to rejoin.
        life: u32,
    },
    /// A node that left ends its process.
    Exit {
        /// The node.
        node: NodeIndex,
        /// The life that left.
        life: u32,
    },
    /// A fault of the scenario begins.
    Fault(u32),
    /// A fault of the scenario ends.
    FaultEnd(u32),
    /// One phase of a fault that comes and goes is over.
    Phase {
        /// Which fault.
        fault: u32,
        /// Whether the fault is active in the next phase.
        on: bool,
    },
    /// A slow processor has done the work that one input makes.
    Ready {
        /// The node.
        node: NodeIndex,
        /// The life that works; a later life ignores it.
        life: u32,
    },
    /// A piece of workload is due.
    Work(u32),
}
