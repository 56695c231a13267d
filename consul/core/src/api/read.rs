//! Reads of the state store: what they ask for, their consistency mode, and the topic on which they block.

use std::borrow::Cow;
use std::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use uuid::Uuid;

use super::shared::Found;
use super::{
    AclRead, Body, Error, Execution, Format, Placement, QueryMeta, Reply, RequestContext,
    Selection, Step, Summary, catalog, health, is_default, kv, query, session, txn,
};
use crate::acl::Authorizer;
use crate::entry::folded;
use crate::store::{Scope, Store, Topic, Watched};

/// The longest time that a query blocks, in nanoseconds.
pub type Wait = i64;

/// The upper limit of a [`Wait`].
pub(crate) const WAIT_MAX: Wait = 600_000_000_000;

/// The caller of a read that filters its own rows, and where it notes that it has hidden any.
pub(super) type Viewer<'a> = (&'a Authorizer, &'a mut bool);

/// The consistency mode of a read.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug, Serialize, Deserialize)]
pub enum Consistency {
    /// The default: the leader answers under its lease.
    #[default]
    Leader,
    /// Any server answers from its own state.
    Stale,
    /// The leader answers after a quorum has confirmed its leadership.
    Consistent,
}

impl Consistency {
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Leader => "leader",
            Self::Stale => "stale",
            Self::Consistent => "consistent",
        }
    }
}

/// A read of the state store.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Read {
    pub query: Query,
    /// The query blocks until the index of its topic exceeds this one. 0: it does not block.
    #[serde(default, skip_serializing_if = "is_default")]
    pub index: u64,
    /// The longest time to block.
    pub wait: Wait,
    /// The consistency mode.
    #[serde(default, skip_serializing_if = "is_default")]
    pub consistency: Consistency,
    /// A server whose last contact with the leader is older than this forwards a stale read to the leader.
    #[serde(default, skip_serializing_if = "is_default")]
    pub max_stale: Option<Duration>,
    /// The client accepts a cached result.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) cached: bool,
    /// A blocking query names no wait, so the server's `default_query_time` holds.
    #[serde(default, skip_serializing_if = "is_default")]
    pub has_default_wait: bool,
    /// The agent has sent this blocking query before, or has held it while it had no server. The servers may have been rebuilt
    /// or rolled back meanwhile, so its index may be of another history.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_repeated: bool,
    /// The caller wants the CA's roots in PEM. The agent that it has called converts them, so servers of any kind will do.
    #[serde(skip)]
    pub(crate) as_pem: bool,
}

/// What a read asks for.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Query {
    /// One KV entry.
    Key(Bytes),
    /// Only its value.
    Value(Bytes),
    /// All entries with a prefix.
    Tree(Bytes),
    /// The keys with a prefix, each cut after the first separator that follows it.
    Keys {
        prefix: Bytes,
        separator: String,
    },
    /// A transaction that only reads.
    Transaction(Vec<Step>),
    Nodes(Box<Selection>),
    /// The names of all services, with their tags.
    Services(Box<Selection>),
    /// The instances of a service.
    Instances {
        service: String,
        selection: Box<Selection>,
    },
    /// A node, by name or id, with its services by id.
    Node {
        node: String,
        selection: Box<Selection>,
    },
    /// The same with a list of services.
    NodeServices {
        node: String,
        selection: Box<Selection>,
    },
    /// The mesh proxies of a service; there are none.
    Proxies,
    /// The services of a mesh gateway; there are none.
    GatewayServices,
    NodeChecks {
        node: String,
        selection: Box<Selection>,
    },
    ServiceChecks {
        service: String,
        selection: Box<Selection>,
    },
    /// The checks with a status, or with `any`.
    Checks {
        status: String,
        selection: Box<Selection>,
    },
    /// The instances of a service with their nodes and checks.
    Health {
        service: String,
        only_passing: bool,
        selection: Box<Selection>,
    },
    /// All nodes with their services and checks.
    NodeSummary,
    /// All services with the counts of their checks.
    ServiceSummary,
    /// The coordinates in a network segment, or that of one node.
    Coordinates {
        node: Option<String>,
        segment: String,
    },
    Session(Uuid),
    NodeSessions(String),
    Sessions,
    /// The definition of a prepared query.
    Prepared(Uuid),
    AllPrepared,
    /// The prepared query that a name or id means, with its template rendered.
    Explain(String),
    /// Runs a prepared query.
    Execute(Box<Execution>),
    /// One page of a view of the web UI.
    Summary(Box<Summary>),
    Acl(Box<AclRead>),
    /// The numbers of nodes, services and instances.
    Usage,
    /// The next step of a subscription.
    Delta(Box<super::DeltaCall>),
    /// The certificate of the CA of `auto_encrypt`.
    CaRoots,
}

impl Read {
    /// The blocking query with which a client follows the CA.
    #[must_use]
    pub const fn ca_roots(index: u64) -> Self {
        Self {
            query: Query::CaRoots,
            index,
            wait: WAIT_MAX / 2,
            consistency: Consistency::Stale,
            max_stale: None,
            cached: false,
            has_default_wait: true,
            is_repeated: false,
            as_pem: false,
        }
    }

    pub(crate) fn placement(&self) -> Placement {
        match self.consistency {
            Consistency::Stale => Placement::Replica(self.max_stale),
            Consistency::Leader | Consistency::Consistent => Placement::Leader,
        }
    }

    pub(super) fn validate(
        &self,
        body_bytes: usize,
        context: &RequestContext,
    ) -> Result<(), Error> {
        if !(0..=WAIT_MAX).contains(&self.wait) {
            return Err(Error::Invalid("Invalid wait time".to_owned()));
        }
        match &self.query {
            Query::Transaction(steps) => txn::validate(steps, body_bytes, context),
            Query::Summary(summary) => summary.validate(),
            Query::Delta(call) => call.validate(),
            _ => Ok(()),
        }
    }

    /// The topic whose index the reply carries, and on which the query blocks.
    pub(crate) fn watched(&self) -> Watched {
        Watched::Rows(match &self.query {
            Query::Key(key) | Query::Value(key) => Topic::Key(key.clone()),
            Query::Tree(prefix) | Query::Keys { prefix, .. } => Topic::Tree(prefix.clone()),
            Query::Nodes(_) => Topic::Nodes,
            Query::Services(_) | Query::Proxies | Query::GatewayServices => Topic::Services,
            Query::Instances { service, .. }
            | Query::ServiceChecks { service, .. }
            | Query::Health { service, .. } => Topic::Service(folded(service)),
            Query::Node { node, .. }
            | Query::NodeServices { node, .. }
            | Query::NodeChecks { node, .. } => Topic::Node(folded(node)),
            Query::Checks { .. } => Topic::Checks,
            Query::Coordinates { .. } => Topic::Coordinates,
            Query::Session(id) => Topic::Session(*id),
            Query::NodeSessions(node) => Topic::SessionsOn(folded(node)),
            Query::Sessions => Topic::Sessions,
            Query::Prepared(_) | Query::AllPrepared => Topic::Queries,
            Query::Summary(summary) => summary.topic(),
            Query::Delta(call) => call.subject.topic(),
            Query::Acl(_) => return Watched::Acls,
            Query::CaRoots => return Watched::Ca,
            Query::Transaction(_)
            | Query::Usage
            | Query::NodeSummary
            | Query::ServiceSummary
            | Query::Explain(_)
            | Query::Execute(_) => Topic::All,
        })
    }

    /// The index of the reply: the modify index of its data. It never depends on the caller's index, which may be from a history
    /// that a rollback has removed. A summary may be woken by more changes than concern it.
    pub(crate) fn index_in(&self, store: &Store) -> u64 {
        match &self.query {
            Query::Summary(summary) => summary.index(store),
            Query::Usage => {
                store.topic_index(&Topic::Nodes).max(store.topic_index(&Topic::Services))
            }
            _ => store.watched_index(&self.watched()),
        }
    }

    /// Whether a blocking query must return.
    pub(crate) fn must_return(&self, store: &Store) -> bool {
        if let Some(call) = self.extract_call() {
            return call.has_changed(store);
        }
        store.is_newer(self.index_in(store), self.index)
    }

    /// Answers from a state store.
    #[must_use]
    pub fn answer(&self, store: &Store, format: Format<'_>, meta: QueryMeta) -> Reply {
        self.answer_as(store, format, meta, Authorizer::open())
    }

    /// The same for a caller, who gets only what it may read.
    #[must_use]
    pub fn answer_as(
        &self,
        store: &Store,
        format: Format<'_>,
        meta: QueryMeta,
        caller: &Authorizer,
    ) -> Reply {
        match self.query.authorize(store, caller) {
            Ok(scopes) => {
                self.reply(self.find_visible(store, &scopes, format, caller), store, meta, caller)
            }
            Err(denied) => Error::from(denied).into(),
        }
    }

    pub(super) fn find_visible(
        &self,
        store: &Store,
        scopes: &[Scope<'_>],
        format: Format<'_>,
        caller: &Authorizer,
    ) -> Found {
        let view = store.visible(scopes.iter().copied(), caller);
        let mut is_filtered = matches!(view, Cow::Owned(_));
        (self.find(&view, format, (caller, &mut is_filtered)), is_filtered)
    }

    pub(super) fn reply(
        &self,
        (result, is_filtered): Found,
        store: &Store,
        meta: QueryMeta,
        caller: &Authorizer,
    ) -> Reply {
        let is_refused = matches!(result, Err(Error::Invalid(_) | Error::TooLarge(_)));
        let read = (!is_refused).then(|| (self.index_in(store), meta));
        Reply { result, read, is_filtered: is_filtered && caller.has_token() }
    }

    fn find(&self, store: &Store, format: Format<'_>, viewer: Viewer<'_>) -> Result<Body, Error> {
        Ok(match &self.query {
            Query::Key(key) => kv::entry(store, key, format),
            Query::Value(key) => kv::value(store, key),
            Query::Tree(prefix) => kv::tree(store, prefix, format)?,
            Query::Keys { prefix, separator } => kv::keys(store, prefix, separator, format)?,
            Query::Transaction(steps) => txn::read(store, steps, format, viewer)?,
            Query::Nodes(selection) => catalog::nodes(store, selection, format)?,
            Query::Services(selection) => catalog::services(store, selection, format)?,
            Query::Instances { service, selection } => {
                catalog::instances(store, service, selection, format)?
            }
            Query::Node { node, selection } => catalog::node(store, node, selection, format)?,
            Query::NodeServices { node, selection } => {
                catalog::node_services(store, node, selection, format)?
            }
            Query::Proxies => format.json(&json!([])),
            Query::GatewayServices => format.json(&Value::Null),
            Query::NodeChecks { node, selection } => {
                health::checks(store, store.checks().of_node(node).collect(), selection, format)?
            }
            Query::ServiceChecks { service, selection } => {
                health::checks(store, health::of_service(store, service), selection, format)?
            }
            Query::Checks { status, selection } => {
                health::checks(store, health::with_status(store, status), selection, format)?
            }
            Query::Health { service, only_passing, selection } => {
                health::instances(store, service, *only_passing, selection, format)?
            }
            Query::NodeSummary => health::node_summary(store, format)?,
            Query::ServiceSummary => health::service_summary(store, format)?,
            Query::Coordinates { node, segment } => {
                catalog::coordinates(store, node.as_deref(), segment, format)
            }
            Query::Session(id) => session::list(store.sessions().get(*id), format)?,
            Query::NodeSessions(node) => session::list(store.sessions().of_node(node), format)?,
            Query::Sessions => session::list(store.sessions().all(), format)?,
            Query::Prepared(id) => query::one(store, *id, viewer.0, format)?,
            Query::AllPrepared => query::all(store, format, viewer)?,
            Query::Explain(name) => {
                query::explain(store, name, self.consistency, viewer.0, format)?
            }
            Query::Execute(execution) => execution.run(store, self.consistency, format, viewer)?,
            Query::Summary(summary) => format.large_json(&summary.answer(store))?,
            Query::Delta(_) => {
                return Err(Error::Invalid("only an agent serves subscriptions".to_owned()));
            }
            Query::CaRoots => format.json(&store.ca_roots()),
            Query::Usage => super::usage::report(store, format),
            Query::Acl(read) => read.answer(store, viewer.0, format)?,
        })
    }
}
