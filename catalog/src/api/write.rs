//! Writes: their limits, the log entry that each becomes, and its reply.

use std::collections::BTreeMap;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use serde_json::json;
use uuid::Uuid;

use super::{Body, Error, Format, Reply, RequestContext, Step, check_query, check_ttl, txn};
use crate::acl::Authorizer;
use crate::entry::{
    AutopilotConfig, Change, CheckDefinition, Coordinate, Deregistration, Details, Extensions,
    KeyChange, Listeners, PreparedQuery, QueryOptions, Registration, Session, folded,
};
use crate::store::{Applied, Store};

/// The check definitions that a request writes, by folded node name and check id.
pub(crate) type Definitions = BTreeMap<(String, String), CheckDefinition>;

/// A change to propose through Raft.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Write(pub(crate) Box<Mutation>);

/// What a write changes.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Mutation {
    Key {
        key: Bytes,
        change: KeyChange,
    },
    Transaction(Vec<Step>),
    /// The leader chooses the id.
    CreateSession(Session),
    DestroySession(Uuid),
    Register(Box<Registration>, Definitions),
    Deregister(Deregistration),
    /// The coordinate of a node.
    Coordinate(String, Coordinate),
    /// The leader chooses the id.
    CreateQuery(PreparedQuery, QueryOptions),
    UpdateQuery(PreparedQuery, QueryOptions),
    DeleteQuery(Uuid),
    /// A registration whose service has listeners.
    RegisterListeners(Box<Registration>, Definitions, Listeners),
    /// With the modify index for a compare-and-set.
    SetAutopilot(AutopilotConfig, Option<u64>),
}

/// A write that is ready for the log.
#[non_exhaustive]
pub struct Proposal {
    /// The change.
    pub change: Change,
    /// Goes into the log beside it.
    pub details: Details,
    /// Builds the reply once the change is applied.
    pub pending: Pending,
}

/// What the reply to a proposal needs beside the result of applying it.
pub struct Pending(Success);

/// The reply to a change that was applied.
enum Success {
    Empty,
    /// `true`, or `false` if its condition was not met.
    Condition,
    Created(Uuid),
    /// With the state before the transaction.
    Transaction(Box<(txn::Context, Store)>),
}

pub(crate) fn check_value(value: &[u8], context: &RequestContext) -> Result<(), Error> {
    let (bytes, limit) = (value.len(), context.value_bytes_max);
    if bytes <= limit {
        return Ok(());
    }
    Err(Error::TooLarge(format!(
        "Request body({bytes} bytes) too large, max size: {limit} bytes. See limits.kv_max_value_size"
    )))
}

fn with_definitions(definitions: &Definitions) -> Details {
    let given = definitions.iter().filter(|(_, definition)| !definition.is_empty());
    let given = given.map(|((node, id), given)| (node.clone(), id.clone(), given.clone()));
    Details { check_definitions: given.collect(), ..Details::default() }
}

fn with_options(options: &QueryOptions) -> Details {
    let query = (*options != QueryOptions::default()).then(|| options.clone());
    Details { query, ..Details::default() }
}

/// The log entry of a registration.
fn register(
    store: &Store,
    wanted: &Registration,
    definitions: &Definitions,
    listeners: Option<&Listeners>,
) -> (Change, Details) {
    let node = &wanted.node;
    let listeners = wanted
        .service
        .iter()
        .zip(listeners)
        .map(|(service, it)| (folded(&node.name), service.id.clone(), it.clone()));
    let creates_node = wanted.skip_node_update
        && node.address.is_empty()
        && store.nodes().get(&node.name).is_none();
    let extensions =
        Extensions { listeners: listeners.collect(), creates_node, ..Extensions::default() };
    (Change::Register(wanted.clone()), with_definitions(definitions).extended(extensions))
}

impl Mutation {
    /// A registration in the oldest form that holds it.
    pub(crate) fn register(
        registration: Registration,
        definitions: Definitions,
        listeners: Listeners,
    ) -> Self {
        if listeners.is_empty() {
            Self::Register(Box::new(registration), definitions)
        } else {
            Self::RegisterListeners(Box::new(registration), definitions, listeners)
        }
    }
}

impl Write {
    /// The lowest protocol level of a server that understands it.
    pub(super) fn level(&self) -> u32 {
        match &*self.0 {
            Mutation::Transaction(steps) => txn::level(steps),
            Mutation::RegisterListeners(.., listeners) => listeners.level(),
            Mutation::SetAutopilot(..) => 5,
            _ => 2,
        }
    }

    pub(super) fn validate(
        &self,
        body_bytes: usize,
        context: &RequestContext,
    ) -> Result<(), Error> {
        match &*self.0 {
            Mutation::Key { change, .. } => {
                check_value(txn::value_of(change).unwrap_or_default(), context)
            }
            Mutation::Transaction(steps) => txn::validate(steps, body_bytes, context),
            Mutation::CreateSession(session) => check_ttl(&session.ttl, context),
            Mutation::CreateQuery(query, options) | Mutation::UpdateQuery(query, options) => {
                Ok(check_query(query, options)?)
            }
            Mutation::DestroySession(_)
            | Mutation::Register(..)
            | Mutation::RegisterListeners(..)
            | Mutation::SetAutopilot(..)
            | Mutation::Deregister(_)
            | Mutation::Coordinate(..)
            | Mutation::DeleteQuery(_) => Ok(()),
        }
    }

    /// Prepares the log entry on the leader. `id` generates a new UUID.
    ///
    /// Limits that depend on the state are enforced here: once an entry is in the log, servers of every release must
    /// apply it alike.
    ///
    /// # Errors
    /// The write must not be proposed.
    pub fn prepare(&self, store: &Store, id: impl FnOnce() -> Uuid) -> Result<Proposal, Error> {
        self.propose(store, Authorizer::open(), id)
    }

    /// The same for a caller. What it may not do never reaches the log.
    pub(crate) fn prepare_as(
        &self,
        store: &Store,
        caller: &Authorizer,
        format: Format<'_>,
        id: impl FnOnce() -> Uuid,
    ) -> Result<Proposal, Reply> {
        let proposal = self.propose(store, caller, id)?;
        store
            .authorize_proposal(&proposal.change, &proposal.details, caller)
            .map_err(Error::from)?;
        if let Change::Transaction(steps) = &proposal.change
            && !caller.is_open()
            && let Err(failures) = store.read_as(steps, &proposal.details, caller)
            && failures.iter().any(|(_, error)| error.denied().is_some())
        {
            return Err(proposal.pending.reply(Applied::Transaction(Err(failures)), format));
        }
        Ok(proposal)
    }

    fn propose(
        &self,
        store: &Store,
        caller: &Authorizer,
        id: impl FnOnce() -> Uuid,
    ) -> Result<Proposal, Error> {
        let mut details = Details::default();
        let (change, success) = match &*self.0 {
            Mutation::Key { key, change } => {
                (Change::Key { key: key.clone(), change: change.clone() }, Success::Condition)
            }
            Mutation::Transaction(steps) => {
                let (operations, context) =
                    (txn::admit(steps, store, caller)?, txn::Context::new(steps));
                details = with_definitions(context.definitions()).extended(txn::extensions(steps));
                (
                    Change::Transaction(operations),
                    Success::Transaction(Box::new((context, store.clone()))),
                )
            }
            Mutation::CreateSession(session) => {
                let id = id();
                (Change::CreateSession(Session { id, ..session.clone() }), Success::Created(id))
            }
            Mutation::DestroySession(id) => (Change::DestroySession(*id), Success::Condition),
            Mutation::Register(registration, definitions) => {
                let change;
                (change, details) = register(store, registration, definitions, None);
                (change, Success::Condition)
            }
            Mutation::RegisterListeners(registration, definitions, listeners) => {
                let change;
                (change, details) = register(store, registration, definitions, Some(listeners));
                (change, Success::Condition)
            }
            Mutation::SetAutopilot(config, expected) => {
                details = details.extended(Extensions {
                    autopilot: Some((*config, *expected)),
                    ..Extensions::default()
                });
                (Change::Transaction(Vec::new()), Success::Condition)
            }
            Mutation::Deregister(gone) => (Change::Deregister(gone.clone()), Success::Condition),
            Mutation::Coordinate(node, coordinate) => {
                (Change::Coordinates(vec![(node.clone(), coordinate.clone())]), Success::Empty)
            }
            Mutation::CreateQuery(query, options) => {
                let id = id();
                details = with_options(options);
                (Change::PutQuery(PreparedQuery { id, ..query.clone() }), Success::Created(id))
            }
            Mutation::UpdateQuery(query, options) => {
                details = with_options(options);
                (Change::PutQuery(query.clone()), Success::Empty)
            }
            Mutation::DeleteQuery(id) => (Change::DeleteQuery(*id), Success::Empty),
        };
        Ok(Proposal { change, details, pending: Pending(success) })
    }
}

impl Pending {
    /// The reply for the result of applying the change.
    #[must_use]
    pub fn reply(self, applied: Applied, format: Format<'_>) -> Reply {
        let result = match (self.0, applied) {
            (_, Applied::Change(Err(error))) => {
                Err(error.denied().map_or_else(|| Error::Failed(error.to_string()), Into::into))
            }
            (Success::Empty, Applied::Change(Ok(_))) => Ok(Body::Empty),
            (Success::Condition, Applied::Change(Ok(done))) => Ok(format.json(&done)),
            (Success::Created(id), Applied::Change(Ok(_))) => {
                Ok(format.json(&json!({"ID": id.to_string()})))
            }
            (Success::Transaction(before), Applied::Transaction(outcome)) => {
                let (context, store) = *before;
                Ok(context.reply(&store, &outcome, false, format))
            }
            _ => Err(Error::Failed("the change has no outcome".to_owned())),
        };
        result.into()
    }
}
