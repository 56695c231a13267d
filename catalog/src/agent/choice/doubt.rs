//! What a client tells the operator when it does not use a cluster that runs: both clusters, and the command that decides.

use std::fmt;

use crate::agent::known_servers::FILE;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Reason {
    /// Servers that may be of another cluster have not greeted yet.
    Unheard,
    /// The client has no cluster, and either would do.
    Two,
    /// The other cluster is the successor of the client's own, or a copy of it.
    MayHaveMoved,
    OwnHasNoLeader,
    /// The client has left the other cluster, or its own has replaced that one.
    Retired,
    /// The other cluster has run beside the client's own, whose servers have failed in gossip.
    OwnHasFailed,
    /// The same, but gossip does not know those servers.
    OwnIsUnknown,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Doubt {
    pub(super) reason: Reason,
    /// The servers of the client's own cluster, or of the first of two.
    own: Vec<String>,
    other: Vec<String>,
    /// The servers that must leave gossip before the client uses the other cluster.
    blocking: Vec<String>,
}

impl Doubt {
    pub(super) fn new(reason: Reason, own: Vec<String>, other: Vec<String>) -> Self {
        Self { reason, blocking: own.clone(), own, other }
    }

    pub(super) fn with_failed(self, failed: Vec<String>) -> Self {
        Self { blocking: failed, ..self }
    }
}

impl fmt::Display for Doubt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (own, other) = (self.own.join(", "), self.other.join(", "));
        let commands = self.blocking.iter().map(|name| format!("consul force-leave {name}"));
        let force_leave = Vec::from_iter(commands).join("; ");
        // A file of 0.1.5 has no names, and the other cluster may have taken them over.
        let named = if own.is_empty() { String::new() } else { format!(" ({own})") };
        let forget =
            format!("stop this agent, remove {FILE} from its data directory, and start it");
        match self.reason {
            Reason::Unheard => write!(
                f,
                "this agent waits for the server port of {other}, which may belong to another cluster"
            ),
            Reason::Two => write!(
                f,
                "this agent sees two clusters, one with {own} and one with {other}, and uses neither. Stop the servers of the \
                 wrong one, and run on a server of the right one for each of them: consul force-leave NAME"
            ),
            Reason::MayHaveMoved => write!(
                f,
                "this agent's cluster ({own}) may have moved to the cluster of {other}, so the agent uses neither. If that one is \
                 only a copy, stop it. Otherwise stop {own}, and run on a new server: {force_leave}"
            ),
            Reason::OwnHasNoLeader => write!(
                f,
                "this agent's cluster ({own}) has no leader, and {other} is another cluster with other data. Restore the quorum \
                 of its own. To use the other one instead, {forget}"
            ),
            Reason::Retired => write!(
                f,
                "no server of this agent's cluster{named} is alive, and the agent does not go back to the retired cluster of \
                 {other}. Start its own servers, and stop the retired ones. To use those anyway, {forget}"
            ),
            Reason::OwnHasFailed => write!(
                f,
                "no server of this agent's cluster{named} is alive, and {other} is another cluster with other data. Start its own \
                 servers. To use the other cluster instead, run on one of its servers: {force_leave}"
            ),
            Reason::OwnIsUnknown => write!(
                f,
                "no server of this agent's cluster{named} is alive, and {other} is another cluster with other data. Start its own \
                 servers. To use the other cluster instead, {forget}"
            ),
        }
    }
}
