//! What a client tells the operator when it does not use a cluster that runs: both clusters, and the command that decides.

use std::fmt;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Reason {
    /// Servers that may be of another cluster have not greeted yet.
    Unheard,
    /// Either of two clusters may be the right one.
    Two,
    /// The client's own cluster has no leader, and the other one has.
    NoLeader,
    /// The client's own cluster has no live server, and the client knows the other one to be wrong.
    Refused,
    /// The same, where the client's own servers are Consul's, and the other cluster has restored a backup of Consul before.
    EarlierMove,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Doubt {
    pub(super) reason: Reason,
    /// The servers of the client's own cluster, or of the first of two.
    own: Vec<String>,
    other: Vec<String>,
}

impl Doubt {
    pub(super) const fn new(reason: Reason, own: Vec<String>, other: Vec<String>) -> Self {
        Self { reason, own, other }
    }
}

impl fmt::Display for Doubt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (own, other) = (self.own.join(", "), self.other.join(", "));
        // A file of 0.1.5 has no names, and the other cluster may have taken them over.
        let named = if own.is_empty() { String::new() } else { format!(" ({own})") };
        match self.reason {
            Reason::Unheard => write!(
                f,
                "this agent waits up to 10 s for the server port of {other}, which may belong to another cluster. If it goes on \
                 waiting, run on a server of the cluster that you want"
            ),
            Reason::Two => write!(
                f,
                "this agent sees two clusters, one with {own} and one with {other}, and uses neither. Stop the servers of the \
                 wrong one, or run on a server of the right one"
            ),
            Reason::NoLeader => write!(
                f,
                "this agent's cluster{named} has no leader, and {other} is another cluster with other data. Restore the quorum \
                 of its own. To use the other cluster instead, run on one of its servers"
            ),
            Reason::Refused => write!(
                f,
                "no server of this agent's cluster{named} is alive, and the agent refuses the cluster of {other}, which is \
                 retired, a copy, or somebody else's. Start its own servers. To use the other cluster instead, run on one of its \
                 servers"
            ),
            Reason::EarlierMove => write!(
                f,
                "no server of Consul{named} is alive, and the cluster of {other} may have the outdated data of an earlier move. \
                 To move again, stop its servers, move server/ out of their data directories, start them, and restore a new \
                 backup of Consul. Only if its data is current, run on one of its servers"
            ),
        }?;
        f.write_str(": consul operator claim-clients")
    }
}
