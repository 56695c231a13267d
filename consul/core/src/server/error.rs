//! Why a server cannot start, or does not carry out a request.

use std::sync::Arc;

use thiserror::Error;

use crate::replica::Failure;
use crate::storage::StorageError;

/// How the text of [`Failed::Full`] begins. Agents recognize it by that.
pub(crate) const FULL: &str = "the state is at its memory limit";

/// Why a server cannot take part in Raft.
#[derive(Debug, Error)]
pub enum StartError {
    /// The data directory cannot be used.
    #[error(transparent)]
    Storage(#[from] StorageError),
    /// The replica refuses the recovered state, for this reason.
    #[error("{0}")]
    Replica(String),
}

/// Why a server did not carry out a request.
#[derive(Clone, Debug, Error)]
pub enum Failed {
    /// This server is not the leader, or lags behind. The request had no effect and may be retried.
    #[error("No cluster leader")]
    Unavailable,
    /// A queue is full. The request had no effect and may be retried; the text is the one on which clients retry.
    #[error("No cluster leader")]
    Overloaded,
    /// Leadership was lost or the request timed out: it may or may not have been committed.
    #[error("leadership lost while committing log")]
    Unknown,
    /// The WAL cannot be written. The request had no effect.
    #[error("nothing was changed: {0}")]
    Disk(Arc<StorageError>),
    /// The WAL write that held the request has failed, but a restart may find it on the disk. The text begins like that of a
    /// broken call, because agents and programs already take that for an unknown outcome.
    #[error("rpc error making call: the write may have taken effect: {0}")]
    InDoubt(Arc<StorageError>),
    /// The servers do not support the request, which had no effect. A server answers this to a subscription if it serves none.
    #[error("not all servers run this version")]
    Outdated,
    /// The server of this name does not take part in ACLs. The request had no effect.
    #[error(
        "ACLs cannot be enforced: server {0} has them off: set acl.enabled on it, or remove it"
    )]
    LacksAcls(String),
    /// The target of a leadership transfer has not become the leader.
    #[error(
        "the target has not become the leader: it may be down or behind; see `consul operator autopilot state`"
    )]
    NotTransferred,
    /// The state would outgrow the leader's memory. The request had no effect.
    #[error(
        "{FULL}: it would take {} MiB, and the leader allows {} MiB of its {} MiB: \
         delete keys or services, or restart the servers with more memory (see limits.memory_mb)",
        bytes.div_ceil(1 << 20), limit >> 20, memory >> 20
    )]
    Full { bytes: u64, limit: u64, memory: u64 },
}

impl From<Failure> for Failed {
    fn from(failure: Failure) -> Self {
        match failure {
            Failure::NotLeader(_) => Self::Unavailable,
            Failure::Busy => Self::Overloaded,
            Failure::Unknown => Self::Unknown,
        }
    }
}
