//! The facts that every run is measured by, with or without checkers. An idle cluster emits none.

use uwasa_core::event::UserEvent;
use uwasa_core::trace::{MemberState, Trace};
use uwasa_sim_base::{NodeIndex, NodeSet};

use crate::clock::Clock;

/// A change of the set of live nodes, of a node's view, or of the workload.
///
/// Events and queries are each numbered from 0, in the order in which they are issued.
#[derive(Debug)]
pub enum GroundTruth<'a> {
    /// All members run and know each other.
    StartedWarm,
    /// A process starts with an empty view.
    Started {
        node: NodeIndex,
        life: u32,
    },
    /// A node fails or begins to leave. The others should come to see it in `state`.
    Departed {
        node: NodeIndex,
        state: MemberState,
    },
    /// A process is killed for a restart, which the others need not detect.
    Killed(NodeIndex),
    /// A node stops itself after a name conflict.
    ShutDown(NodeIndex),
    /// A fault begins or ends, or a node is made to leave.
    Disturbed,
    /// A partition, a cut or a degradation is about to begin or end.
    Rewired,
    /// The clock of a host has jumped, or changed its rate.
    ClockChanged {
        node: NodeIndex,
        clock: Clock,
    },
    /// Whether a node of the WAN pool is paused or blocked, by a fault in its datacenter.
    Stalled {
        node: NodeIndex,
        is_stalled: bool,
    },
    /// The roles in this fault were replaced by hosts.
    FaultResolved(u32),
    /// The fault at this position of the scenario begins.
    FaultBegan(u32),
    /// A node changes the state of a member, shows one as left, accepts an event or a query, or gets a reply.
    Trace {
        node: NodeIndex,
        trace: &'a Trace,
    },
    /// `observer` pings a suspect before it declares it failed. This follows again with `is_cut` if a cut drops the ping or
    /// its ack. Only in scenarios that cut links.
    LastPing {
        observer: NodeIndex,
        subject: NodeIndex,
        is_cut: bool,
    },
    EventIssued {
        from: NodeIndex,
        name: &'a str,
        payload: &'a [u8],
        /// The event is coalescable, and nodes have a coalescer.
        is_coalesced: bool,
    },
    /// The sender gets the command. On a paused or slow host that is later than it was issued.
    EventSubmitted(u32),
    /// The sender has sent or refused it.
    EventDone {
        from: NodeIndex,
        event: u32,
        /// `None`: it was refused. 0: real agents have replaced it everywhere, so that none has shown its time.
        ltime: Option<u64>,
    },
    EventDelivered {
        node: NodeIndex,
        event: &'a UserEvent,
    },
    /// `work` is its position in the workload, and `audience` the live nodes that match its filters.
    QueryIssued {
        from: NodeIndex,
        work: u32,
        name: &'a str,
        audience: NodeSet,
    },
    QuerySubmitted {
        query: u32,
        op: u64,
    },
    QueryReply {
        op: u64,
        from: &'a str,
        is_ack: bool,
    },
    QueryDone {
        query: u32,
        is_refused: bool,
    },
    /// All outputs of the current input have been reported.
    Drained,
    /// The changes reported so far form a consistent state.
    Settled,
}
