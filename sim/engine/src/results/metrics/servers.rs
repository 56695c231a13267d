//! What the servers of one run did, for those who look into it. Times are in microseconds of the run.

use serde::{Deserialize, Serialize};

use super::impact::Impact;
pub use crate::fact::operation::{Act, End, Operation};

/// The recorded story of servers and their clients. Servers are the first hosts of the run, each under its number there.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ServerHistory {
    /// How many hosts can run a server. [`ServerHistory::voters`] says which of them vote.
    pub count: u32,
    /// Every key that clients name.
    pub keys: Vec<String>,
    /// The host of each client.
    pub clients: Vec<u32>,
    /// What each server was from when to when, by the time of the end.
    pub roles: Vec<Role>,
    /// Samples of each log: server, time, last index, commit index.
    pub logs: Vec<(u32, u64, u64, u64)>,
    /// Who asked for votes, and what the others said, in order of time.
    pub elections: Vec<Election>,
    /// The periods in which a server's messages were dropped, ordered by their end.
    pub cuts: Vec<Cut>,
    /// Disks that took long: server, time, how long a sync took.
    pub slow_syncs: Vec<(u32, u64, u64)>,
    /// What clients did with keys, by the time of the end.
    pub operations: Vec<Operation>,
    /// The name of every service.
    pub services: Vec<String>,
    /// Each pair of a service and a zone whose clients look it up, by their positions.
    pub looked_up: Vec<(u32, u16)>,
    /// Changes of hosts, services, locks and membership, in order of time.
    pub events: Vec<Event>,
    /// What the clients in each zone experienced.
    pub impact: Impact,
    /// What the limit left out, as sentences; empty: nothing.
    pub omitted: String,
}

/// A change at a host, or in what the catalog says about it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Event {
    /// The virtual time.
    pub at: u64,
    /// Which host.
    pub host: u32,
    /// The change.
    pub change: Change,
}

/// What an [`Event`] changes. Services are positions in [`ServerHistory::services`].
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Change {
    /// The power or the agent of the host, in words that follow its name.
    Host(String),
    /// Whether the host has a path to a quorum of servers.
    ReachesQuorum(bool),
    /// The true health of its instance of a service.
    Instance(u32, Status),
    /// The status of that instance at its agent.
    Checked(u32, Status),
    /// The status of that instance in the catalog; `None`: it is not registered.
    Listed(u32, Option<Status>),
    /// Its `serfHealth` check in the catalog; `None`: the node is not registered.
    SerfHealth(Option<Status>),
    /// A client starts or stops working under a lock.
    Lock {
        /// Its position in [`ServerHistory::keys`].
        key: u32,
        /// The client.
        client: u32,
        /// Whether it starts.
        holds: bool,
    },
    /// The hosts of the Raft voters from now on.
    Voters(Vec<u32>),
    /// Something else that concerns the whole cluster, in words.
    Cluster(String),
}

/// The status of a health check.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Status {
    /// Passing.
    Passing,
    /// Warning.
    Warning,
    /// Critical.
    Critical,
}

impl Status {
    pub const fn word(self) -> &'static str {
        match self {
            Self::Passing => "passing",
            Self::Warning => "warning",
            Self::Critical => "critical",
        }
    }
}

/// What a server is.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum State {
    /// No process runs.
    Down,
    /// Its process is paused.
    Paused,
    /// It follows a leader, or waits for one.
    Follower,
    /// It wants to lead, or was elected and does not answer yet.
    Candidate,
    /// It leads, and answers.
    Leader,
}

/// What a server was for a time.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Role {
    /// Which server.
    pub server: u32,
    /// Since when.
    pub from: u64,
    /// Until when; of what lasts, the end of the run.
    pub until: u64,
    /// What it was.
    pub state: State,
    /// The term that it led in; 0: it did not.
    #[serde(default)]
    pub term: u64,
}

/// A server asks others for their votes. The same question with the same answers again and again is one election.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Election {
    /// Who asks.
    pub server: u32,
    /// When it asked first.
    pub at: u64,
    /// When it asked last.
    pub until: u64,
    /// How often.
    pub times: u32,
    /// The term that it wants to lead in.
    pub term: u64,
    /// It only asks who would vote for it: that disturbs no leader.
    pub trial: bool,
    /// What each of the others said, or why it said nothing.
    pub ballots: Vec<(u32, Ballot)>,
}

/// What came of the request for a vote.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Ballot {
    /// It was given.
    Granted,
    /// The voter's log is more up to date.
    NewerLog,
    /// It was given to another server in this term.
    GivenAway,
    /// The voter knows a later term.
    LaterTerm,
    /// The voter is in contact with this leader.
    HearsLeader(u32),
    /// The voter has just started, and a leader may still hold its lease.
    JustBegun,
    /// The request was lost.
    Unreachable,
    /// The answer did.
    AnswerLost,
    /// No process ran there.
    Down,
    /// The process there stood still.
    Paused,
    /// No answer came before the next question.
    Silent,
}

/// A period in which a server's messages to some others were dropped.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Cut {
    /// The sender.
    pub server: u32,
    /// Since when.
    pub from: u64,
    /// Until when; of what lasts, the end of the run.
    pub until: u64,
    /// To whom.
    pub to: Vec<u32>,
}

impl ServerHistory {
    /// Each Raft membership: since when, and the hosts of its voters.
    pub fn voters(&self) -> impl Iterator<Item = (u64, &[u32])> {
        self.events.iter().filter_map(|event| {
            let Change::Voters(voters) = &event.change else { return None };
            Some((event.at, &voters[..]))
        })
    }

    /// The hosts of the voters at a moment. Before the first membership, and in older histories, those are all servers.
    pub fn voters_at(&self, at: u64) -> Vec<u32> {
        let latest = self.voters().take_while(|(since, _)| *since <= at).last();
        latest.map_or_else(|| (0..self.count).collect(), |(_, voters)| voters.to_vec())
    }

    /// Whether a client in `zone` looks up `service`; `None`: in any zone.
    pub fn was_looked_up(&self, service: u32, zone: Option<u16>) -> bool {
        self.looked_up.iter().any(|it| it.0 == service && zone.is_none_or(|zone| zone == it.1))
    }

    /// The hosts that ran a server at some time.
    pub fn started(&self) -> Vec<u32> {
        let ran =
            |host: &u32| self.roles.iter().any(|it| it.server == *host && it.state != State::Down);
        (0..self.count).filter(ran).collect()
    }

    /// Whether all that it names is there: the servers among so many hosts, and every key and client.
    #[must_use]
    pub fn is_sound(&self, hosts: u32) -> bool {
        let server = |it: &u32| *it < self.count;
        let (keys, clients) = (self.keys.len(), self.clients.len());
        let voters = |it: &Election| it.ballots.iter().all(|(voter, _)| server(voter));
        self.count <= hosts
            && self.clients.iter().all(|host| *host < hosts)
            && self.roles.iter().all(|it| server(&it.server) && it.from <= it.until)
            && self.logs.iter().all(|(it, ..)| server(it))
            && self.elections.iter().all(|it| server(&it.server) && voters(it))
            && self.cuts.iter().all(|it| server(&it.server) && it.to.iter().all(server))
            && self.slow_syncs.iter().all(|(it, ..)| server(it))
            && self.events.is_sorted_by_key(|it| it.at)
            && self.impact.outages.iter().all(|it| it.from <= it.until)
            && self.impact.outages.iter().flat_map(|it| &it.instances).all(|it| it.from <= it.until)
            && self.operations.iter().all(|it| {
                (it.client as usize) < clients && (it.key as usize) < keys && it.began <= it.ended
            })
    }
}
