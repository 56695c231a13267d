//! The reply to a transaction.

use std::collections::BTreeMap;

use serde::Serialize;

use super::Step;
use crate::api::kv::KeyShape;
use crate::api::shape::{CheckShape, NodeShape, ServiceShape};
use crate::api::{Body, Definitions, Error, Format, if_set};
use crate::entry::{Listeners, Operation, RowVerb, Service, folded};
use crate::json;
use crate::store::{ApplyError, CheckRow, Found, Store};

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Report<Rows> {
    results: Option<Rows>,
    errors: Option<Vec<Failed>>,
    #[serde(flatten)]
    meta: Option<QueryMetaShape>,
}

#[derive(Serialize)]
enum Row<'a> {
    #[serde(rename = "KV")]
    Key(KeyShape<'a>),
    Node(NodeShape<'a>),
    Service(ServiceShape<'a>),
    Check(CheckShape<'a>),
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Failed {
    op_index: usize,
    what: String,
}

/// Fields that Consul adds to a transaction that only reads. The headers have the real values.
#[derive(Default, Serialize)]
#[serde(rename_all = "PascalCase")]
struct QueryMetaShape {
    index: u64,
    last_contact: u64,
    known_leader: bool,
    consistency_level: &'static str,
}

/// What the reply takes from the request.
pub(crate) struct Context {
    /// The session of each operation as the client wrote it.
    sessions: Vec<String>,
    /// The spelling of each node that an operation on a check names, by its folded name.
    nodes: BTreeMap<String, String>,
    written: Definitions,
    /// By folded node name and service id.
    listeners: BTreeMap<(String, String), Listeners>,
    /// A state after the transaction. It has the rows that others wrote between its proposal and its turn in the log.
    pub(crate) later: Option<std::sync::Arc<Store>>,
}

impl Context {
    pub(crate) fn new(steps: &[Step]) -> Self {
        let (mut nodes, mut written) = (BTreeMap::new(), Definitions::new());
        let mut listeners = BTreeMap::new();
        for step in steps {
            if let Operation::Service { verb: RowVerb::Set | RowVerb::SetIf(_), node, service } =
                &step.operation
            {
                listeners.insert((folded(node), service.id.clone()), step.listeners.clone());
            }
            if let Operation::Check { verb, node, check } = &step.operation {
                nodes.insert(folded(node), node.clone());
                if matches!(verb, RowVerb::Set | RowVerb::SetIf(_)) {
                    written.insert((folded(node), check.id.clone()), step.definition.clone());
                }
            }
        }
        let sessions = steps.iter().map(|step| step.session.clone()).collect();
        Self { sessions, nodes, written, listeners, later: None }
    }

    /// `store`: the state before the transaction. `reads`: it changed nothing.
    pub(crate) fn reply(
        &self,
        store: &Store,
        outcome: &Result<Vec<Found>, Vec<(usize, ApplyError)>>,
        reads: bool,
        format: Format<'_>,
    ) -> Result<Body, Error> {
        let (found, failures) = (outcome.as_ref().ok(), outcome.as_ref().err());
        let report = Report {
            results: found.map(|rows| {
                json::Lazy(move || {
                    rows.iter().map(move |row| self.row(store, row, format.datacenter))
                })
            }),
            errors: failures
                .map(|all| all.iter().map(|(place, why)| self.failed(*place, why)).collect()),
            meta: reads.then(|| QueryMetaShape { known_leader: true, ..QueryMetaShape::default() }),
        };
        let report = json::write_within(&report, format.pretty, format.headroom)?.into();
        Ok(if outcome.is_ok() { Body::Json(report) } else { Body::RolledBack(report) })
    }

    fn failed(&self, op_index: usize, error: &ApplyError) -> Failed {
        let what = match (error, self.sessions.get(op_index)) {
            (ApplyError::OtherSession(key, holder, _), Some(text)) => {
                ApplyError::OtherSession(key.clone(), *holder, text.clone()).to_string()
            }
            _ => error.to_string(),
        };
        Failed { op_index, what }
    }

    /// The state with the details of a row: the later one, if another write has just brought that row.
    fn source<'a>(&'a self, before: &'a Store, found: &Found) -> &'a Store {
        let has = |store: &Store| match found {
            Found::Key(..) | Found::Node(_) => true,
            Found::Service(row) => store.services().get(&row.node, &row.service.id) == Some(row),
            Found::Check(row, _) => {
                store.checks().get(&row.node, &row.check.id) == Some(row)
                    && !self.written.contains_key(&(row.node.clone(), row.check.id.clone()))
            }
        };
        self.later.as_deref().filter(|later| !has(before) && has(later)).unwrap_or(before)
    }

    fn row<'a>(&'a self, store: &'a Store, found: &'a Found, datacenter: &'a str) -> Row<'a> {
        let store = self.source(store, found);
        match found {
            Found::Key(key, row, with_value) => Row::Key(KeyShape::new(key, row, *with_value)),
            Found::Node(row) => Row::Node(NodeShape::new(row, datacenter)),
            Found::Service(row) => {
                let shape = ServiceShape::bare(store, row);
                if store.services().get(&row.node, &row.service.id) == Some(row) {
                    return Row::Service(shape);
                }
                let written = self.listeners.get(&(row.node.clone(), row.service.id.clone()));
                Row::Service(shape.listening(written.and_then(if_set)))
            }
            Found::Check(row, service) => {
                // The outcome of a log entry is the same in every release, also beside an instance without an id.
                let service = service.as_ref().filter(|_| !row.check.service_id.is_empty());
                Row::Check(self.check(store, row, service))
            }
        }
    }

    fn check<'a>(
        &'a self,
        store: &'a Store,
        row: &'a CheckRow,
        service: Option<&'a Service>,
    ) -> CheckShape<'a> {
        let (node, id) = (&row.node, &row.check.id);
        let is_as_before = store.checks().get(node, id) == Some(row);
        let written = self.written.get(&(node.clone(), id.clone())).filter(|_| !is_as_before);
        let definition = written.or_else(|| store.checks().definition(node, id));
        let name = store.nodes().get(node).map(|row| &row.node.name);
        let name = name.or_else(|| self.nodes.get(node)).unwrap_or(node);
        let indexes = (row.create_index, row.modify_index);
        CheckShape::new(name, &row.check, service, indexes)
            .defined(definition)
            .timed(store.checks().timing(row).filter(|_| is_as_before))
            .bare()
    }
}
