//! What the checkers of rate limits, certificates, the state check, the choice of a cluster and `consul doctor` observe.

use uwasa_sim_base::{Nanos, NodeIndex};

/// Which rate limit the manual applies to a request.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum RequestClass {
    Read,
    Write,
    Exempt,
}

/// A request has met the rate limits of an agent.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Charge {
    /// The time on the host's clock.
    pub clock: Nanos,
    pub class: RequestClass,
    /// Otherwise it may have been free, as a retry or a hit in a view is.
    pub is_sure: bool,
    /// It is a blocking query by which a lock is watched.
    pub has_priority: bool,
    pub is_refused: bool,
}

/// A step of `auto_encrypt`. CAs are named by their ids.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum CertificateFact {
    /// The stored CA changes, at the first server that applies it.
    Stored(Option<u128>),
    /// An operator asks for its deletion.
    DeletionAsked,
    /// This server signs for a client.
    Signed {
        client: NodeIndex,
        /// When the request arrived, and how far the server had applied the log then.
        began: Nanos,
        applied: u64,
        /// The certificate names only the client, under the trust domain of its CA.
        has_proper_names: bool,
        /// The request had the client's own agent token, and not the one that the client uses until it gets that.
        has_own_token: bool,
    },
    /// This client asks for a certificate.
    Asks,
    /// A server that it has reached has closed its connection before the greeting.
    Refused,
    /// It holds a new certificate of this CA.
    Holds(u128),
    /// Whether a running server would refuse its certificate, or it has none.
    Lacks(bool),
}

/// One server in the answer to `consul operator raft verify`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Verified {
    pub host: NodeIndex,
    pub has_hash: bool,
    pub is_diverged: bool,
}

/// A step of the comparison of the servers' states.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum StateFact {
    /// Whether this server's state store has the key that `diverge` adds. At its start it has not.
    HasStrayKey(bool),
    /// The servers that this one takes for diverged. At its start there are none.
    Suspects(Vec<NodeIndex>),
    /// The answer to a request that began then.
    Verified { began: Nanos, servers: Vec<Verified> },
    /// Only in scenarios whose servers keep a history.
    History(HistoryFact),
}

/// What happens to the history on a server's disk, and what its reader finds there.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum HistoryFact {
    /// The server begins to store a snapshot from the leader.
    Installs,
    /// The reader offers the state with this hash as committed at this log index.
    Offers { index: u64, hash: u64 },
    /// The reader lacks the entries that lead to the snapshot at this log index.
    Gap { until: u64 },
    /// The reader fails with this error.
    Unreadable(String),
}

/// A step in a client's choice of its cluster. Clusters are named by their ids.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ChoiceFact {
    /// This server begins to claim the waiting clients.
    Claims(u64),
    /// Whether this client waits although it finds a cluster. At its start it does not.
    Waits(bool),
    /// An event of a claim has made this cluster the client's own.
    Obeys(u64),
    /// The client's own cluster, at its start and after each change. `is_stray`: all its running servers are retired, or copies.
    Uses { cluster: u64, is_stray: bool },
}

/// A run of `consul doctor` at this agent.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum DoctorFact {
    Begins,
    Answers(Box<DoctorAnswer>),
}

#[derive(Clone, PartialEq, Eq, Default, Debug)]
pub struct DoctorAnswer {
    /// The code of each finding, with the hosts that it blames.
    pub findings: Vec<(&'static str, Vec<NodeIndex>)>,
    /// The live members that have sent a report with the results of their trials.
    pub examined: Vec<NodeIndex>,
    /// The live members that announce a release with reports, and have sent none.
    pub silent: Vec<NodeIndex>,
    pub leader: Option<NodeIndex>,
    /// A live server stands for another program, which no examination can try.
    pub has_foreign_server: bool,
}
