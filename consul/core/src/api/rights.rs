//! The right that each request needs. The matches have no wildcard, so a request cannot be declared without one.
#![deny(clippy::wildcard_enum_match_arm)]

use super::{Operation, Operator, Query, Selection, query};
use crate::acl::Resource::{self, Key, Node};
use crate::acl::{Access, Authorizer, Denied, Right};
use crate::login::LoginWrite;
use crate::store::delta::Subject;
use crate::store::{Scope, Store};

/// What a read needs.
enum Need<'a> {
    /// It is refused without this right.
    Right(Right<'a>),
    /// It sees only the rows in these scopes that the caller may read.
    Filter(Vec<Scope<'a>>),
    /// The same for keys, which may also need `list` on the prefix.
    Listing(&'a [u8]),
    /// The right depends on stored rows.
    Stored(Result<(), Denied>),
    /// It finds its rows by steps of its own, and filters them there.
    FiltersItself,
}

impl Query {
    fn need(&self, store: &Store, caller: &Authorizer) -> Need<'_> {
        let filter = |scope| Need::Filter(vec![scope]);
        match self {
            Self::Key(key) | Self::Value(key) => Need::Right(Key.read(key)),
            Self::Tree(prefix) | Self::Keys { prefix, .. } => Need::Listing(prefix),
            Self::Nodes(_) => filter(Scope::Nodes),
            Self::Services(selection) if looks_at_nodes(selection) => filter(Scope::Catalog),
            Self::Services(_) => filter(Scope::ServiceNames),
            Self::Instances { service, .. }
            | Self::ServiceChecks { service, .. }
            | Self::Health { service, .. } => filter(Scope::Service(service)),
            Self::Node { node, .. }
            | Self::NodeServices { node, .. }
            | Self::NodeChecks { node, .. } => filter(Scope::Node(node)),
            Self::Proxies | Self::GatewayServices | Self::CaRoots => Need::Filter(Vec::new()),
            Self::Checks { .. } | Self::NodeSummary | Self::ServiceSummary => {
                filter(Scope::Catalog)
            }
            Self::Coordinates { node: Some(node), .. } => {
                let stored = store.nodes().get(node).map_or(node, |row| &row.node.name);
                let named = caller.require(Node.read(node));
                Need::Stored(named.and_then(|()| caller.require_stored(Node.read(stored))))
            }
            Self::Coordinates { node: None, .. } => filter(Scope::Coordinates),
            Self::Session(id) => filter(Scope::Session(*id)),
            Self::NodeSessions(node) => filter(Scope::SessionsOn(node)),
            Self::Sessions => filter(Scope::Sessions),
            Self::Prepared(id) => Need::Stored(query::require_read(store, *id, caller)),
            Self::Explain(name) => Need::Stored(query::resolve(store, name).map_or(Ok(()), |it| {
                let id = it.row.query.id;
                // No rule covers a query without a name.
                store.query_name(id).map_or_else(
                    || caller.require(Resource::Acl.write("")),
                    |_| query::require_read(store, id, caller),
                )
            })),
            Self::Transaction(_) | Self::AllPrepared | Self::Execute(_) => Need::FiltersItself,
            Self::Summary(summary) => match summary.key() {
                Some((key, false)) if !caller.allows(Key.read(key)) => Need::Right(Key.read(key)),
                Some((prefix, true)) if require_list(prefix, caller).is_err() => {
                    Need::Listing(prefix)
                }
                Some(_) | None => Need::Filter(summary.scopes()),
            },
            Self::Delta(call) => match &call.subject {
                Subject::Tree(prefix) => Need::Listing(prefix),
                Subject::Service(_) | Subject::Node(_) | Subject::Nodes | Subject::Services => {
                    Need::FiltersItself
                }
            },
            Self::Usage => Need::Right(Resource::Operator.read("")),
            Self::Acl(read) => Need::Stored(read.authorize(caller)),
        }
    }

    /// Judges the read. Returns the scopes in which its rows are to be filtered.
    pub(super) fn authorize(
        &self,
        store: &Store,
        caller: &Authorizer,
    ) -> Result<Vec<Scope<'_>>, Denied> {
        if caller.is_open() {
            return Ok(Vec::new());
        }
        match self.need(store, caller) {
            Need::Right(right) => caller.require(right).map(|()| Vec::new()),
            Need::Filter(scopes) => Ok(scopes),
            Need::Listing(prefix) => {
                require_list(prefix, caller).map(|()| vec![Scope::Keys(prefix)])
            }
            Need::Stored(verdict) => verdict.map(|()| Vec::new()),
            Need::FiltersItself => Ok(Vec::new()),
        }
    }
}

fn require_list(prefix: &[u8], caller: &Authorizer) -> Result<(), Denied> {
    if caller.has_key_list { caller.require(Key.right(Access::List, prefix)) } else { Ok(()) }
}

/// Whether a list of services could tell something about their nodes.
fn looks_at_nodes(selection: &Selection) -> bool {
    selection.filter.is_some() || !selection.node_meta.is_empty()
}

impl Operator {
    /// `None`: anybody may ask.
    const fn access(&self) -> Option<Access> {
        match self {
            Self::Leader | Self::Peers | Self::Ready => None,
            Self::Configuration { .. }
            | Self::Autopilot
            | Self::Health
            | Self::State
            | Self::PreviewClaim
            | Self::Load => Some(Access::Read),
            Self::RemoveById(_) | Self::RemoveByAddress(_) | Self::Transfer(_) | Self::Verify => {
                Some(Access::Write)
            }
        }
    }
}

impl Operation {
    /// Whether it is answered whatever the token, even an unknown one.
    pub(crate) fn is_public(&self) -> bool {
        match self {
            Self::Operator(operator) => operator.access().is_none(),
            Self::Acl(write) => {
                write.is_bootstrap() || matches!(write.login(), Some(LoginWrite::Login(_)))
            }
            Self::Replication => true,
            Self::Read(_) | Self::Write(_) | Self::Renew(_) | Self::Changes => false,
        }
    }

    /// Judges it before it runs.
    pub(crate) fn authorize(&self, store: &Store, caller: &Authorizer) -> Result<(), Denied> {
        match self {
            Self::Read(read) => read.query.authorize(store, caller).map(drop),
            Self::Renew(id) => store.write_session(*id, caller),
            Self::Operator(operator) => operator
                .access()
                .map_or(Ok(()), |access| caller.require(Resource::Operator.right(access, ""))),
            // Any token may end itself.
            Self::Acl(write) if matches!(write.login(), Some(LoginWrite::Logout)) => Ok(()),
            Self::Acl(_) => caller.require(Resource::Acl.write("")),
            // A write is judged as the change that it becomes, and the list of changes is filtered.
            Self::Write(_) | Self::Changes | Self::Replication => Ok(()),
        }
    }
}
