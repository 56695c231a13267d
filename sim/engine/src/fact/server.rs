//! What happens at servers and between them and their clients.

use uwasa_consul_types::Vote;
use uwasa_sim_base::{Nanos, NodeIndex};
use uwasa_sim_scenario::Watched;

use super::cluster::{
    Call, CallResult, DiskDamage, Health, HostState, LockStep, Lookup, Registered, SessionEnd,
    Version, Watch,
};
use crate::fact::operation::Operation;

/// Something that happened at a server, at an agent, or to a client. The node of its moment is the host where it
/// happened, unless the variant says otherwise. Keys, services and clients are positions in the lists of `Servers`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ServerFact {
    /// A server starts, with its state store at this index.
    Began {
        /// The applied index.
        index: u64,
        /// Its disk has all that was ever written there: no power was cut.
        whole: bool,
    },
    /// Its process ends.
    Ended,
    /// Its process is paused.
    Paused,
    /// Its process goes on.
    GoesOn,
    /// It leads in this term, and answers.
    Leads {
        /// The term.
        term: u64,
    },
    /// It leads no longer.
    Follows,
    /// It applies this committed entry.
    Agreed(CommittedEntry),
    /// Its applied index changes.
    Reached {
        /// The applied index.
        index: u64,
    },
    /// A client has its answer.
    Answered(Answered),
    /// A client in another datacenter has its answer from this one. The node of the moment is 0.
    RemoteAnswered(Answered),
    /// A client has waited in vain, or its host is gone: what it asked for may have happened.
    Silent {
        /// Whether it was a write.
        writes: bool,
    },
    /// A client holds a lock, and works until it gives it back or until this time.
    Holds(Claim),
    /// It does not work any more.
    Lets(Claim),
    /// An operation of a client on a key is over.
    Over(Operation),
    /// What a server thinks of who leads changes at this moment.
    Sees(Sight),
    /// A server says something about who is to lead.
    Votes {
        /// To whom.
        to: NodeIndex,
        /// The vote.
        vote: Vote,
        /// Whether it gets through.
        arrives: bool,
    },
    /// The last entry of its log changes, committed or not.
    Written {
        /// Its index.
        index: u64,
        /// The term in which it was made.
        term: u64,
    },
    /// From now on, its messages to exactly these servers are dropped.
    CutOff(Vec<NodeIndex>),
    /// A sync of its disk begins that takes unusually long.
    SyncsSlowly {
        /// How long.
        takes: Nanos,
    },
    /// The state of a member host changes. Every host is [`HostState::Off`] until its first such fact.
    Host(HostState),
    /// Whether the host reaches a quorum changes; at first it does not. It does if its agent is up and has a working TCP
    /// path to a running server that has such paths to a quorum of running voters. Servers with a full or hung disk do not
    /// count as voters that run. Packet loss, slow CPUs and clocks are not considered.
    ReachesQuorum(bool),
    /// A `put`, `swap` or `read` is over.
    Call(Call),
    /// A DNS or HTTP lookup is over.
    Lookup(Lookup),
    /// A blocking query begins.
    WatchBegan(Watch),
    /// A blocking query is over.
    WatchEnded {
        /// The query.
        watch: Watch,
        /// How it ended.
        result: CallResult,
        /// What it returned, if the result is `Ok`.
        version: Option<Version>,
    },
    /// A blocking query on a service has an answer. It precedes `WatchEnded`.
    WatcherSaw {
        /// The client.
        client: u32,
        /// The service.
        service: u32,
        /// How many instances in the answer are passing.
        passing: usize,
    },
    /// A watched key or service has a new version, at the first server that applies it. Changes that a server applies in
    /// one batch appear as one.
    Changed {
        /// What changed.
        target: Watched,
        /// The new version.
        version: Version,
    },
    /// A watched prefix, service or absent key has another index at that server, but the same content.
    Reindexed {
        /// What has the new index.
        target: Watched,
        /// The new version.
        version: Version,
    },
    /// A lock client takes a step.
    Lock {
        /// The client.
        client: u32,
        /// The key.
        key: u32,
        /// The step.
        step: LockStep,
    },
    /// The holder of a lock changes in the state store, at the first server that applies it.
    LockHolder {
        /// The key.
        key: u32,
        /// The client whose session holds it now.
        client: Option<u32>,
    },
    /// The leader ends the session of a lock client. This precedes the `LockHolder` fact that it causes.
    SessionEnded {
        /// The client.
        client: u32,
        /// The key of its lock.
        key: u32,
        /// Whether the session held the lock.
        held: bool,
        /// The reason.
        cause: SessionEnd,
    },
    /// A lock client asks for a new session.
    LockSessionAsked {
        client: u32,
    },
    /// Its latest session is no longer in the state store, at the first server that applies that.
    LockSessionGone {
        client: u32,
    },
    /// A step of this agent's local state, and what the clock of its host shows.
    Local {
        clock: Nanos,
        step: super::LocalStep,
    },
    /// A service or check of a host changes in the catalog, at the first server that applies it.
    Stored {
        host: NodeIndex,
        item: uwasa_consul_types::Item,
        health: Option<Health>,
    },
    /// That server has applied several writes to the node of an instance at once. `Listed` shows only their result.
    Rewritten {
        service: u32,
        host: NodeIndex,
    },
    /// The true health of the service's instance on this host changes; at first it is critical. It is critical while its
    /// process is dead or hangs, and while the host is off or paused.
    Instance {
        /// The service.
        service: u32,
        /// Its true health.
        health: Health,
    },
    /// The worst status of the instance's checks changes in the local state of its agent.
    Checked {
        /// The service.
        service: u32,
        /// The status.
        health: Health,
    },
    /// The catalog's view of an instance changes, at the first server that applies it.
    Listed {
        /// The service.
        service: u32,
        /// The host of the instance.
        host: NodeIndex,
        /// The worst status of its checks and those of its node; `None`: it is not registered.
        health: Option<Health>,
    },
    /// The `serfHealth` check of a node changes in the catalog, at the first server that applies it.
    SerfHealth {
        /// The node.
        host: NodeIndex,
        /// The status; `None`: the node is not registered.
        health: Option<Health>,
    },
    /// A sample of a server's state store. All servers sample at the same indexes, when they start, and at the end.
    StateHash {
        /// The last applied entry.
        index: u64,
        /// A hash of the replicated state.
        hash: u64,
    },
    /// The following facts of this server belong to this Raft cluster. It precedes `Began`. Log indexes and terms of
    /// different clusters are unrelated.
    InCluster(u64),
    /// The Raft membership changes, at the first server that applies it. A replaced server can appear twice.
    Membership {
        /// The hosts of the voters.
        voters: Vec<NodeIndex>,
        /// The hosts of the servers that do not vote yet.
        learners: Vec<NodeIndex>,
    },
    /// A server refuses to start, or stops, with this error. Its host stays [`HostState::Down`] until the next restart.
    Refused(String),
    /// The files of this server were damaged.
    DiskDamaged(DiskDamage),
    /// The disk of this server stalls or recovers.
    DiskHangs(bool),
    /// The disk of this server fills up or gets space again.
    DiskFull(bool),
    /// From now on, each fsync of this server takes this much longer than usual.
    DiskSlow(Nanos),
    /// A fault of this server's Raft messages, its Raft thread or its server port begins or ends.
    Impaired(bool),
    /// The next agent on this host is a server, or a client.
    Configured {
        /// Whether it is a server.
        is_server: bool,
    },
    /// This server begins a new cluster with the data of its last one. It precedes `InCluster`.
    Recovered {
        /// The last entry that it has of the last cluster.
        index: u64,
        /// It has an older version of some key than the last cluster.
        is_outdated: bool,
    },
    /// No later entry or term than these can be on the disk of this server.
    Synced {
        /// The last entry.
        index: u64,
        /// The term.
        term: u64,
    },
    /// A WAL write was reported as durable, but this file is not synced.
    Unsynced(String),
    /// This assertion of the server's own code does not hold.
    AssertionFailed(&'static str),
    /// This server's lease is valid, although another has just begun to serve a later term.
    LeaseOutlivesTerm,
    /// Something begins here at which faults can aim.
    Triggered(uwasa_sim_scenario::Trigger),
    /// A backup was taken on this server.
    BackedUp {
        /// Its position in `Servers::backups`.
        backup: u32,
        /// The last entry in it.
        index: u64,
    },
    /// An attempt to restore a backup begins. From now until `Restored`, the state may be replaced.
    RestoreBegan {
        /// Its position in `Servers::backups`.
        backup: u32,
    },
    /// The first server has applied a restore. It precedes the `Changed`, `Listed` and `LockHolder` facts that it causes.
    Restored {
        /// The index of the state store afterwards.
        index: u64,
    },
    /// A fault or operation that names a role, such as `leader`, begins. The node of the moment is 0.
    Resolved {
        /// What it is, as the timeline of the report calls it: "leader down".
        label: String,
        /// The hosts that its roles stand for; empty: nobody has the role.
        hosts: Vec<NodeIndex>,
    },
    /// At the end of the run, for each host whose agent runs.
    Final {
        /// What the agent holds.
        local: Registered,
        /// What the most advanced running server has for its node; `None`: the node is not registered, or no server runs.
        catalog: Option<Registered>,
    },
    /// What the checkers of ACLs observe.
    Acl(super::AclFact),
    /// A request with or about an ACL token has its answer.
    Token {
        /// The token, by the order of creation.
        token: u32,
        /// When the request began.
        began: Nanos,
        /// What came of it.
        used: TokenUse,
    },
    /// A server on a copied or moved directory has no replica yet, and serves stale reads from the state at this index.
    WaitsWithState {
        index: u64,
    },
    /// This server has applied a restore, or installed a snapshot with one. It need not be the first.
    RestoreArrived,
    /// This host gets the data directory of another, which keeps none.
    DiskMoved {
        from: NodeIndex,
    },
    /// The data directory of this host is replaced by a copy.
    DiskCopied,
    /// This server keeps its log under a new Raft id, which has no vote yet.
    NewRaftId,
    /// This server starts after a rollback of all servers. Until [`Self::Began`], its state may be of the abandoned history.
    Rewound,
    /// A Raft message that a `delay_raft` has held back reaches this server, perhaps after the end of that fault.
    LateFrame,
    /// The state store has refused a step of a restore as superseded.
    RestoreRefused,
    /// A leadership transfer is answered with success.
    Transferred {
        to: NodeIndex,
        began: Nanos,
    },
    /// What the checkers of views observe.
    View(super::ViewFact),
    Charged(super::guard::Charge),
    Certificate(super::guard::CertificateFact),
    State(super::guard::StateFact),
    Choice(super::guard::ChoiceFact),
    Doctor(super::guard::DoctorFact),
    /// The token of an instance, or else of its agent, gains or loses its rights, at the first server that applies it.
    OwnToken {
        host: NodeIndex,
        service: Option<u32>,
        is_valid: bool,
    },
    /// This server answers whether it is ready.
    Ready(bool),
    /// An operator asks the leader to remove this server from the Raft configuration.
    RemovalAsked,
    /// An operator confirms the move of this running server.
    MoveConfirmed,
    /// The rate limit of a server has refused a blocking query or a subscription of this host. A client agent also gets this fact
    /// if the leader has refused one of a follower at which that client waits.
    QueryRefused,
    /// The rate limit of a server has refused a fetch or a subscription for the views of this host.
    FetchRefused,
    /// This moved server is the first to go on under a new cluster id.
    NewClusterId,
    /// The node of this host, or an instance there, has changed after the index of the list of checks, although a check applies to it.
    CheckListLags {
        host: NodeIndex,
    },
    /// A request of an `api` client is over.
    Api(std::sync::Arc<super::api::ApiCall>),
}

/// The outcome of a request with or about an ACL token.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum TokenUse {
    /// It was deleted.
    Revoked,
    /// It was refused.
    Denied,
    /// It has written a key.
    Wrote,
    /// It has read a key.
    Read {
        /// Without `?consistent`.
        is_stale: bool,
        /// When the write of the value began; 0 if there is none.
        written: Nanos,
    },
    /// The agent has accepted it for one of its own endpoints.
    Admitted,
}

/// What a server thinks of who leads.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Sight {
    /// The latest term that it knows.
    pub term: u64,
    /// Who leads in it, as far as it knows.
    pub leader: Option<NodeIndex>,
    /// It wants to lead, or was elected and does not answer yet.
    pub stands: bool,
}

impl Sight {
    pub const fn new(term: u64, leader: Option<NodeIndex>, stands: bool) -> Self {
        Self { term, leader, stands }
    }
}

/// An entry of the log.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct CommittedEntry {
    /// Its index.
    pub index: u64,
    /// The term in which it was made.
    pub term: u64,
    /// A hash of what it says.
    pub hash: u64,
    /// What it writes, if that is the value of a client.
    pub value: Option<u64>,
}

/// A request that was answered.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Answered {
    /// When the client began with it.
    pub began: Nanos,
    /// The key, by its place among those of the scenario.
    pub key: u32,
    /// The log index of the write that was made or read; 0: there was none yet.
    pub index: u64,
    /// What was written there. Each write has a value of its own.
    pub value: u64,
    /// What was done.
    pub deed: KvOperation,
}

/// What a client did with a key.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum KvOperation {
    /// Wrote it.
    Put,
    /// Wrote it because its last write was at this place.
    Swap {
        /// The place of the write before.
        after: u64,
    },
    /// Read what must be true.
    Read,
    /// Read what may be old.
    ReadStale,
}

/// The claim of a client to a lock.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Claim {
    /// Who, by its place among all clients.
    pub client: u32,
    /// The key, by its place among those of the scenario.
    pub key: u32,
    /// Until when it may work: one life of the session after it was made or renewed last.
    pub until: Nanos,
}
