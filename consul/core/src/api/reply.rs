//! The reply to a request. The agent that was asked derives the HTTP status and headers from it.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::acl::Denied;
use crate::headroom::NoMemory;

/// The error for a datacenter that is not in the WAN pool.
pub(crate) const NO_PATH: &str = "No path to datacenter";

/// A server's reply.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Reply {
    /// The body, or why there is none.
    pub result: Result<Body, Error>,
    /// Of a read: the index for the next blocking query, and how stale the server may be.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub read: Option<(u64, QueryMeta)>,
    /// ACLs have hidden rows from a caller that has a token.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_filtered: bool,
}

/// What a request has found or done.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Body {
    /// Success without content.
    Empty,
    /// A JSON document.
    Json(Bytes),
    /// A KV value, as it is stored.
    Value(Bytes),
    /// The key or row does not exist.
    Absent,
    /// The JSON report of a transaction that was rolled back.
    RolledBack(Bytes),
    /// The JSON report of a cluster with an unhealthy voter.
    Unhealthy(Bytes),
}

/// Why a request was not carried out. The text is for the user.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error, Serialize, Deserialize)]
pub enum Error {
    /// The request is malformed.
    #[error("{0}")]
    Invalid(String),
    /// The caller may not make this request.
    #[error("{0}")]
    Forbidden(String),
    /// The request names a session or prepared query that does not exist.
    #[error("{0}")]
    NotFound(String),
    /// The request or its reply exceeds a size limit.
    #[error("{0}")]
    TooLarge(String),
    /// Too many such requests are in progress.
    #[error("{0}")]
    Busy(String),
    /// The state store refused the change, or the cluster could not carry it out.
    #[error("{0}")]
    Failed(String),
    /// The request is about ACLs, and they are off.
    #[error("ACL support disabled")]
    Disabled,
}

impl From<Denied> for Error {
    fn from(denied: Denied) -> Self {
        Self::Forbidden(denied.to_string())
    }
}

impl From<NoMemory> for Error {
    /// Not [`Error::Busy`], which would promise that the request had no effect, and invite retries of a read that never fits.
    fn from(refusal: NoMemory) -> Self {
        Self::Failed(refusal.to_string())
    }
}

/// How stale the answering server may be.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct QueryMeta {
    /// The server knows a leader.
    pub has_leader: bool,
    /// Milliseconds since the last contact with the leader.
    pub last_contact: u64,
}

impl QueryMeta {
    /// The values on the leader itself.
    pub const LEADER: Self = Self { has_leader: true, last_contact: 0 };
}

impl Reply {
    /// The reply for an unknown datacenter. As in Consul, it has the headers of a read.
    pub(crate) fn no_path() -> Self {
        let meta = QueryMeta { has_leader: false, last_contact: 0 };
        Self {
            result: Err(Error::Failed(NO_PATH.to_owned())),
            read: Some((1, meta)),
            is_filtered: false,
        }
    }
}

impl From<Result<Body, Error>> for Reply {
    fn from(result: Result<Body, Error>) -> Self {
        Self { result, read: None, is_filtered: false }
    }
}

impl From<Body> for Reply {
    fn from(body: Body) -> Self {
        Ok(body).into()
    }
}

impl From<Error> for Reply {
    fn from(error: Error) -> Self {
        Err(error).into()
    }
}
