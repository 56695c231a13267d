//! The payloads of facts about agents, services, lookups and locks.

pub use uwasa_consul_types::SessionEnd;
use uwasa_sim_base::{Nanos, NodeIndex};
use uwasa_sim_scenario::{LookupKind, Watched};

/// The state of a host and of its agent. Applications and services on a host pause with it, and run unless it is off.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum HostState {
    /// The machine has no power, or has not booted yet.
    Off,
    /// The machine runs, but no agent does: it exited, was killed, or refused to start.
    Down,
    /// All processes are stopped.
    Paused,
    /// The agent runs, but its sockets are blocked.
    Blocked,
    /// The agent runs.
    Up,
}

/// A check status, or the worst status of several checks.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Health {
    /// Passing.
    Passing,
    /// Warning.
    Warning,
    /// Critical.
    Critical,
}

/// What a client asked for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum CallKind {
    /// A `put`, or a whole `swap` including its read.
    Write,
    /// A default or consistent read of a key.
    Read,
    /// A stale read of a key.
    StaleRead,
}

/// How a request ended for its client.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum CallResult {
    /// The servers answered. A compare-and-set that lost its race counts too.
    Ok,
    /// The client's `timeout` passed.
    Timeout,
    /// The agent returned this error, such as "No cluster leader".
    Error(String),
    /// No agent runs on the host, or it exited during the request.
    NoAgent,
    /// The host lost power, or the run ended.
    Interrupted,
}

/// A finished operation on a key. It ends at the moment of its fact, whose node is the client's host.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Call {
    /// The client's position among all clients.
    pub client: u32,
    /// The key's position in `Servers::keys`.
    pub key: u32,
    /// What was asked.
    pub kind: CallKind,
    /// When the client began.
    pub began: Nanos,
    /// How it ended.
    pub result: CallResult,
}

impl Call {
    pub const fn new(
        client: u32,
        key: u32,
        kind: CallKind,
        began: Nanos,
        result: CallResult,
    ) -> Self {
        Self { client, key, kind, began, result }
    }
}

/// A finished DNS or HTTP lookup of a service.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Lookup {
    /// The client's position among all clients; those of `Servers::lookups` follow those of `Servers::clients`.
    pub client: u32,
    /// The service's position in `Servers::services`.
    pub service: u32,
    /// [`LookupKind::Dns`] or [`LookupKind::Health`].
    pub kind: LookupKind,
    /// When the client began.
    pub began: Nanos,
    /// How it ended. NXDOMAIN is `Ok` without instances; SERVFAIL is an error.
    pub result: CallResult,
    /// The hosts of all instances in the answer, sorted.
    pub instances: Vec<NodeIndex>,
    /// The client reused an earlier DNS answer whose TTL had not expired.
    pub cached: bool,
}

impl Lookup {
    pub const fn new(
        client: u32,
        service: u32,
        kind: LookupKind,
        began: Nanos,
        result: CallResult,
        instances: Vec<NodeIndex>,
        cached: bool,
    ) -> Self {
        Self { client, service, kind, began, result, instances, cached }
    }
}

/// A blocking query of a `watch` or `watch_service` client.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Watch {
    /// The client's position among all clients.
    pub client: u32,
    /// What it watches.
    pub target: Watched,
    /// Its `?index`: the `X-Consul-Index` of the client's last answer, or 0. The client never resets it.
    pub index: u64,
    /// Its `?wait`.
    pub wait: Nanos,
    /// Whether it has `?stale`.
    pub stale: bool,
    /// When it began.
    pub began: Nanos,
}

impl Watch {
    pub const fn new(
        client: u32,
        target: Watched,
        index: u64,
        wait: Nanos,
        stale: bool,
        began: Nanos,
    ) -> Self {
        Self { client, target, index, wait, stale, began }
    }
}

/// A version of a key, of the keys with a prefix, or of the instances of a service with their health.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Version {
    /// The `X-Consul-Index` of a read that returns it.
    pub index: u64,
    /// A hash of the content, comparable between `Changed` and `WatchEnded`; 0: absent or empty.
    pub content: u64,
}

impl Version {
    pub const fn new(index: u64, content: u64) -> Self {
        Self { index, content }
    }
}

/// A step in the life of a lock, as its client sees it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum LockStep {
    /// It starts to compete for the lock.
    Waiting,
    /// It has acquired the lock, and works.
    Acquired,
    /// It has finished its work, and releases the lock.
    Released,
    /// It stops working before it has finished.
    Lost(LockLoss),
}

/// How a holder found out that it must stop.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum LockLoss {
    /// Its blocking query or a renewal showed that the session no longer holds the key.
    Revoked,
    /// Its blocking query on the key failed repeatedly, last with this error.
    MonitorFailed(String),
    /// It could not renew the session for a whole TTL.
    NotRenewed,
    /// Its blocking query failed repeatedly, because no agent runs on its host.
    NoAgent,
    /// Its host lost power.
    HostOff,
}

/// Damage to the files of a server.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum DiskDamage {
    /// A block of the WAL was zeroed.
    Zeroed,
    /// The end of the synced WAL was cut off.
    Truncated,
    /// The power failed during a write. Only unsynced bytes were lost, so the server must start again.
    Torn,
    /// The data directory was deleted: the next server on this host has a new id.
    Wiped,
    /// The data directory was replaced by an earlier copy of itself.
    RolledBack,
    /// A bit of the newest snapshot has flipped.
    BitFlipped,
}

/// The services and checks of one node, without `serfHealth` and the `consul` service. Both lists are sorted.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Registered {
    /// The ids of the services.
    pub services: Vec<String>,
    /// The ids of the checks, with their status.
    pub checks: Vec<(String, Health)>,
}

impl Registered {
    pub const fn new(services: Vec<String>, checks: Vec<(String, Health)>) -> Self {
        Self { services, checks }
    }
}
