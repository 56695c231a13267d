//! The instances of a large service, joined with their nodes and checks and encoded. All filters and ACL views select from one
//! table, those that select the same rows share a body, and a change encodes only the rows of its node.

use std::sync::Arc;

use bytes::Bytes;
use serde::{Serialize, Serializer};

use super::Found;
use crate::acl::{Authorizer, Resource};
use crate::api::catalog::node_shape;
use crate::api::health::{HealthShape, checks_of};
use crate::api::repeats::Repeats;
use crate::api::shape::{CheckShape, InstanceShape, ServiceShape};
use crate::api::{Body, Error, Format, Query, Selection};
use crate::entry::{CheckDefinition, Listeners, PASSING, Timing, folded};
use crate::filter::{Fields, Fits, any_row, schema};
use crate::json;
use crate::memo::{Key, Memo, OnNode, refresh, trimmed};
use crate::store::{CheckRow, NodeRow, ServiceRow, Store, Topic, Version};

/// Up to so many instances, a table is not worth its memory. The histories of tests have few.
const FEW: usize = if cfg!(test) { 1 } else { 64 };
/// What a row takes beside its texts, which it holds twice.
const ROW_BYTES: usize = 2 << 10;

enum Table {
    Rows(Vec<Arc<Row>>),
    /// With this number of instances. There is no new attempt until there are fewer.
    TooLarge(usize),
}

struct Row {
    node: NodeRow,
    instance: ServiceRow,
    listeners: Option<Listeners>,
    checks: Vec<(CheckRow, Option<Box<CheckDefinition>>, Option<Timing>)>,
    json: Box<[u8]>,
}

impl OnNode for Row {
    fn node(&self) -> &str {
        &self.instance.node
    }
}

impl Row {
    fn bytes(&self) -> usize {
        ROW_BYTES + 2 * self.json.len()
    }
}

/// The positions of the rows that answer a query, and whether ACLs have hidden any.
type Selected = (Result<Arc<[u16]>, Error>, bool);

/// A read of `/v1/health/service` or `/v1/catalog/service`.
pub(super) struct Listing<'a> {
    store: &'a Store,
    name: String,
    is_health: bool,
    only_passing: bool,
    selection: &'a Selection,
    format: Format<'a>,
}

impl<'a> Listing<'a> {
    pub(super) fn of(query: &'a Query, store: &'a Store, format: Format<'a>) -> Option<Self> {
        let (name, selection, is_health, only_passing) = match query {
            Query::Health { service, selection, only_passing } => {
                (service, selection, true, *only_passing)
            }
            Query::Instances { service, selection } => (service, selection, false, false),
            _ => return None,
        };
        store.services().has_more_than(name, FEW).then(|| Self {
            store,
            name: folded(name),
            is_health,
            only_passing,
            selection,
            format,
        })
    }

    fn table_key(&self) -> Key {
        Key::new("table", self.store.version(&[Topic::Service(self.name.clone())]))
            .and(self.name.as_bytes())
            .and(self.format.datacenter.as_bytes())
            .and(&[self.is_health.into(), self.format.translate.into()])
    }

    fn body_key(&self, positions: &[u16]) -> Key {
        let positions: Vec<_> = positions.iter().map(|at| at.to_le_bytes()).collect();
        self.table_key().and(&[self.format.pretty.into()]).and(positions.as_flattened())
    }

    /// `None`: the service has no table.
    pub(super) fn answer(&self, memo: &Memo, query: &Key, caller: &Authorizer) -> Option<Found> {
        let table =
            memo.get(&self.table_key(), |former| self.table(former, memo.value_bytes_max()));
        let Table::Rows(rows) = &*table else { return None };
        let (positions, is_filtered) = memo.get_as(&selection_key(query), caller, |caller| {
            (self.select(rows, caller), 2 * rows.len())
        });
        let body = positions.map(|positions| {
            memo.get(&self.body_key(&positions), |_| {
                let parts: Vec<_> =
                    positions.iter().map(|at| &*rows[usize::from(*at)].json).collect();
                let body = trimmed(json::list(&parts, self.format.pretty).into());
                let bytes = body.len();
                (body, bytes)
            })
        });
        Some((body.map(|body| Body::Json(Bytes::clone(&body))), is_filtered))
    }

    /// The size of the answer, if nothing of it is left to compute.
    pub(super) fn ready_bytes(&self, memo: &Memo, query: &Key) -> Option<usize> {
        memo.peek::<Table>(&self.table_key())?;
        let positions = memo.peek_as::<Selected>(&selection_key(query))?.0.ok()?;
        memo.peek::<Bytes>(&self.body_key(&positions)).map(|body| body.len())
    }

    /// `bytes_max` is below the bound on repeated bytes, so no selection from a table exceeds that bound.
    fn table(&self, former: Option<(&Version, &Table)>, bytes_max: usize) -> (Table, usize) {
        let (store, name) = (self.store, &*self.name);
        let former = match former {
            Some((_, &Table::TooLarge(count)))
                if store.services().has_more_than(name, count - 1) =>
            {
                return (Table::TooLarge(count), 0);
            }
            Some((version, Table::Rows(rows))) => Some((version, &**rows)),
            _ => None,
        };
        let (mut repeats, mut added) = (Repeats::new(store), 0);
        let rows = refresh(store, name, former, |instances, rows| {
            let node = store.nodes().get(&instances[0].node)?;
            instances.iter().try_for_each(|instance| {
                let row = self.row(node, instance, &mut repeats)?;
                added += row.bytes();
                (added <= bytes_max).then(|| rows.push(Arc::new(row)))
            })
        });
        let bytes = rows.iter().flatten().map(|row| row.bytes()).sum();
        match rows.filter(|_| bytes <= bytes_max) {
            Some(rows) => (Table::Rows(rows), bytes),
            None => (Table::TooLarge(store.services().count(name, usize::MAX)), 0),
        }
    }

    fn row(
        &self,
        node: &NodeRow,
        instance: &'a ServiceRow,
        repeats: &mut Repeats<'a>,
    ) -> Option<Row> {
        let (table, mut checks) = (self.store.checks(), Vec::new());
        if self.is_health {
            for row in checks_of(self.store, instance) {
                repeats.check(row).ok()?;
                let definition = table.definition(&row.node, &row.check.id).cloned().map(Box::new);
                checks.push((row.clone(), definition, table.timing(row)));
            }
            checks.shrink_to_fit();
        }
        let listeners = self.store.services().listeners(instance).cloned();
        let mut row = Row {
            node: node.clone(),
            instance: instance.clone(),
            listeners,
            checks,
            json: Box::default(),
        };
        row.json = json::write(&Shape(&row, self), false).into();
        Some(row)
    }

    fn select(&self, rows: &[Arc<Row>], caller: &Authorizer) -> Selected {
        let (selection, mut is_filtered) = (self.selection, false);
        let mut found: Vec<_> = (0..)
            .zip(rows)
            .filter(|(_, row)| {
                let is_shown = caller.is_open()
                    || caller.allows(Resource::Service.read(&row.instance.service.name))
                        && caller.allows(Resource::Node.read(&row.node.node.name));
                is_filtered |= !is_shown;
                is_shown
                    && selection.fits_service(&row.instance.service)
                    && selection.fits_node(&row.node)
                    && (!self.only_passing
                        || row.checks.iter().all(|it| it.0.check.status == PASSING))
            })
            .collect();
        selection.sort(self.store, &mut found, |(_, row)| &row.node.node.name);
        let kind = if self.is_health { &schema::HEALTH } else { &schema::INSTANCE };
        let found = selection.select(kind, found, usize::MAX, |&(_, row)| Shape(row, self));
        (found.map(|found| found.iter().map(|(at, _)| *at).collect()), is_filtered)
    }
}

fn selection_key(query: &Key) -> Key {
    query.clone().and(b"positions")
}

/// The shape of a row. Only the parts that a filter names are built.
struct Shape<'a>(&'a Row, &'a Listing<'a>);

impl Shape<'_> {
    fn instance(&self) -> InstanceShape<'_> {
        let Self(row, Listing { format, .. }) = self;
        InstanceShape::of_parts(&row.node, &row.instance, row.listeners.as_ref(), format.datacenter)
            .translated(format.translate)
    }

    fn service(&self) -> ServiceShape<'_> {
        ServiceShape::of_parts(&self.0.instance, self.0.listeners.as_ref())
            .translated(self.1.format.translate)
    }

    fn checks(&self, is_timed: bool) -> impl ExactSizeIterator<Item = CheckShape<'_>> {
        let Row { node, instance, checks, .. } = self.0;
        checks.iter().map(move |(row, definition, timing)| {
            let service = (!row.check.service_id.is_empty()).then_some(&instance.service);
            CheckShape::new(
                &node.node.name,
                &row.check,
                service,
                (row.create_index, row.modify_index),
            )
            .defined(definition.as_deref())
            .timed(timing.filter(|_| is_timed))
        })
    }
}

impl Serialize for Shape<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if !self.1.is_health {
            return self.instance().serialize(serializer);
        }
        let (node, checks) = (node_shape(&self.0.node, self.1.format), self.checks(true).collect());
        HealthShape { node, service: self.service(), checks: Some(checks) }.serialize(serializer)
    }
}

impl Fields for Shape<'_> {
    fn any(&self, path: &[String], fits: Fits<'_>) -> bool {
        match path.split_first().filter(|_| self.1.is_health).map(|(name, rest)| (&**name, rest)) {
            None => self.instance().any(path, fits),
            Some(("Node", rest)) => node_shape(&self.0.node, self.1.format).any(rest, fits),
            Some(("Service", rest)) => self.service().any(rest, fits),
            Some((_, rest)) => {
                any_row(self.checks(rest == ["Interval"] || rest == ["Timeout"]), rest, fits)
            }
        }
    }
}
