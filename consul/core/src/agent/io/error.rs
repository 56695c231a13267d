//! Why a request to the servers fails, and how such errors cross the server port.

use thiserror::Error;

use crate::acl::Denied;
use crate::api::{self, NO_PATH};
use crate::entry::EncodingError;
use crate::rpc::RpcResponse;
use crate::server::{FULL, Failed};
use crate::store::ApplyError;

const NO_LEADER: &str = "No cluster leader";
const NO_SERVER: &str = "No known Consul servers";
const UNREACHABLE: &str = "Remote DC has no server currently reachable";
/// How the errors of another server begin that say nothing about the request: a lost leadership, a WAL that cannot be
/// written, and a failed call to the leader or a write that is [in doubt](Failed::InDoubt).
const TRANSIENT: [&str; 3] =
    ["leadership lost", "nothing was changed: ", "rpc error making call: "];

/// Why a call that was sent got no response. It may have had its effect.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Error)]
pub enum CallError {
    /// The link has ended.
    #[error("the connection to the server broke")]
    Broken,
    /// The server has not answered a probe.
    #[error("the server does not answer")]
    Silent,
    /// Another server has become the leader, or none is.
    #[error("the server leads no longer")]
    LeadershipLost,
    /// The server is cut off from the leader, and another one is not.
    #[error("the server has no leader")]
    Leaderless,
}

/// Why a request to the servers has failed.
#[derive(Debug, Error)]
pub enum ClusterError {
    /// No leader was found in time.
    #[error("{NO_LEADER}")]
    NoLeader,
    /// This client knows no server.
    #[error("{NO_SERVER}")]
    NoServer,
    /// The outcome is unknown.
    #[error("rpc error making call: {0}")]
    Call(#[from] CallError),
    /// The response is of another kind than the request.
    #[error("a server answered something else")]
    UnexpectedResponse,
    /// The response cannot be decoded.
    #[error(transparent)]
    Undecodable(#[from] EncodingError),
    /// The state store refused the change.
    #[error(transparent)]
    Refused(#[from] ApplyError),
    /// This server did not carry it out. [`Failed::Outdated`] may also come from another server.
    #[error(transparent)]
    Local(#[from] Failed),
    /// A backup does not fit into the leader's memory.
    #[error("the snapshot holds {} MiB, and the leader has {} MiB of memory: it needs twice the size of the state", bytes >> 20, limit >> 20)]
    TooLarge {
        /// The size of the state in the backup.
        bytes: u64,
        /// The leader's memory.
        limit: u64,
    },
    /// Any other error of another server, as it was sent.
    #[error("{0}")]
    Remote(String),
    /// The WAN pool has no server of the datacenter.
    #[error("{NO_PATH}")]
    NoPath,
    /// No server of the datacenter answers. The request had no effect.
    #[error("{UNREACHABLE}")]
    Unreachable,
    /// ACLs refuse it.
    #[error(transparent)]
    Denied(#[from] Denied),
    /// A secondary datacenter has asked one that is not the primary either.
    #[error(
        "the primary datacenter names another one as its primary: give all the same primary_datacenter"
    )]
    NotPrimary,
    /// See [`Settings::awaits_restore`](super::Settings::awaits_restore).
    #[error(
        "the server has found Consul's raft/raft.db, and has no data itself: run consul snapshot restore with a backup of \
         Consul, or move raft/ away and restart the servers to begin empty"
    )]
    AwaitsRestore,
    /// The cluster has no data, and its gossip has listed the servers of Consul with these names.
    #[error(
        "the servers have no data, and wait for that of Consul's servers ({0}): run consul snapshot restore with a backup of \
         Consul. To begin empty instead, stop Consul's servers, and run for each of them: consul force-leave -prune NAME"
    )]
    AwaitsDataOf(String),
    /// The caller's gossip lists the servers of Consul with these names, and the cluster was empty and has restored no backup.
    #[error(
        "this client comes from Consul's servers ({0}), whose data this cluster has not restored. If the cluster replaces them, \
         run consul snapshot restore with a backup of Consul, which overwrites its data. To use the cluster as it is, run: \
         consul force-leave -prune NAME"
    )]
    ComesFromConsul(String),
    /// An error of another server that says nothing about the request, as it was sent.
    #[error("{0}")]
    Transient(String),
    /// The refusal of another server whose state is at its memory limit, as it was sent.
    #[error("{0}")]
    Full(String),
    /// [`Self::NoLeader`], with its cause, such as the reason for which a server waits.
    #[error("{NO_LEADER}: {0}")]
    ServerWaits(String),
    /// [`Self::NoLeader`], with the reason for which a connection to a server fails.
    #[error("{NO_LEADER}: {0}")]
    Obstructed(String),
}

impl From<&ClusterError> for api::Reply {
    fn from(error: &ClusterError) -> Self {
        match error {
            ClusterError::NoPath => Self::no_path(),
            ClusterError::Denied(denied) => api::Error::from(denied.clone()).into(),
            _ => api::Error::Failed(error.to_string()).into(),
        }
    }
}

impl ClusterError {
    /// Whether a restore of Consul's backup ends this error.
    pub(in crate::agent) const fn is_before_restore(&self) -> bool {
        matches!(self, Self::AwaitsRestore | Self::AwaitsDataOf(_) | Self::ComesFromConsul(_))
    }

    /// Whether no leader or server was available.
    #[must_use]
    pub fn is_unavailable(&self) -> bool {
        matches!(self, Self::NoLeader | Self::NoServer | Self::ServerWaits(_) | Self::Obstructed(_))
    }

    /// Whether the request itself is at fault, so that repeating it is of no use. Any other error may pass.
    pub(in crate::agent) fn is_refusal(&self) -> bool {
        match self {
            Self::Refused(_)
            | Self::TooLarge { .. }
            | Self::Denied(_)
            | Self::NotPrimary
            | Self::AwaitsRestore
            | Self::AwaitsDataOf(_)
            | Self::ComesFromConsul(_)
            | Self::Full(_)
            | Self::Local(Failed::Full { .. })
            | Self::Remote(_) => true,
            Self::NoLeader
            | Self::ServerWaits(_)
            | Self::Obstructed(_)
            | Self::Transient(_)
            | Self::NoServer
            | Self::NoPath
            | Self::Unreachable
            | Self::Call(_)
            | Self::UnexpectedResponse
            | Self::Undecodable(_)
            | Self::Local(_) => self.is_outdated(),
        }
    }

    /// Whether the state is at its memory limit.
    pub(in crate::agent) const fn is_full(&self) -> bool {
        matches!(self, Self::Full(_) | Self::Local(Failed::Full { .. }))
    }

    /// Whether the servers do not support the request: see [`Failed::Outdated`].
    #[must_use]
    pub fn is_outdated(&self) -> bool {
        matches!(self, Self::Local(Failed::Outdated))
    }

    /// Whether this client knows no server, so that it can only act by itself.
    #[must_use]
    pub const fn lacks_server(&self) -> bool {
        matches!(self, Self::NoServer)
    }

    /// The error for a response that is not the expected one.
    #[must_use]
    pub fn of_response(response: RpcResponse) -> Self {
        match response {
            RpcResponse::Done(Err(text)) => Self::from_wire(text),
            _ => Self::UnexpectedResponse,
        }
    }

    /// Agents of every version send an error as its text. This recognizes those on which a caller acts.
    pub(super) fn from_wire(text: String) -> Self {
        match text.as_str() {
            NO_LEADER => Self::NoLeader,
            NO_SERVER => Self::NoServer,
            NO_PATH => Self::NoPath,
            UNREACHABLE => Self::Unreachable,
            _ if text.starts_with(FULL) => Self::Full(text),
            _ if TRANSIENT.iter().any(|prefix| text.starts_with(prefix)) => Self::Transient(text),
            _ => Denied::recognize(&text).map_or(Self::Remote(text), Self::Denied),
        }
    }
}

/// A live node has the name or the id of one that is to be registered. Both are given as `NAME at ADDRESS`.
#[derive(PartialEq, Eq, Debug, Error)]
pub(in crate::agent) enum NodeConflict {
    #[error(
        "{node} cannot be registered while {holder} has its name: if both are to run, give one of them another -node"
    )]
    Name { node: String, holder: String },
    #[error(
        "{node} cannot be registered while {holder} has its id: if both are to run, remove the file node-id from the \
         data directory of one of them, or change its -node-id"
    )]
    Id { node: String, holder: String },
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_keeps_its_text_and_its_meaning_across_the_server_port() {
        for (error, text, is_unavailable) in [
            (ClusterError::NoLeader, "No cluster leader", true),
            (ClusterError::NoServer, "No known Consul servers", true),
            (Failed::Unknown.into(), "leadership lost while committing log", false),
            (CallError::Silent.into(), "rpc error making call: the server does not answer", false),
        ] {
            let read = ClusterError::from_wire(error.to_string());
            assert_eq!((&*read.to_string(), read.is_unavailable()), (text, is_unavailable));
            assert!(!error.is_refusal() && !read.is_refusal(), "{text}");
        }
        assert!(ClusterError::from_wire("Unknown service".to_owned()).is_refusal());
    }
}
