//! The parts of a cluster beyond keys and their clients: agent settings, services, lookups, faults and operations.

use super::Edit;
use crate::{FaultKind, Nanos, NodeIndex, ReadMode};

/// The `[agent]` table: settings that all agents share.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct AgentSettings {
    /// How long a request waits for a leader.
    pub rpc_hold_timeout: Nanos,
    /// The shortest session TTL.
    pub session_ttl_min: Nanos,
    /// Whether `terminate` makes an agent leave; `None`: clients leave and servers do not.
    pub leave_on_terminate: Option<bool>,
    /// Any server may answer DNS queries.
    pub allow_stale: bool,
    /// A server whose last contact with the leader is older forwards DNS queries; `None`: no limit.
    pub max_stale: Option<Nanos>,
    /// DNS also omits instances in the warning state.
    pub only_passing: bool,
    /// The TTL of DNS answers by service name, `prefix*` or `*`.
    pub service_ttl: Vec<(String, Nanos)>,
    /// Checks of the node itself, on every agent. They always pass.
    pub checks: Vec<Check>,
}

/// A service, with one instance on each of its hosts.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Service {
    /// Its name, and the id of each instance.
    pub name: String,
    /// Its hosts, sorted.
    pub on: Vec<NodeIndex>,
    /// The checks of each instance.
    pub checks: Vec<Check>,
}

/// A health check.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Check {
    /// The time between two runs, or between two updates of a TTL check.
    pub interval: Nanos,
    /// How long a run waits for a service that hangs.
    pub timeout: Nanos,
    /// The TTL, if the service reports its status itself.
    pub ttl: Option<Nanos>,
    /// Consecutive failures that make it critical.
    pub failures_before_critical: u32,
    /// Consecutive failures that make it warning.
    pub failures_before_warning: u32,
    /// Consecutive successes that make it passing.
    pub success_before_passing: u32,
    /// The agent deregisters the service when the check has been critical for this long.
    pub deregister_after: Option<Nanos>,
}

/// The session of a lock client.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct SessionSettings {
    /// How long nobody can acquire a lock whose session has ended.
    pub lock_delay: Nanos,
    /// The session ends when the `serfHealth` check of its node fails.
    pub serf_health: bool,
}

/// Clients that look up services, or wait for changes.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Lookups {
    /// The host of each client.
    pub on: Vec<NodeIndex>,
    /// When they start.
    pub at: Nanos,
    /// When they stop.
    pub until: Nanos,
    /// The mean pause between an answer and the next request.
    pub every: Nanos,
    /// How long a client waits for an answer; for a blocking query, beyond its `wait`.
    pub timeout: Nanos,
    /// How they ask.
    pub kind: LookupKind,
    /// The consistency mode of HTTP requests.
    pub mode: ReadMode,
    /// What they ask for. A lookup draws one each time; watchers get one each, in turn.
    pub targets: Vec<Watched>,
}

/// How a client asks.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum LookupKind {
    /// A DNS query for `NAME.service.consul`.
    Dns,
    /// `GET /v1/health/service/NAME?passing`.
    Health,
    /// Blocking queries on `/v1/kv/KEY` or `/v1/health/service/NAME`.
    Watch {
        /// Their `?wait`.
        wait: Nanos,
    },
}

/// A key or a service, by its position in `Servers::keys` or `Servers::services`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum Watched {
    /// A key.
    Key(u32),
    /// A service.
    Service(u32),
    /// All keys that begin with this key.
    Prefix(u32),
}

/// Hosts that are known only when a fault begins.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Role {
    /// The Raft leader; during an election, the last leader if it still runs.
    Leader,
    /// One running server that does not lead, drawn at random.
    Follower,
    /// All running servers that do not lead.
    Followers,
    /// All members whose agent has crashed, exited or refused to start.
    Down,
}

impl Role {
    /// All roles with their names in scenarios.
    pub const ALL: [(Self, &'static str); 4] = [
        (Self::Leader, "leader"),
        (Self::Follower, "follower"),
        (Self::Followers, "followers"),
        (Self::Down, "down"),
    ];

    /// The index that stands for this role in a list of hosts. No host has it.
    pub const fn placeholder(self) -> NodeIndex {
        NodeIndex::MAX - 1 - self as NodeIndex
    }

    /// The role that an entry in a list of hosts stands for, with its name.
    #[must_use]
    pub fn of(node: NodeIndex) -> Option<(Self, &'static str)> {
        Self::ALL.into_iter().find(|(role, _)| role.placeholder() == node)
    }
}

/// A fault of `Scenario::faults` that names roles. There, its lists hold only the hosts that it names directly. From the
/// start of the fault on, `WorldView::scenario` shows the resolved lists.
#[derive(Clone, Debug)]
pub struct RoleFault {
    /// Its position in `Scenario::faults`.
    pub fault: u32,
    /// The fault with placeholders in its lists; see [`Role::of`].
    pub kind: FaultKind,
}

// `FaultKind` has no equality, but its debug form is complete for the kinds that take roles.
impl PartialEq for RoleFault {
    fn eq(&self, other: &Self) -> bool {
        self.fault == other.fault && format!("{:?}", self.kind) == format!("{:?}", other.kind)
    }
}

impl Eq for RoleFault {}

/// A fault of disks or services, or an operator's command.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Action {
    /// When it begins.
    pub at: Nanos,
    /// When a lasting fault ends; `None`: never, or it is instantaneous.
    pub until: Option<Nanos>,
    /// Where; may hold placeholders, see [`Role::of`]. Empty for a backup or restore.
    pub hosts: Vec<NodeIndex>,
    /// What happens.
    pub kind: ActionKind,
}

/// What an [`Action`] does.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ActionKind {
    /// `hang_disk`: disk jobs stall.
    HangDisk,
    /// `fill_disk`: files cannot grow.
    FillDisk,
    /// `zero_disk`: the server is killed, a block of its synced WAL is zeroed, and it starts again.
    ZeroDisk,
    /// `tear_disk`: the power fails during the next write of log entries, and is back a second later.
    TearDisk,
    /// `tear_disk` with `replacing = true`: the same, for the next write that replaces uncommitted entries.
    TearReplacement,
    /// `truncate_disk`: as `zero_disk`, but the end of the synced WAL is cut off.
    TruncateDisk,
    /// `fail_service`: instances fail.
    FailService {
        /// The service's position in `Servers::services`.
        service: u32,
        /// How they fail.
        how: Failure,
    },
    /// `wall_clock`: the time of day is wrong. The monotonic clock is not affected.
    WallClock {
        /// How far it is ahead, in nanoseconds; negative: behind.
        offset: i64,
    },
    /// `remove_server`: a running server leaves, and any other is forced to leave.
    RemoveServer,
    /// `terminate`: the agent gets SIGTERM. If the action has an end, the agent starts again then.
    Terminate,
    /// `backup`, by its position in `Servers::backups`.
    Backup(u32),
    /// `restore`, by its position in `Servers::backups`.
    Restore(u32),
    /// `slow_disk`: each fsync takes this much longer.
    SlowDisk(Nanos),
    /// `busy_raft`: the Raft thread takes its inputs in batches, at this interval.
    BusyRaft(Nanos),
    /// `delay_raft`: Raft messages are late, or arrive twice.
    DelayRaft(super::RaftDelay),
    /// `firewall`: new connections to the server port are refused between these hosts and the others.
    Firewall,
    /// `clone_disk`: this spare host starts as a server, on a copy of the data directory.
    CloneDisk(NodeIndex),
    /// `roll_back_disk`: at its end, the server restarts on the files that it had at its start.
    RollBackDisk,
    /// `corrupt_snapshot`: as `zero_disk`, but a bit of the newest snapshot flips.
    CorruptSnapshot,
    /// `reconfigure`: the agent restarts with other settings.
    Reconfigure(super::Overrides),
    /// `transfer_leader`: the leader is asked to hand over to this server.
    TransferLeader,
    /// `recover`: the server restarts with the file `server/recover`.
    Recover,
    /// `register`, `deregister`, `reload`, `maintenance` or `drift_catalog`.
    Edit(Edit),
    /// `copy_disk`: the server next starts on a copy of its data directory.
    CopyDisk,
    /// `move_disk`: this spare host starts as a server, on the data directory of a stopped one.
    MoveDisk(NodeIndex),
    /// `slow_download`: callers that read slowly fill the agent's budget for responses.
    SlowDownload,
    /// `move_disk` with `stray`: the spare host gets a copy, and the original stays behind.
    MoveCopy(NodeIndex),
    /// `clone_disk` with `stray`: the clone is not meant to be part of the cluster.
    StrayClone(NodeIndex),
    /// `recover` with `restart = false`: only the file is created.
    RequestRecovery,
    /// `confirm_move`: the operator declares that the original of a moved server is gone.
    ConfirmMove,
    /// `remove_peer`: the leader is asked to remove the server from the Raft configuration.
    RemovePeer,
    /// `diverge`: the server's state store gets a key that is not in the log.
    Diverge,
    /// `verify`: the server is asked for a comparison of the states.
    Verify,
    /// `ready`: the server is asked once a second whether it is ready.
    AskReady,
    /// `revoke_token`: the token of the instance of this service, or else that of the agent, has no rights.
    RevokeToken(Option<u32>),
    /// `replace_ca`: the agent is asked to delete the CA of `auto_encrypt`.
    ReplaceCa,
    /// `claim_clients`: the server tells the waiting clients to use its cluster.
    ClaimClients,
    /// `doctor`: the agent examines the datacenter.
    Doctor,
}

impl ActionKind {
    /// The spare host that gets a data directory.
    #[must_use]
    pub const fn target(self) -> Option<NodeIndex> {
        if let Self::CloneDisk(to)
        | Self::StrayClone(to)
        | Self::MoveDisk(to)
        | Self::MoveCopy(to) = self
        {
            Some(to)
        } else {
            None
        }
    }

    /// Whether it lasts until it ends.
    #[must_use]
    pub const fn lasts(self) -> bool {
        matches!(
            self,
            Self::HangDisk
                | Self::FillDisk
                | Self::TearDisk
                | Self::Edit(Edit::Maintenance(_))
                | Self::TearReplacement
                | Self::FailService { .. }
                | Self::WallClock { .. }
                | Self::SlowDisk(_)
                | Self::BusyRaft(_)
                | Self::DelayRaft(_)
                | Self::Firewall
                | Self::SlowDownload
                | Self::RollBackDisk
                | Self::AskReady
                | Self::RevokeToken(_)
        )
    }
}

/// How a service instance fails.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Failure {
    /// Its process exits, so checks fail at once.
    Exit,
    /// It hangs, so checks fail after their timeout.
    Hang,
    /// It works, but its checks return a warning.
    Warn,
}
