//! Typed requests to the servers, and their execution on the state store.
//!
//! The agent that receives an HTTP request parses it once into a [`Request`], which says where it runs and whether it may
//! be retried. A server executes it and returns a [`Reply`]. Both travel on the server port, so their serde field and
//! variant names are the wire format.

mod acl;
mod autopilot;
mod catalog;
mod extract;
mod health;
mod impact;
mod kv;
mod operator;
mod query;
mod read;
mod repeats;
mod reply;
mod rights;
mod selection;
mod session;
pub(crate) mod shape;
mod shared;
mod spelling;
mod subscription;
mod summary;
#[cfg(test)]
mod tests;
mod txn;
mod usage;
#[cfg(test)]
mod wake_tests;
mod write;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::headroom::Headroom;
use crate::login::LoginWrite;
pub use crate::query::Failover;
pub use acl::AclWrite;
pub(crate) use acl::{AclCopy, AclReply};
pub use acl::{
    AclMutation, AclRead, Links, LoginRead, Reference, Resolver, TemplateRead, TokenDraft,
};
pub use autopilot::ClusterHealth;
pub(crate) use extract::SETS_MAX;
pub use extract::{Extract, ExtractCall, ExtractReply, Stamp};
pub(crate) use impact::Impact;
pub use operator::{Action, Cluster, Operator, ServerInfo, lists_server};
pub use query::Execution;
pub(crate) use query::{InvalidQuery, PREFIX_MATCH, check_query, resolve as resolve_query};
pub use read::Query;
pub(crate) use read::WAIT_MAX;
pub use read::{Consistency, Read, Wait};
pub(crate) use reply::NO_PATH;
pub use reply::{Body, Error, QueryMeta, Reply};
pub use selection::{FilterText, Selection};
pub use session::renewed;
pub(crate) use session::{check_ttl, session_not_found};
pub(crate) use shared::{QUICK_BYTES, is_small};
pub use subscription::DeltaReply;
pub(crate) use subscription::TOKENS_MAX;
pub use subscription::{Cursor, DeltaCall};
pub use summary::Summary;
pub(crate) use summary::{LIMIT_MAX, Subject};
pub use txn::{Step, report as txn_report};
pub(crate) use txn::{check_operations, check_txn_bytes, check_values, value_of};
pub(crate) use write::check_value;
pub use write::{Definitions, Mutation};
pub use write::{Pending, Proposal, Write};

/// The settings of the agent that received a request.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RequestContext {
    /// The local datacenter.
    pub datacenter: String,
    /// The agent's node name.
    pub node: String,
    /// Indents all JSON responses.
    pub pretty: bool,
    /// Largest KV value, in bytes.
    pub value_bytes_max: usize,
    /// Largest body of a transaction, in bytes.
    pub txn_bytes_max: usize,
    /// Shortest session TTL, in nanoseconds.
    pub session_ttl_min: i64,
    /// Script checks may be registered over HTTP.
    pub remote_scripts: bool,
    /// The limit of a check's output, in bytes.
    pub output_max: usize,
}

/// A request to the servers.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Request {
    /// The datacenter whose servers must answer; empty for the local one.
    #[serde(default, skip_serializing_if = "is_default")]
    pub datacenter: String,
    /// The caller's ACL token, unless the call names one: see [`RpcRequest::with_token`](crate::rpc::RpcRequest::with_token).
    #[serde(default, skip_serializing_if = "is_default")]
    pub token: String,
    /// Indents the JSON of the reply.
    #[serde(default, skip_serializing_if = "is_default")]
    pub pretty: bool,
    /// The size of the HTTP body that it was parsed from, for size limits and timeouts.
    #[serde(default, skip_serializing_if = "is_default")]
    pub body_bytes: usize,
    /// The datacenter of an agent with `translate_wan_addrs`: any other datacenter replies with its WAN addresses.
    #[serde(default, skip_serializing_if = "is_default")]
    pub translate_for: String,
    /// A secondary datacenter has sent it to its primary, which must not pass it on.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) is_for_primary: bool,
    /// The load report is to name every client of the server.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) lists_clients: bool,
    /// With [`Operation::Changes`]: the report of `consul health` is wanted. This is no operation of its own, because a server of an
    /// earlier release closes a connection on which it gets an unknown one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub health: Option<Box<crate::health::Question>>,
    /// What to do.
    pub operation: Operation,
}

/// What a [`Request`] asks for.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Operation {
    /// Reads the state store, possibly as a blocking query.
    Read(Read),
    /// Proposes a change through Raft.
    Write(Write),
    /// Renews the TTL of a session. Only the leader tracks TTLs, so this adds nothing to the log.
    Renew(Uuid),
    /// Reports or changes the state of Raft.
    Operator(Operator),
    /// Lists the latest changes of the catalog, with the times at which the answering server applied them.
    Changes,
    /// Proposes a change of ACL objects.
    Acl(AclWrite),
    /// Reports the state of ACL replication.
    Replication,
}

/// Which server can answer a request.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Placement {
    /// Any server.
    Server,
    /// A server that has replicated state which is at most this old.
    Replica(Option<std::time::Duration>),
    /// The leader.
    Leader,
}

impl Placement {
    /// Whether a server can answer without being the leader.
    #[must_use]
    pub fn admits(self, has_state: bool, meta: impl FnOnce() -> QueryMeta) -> bool {
        match self {
            Self::Server => true,
            Self::Replica(max_stale) => {
                has_state
                    && max_stale
                        .is_none_or(|limit| u128::from(meta().last_contact) <= limit.as_millis())
            }
            Self::Leader => false,
        }
    }
}

/// How a reply is written.
#[derive(Clone, Copy, Debug)]
pub struct Format<'a> {
    datacenter: &'a str,
    pretty: bool,
    /// Nodes and instances show their WAN addresses.
    translate: bool,
    /// The time since 1970 in nanoseconds, by which expired tokens are left out.
    pub(crate) now: u64,
    pub(crate) headroom: Headroom,
}

impl<'a> Format<'a> {
    /// For a server of this datacenter.
    #[must_use]
    pub fn new(datacenter: &'a str, pretty: bool) -> Self {
        Self { datacenter, pretty, translate: false, now: 0, headroom: Headroom::UNLIMITED }
    }

    /// As a request asks for it, on a server of this datacenter.
    pub fn of(request: &Request, datacenter: &'a str) -> Self {
        let translate = !is_local(&request.translate_for, datacenter);
        Self { translate, ..Self::new(datacenter, request.pretty) }
    }

    pub fn json<T: Serialize>(self, value: &T) -> Body {
        Body::Json(crate::json::write(value, self.pretty).into())
    }

    /// [`Self::json`] for a value that grows with the state, and so may not fit into the memory.
    pub(crate) fn large_json<T: Serialize>(self, value: &T) -> Result<Body, Error> {
        Ok(Body::Json(crate::json::write_within(value, self.pretty, self.headroom)?.into()))
    }
}

impl Request {
    /// A request for the local datacenter.
    #[must_use]
    pub fn new(operation: Operation) -> Self {
        let [datacenter, token, translate_for] = [const { String::new() }; 3];
        Self {
            datacenter,
            token,
            pretty: false,
            body_bytes: 0,
            translate_for,
            is_for_primary: false,
            lists_clients: false,
            health: None,
            operation,
        }
    }

    /// Whether a server of datacenter `own` needs nothing but its own state for it. A prepared query may fail over.
    #[must_use]
    pub fn stays_in(&self, own: &str) -> bool {
        is_local(&self.datacenter, own) && self.execution().is_none() && !self.is_about_acls()
    }

    /// Whether it reads or writes ACL objects.
    #[must_use]
    pub const fn is_about_acls(&self) -> bool {
        matches!(
            self.operation,
            Operation::Acl(_)
                | Operation::Replication
                | Operation::Read(Read { query: Query::Acl(_), .. })
        )
    }

    /// Its write, if that is a login or a logout, or changes an auth method or a binding rule.
    pub(crate) fn login(&self) -> Option<&LoginWrite> {
        if let Operation::Acl(write) = &self.operation { write.login() } else { None }
    }

    /// The accessor of the token that it reads with `?expanded`.
    pub(crate) fn expanded_token(&self) -> Option<Uuid> {
        let Operation::Read(Read { query: Query::Acl(read), .. }) = &self.operation else {
            return None;
        };
        if let AclRead::ExpandedToken(id, _) = **read { Some(id) } else { None }
    }

    /// Whether it reads or writes keys or sessions.
    #[must_use]
    pub fn is_about_keys(&self) -> bool {
        match &self.operation {
            Operation::Read(Read { query: Query::Delta(call), .. }) => {
                matches!(call.subject, crate::store::delta::Subject::Tree(_))
            }
            Operation::Read(read) => matches!(
                read.query,
                Query::Key(_)
                    | Query::Value(_)
                    | Query::Tree(_)
                    | Query::Keys { .. }
                    | Query::Transaction(_)
            ),
            Operation::Write(write) => {
                matches!(
                    *write.0,
                    Mutation::Key { .. } | Mutation::Transaction(_) | Mutation::CreateSession(_)
                )
            }
            operation => matches!(operation, Operation::Renew(_)),
        }
    }

    /// The prepared query that it runs.
    pub(crate) fn execution(&self) -> Option<&Execution> {
        match &self.operation {
            Operation::Read(Read { query: Query::Execute(execution), .. }) => Some(execution),
            _ => None,
        }
    }

    /// Which server can answer it.
    #[must_use]
    pub fn placement(&self) -> Placement {
        match &self.operation {
            Operation::Read(read) => read.placement(),
            Operation::Write(_)
            | Operation::Renew(_)
            | Operation::Acl(_)
            | Operation::Replication => Placement::Leader,
            Operation::Operator(operator) => operator.placement(),
            Operation::Changes => match &self.health {
                Some(question) if question.is_stale => Placement::Replica(None),
                Some(_) => Placement::Leader,
                None => Placement::Server,
            },
        }
    }

    /// Whether it may be sent again after its outcome became unknown.
    #[must_use]
    pub fn is_idempotent(&self) -> bool {
        match &self.operation {
            Operation::Read(_)
            | Operation::Renew(_)
            | Operation::Changes
            | Operation::Replication => true,
            Operation::Write(_) | Operation::Acl(_) => false,
            Operation::Operator(operator) => operator.is_idempotent(),
        }
    }

    /// Whether it reads a single key, and so takes little CPU time whatever the size of the state.
    #[must_use]
    pub fn is_point_read(&self) -> bool {
        matches!(
            &self.operation,
            Operation::Read(Read { query: Query::Key(_) | Query::Value(_), .. })
        )
    }

    /// Checks a request of another agent against this server's settings. The sender has checked it only against its own.
    ///
    /// # Errors
    /// It names another datacenter, exceeds a limit or is malformed.
    pub fn validate(&self, context: &RequestContext) -> Result<(), Error> {
        if !is_local(&self.datacenter, &context.datacenter) {
            return Err(Error::Failed(NO_PATH.to_owned()));
        }
        match &self.operation {
            Operation::Read(read) => read.validate(self.body_bytes, context),
            Operation::Write(write) => write.validate(self.body_bytes, context),
            Operation::Renew(_)
            | Operation::Operator(_)
            | Operation::Changes
            | Operation::Acl(_)
            | Operation::Replication => Ok(()),
        }
    }
}

/// Whether `wanted` names the datacenter `own`, as an empty name does.
#[must_use]
pub fn is_local(wanted: &str, own: &str) -> bool {
    wanted.is_empty() || wanted.eq_ignore_ascii_case(own)
}

/// Fields with their default value are left out on the wire.
fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

fn if_set<T: Default + PartialEq>(value: &T) -> Option<&T> {
    (!is_default(value)).then_some(value)
}
