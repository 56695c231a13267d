//! What happens in a run, as one stream of facts in the order of the world. Checkers judge it, histories keep it.
//!
//! Facts are emitted synchronously and change nothing: a run has the same trace hash whether it is observed or
//! not. Every [`Fact::Input`] is followed by the facts that it caused, up to the next input of any node.

pub mod acl;
pub mod api;
mod cluster;
pub mod guard;
mod local;
pub mod operation;
mod server;
mod truth;
mod view;
mod wan;

use uwasa_core::command::{Command, OpError, Reply};
use uwasa_core::event::Event;
use uwasa_core::node::Node;
use uwasa_core::pool::{NodeId, Pool};
use uwasa_core::snapshot::Clocks;
use uwasa_core::trace::Trace;

use crate::net::hazards::Damage;
use crate::net::{Fabric, Fate};
pub use acl::AclFact;
pub use cluster::{
    Call, CallKind, CallResult, DiskDamage, Health, HostState, LockLoss, LockStep, Lookup,
    Registered, SessionEnd, Version, Watch,
};
pub use local::LocalStep;
pub use local::check_id;
pub use local::maintenance_id;
pub use server::{Answered, Claim, CommittedEntry, KvOperation, ServerFact, Sight, TokenUse};
pub use truth::GroundTruth;
use uwasa_sim_scenario::{Nanos, NodeIndex, Scenario};
pub use view::{CacheUse, ViewFact};
pub use wan::KeyAccess;
pub use wan::Knowledge;
pub use wan::RemoteCall;
pub use wan::WanFact;
pub use wan::WanPath;
pub use wan::WriteId;

/// Where and when a fact holds.
#[derive(Clone, Copy, Debug)]
pub struct Moment {
    /// Virtual time.
    pub at: Nanos,
    /// Which host; for a fault of the scenario, 0.
    pub node: NodeIndex,
}

/// The state of the world at the moment of a fact.
#[derive(Clone, Copy, Debug)]
pub struct WorldView<'a> {
    /// The scenario.
    pub scenario: &'a Scenario,
    /// The node of each host, while its process runs.
    pub nodes: &'a [Option<Node>],
    /// Names and profiles.
    pub pool: &'a Pool,
    /// Addresses, links, partitions, power.
    pub fabric: &'a Fabric,
}

impl WorldView<'_> {
    /// Whether `observer` has the right address of `subject`, and each of them can open what the other one seals.
    #[must_use]
    pub fn can_talk(&self, observer: NodeIndex, subject: NodeIndex) -> bool {
        // A real run shows no nodes. Its hosts keep their addresses, and a wrong key is not told from a false positive.
        if self.nodes.is_empty() {
            return true;
        }
        let node = |node: NodeIndex| self.nodes[node as usize].as_ref();
        let (Some(one), Some(other)) = (node(observer), node(subject)) else { return false };
        let opens = |reader: &Node, writer: &Node| {
            let sealed = writer.keyring().primary();
            sealed.is_none_or(|key| reader.keyring().keys().contains(key))
        };
        let sealed = one.keyring().is_enabled() == other.keyring().is_enabled();
        let known =
            one.member(NodeId(subject), self.pool).map(|member| member.profile.socket_addr());
        sealed
            && opens(one, other)
            && opens(other, one)
            && known.is_none_or(|addr| addr == self.fabric.topology.advertise(subject))
    }
}

/// Something that happened.
#[derive(Clone, Copy, Debug)]
pub enum Fact<'a> {
    /// A process starts: the `life`th on its host, from 1.
    Started {
        /// The process generation.
        life: u32,
        /// The clocks that its snapshot remembers; `None`: it found nothing there.
        restored: Option<Clocks>,
    },
    /// A process ends.
    Ended(End),
    /// The application asks the node to leave.
    LeaveAsked,
    /// A node is handed an input; what follows is its doing.
    Input(Arrived),
    /// A state change.
    Trace(&'a Trace),
    /// An event for the application.
    Event(&'a Event),
    /// The application asks for something.
    Asked {
        /// Its number, unique in the run.
        op: u64,
        /// The command.
        command: &'a Command,
    },
    /// The answer to that.
    Done {
        /// Its number.
        op: u64,
        /// How it ended.
        result: &'a Result<Reply, OpError>,
    },
    /// A datagram is sent.
    Sent {
        /// Unique in the run, in order of sending.
        serial: u64,
        /// The host that has the address; `None`: nobody.
        to: Option<NodeIndex>,
        /// Payload.
        bytes: &'a [u8],
        /// What the network will do with it.
        fate: Fate,
        /// How it will differ when it arrives.
        damage: Damage,
    },
    /// A datagram arrives at a host that does not take it.
    Dropped {
        /// The serial number of the datagram.
        serial: u64,
        /// Who sent it.
        from: NodeIndex,
        /// The reason.
        why: Refusal,
    },
    /// A fault of the scenario begins.
    FaultBegan(u32),
    /// It ends.
    FaultEnded(u32),
}

/// How a process ended.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum End {
    /// The machine was switched off.
    Crashed,
    /// Killed, to be started again at once.
    Killed,
    /// Left, or stopped in good order.
    Quit,
    /// It stopped itself over a contested name.
    ShutDown,
}

/// What reached a node.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Arrived {
    /// Its deadline came.
    Timeout,
    /// A datagram.
    Datagram {
        /// Who sent it.
        from: NodeIndex,
        /// The serial number of the datagram.
        serial: u64,
        /// When it was sent; of a replay, the original.
        sent_at: Nanos,
        /// It is not as it was sent.
        damaged: bool,
        /// The network has sent it again; the number is that of the original.
        replayed: bool,
    },
    /// Progress on a stream with this host.
    Stream {
        /// The other end; `None`: nobody has the address that was dialed.
        peer: Option<NodeIndex>,
    },
    /// A command of the application.
    Command {
        /// Its number.
        op: u64,
    },
}

/// Why a host did not take a datagram.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Refusal {
    /// The sender's machine was switched off before it had left, or the receiver has moved to another address since.
    Cut,
    /// No process runs there.
    Down,
    /// The receive buffer is full.
    Full,
}
