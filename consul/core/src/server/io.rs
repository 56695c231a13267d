//! The settings, inputs and outputs of a [`Server`](super::Server).

use core::time::Duration;
use std::sync::Arc;

use bytes::Bytes;
use uuid::Uuid;
pub use uwasa_consul_types::SessionEnd;
use uwasa_core::time::Instant;

use super::Failed;
use crate::entry::{AclCommand, AutopilotConfig, Change, Details, Membership, Peer, ServerId};
use crate::mutant::Planted;
use crate::raft::LogId;
use crate::replica::bootstrap::BootstrapMessage;
use crate::replica::{Answer, Ask, AskId, Health, RaftStatus, Verdict};
use crate::rpc::Hello;
use crate::storage::history::Retention;
use crate::storage::{Compaction, Done, Job};
use crate::store::restore::Step;
use crate::store::{Store, Watched};

/// The settings of a server.
#[derive(Clone, Debug)]
pub struct Settings {
    /// This server's node id and name.
    pub peer: Peer,
    /// `bootstrap_expect`; 0 means that this server only joins an existing cluster.
    pub expect: usize,
    /// The election timeout.
    pub election: Duration,
    /// When snapshots are taken and log entries dropped.
    pub compaction: Compaction,
    /// The planted bug.
    pub mutant: Planted,
    /// The autopilot configuration until one is set through the API.
    pub autopilot: Option<AutopilotConfig>,
    /// The join list has yet to be tried. The server bootstraps no cluster before [`Input::SeedsTried`].
    pub has_seeds: bool,
    /// The nanoseconds between two sweeps of the journal of deltas, for simulations that are too short for the usual interval.
    pub sweep_interval: Option<u64>,
    /// The limits of `server/history/`; `None` if compaction deletes its files.
    pub history: Option<Retention>,
    /// The time since 1970 at [`Instant::ZERO`], until [`Server::set_wall_clock`](super::Server::set_wall_clock) corrects it.
    /// With `None`, entries get no wall time.
    pub epoch: Option<Duration>,
    /// The advertised address of the server port.
    pub(crate) address: String,
    /// The memory of the process, in bytes.
    pub(crate) memory: u64,
}

impl Settings {
    /// Settings with the default compaction and no planted bug.
    #[must_use]
    pub fn new(peer: Peer, expect: usize, election: Duration) -> Self {
        let (compaction, mutant) = (Compaction::default(), Planted::default());
        Self {
            peer,
            expect,
            election,
            compaction,
            mutant,
            autopilot: None,
            has_seeds: false,
            sweep_interval: None,
            history: None,
            epoch: None,
            address: String::new(),
            memory: u64::MAX,
        }
    }
}

/// A server as gossip knows it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Member {
    /// The node name.
    pub name: String,
    /// The gossip status.
    pub health: Health,
}

impl Member {
    /// A member with this node name and status.
    #[must_use]
    pub fn new(name: String, health: Health) -> Self {
        Self { name, health }
    }
}

/// A request that only the leader can serve.
#[derive(Clone, Debug)]
#[expect(clippy::large_enum_variant, reason = "nearly all are proposals")]
pub enum Request {
    /// A request to the replica.
    Ask(Ask),
    /// Commits and applies a change of the state store.
    Propose(Change, Details),
    /// Commits and applies a step of a restore.
    Restore(Step),
    /// Returns a read index after a ReadIndex round that begins now.
    ReadIndex,
    /// Commits and applies a change of ACL objects.
    Acl(AclCommand),
    /// Compares the states of the servers.
    Verify,
}

impl Request {
    pub(super) fn is_read(&self) -> bool {
        matches!(self, Self::Ask(Ask::Read) | Self::ReadIndex | Self::Verify)
    }
}

/// An event for a server.
#[derive(Debug)]
#[expect(clippy::large_enum_variant, reason = "it lives as long as one request")]
pub enum Input {
    /// A request, with an id that no other pending request has. It gets at most one [`Output::Answer`].
    Request(AskId, Request),
    /// A Raft frame from a peer.
    Raft(ServerId, Bytes),
    /// A bootstrap message from a peer.
    Bootstrap(ServerId, BootstrapMessage),
    /// A peer's greeting.
    Hello(Hello),
    /// All servers that gossip knows, this one included.
    Members(Vec<Member>),
    /// The result of an [`Output::Disk`].
    Disk(Done),
    /// The join list was tried, and [`Self::Members`] has named every server that it leads to.
    SeedsTried,
    /// The agent is about to leave: a leader hands over.
    Leave,
}

/// An effect for the driver to carry out, in order.
#[derive(Debug)]
#[expect(clippy::large_enum_variant, reason = "a box around the greeting would save little")]
pub enum Output {
    /// Sends a Raft frame. It may be lost.
    Raft(ServerId, Bytes),
    /// Sends a bootstrap message. It may be lost.
    Bootstrap(ServerId, BootstrapMessage),
    /// This server's new greeting, for all peers. It is also the first output of a server.
    Hello(Hello),
    /// The new state, with the topics that have changed. It precedes the answers that depend on it, so that a client reads
    /// its own write.
    Update(Arc<View>, Vec<Watched>),
    /// Answers a request.
    Answer(AskId, Result<Answer, Failed>),
    /// Runs a job, whose result comes back as [`Input::Disk`].
    Disk(Job),
    /// On the leader: a session has ended.
    SessionEnded(Uuid, SessionEnd),
}

/// What a server shows to its readers. It is immutable, so they never wait for Raft.
#[derive(Clone, Default, Debug)]
pub struct View {
    /// The state store. It is a new `Arc` only when entries were applied.
    pub store: Arc<Store>,
    /// The leader and the membership. It is a new `Arc` only when they have changed.
    pub status: Arc<Status>,
    /// Until when `store` may answer default reads without a read barrier. [`Instant::MAX`] on a sole voter.
    pub lease_expiry: Option<Instant>,
    /// The Raft state.
    pub raft: RaftStatus,
    /// The last entry in the newest snapshot on disk.
    pub last_snapshot: LogId,
    /// The size of the state at which this server, as the leader, refuses new data.
    pub state_limit: u64,
    /// How many seconds back the retained history reaches.
    pub history_seconds: u64,
    /// The result of the last state check.
    pub(crate) verdict: Arc<Verdict>,
    /// The health of the instances that the entries since the previous view have touched; `None` if the tables were replaced.
    pub(crate) observations: Option<Vec<crate::store::Observation>>,
}

impl View {
    /// The servers that the last state check has found to differ from the others.
    pub fn diverged(&self) -> impl Iterator<Item = ServerId> {
        self.verdict.diverged.iter().copied()
    }
}

/// The leader and the Raft membership, as one server knows them.
#[derive(Clone, PartialEq, Eq, Default, Debug)]
pub struct Status {
    /// This server's id; 0 until it belongs to a cluster.
    pub id: ServerId,
    /// Whether this server is the leader and serves requests.
    pub leads: bool,
    /// The leader, if one is known.
    pub leader: Option<ServerId>,
    /// The current term.
    pub term: u64,
    /// The applied membership.
    pub servers: Membership,
    /// This server has stalled in applying what its leader has committed.
    pub(crate) is_behind: bool,
}
