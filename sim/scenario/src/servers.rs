//! The cluster of a scenario: servers, client agents, services, and the applications that use them.

mod acl;
mod actions;
mod agent;
mod alias;
mod api;
mod clients;
mod demand;
mod expect;
mod guards;
mod hazards;
mod load;
mod local;
mod plan;
mod policy;
mod read;
mod remote;
mod repeat;
mod tokens;
mod triggers;
mod views;

use std::collections::{BTreeMap, BTreeSet};

use uwasa_consul_types::{AutopilotConfig, Mutant};
use uwasa_core::collections::Order as _;

use super::select::Names;
use crate::{FaultKind, Latency, Nanos, NodeIndex, NodeSpec};

pub use acl::AclPlan;
pub(super) use actions::FAULTS;
pub use actions::OPERATIONS;
pub use alias::Alias;
pub(super) use api::VERB as API;
pub use api::{ApiClients, ApiPart};
pub(super) use clients::VERBS;
pub(super) use expect::EXPECTATIONS;
pub use expect::TrafficBound;
pub use guards::{Guards, Limits};
pub use hazards::{Overrides, RaftDelay};
pub(crate) use load::Loads;
pub use load::{Connection, Schedule};
pub use local::{Drift, Edit};
pub use plan::{
    Action, ActionKind, AgentSettings, Check, Failure, LookupKind, Lookups, Role, RoleFault,
    Service, SessionSettings, Watched,
};
pub use policy::Damage;
pub(super) use read::{read, server_hosts};
pub use remote::{Federation, RemoteClients, RemoteVerb};
pub use tokens::TokenClients;
pub(super) use tokens::VERB as TOKENS;
pub use triggers::{AimedFault, Trigger};
pub(super) use views::ViewPlan;

/// The servers of a scenario, and who asks them for what.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Servers {
    /// How many there are: the first members.
    pub count: u32,
    /// How long a follower waits for its leader.
    pub election: Nanos,
    /// How long a disk takes to sync.
    pub sync: Latency,
    /// A planted bug.
    pub mutant: Option<ServerMutant>,
    /// Every key that clients name.
    pub keys: Vec<String>,
    /// Groups of clients, in the order of the file.
    pub clients: Vec<Clients>,
    /// Disk stalls.
    pub hangs: Vec<Hang>,
    /// What is expected of the servers, in the order of the file.
    pub expects: Vec<WritesAgain>,
    /// Bounds on what clients experience, in the order of the file.
    pub objectives: Vec<super::Objective>,
    /// How many hosts after the servers can become servers by `add_server`.
    pub spare: u32,
    /// How many servers must meet before they bootstrap.
    pub bootstrap_expect: u32,
    /// WAL writes between two snapshots.
    pub snapshot_every: u64,
    /// The planted bug, also if [`ServerMutant`] has no name for it.
    pub planted: Option<Mutant>,
    /// The settings of all agents.
    pub agent: AgentSettings,
    /// The services, in the order of the file.
    pub services: Vec<Service>,
    /// Groups of clients that look up or watch, in the order of the file.
    pub lookups: Vec<Lookups>,
    /// The rates and sizes of `clients` and `lookups`.
    pub loads: Loads,
    /// How many holders each lock admits, by its position in `keys`.
    pub holders: BTreeMap<u32, u32>,
    /// The services that no configuration file defines.
    pub unfiled: BTreeSet<String>,
    /// The alias checks, by the name of the service that has them.
    pub aliases: BTreeMap<String, Alias>,
    /// The positions in `lookups` of the groups that ask with `?cached`.
    pub cached: Vec<usize>,
    pub views: ViewPlan,
    pub guards: Guards,
    /// The time between two sweeps of the journal of deltas; `None`: as in `consul`.
    pub sweep_every: Option<Nanos>,
    /// For how long, and up to how many bytes, servers retain what compaction drops.
    pub history: Option<(Nanos, u64)>,
    /// The positions in `tokens` of the groups with `logins`.
    pub logins: Vec<usize>,
    /// Bounds on what servers send, in the order of the file.
    pub traffic_bounds: Vec<TrafficBound>,
    /// Groups of clients that use the whole API, in the order of the file.
    pub api: Vec<ApiClients>,
    /// Faults of disks and services, including `hangs`, and operations, in order of time.
    pub actions: Vec<Action>,
    /// The faults of the scenario that wait for a trigger.
    pub(crate) aimed_faults: Vec<AimedFault>,
    /// The damage that does not fail a run.
    pub allowed: Vec<Damage>,
    /// The `autopilot` block of all servers.
    pub autopilot: Option<AutopilotConfig>,
    /// The names of backups.
    pub backups: Vec<String>,
    /// The faults of the scenario that name roles.
    pub role_faults: Vec<RoleFault>,
    /// Its place among several datacenters; `None`: it is the only one.
    pub federation: Option<Federation>,
    /// Groups of clients that ask other datacenters, in the order of the file.
    pub remote: Vec<RemoteClients>,
    /// The `[acl]` table.
    pub(crate) acl: Option<AclPlan>,
    /// Groups of clients that use ACL tokens, in the order of the file.
    pub tokens: Vec<TokenClients>,
}

/// The disks of some servers stall, so syncs wait.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Hang {
    /// The affected nodes.
    pub nodes: Vec<NodeIndex>,
    /// When it begins.
    pub at: Nanos,
    /// When it ends; `None`: never.
    pub until: Option<Nanos>,
}

/// Clients that do the same, each for itself.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Clients {
    /// The host of each.
    pub on: Vec<NodeIndex>,
    /// When they begin.
    pub at: Nanos,
    /// When they stop.
    pub until: Nanos,
    /// The pause between an answer and the next request.
    pub every: Nanos,
    /// How long one waits for an answer.
    pub timeout: Nanos,
    /// The keys that they take in turn, by their place in [`Servers::keys`].
    pub keys: Vec<u32>,
    /// What they do.
    pub verb: Verb,
    /// The session of each, if they lock.
    pub session: SessionSettings,
}

/// What a client does with a key.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Verb {
    /// Writes it.
    Put,
    /// Reads it, and writes it if nobody else has meanwhile.
    Swap,
    /// Reads it.
    Read {
        /// How sure the answer must be.
        mode: ReadMode,
        /// Whether a stale answer counts as a wrong one.
        strict: bool,
    },
    /// Takes its lock, works, and gives it back.
    Lock {
        /// How long the session lives without being renewed.
        ttl: Nanos,
        /// How long the work takes.
        hold: Nanos,
    },
}

/// How sure the answer to a read must be.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ReadMode {
    /// The leader answers, and asks a majority only if it has not lately.
    Default,
    /// The leader answers after a ReadIndex round.
    Consistent,
    /// Any server answers with what it has.
    Stale,
}

/// After each loss of the leader writes go on so soon.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct WritesAgain {
    /// Line in the scenario file.
    pub line: usize,
    /// The reason in words, printed with a miss; may be empty.
    pub reason: String,
    /// Smallest share of seeds, in millionths, that must meet it.
    pub seeds_ppm: u32,
    /// Longest time without a write.
    pub within: Nanos,
}

/// The first five planted bugs; [`Servers::planted`] can name all.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ServerMutant {
    /// A write is acknowledged when the leader alone has it.
    CommitsWithoutQuorum,
    /// A leader answers reads without confirming its leadership.
    ReadsWithoutMajority,
    /// A write counts as stored before it is synced.
    AnswersBeforeSync,
    /// Term and vote are never written.
    ForgetsVote,
    /// A lock that is held is given again.
    GivesLockTwice,
}

impl ServerMutant {
    /// All of them with their names in scenarios.
    pub const ALL: [(Self, &'static str); 5] = [
        (Self::CommitsWithoutQuorum, "commits_without_quorum"),
        (Self::ReadsWithoutMajority, "reads_without_majority"),
        (Self::AnswersBeforeSync, "answers_before_sync"),
        (Self::ForgetsVote, "forgets_vote"),
        (Self::GivesLockTwice, "gives_lock_twice"),
    ];
}

impl Servers {
    /// How many hosts can run a server: the first members.
    #[must_use]
    pub const fn hosts(&self) -> u32 {
        self.count + self.spare
    }

    /// The fault with this index as it was written, if it names roles.
    #[must_use]
    pub fn role_fault(&self, index: u32) -> Option<&FaultKind> {
        let place = self.role_faults.binary_search_by_key(&index, |it| it.fault).ok()?;
        Some(&self.role_faults[place].kind)
    }

    /// What each `reconfigure` changes.
    pub fn overrides(&self) -> impl Iterator<Item = Overrides> {
        let of =
            |it: &Action| if let ActionKind::Reconfigure(it) = it.kind { Some(it) } else { None };
        self.actions.iter().filter_map(of)
    }

    pub fn aimed_fault(&self, index: u32) -> Option<AimedFault> {
        self.aimed_faults.iter().find(|it| it.fault == index).copied()
    }

    /// The end of a server's disk stall at `now`; `None`: the disk works.
    #[must_use]
    pub fn hangs_until(&self, node: NodeIndex, now: Nanos) -> Option<Nanos> {
        let hangs = self.hangs.iter().filter(|hang| hang.nodes.contains(&node) && hang.at <= now);
        hangs.map(|hang| hang.until.unwrap_or(Nanos::MAX)).filter(|until| now < *until).max()
    }

    /// Whether any client writes.
    #[must_use]
    pub fn has_writers(&self) -> bool {
        self.clients.iter().any(|clients| matches!(clients.verb, Verb::Put | Verb::Swap))
    }
}

/// What the blocks of a cluster are checked against.
struct Around<'a> {
    /// The hosts that start as servers.
    count: u32,
    /// These and the spare ones.
    hosts: u32,
    duration: Option<Nanos>,
    names: &'a Names,
    specs: &'a [NodeSpec],
}

impl<'a> Around<'a> {
    fn new(of: &Servers, duration: Option<Nanos>, names: &'a Names, specs: &'a [NodeSpec]) -> Self {
        Self { count: of.count, hosts: of.hosts(), duration, names, specs }
    }

    /// Where applications run unless the file says so: on the members without a server, if there are any.
    fn homes(&self) -> Vec<NodeIndex> {
        let others: Vec<_> = self.names.members().filter(|node| *node >= self.hosts).collect();
        self.across_regions(if others.is_empty() { self.names.members().collect() } else { others })
    }

    /// The first host of each region, then the second of each, and so on.
    fn across_regions(&self, hosts: Vec<NodeIndex>) -> Vec<NodeIndex> {
        let mut seen = BTreeMap::new();
        let mut rank = |node: NodeIndex| {
            let region = self.region(node);
            (*seen.entry(region).and_modify(|rank| *rank += 1).or_insert(0_u32), region, node)
        };
        let mut ranked: Vec<_> = hosts.into_iter().map(&mut rank).collect();
        ranked.order();
        ranked.into_iter().map(|(.., node)| node).collect()
    }

    fn region(&self, node: NodeIndex) -> u16 {
        self.specs.get(node as usize).map_or(0, |spec| spec.region)
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use crate::{Scenario, Spec};

    const TEXT: &str = "title = \"t\"\nnodes = 5\nduration = \"20s\"\nservers = 3\n\
                        [[work]]\nat = \"2s\"\nput = [\"a\", \"b\"]\nclients = 3\n\
                        [[work]]\nat = \"2s\"\nfor = \"5s\"\nread = \"b\"\nmode = \"stale\"\nfrom = [\"host1\"]\n\
                        [[work]]\nat = \"3s\"\nevent = \"deploy\"\n\
                        [[expect]]\nwrites_again = { within = \"3s\" }\n";

    fn parsed(text: &str, sets: &[&str]) -> Scenario {
        let sets: Vec<String> = sets.iter().map(ToString::to_string).collect();
        Spec::parse(text, Path::new("t.toml"), &sets)
            .unwrap_or_else(|errors| panic!("{errors}"))
            .root()
            .clone()
    }

    #[test]
    fn servers_are_the_first_members_and_clients_live_on_the_others() {
        let scenario = parsed(TEXT, &[]);
        assert_eq!(scenario.workload.len(), 1, "clients are no work of gossip");
        let servers = scenario.servers().expect("it has servers");
        assert_eq!((servers.count, servers.expects.len()), (3, 1));
        let [writers, readers] = &servers.clients[..] else { panic!("{servers:?}") };
        assert_eq!((&writers.on[..], &writers.keys[..]), (&[3, 4, 3][..], &[0, 1][..]));
        assert_eq!((&readers.on[..], &readers.keys[..]), (&[0][..], &[1][..]));
        assert_eq!((readers.at, readers.until), (2_000_000_000, 7_000_000_000));
        assert_eq!(writers.until, scenario.duration);
    }

    #[test]
    fn what_the_command_line_changes_holds_for_servers_too() {
        let servers = |text: &str, sets: &[&str]| parsed(text, sets).servers().map(|it| it.count);
        assert_eq!(servers(TEXT, &["servers=5"]), Some(5));
        assert_eq!(servers(TEXT, &["title=\"\"\"a\nb\"\"\"", "servers=1"]), Some(1));
        assert_eq!(servers(TEXT, &["fault=[\n]"]), Some(3));
        assert_eq!(servers("title = \"t\"\nnodes = 3\nduration = \"9s\"\n", &[]), None);
    }

    #[test]
    fn the_same_servers_give_the_same_hash_and_others_another() {
        let hash = |sets: &[&str]| parsed(TEXT, sets).config_hash;
        assert_eq!(hash(&[]), hash(&["title=other"]));
        assert_ne!(hash(&[]), hash(&["servers=5"]));
        assert_ne!(hash(&[]), hash(&["work[0].clients=4"]));
    }
}
