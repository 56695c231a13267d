//! Converts a [`StoreCommand`] from and to its form in the log.
//!
//! All releases must decode an entry, so it is a [`Change`] as the first one knew it, with the newer fields in [`Details`].
//! Those have one value for each row: if a command writes a row twice, the last write counts.

use std::collections::BTreeMap;

use uwasa_core::collections::CollectTree as _;

use super::details::Extensions;
use super::{
    Change, CheckDefinition, CheckWrite, Details, Listeners, NodeWrite, Operation, Registration,
    RowVerb, ServiceWrite, StoreCommand, Timing, TxnOp, folded,
};

/// By folded node name and id.
type ByRow<'a, T> = BTreeMap<(String, &'a str), Option<&'a T>>;

fn index<T>(rows: &[(String, String, T)]) -> ByRow<'_, T> {
    rows.iter().map(|(node, id, value)| ((folded(node), id.as_str()), Some(value))).collect_tree()
}

/// Adds an entry's details to its rows.
struct Decoder<'a> {
    definitions: ByRow<'a, CheckDefinition>,
    listeners: ByRow<'a, Listeners>,
    timings: BTreeMap<&'a str, Timing>,
}

impl<'a> Decoder<'a> {
    fn new(details: &'a Details) -> Self {
        Self {
            definitions: index(&details.check_definitions),
            listeners: index(details.extensions.as_ref().map_or(&[], |it| &it.listeners)),
            timings: details.timings.iter().map(|(id, it)| (id.as_str(), *it)).collect_tree(),
        }
    }

    fn service(&self, node: &str, row: &mut ServiceWrite<'a>) {
        row.listeners = self.listeners.get(&(folded(node), &row.service.id)).copied().flatten();
    }

    fn check(&self, node: &str, row: &mut CheckWrite<'a>) {
        row.definition = self.definitions.get(&(folded(node), &row.check.id)).copied().flatten();
        row.timing = self.timings.get(row.check.id.as_str()).copied();
    }
}

/// Collects the details of the rows that a command writes.
#[derive(Default)]
struct Encoder<'a> {
    definitions: ByRow<'a, CheckDefinition>,
    extensions: Extensions,
    details: Details,
}

impl<'a> Encoder<'a> {
    fn service(&mut self, node: &str, row: ServiceWrite<'a>) {
        let (node, id) = (folded(node), &row.service.id);
        self.extensions.listeners.retain(|it| (&it.0, &it.1) != (&node, id));
        self.extensions.listeners.extend(row.listeners.map(|it| (node, id.clone(), it.clone())));
    }

    fn check(&mut self, node: &str, row: CheckWrite<'a>) {
        self.definitions.insert((folded(node), &row.check.id), row.definition);
        self.details.timings.extend(row.timing.map(|it| (row.check.id.clone(), it)));
    }

    fn registration(&mut self, write: &NodeWrite<'a>) -> Registration {
        self.extensions.creates_node = write.creates_node;
        write.service.iter().for_each(|row| self.service(&write.node.name, *row));
        write.checks.iter().for_each(|row| self.check(&write.node.name, *row));
        Registration {
            node: write.node.clone(),
            skip_node_update: write.skip_node_update,
            service: write.service.map(|row| row.service.clone()),
            checks: write.checks.iter().map(|row| row.check.clone()).collect(),
        }
    }

    fn operation(&mut self, position: usize, op: TxnOp<'a>) -> Operation {
        match op {
            TxnOp::Key { key, change } => {
                Operation::Key { key: key.clone(), change: change.clone() }
            }
            TxnOp::Test { key, test, or_empty } => {
                self.extensions.or_empty.extend(or_empty.then_some(position));
                Operation::Test { key: key.clone(), test: test.clone() }
            }
            TxnOp::Node { verb, node } => Operation::Node { verb, node: node.clone() },
            TxnOp::Service { verb, node, row } => {
                if matches!(verb, RowVerb::Set | RowVerb::SetIf(_)) {
                    self.service(node, row);
                }
                Operation::Service { verb, node: node.to_owned(), service: row.service.clone() }
            }
            TxnOp::Check { verb, node, row } => {
                if matches!(verb, RowVerb::Set | RowVerb::SetIf(_)) {
                    self.check(node, row);
                }
                Operation::Check { verb, node: node.to_owned(), check: row.check.clone() }
            }
            TxnOp::UnknownVerb(why) => Operation::Wrong(why.to_owned()),
            TxnOp::InvalidWrite(why) => Operation::Refused(why.to_owned()),
        }
    }

    fn finish(self) -> Details {
        let rows = self.definitions.into_iter();
        let rows = rows.filter_map(|((node, id), it)| Some((node, id.to_owned(), it?.clone())));
        Details { check_definitions: rows.collect(), ..self.details }.extended(self.extensions)
    }
}

impl<'a> From<&'a Change> for StoreCommand<'a> {
    fn from(change: &'a Change) -> Self {
        match change {
            Change::Key { key, change } => Self::Key { key, change },
            Change::Transaction(ops) => Self::Transaction(ops.iter().map(TxnOp::from).collect()),
            Change::CreateSession(session) => Self::CreateSession(session),
            Change::DestroySession(id) => Self::DestroySession(*id),
            Change::Register(registration) => Self::Register(registration.into()),
            Change::Deregister(gone) => Self::Deregister(gone),
            Change::Coordinates(moved) => Self::Coordinates(moved),
            Change::PutQuery(query) => Self::PutQuery(query, None),
            Change::DeleteQuery(id) => Self::DeleteQuery(*id),
            Change::Restore(snapshot) => Self::Restore(snapshot),
        }
    }
}

impl<'a> StoreCommand<'a> {
    pub(crate) fn decode(change: &'a Change, details: &'a Details) -> Self {
        let extensions = details.extensions.as_deref();
        if let Some((config, expected)) = extensions.and_then(|it| it.autopilot) {
            return Self::SetAutopilot(config, expected);
        }
        if let Some(change) = extensions.and_then(|it| it.ca.as_ref()) {
            return Self::Ca(change);
        }
        let mut command = Self::from(change);
        match &mut command {
            Self::Register(NodeWrite { node, creates_node, service, checks, .. }) => {
                let decoder = Decoder::new(details);
                *creates_node = extensions.is_some_and(|it| it.creates_node);
                service.iter_mut().for_each(|row| decoder.service(&node.name, row));
                checks.iter_mut().for_each(|row| decoder.check(&node.name, row));
            }
            Self::Transaction(ops) => {
                let decoder = Decoder::new(details);
                for (position, op) in ops.iter_mut().enumerate() {
                    match op {
                        TxnOp::Test { or_empty, .. } => {
                            *or_empty =
                                extensions.is_some_and(|it| it.or_empty.contains(&position));
                        }
                        TxnOp::Service { node, row, .. } => decoder.service(node, row),
                        TxnOp::Check { node, row, .. } => decoder.check(node, row),
                        _ => {}
                    }
                }
            }
            Self::PutQuery(_, options) => *options = details.query.as_ref(),
            _ => {}
        }
        command
    }

    pub(crate) fn encode(self) -> (Change, Details) {
        let mut encoder = Encoder::default();
        let change = match self {
            Self::Key { key, change } => Change::Key { key: key.clone(), change: change.clone() },
            Self::Transaction(ops) => Change::Transaction(
                ops.iter().enumerate().map(|(at, op)| encoder.operation(at, *op)).collect(),
            ),
            Self::CreateSession(session) => Change::CreateSession(session.clone()),
            Self::DestroySession(id) => Change::DestroySession(id),
            Self::Register(write) => Change::Register(encoder.registration(&write)),
            Self::Deregister(gone) => Change::Deregister(gone.clone()),
            Self::Coordinates(moved) => Change::Coordinates(moved.to_vec()),
            Self::PutQuery(query, options) => {
                encoder.details.query = options.cloned();
                Change::PutQuery(query.clone())
            }
            Self::DeleteQuery(id) => Change::DeleteQuery(id),
            Self::Restore(snapshot) => Change::Restore(snapshot.clone()),
            Self::Ca(change) => {
                encoder.extensions.ca = Some(change.clone());
                Change::Transaction(Vec::new())
            }
            Self::SetAutopilot(config, expected) => {
                encoder.extensions.autopilot = Some((config, expected));
                Change::Transaction(Vec::new())
            }
        };
        (change, encoder.finish())
    }
}
