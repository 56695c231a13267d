//! Typed records of state changes, for checkers, metrics and logs. Cheap enough to leave on.

use core::net::SocketAddr;

use serde::{Deserialize, Serialize};

pub use crate::base::ids::MemberStatus;
use crate::base::ids::{NodeId, ProfileId, QueryId};
use crate::base::time::Instant;
use crate::event::MemberEventKind;

/// A member's state as SWIM keeps it. The numbers are the wire's.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
#[repr(u8)]
pub enum MemberState {
    /// Answers probes, as far as this observer knows.
    Alive = 0,
    /// Under suspicion; a timer runs.
    Suspect = 1,
    /// Declared dead.
    Dead = 2,
    /// Announced its departure.
    Left = 3,
}

impl MemberState {
    /// The state for a wire number, if it is one.
    #[must_use]
    pub const fn from_wire(number: i64) -> Option<Self> {
        Some(match number {
            0 => Self::Alive,
            1 => Self::Suspect,
            2 => Self::Dead,
            3 => Self::Left,
            _ => return None,
        })
    }
}

/// What an intent announces.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
pub enum IntentKind {
    /// A member joins.
    Join,
    /// A member is about to leave, or is forced out.
    Leave,
}

/// Which input made a state change.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Cause {
    /// A gossiped message; `from` is the accuser it names, if it names one this process knows.
    Gossip {
        /// The accuser.
        from: Option<NodeId>,
    },
    /// An entry of a push/pull exchange.
    PushPull,
    /// This node's failed probe with this sequence number.
    Probe {
        /// Sequence number.
        seq_no: u32,
    },
    /// A suspicion timer expired.
    SuspicionTimer,
    /// This node's start, leave or metadata change.
    Local,
    /// The probe ring wrapped and the record was too old.
    Reap,
}

/// How a probe round ended.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum ProbeOutcome {
    /// Acked on the direct path within the probe timeout.
    Direct {
        /// Round-trip time in nanoseconds.
        rtt: u64,
    },
    /// Acked later, directly or through a relay.
    Late,
    /// Only the stream ping was answered.
    Stream,
    /// Not answered at all.
    Failed {
        /// Nacks asked for.
        nacks_expected: u32,
        /// Nacks received.
        nacks_received: u32,
    },
}

/// How a user event, a query or an intent reached this node.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize)]
pub enum EventPath {
    /// Sent here.
    Local,
    /// By gossip.
    Gossip,
    /// By a push/pull exchange.
    PushPull,
}

/// What a node was accused of.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Accusation {
    /// An alive message with a profile or incarnation that it did not announce, usually from its previous run.
    Alive,
    /// A member suspects it.
    Suspect,
    /// A member declared it dead.
    Dead,
}

/// A query that is about keys.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize)]
pub enum KeyQuery {
    /// Add a key.
    Install,
    /// Make a key primary.
    Use,
    /// Remove a key.
    Remove,
    /// Report all keys.
    List,
}

/// One state change.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize)]
pub enum Trace {
    /// The record of `subject` changed state; `None` means "no record".
    Edge {
        /// The member's id.
        subject: NodeId,
        /// The previous state.
        from: Option<MemberState>,
        /// The new state.
        to: Option<MemberState>,
        /// Incarnation after the change.
        incarnation: u32,
        /// The input that caused the change.
        cause: Cause,
    },
    /// An alive message about `subject`, which may be this node, was accepted into its record. For checkers only; not part of any
    /// trace hash.
    Record {
        /// The member's id.
        subject: NodeId,
        /// Its incarnation.
        incarnation: u32,
        /// The member's address, versions and tags.
        profile: ProfileId,
    },
    /// A probe round began.
    ProbeStarted {
        /// The probed member.
        target: NodeId,
        /// Sequence number.
        seq_no: u32,
    },
    /// The direct ping was not answered in time; relays and stream were asked.
    ProbeIndirect {
        /// The probed member.
        target: NodeId,
        /// Sequence number.
        seq_no: u32,
        /// Relays asked.
        relays: u32,
        /// Whether a stream ping was started.
        stream: bool,
    },
    /// A probe round ended.
    ProbeEnded {
        /// The probed member.
        target: NodeId,
        /// Sequence number.
        seq_no: u32,
        /// The result of the probe.
        outcome: ProbeOutcome,
    },
    /// A suspicion timer started or was shortened.
    Suspicion {
        /// The suspect.
        subject: NodeId,
        /// Independent confirmations so far.
        confirmations: u32,
        /// Confirmations that bring the timer to its minimum.
        confirmations_max: u32,
        /// When it will expire.
        deadline: Instant,
    },
    /// This node was accused, and must refute. For checkers only; not part of any trace hash.
    Accused {
        /// The accused incarnation.
        accused: u32,
    },
    /// This node refuted an accusation.
    Refuted {
        /// The kind of accusation.
        accusation: Accusation,
        /// The accuser the message names, if it names one this process knows. After a push/pull or a move, this node itself.
        from: Option<NodeId>,
        /// Incarnation that was accused.
        accused: u32,
        /// This node's new incarnation.
        incarnation: u32,
    },
    /// The local health score changed.
    Health {
        /// New score; 0 is healthy.
        score: u32,
    },
    /// An alive for a known name came from another address.
    Conflict {
        /// The name.
        subject: NodeId,
        /// The address in our record.
        mine: SocketAddr,
        /// The other address.
        theirs: SocketAddr,
    },
    /// An automatic rejoin of a member in the snapshot began.
    RejoinStarted {
        /// The dialed address.
        to: SocketAddr,
    },
    /// An automatic rejoin ended. No attempt follows a success.
    RejoinEnded {
        /// The dialed address.
        to: SocketAddr,
        /// Whether states were exchanged.
        joined: bool,
    },
    /// No member in the snapshot was reached, or the snapshot has none.
    RejoinFailed,
    /// This node tries to reach a failed member.
    Reconnecting {
        /// The failed member.
        subject: NodeId,
        /// The dialed address.
        to: SocketAddr,
    },
    /// A query about keys reached this node.
    KeyQuery {
        /// The key operation.
        query: KeyQuery,
        /// Why this node refused, if it did.
        refused: Option<&'static str>,
    },
    /// A push/pull exchange ended.
    PushPullEnded {
        /// Whether this node opened the stream.
        initiator: bool,
        /// Whether it was a join.
        join: bool,
        /// Whether the remote state was merged.
        merged: bool,
    },
    /// A user event was accepted for the first time.
    EventAccepted {
        /// Its Lamport time.
        ltime: u64,
        /// How it reached this node.
        path: EventPath,
    },
    /// The Serf status of `subject` changed; `None` means "no record".
    Status {
        /// The member's id.
        subject: NodeId,
        /// The previous status.
        from: Option<MemberStatus>,
        /// The new status.
        to: Option<MemberStatus>,
        /// Status Lamport time after the change.
        ltime: u64,
    },
    /// A member event for the application, before coalescing.
    Member {
        /// The kind of change.
        kind: MemberEventKind,
        /// The member's id.
        subject: NodeId,
        /// The member's address, versions and tags.
        profile: ProfileId,
    },
    /// An intent was accepted for the first time.
    IntentAccepted {
        /// The member; `None` for an unknown name, whose intent is buffered.
        subject: Option<NodeId>,
        /// Join or leave.
        kind: IntentKind,
        /// Its Lamport time.
        ltime: u64,
        /// How it reached this node.
        path: EventPath,
    },
    /// This node refuted a leave intent about itself with a newer join intent.
    IntentRefuted {
        /// Lamport time of the join.
        ltime: u64,
    },
    /// A query was accepted for the first time.
    QueryAccepted {
        /// The query's id.
        query: QueryId,
        /// Whether its filters match this node.
        matched: bool,
        /// How it reached this node.
        path: EventPath,
    },
    /// This node answered a query.
    QueryAnswered {
        /// The query's id.
        query: QueryId,
    },
    /// A local query was acked or answered.
    QueryReplied {
        /// The query's id.
        query: QueryId,
        /// The sender, if this process knows the name.
        from: Option<NodeId>,
        /// Whether it is an ack rather than a response.
        ack: bool,
        /// Whether this member has sent the same kind of reply before.
        duplicate: bool,
    },
    /// A local query ended.
    QueryEnded {
        /// The query's id.
        query: QueryId,
        /// Members that acked.
        acks: u32,
        /// Members that answered.
        responses: u32,
    },
    /// A message was relayed for another member.
    Relayed,
    /// The keyring changed.
    KeyringChanged {
        /// Keys in it.
        keys: u32,
    },
    /// A vote about this node's name ended.
    ConflictVote {
        /// Members that answered.
        responses: u32,
        /// Responses that map the name to this node.
        matching: u32,
        /// Whether this node stays.
        stays: bool,
    },
    /// A member that had failed came back within `flap_timeout`.
    Flapped {
        /// The member's id.
        subject: NodeId,
    },
    /// A queue is deeper than `queue_depth_warning`.
    QueueDeep {
        /// The queue.
        queue: QueueKind,
        /// Messages in it.
        depth: u32,
    },
}

/// The broadcast queues of the Serf layer, in the order they are drained.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize)]
pub enum QueueKind {
    /// Join and leave intents.
    Intent,
    /// Queries.
    Query,
    /// User events.
    Event,
}
