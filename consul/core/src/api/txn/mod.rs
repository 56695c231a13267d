//! Transactions: their limits, and their replies.

mod response;

use serde::{Deserialize, Serialize};

use super::read::Viewer;
use super::{Body, Error, Format, RequestContext, if_set, is_default};
use crate::acl::{Authorizer, Resource};
use crate::entry::{
    CheckDefinition, KeyChange, KeyTest, Listeners, Node, Operation, RowVerb, TxnOp,
};
use crate::json;
use crate::store::{ApplyError, Found, Rollback, Store};
pub(super) use response::Context;

/// Most operations of one transaction.
const OPERATIONS_MAX: usize = 128;
/// Most bytes of keys and values that one transaction may read.
const RESULT_BYTES_MAX: usize = 128 << 20;
/// What each row of a result counts beside its key and value.
const ROW_BYTES: usize = 512;
/// What a key counts that the caller may not read. It costs only time, and its size must not show.
const HIDDEN_ROW_BYTES: usize = 32;

/// One operation, with what the log's [`Operation`] does not carry.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Step {
    pub operation: Operation,
    /// The session of an operation on a key, as the client wrote it.
    #[serde(default, skip_serializing_if = "is_default")]
    pub session: String,
    /// The definition of a check.
    #[serde(default, skip_serializing_if = "is_default")]
    pub definition: CheckDefinition,
    /// The listeners of a service.
    #[serde(default, skip_serializing_if = "is_default")]
    pub listeners: Listeners,
    /// For this read, an absent key is no error.
    #[serde(default, skip_serializing_if = "is_default")]
    pub or_empty: bool,
}

/// The operations that [`admit`] has made of `steps`, with whole rows.
pub(super) fn ops<'a>(admitted: &'a [Operation], steps: &'a [Step]) -> Vec<TxnOp<'a>> {
    let mut ops: Vec<_> = admitted.iter().map(TxnOp::from).collect();
    for (op, step) in ops.iter_mut().zip(steps) {
        match op {
            TxnOp::Test { test: KeyTest::Read, or_empty, .. } => *or_empty = step.or_empty,
            TxnOp::Service { row, .. } => row.listeners = if_set(&step.listeners),
            TxnOp::Check { row, .. } => row.definition = if_set(&step.definition),
            _ => {}
        }
    }
    ops
}

impl From<Operation> for Step {
    fn from(operation: Operation) -> Self {
        Self {
            operation,
            session: String::new(),
            definition: CheckDefinition::default(),
            listeners: Listeners::default(),
            or_empty: false,
        }
    }
}

pub(super) fn validate(
    steps: &[Step],
    body_bytes: usize,
    context: &RequestContext,
) -> Result<(), Error> {
    check_txn_bytes(body_bytes, context)?;
    check_operations(steps.len())?;
    check_values(steps, context)
}

pub(crate) fn check_txn_bytes(bytes: usize, context: &RequestContext) -> Result<(), Error> {
    let limit = context.txn_bytes_max;
    if bytes <= limit {
        return Ok(());
    }
    Err(Error::TooLarge(format!(
        "Request body({bytes} bytes) too large, max size: {limit} bytes. See limits.txn_max_req_len"
    )))
}

pub(crate) fn check_operations(count: usize) -> Result<(), Error> {
    if count <= OPERATIONS_MAX {
        return Ok(());
    }
    Err(Error::TooLarge(format!(
        "Transaction contains too many operations ({count} > {OPERATIONS_MAX})"
    )))
}

pub(crate) fn check_values(steps: &[Step], context: &RequestContext) -> Result<(), Error> {
    let limit = context.value_bytes_max;
    for step in steps {
        if let Operation::Key { key, change } = &step.operation
            && let Some(value) = value_of(change)
            && value.len() > limit
        {
            let (key, len) = (String::from_utf8_lossy(key), value.len());
            return Err(Error::TooLarge(format!(
                "Value for key {key:?} is too large ({len} > {limit} bytes). See limits.kv_max_value_size"
            )));
        }
    }
    Ok(())
}

/// The value that a change writes.
pub(crate) fn value_of(change: &KeyChange) -> Option<&[u8]> {
    match change {
        KeyChange::Set { value, .. }
        | KeyChange::SetIf { value, .. }
        | KeyChange::Acquire { value, .. }
        | KeyChange::Release { value, .. } => Some(value),
        KeyChange::Delete | KeyChange::DeleteIf { .. } | KeyChange::DeleteAll => None,
    }
}

/// Runs a transaction that only reads.
pub(super) fn read(
    store: &Store,
    steps: &[Step],
    format: Format<'_>,
    (caller, is_filtered): Viewer<'_>,
) -> Result<Body, Error> {
    let steps = &*super::spelling::steps(steps, store);
    let (admitted, bytes) = admit(steps, store, caller)?;
    // The rows are collected before they are written.
    format.headroom.admit(bytes)?;
    let outcome = store.read_as(&ops(&admitted, steps), caller).map(|(rows, has_hidden)| {
        *is_filtered |= has_hidden;
        rows
    });
    report(steps, store, &outcome.map_err(Rollback::report), true, format)
}

/// The reply to a transaction. `store` has the details of its rows.
///
/// # Errors
/// It does not fit into the memory.
pub fn report(
    steps: &[Step],
    store: &Store,
    outcome: &Result<Vec<Found>, Vec<(usize, ApplyError)>>,
    reads: bool,
    format: Format<'_>,
) -> Result<Body, Error> {
    Context::new(steps).reply(store, outcome, reads, format)
}

/// The operations for the log, and the size of their result. It names the nodes that are asked for by id, and refuses a result above the limit before
/// any of it is built.
pub(super) fn admit(
    steps: &[Step],
    store: &Store,
    caller: &Authorizer,
) -> Result<(Vec<Operation>, usize), Error> {
    let shows = |key: &[u8]| caller.explain(Resource::Key.read(key)).is_allowed;
    let mut operations: Vec<Operation> = steps.iter().map(|step| step.operation.clone()).collect();
    let mut room = RESULT_BYTES_MAX;
    for (place, step) in operations.iter_mut().enumerate() {
        let mut take = |bytes: usize| {
            room = room.checked_sub(bytes).ok_or_else(|| too_large(place))?;
            Ok::<_, Error>(())
        };
        match step {
            Operation::Test { key, test: KeyTest::ReadAll } => {
                store.keys().all(key).try_for_each(|(key, row)| {
                    take(if shows(key) {
                        ROW_BYTES + key.len() + row.value.len()
                    } else {
                        HIDDEN_ROW_BYTES
                    })
                })?;
            }
            Operation::Test { key, test: KeyTest::Read } if shows(key) => {
                take(
                    ROW_BYTES + key.len() + store.keys().get(key).map_or(0, |row| row.value.len()),
                )?;
            }
            Operation::Node { verb: RowVerb::Get, node }
                if node.name.is_empty() || is_found_by_id(node, &steps[..place]) =>
            {
                let found = store
                    .nodes()
                    .find(&node.id)
                    .filter(|row| store.shows_node(&row.node.name, caller));
                node.name = found.map_or(&node.id, |row| &row.node.name).clone();
            }
            _ => {}
        }
        take(catalog_bytes(step, store, caller))?;
    }
    Ok((operations, RESULT_BYTES_MAX - room))
}

/// As in Consul, the id counts before the name. A node that an earlier operation writes is not stored yet, so it goes by its name.
fn is_found_by_id(wanted: &Node, earlier: &[Step]) -> bool {
    let writes_it = |step: &Step| matches!(&step.operation, Operation::Node { verb: RowVerb::Set | RowVerb::SetIf(_), node } if node.id == wanted.id);
    !wanted.id.is_empty() && !earlier.iter().any(writes_it)
}

/// The size of the stored rows that the result of an operation on the catalog copies. A check comes with its service.
fn catalog_bytes(step: &Operation, store: &Store, caller: &Authorizer) -> usize {
    let instance = |node, id| {
        store.services().get(node, id).map_or(0, |row| {
            json::size(&row.service) + store.services().listeners(row).map_or(0, json::size)
        })
    };
    let is_shown = || store.judge_step(step.into(), caller) == Ok(true);
    match step {
        Operation::Node { verb: RowVerb::Get, node } if is_shown() => {
            store.nodes().get(&node.name).map_or(0, |row| json::size(&row.node))
        }
        Operation::Service { verb: RowVerb::Get, node, service } if is_shown() => {
            instance(node, &service.id)
        }
        Operation::Check { verb: RowVerb::Get, node, check } if is_shown() => store
            .checks()
            .get(node, &check.id)
            .map_or(0, |row| json::size(&row.check) + instance(node, &row.check.service_id)),
        Operation::Check { node, check, .. } if is_shown() => instance(node, &check.service_id),
        _ => 0,
    }
}

fn too_large(place: usize) -> Error {
    let text = format!(
        "Transaction result too large: with operation {place} it reads more than {RESULT_BYTES_MAX} bytes, counting \
         {ROW_BYTES} for each row. Nothing was applied. Read large trees with GET /v1/kv/PREFIX?recurse"
    );
    Error::TooLarge(text)
}
