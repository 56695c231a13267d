//! What the server port carries for ACLs: the caller of a request, token lookups, and the end of cached tokens.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::RpcRequest;
use crate::acl::Secret;

/// Who makes a request.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Credential {
    /// The holder of this token; the anonymous one if it is empty.
    Token(Secret),
    /// A server, for its own node. It counts only from a peer that may take part in Raft.
    Server,
}

impl Default for Credential {
    fn default() -> Self {
        Self::Token(Secret::default())
    }
}

impl Credential {
    pub(crate) fn is_none(&self) -> bool {
        matches!(self, Self::Token(token) if token.is_empty())
    }

    /// The request as made by this caller.
    #[must_use]
    pub fn wrap(self, request: Arc<RpcRequest>) -> Arc<RpcRequest> {
        if self.is_none() { request } else { Arc::new(RpcRequest::As(self, request)) }
    }

    /// The caller of a request, and the request itself.
    pub(crate) fn split(request: &Arc<RpcRequest>) -> (Self, &Arc<RpcRequest>) {
        match &**request {
            RpcRequest::As(caller, inner) => (caller.clone(), Self::split(inner).1),
            _ => (Self::Token(request.token().into()), request),
        }
    }
}

/// A lookup of the caller's token.
#[derive(Clone, Default, Debug, Serialize, Deserialize)]
#[serde(default)]
pub struct ResolveCall {
    /// The datacenter that must answer; empty for the caller's.
    pub(crate) datacenter: String,
    /// The secondary datacenter that asks, whose policies apply; empty otherwise.
    pub(crate) valid_in: String,
    /// The sender is a follower that does not know the token.
    pub(crate) needs_leader: bool,
    /// The latest change that the sender knows of. A follower that has not applied it passes the lookup to the leader.
    #[serde(skip_serializing_if = "is_zero")]
    pub(crate) min_index: u64,
    /// The request acts on the cluster, so it is judged even if only the servers have ACLs on.
    #[serde(skip)]
    pub(crate) is_for_cluster: bool,
}

impl ResolveCall {
    /// For an endpoint of the agent that takes the call. Its response has an [`authorizer`](crate::agent::Response::authorizer).
    #[must_use]
    pub fn for_agent() -> Self {
        Self::default()
    }

    /// For a request that goes to another datacenter; to the own one if the name is empty.
    #[must_use]
    pub fn in_datacenter(datacenter: &str) -> Self {
        Self { datacenter: datacenter.to_owned(), ..Self::default() }
    }

    /// The same for an endpoint that acts on the whole cluster.
    #[must_use]
    pub fn for_cluster() -> Self {
        Self { is_for_cluster: true, ..Self::default() }
    }
}

/// Cached tokens that are out of date.
#[derive(Clone, PartialEq, Eq, Default, Debug, Serialize, Deserialize)]
pub struct Invalidation {
    /// The accessors of tokens that were updated or deleted.
    pub(crate) accessors: Vec<Uuid>,
    /// Any other token may have changed too.
    pub(crate) is_total: bool,
    /// The modify index of the change in the sender's datacenter; 0 if it was made in another one.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub(crate) index: u64,
}

const fn is_zero(index: &u64) -> bool {
    *index == 0
}
