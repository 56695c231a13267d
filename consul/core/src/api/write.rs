//! Writes: their limits, the log entry that each becomes, and its reply.

use std::collections::BTreeMap;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use serde_json::json;
use uuid::Uuid;

use super::{
    Body, Error, Format, Reply, RequestContext, Step, check_query, check_ttl, if_set, spelling, txn,
};
use crate::acl::Authorizer;
use crate::entry::{
    AutopilotConfig, CaChange, Change, CheckDefinition, Coordinate, Deregistration, Details,
    KeyChange, Listeners, NodeWrite, PreparedQuery, QueryOptions, Registration, Session,
    StoreCommand, folded,
};
use crate::store::{Applied, ApplyError, Rollback, Store};

/// The check definitions that a request writes, by folded node name and check id.
pub type Definitions = BTreeMap<(String, String), CheckDefinition>;

/// A change to propose through Raft.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Write(pub Box<Mutation>);

/// What a write changes.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Mutation {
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
    Ca(CaChange),
}

/// A write that is ready for the log.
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
    /// Empty. Its precondition is that the row exists.
    Updated,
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

fn register<'a>(
    store: &Store,
    wanted: &'a Registration,
    definitions: &'a Definitions,
    listeners: Option<&'a Listeners>,
) -> StoreCommand<'a> {
    let (mut write, node) = (NodeWrite::from(wanted), &wanted.node);
    write.creates_node = wanted.skip_node_update
        && node.address.is_empty()
        && store.nodes().get(&node.name).is_none();
    write.service.iter_mut().for_each(|row| row.listeners = listeners);
    for row in &mut write.checks {
        row.definition =
            definitions.get(&(folded(&node.name), row.check.id.clone())).and_then(if_set);
    }
    StoreCommand::Register(write)
}

/// A check that takes the id of another service's check replaces it.
fn warn_of_displaced_check(store: &Store, write: &NodeWrite<'_>) {
    let node = &write.node.name;
    let displaced = write.checks.iter().find_map(|row| {
        let old = &store.checks().get(node, &row.check.id)?.check;
        (old.service_id != row.check.service_id).then_some([node, &old.id, &old.service_id])
    });
    if let Some([node, check, service]) =
        displaced.map(|names| names.map(|it| uwasa_core::text::start(it, 200)))
    {
        tracing::warn!(target: "agent", "a registration takes check {check:?} on node {node:?} from ServiceID {service:?}, which may count as healthy without it: give each check on a node a CheckID of its own");
    }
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
            | Mutation::Ca(_)
            | Mutation::Deregister(_)
            | Mutation::Coordinate(..)
            | Mutation::DeleteQuery(_) => Ok(()),
        }
    }

    /// Whether [`Store::enforce_preconditions`] applies to its entry.
    pub(crate) fn has_preconditions(&self) -> bool {
        matches!(
            *self.0,
            Mutation::Transaction(_)
                | Mutation::Register(..)
                | Mutation::RegisterListeners(..)
                | Mutation::UpdateQuery(..)
        )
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
        let mut proposal = self.propose(store, caller, id)?;
        proposal.details.has_preconditions = self.has_preconditions();
        // Judged as the servers will decode it.
        let command = StoreCommand::decode(&proposal.change, &proposal.details);
        store.authorize_proposal(&command, caller).map_err(Error::from)?;
        if let StoreCommand::Transaction(ops) = &command
            && !caller.is_open()
            && let Err(denied @ Rollback::Denied(_)) = store.read_as(ops, caller)
        {
            return Err(proposal.pending.reply(Applied::Transaction(Err(denied.report())), format));
        }
        if let StoreCommand::Register(write) = &command {
            warn_of_displaced_check(store, write);
        }
        Ok(proposal)
    }

    fn propose(
        &self,
        store: &Store,
        caller: &Authorizer,
        id: impl FnOnce() -> Uuid,
    ) -> Result<Proposal, Error> {
        let entry = |command: StoreCommand<'_>, success| {
            let (change, details) = command.encode();
            Proposal { change, details, pending: Pending(success) }
        };
        let conditional = |command| entry(command, Success::Condition);
        Ok(match &*spelling::mutation(&self.0, store) {
            Mutation::Key { key, change } => conditional(StoreCommand::Key { key, change }),
            Mutation::Transaction(steps) => entry(
                StoreCommand::Transaction(txn::ops(&txn::admit(steps, store, caller)?.0, steps)),
                Success::Transaction(Box::new((txn::Context::new(steps), store.clone()))),
            ),
            Mutation::CreateSession(session) => {
                let session = Session { id: id(), ..session.clone() };
                entry(StoreCommand::CreateSession(&session), Success::Created(session.id))
            }
            Mutation::DestroySession(id) => conditional(StoreCommand::DestroySession(*id)),
            Mutation::Register(registration, definitions) => {
                conditional(register(store, registration, definitions, None))
            }
            Mutation::RegisterListeners(registration, definitions, listeners) => {
                conditional(register(store, registration, definitions, Some(listeners)))
            }
            Mutation::SetAutopilot(config, expected) => {
                conditional(StoreCommand::SetAutopilot(*config, *expected))
            }
            Mutation::Ca(change) => conditional(StoreCommand::Ca(change)),
            Mutation::Deregister(gone) => conditional(StoreCommand::Deregister(gone)),
            Mutation::Coordinate(node, coordinate) => entry(
                StoreCommand::Coordinates(&[(node.clone(), coordinate.clone())]),
                Success::Empty,
            ),
            Mutation::CreateQuery(query, options) => {
                let query = PreparedQuery { id: id(), ..query.clone() };
                entry(StoreCommand::PutQuery(&query, if_set(options)), Success::Created(query.id))
            }
            Mutation::UpdateQuery(query, options) => {
                entry(StoreCommand::PutQuery(query, if_set(options)), Success::Updated)
            }
            Mutation::DeleteQuery(id) => entry(StoreCommand::DeleteQuery(*id), Success::Empty),
        })
    }
}

impl Pending {
    /// Adds a state in which the change is applied.
    pub(crate) fn applied_in(mut self, store: &std::sync::Arc<Store>) -> Self {
        if let Success::Transaction(it) = &mut self.0 {
            it.0.later = Some(store.clone());
        }
        self
    }

    /// The reply for the result of applying the change.
    #[must_use]
    pub fn reply(self, applied: Applied, format: Format<'_>) -> Reply {
        let result = match (self.0, applied) {
            (_, Applied::Change(Err(ApplyError::Denied(denied)))) => Err(denied.into()),
            (_, Applied::Change(Err(error))) => Err(Error::Failed(error.to_string())),
            (Success::Empty | Success::Updated, Applied::Change(Ok(_))) => Ok(Body::Empty),
            (Success::Condition, Applied::Change(Ok(done))) => Ok(format.json(&done)),
            (Success::Created(id), Applied::Change(Ok(_))) => {
                Ok(format.json(&json!({"ID": id.to_string()})))
            }
            (Success::Transaction(before), Applied::Transaction(outcome)) => {
                let (context, store) = *before;
                context.reply(&store, &outcome, false, format)
            }
            // The leader has replaced a change whose precondition failed.
            (success, Applied::Transaction(Err(failed))) => {
                let why = failed.iter().map(|(_, why)| why.to_string()).collect();
                Err(if matches!(success, Success::Updated) {
                    Error::NotFound(why)
                } else {
                    Error::Failed(why)
                })
            }
            _ => Err(Error::Failed("the change has no outcome".to_owned())),
        };
        result.into()
    }
}
