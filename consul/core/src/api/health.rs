//! Reads of checks, and of the health of service instances.

use std::collections::BTreeMap;

use serde::Serialize;
use serde_json::json;

use super::catalog::{find_instances, node_shape};
use super::repeats::Repeats;
use super::shape::{CheckShape, NodeShape, ServiceShape};
use super::{Body, Error, Format, Selection};
use crate::entry::{PASSING, WARNING};
use crate::filter::{fields, schema};
use crate::json::Lazy;
use crate::store::{CheckRow, NodeRow, ServiceRow, Store};

/// A list of checks; `rows` are ordered by node and id.
pub(super) fn checks<'a>(
    store: &'a Store,
    rows: Vec<&'a CheckRow>,
    selection: &Selection,
    format: Format<'_>,
) -> Result<Body, Error> {
    let mut rows = on_selected_nodes(store, &rows, selection);
    let mut repeats = Repeats::new(store);
    for of_node in rows.chunk_by(|one, other| std::ptr::eq(one.node, other.node)) {
        of_node.iter().try_for_each(|it| repeats.check(it.row))?;
        repeats.end_node();
    }
    selection.sort(store, &mut rows, |it| &it.row.node);
    selection.list(&schema::CHECK, rows, |it| it.shape(store), format)
}

/// A check with its node and its instance.
struct JoinedCheck<'a> {
    row: &'a CheckRow,
    node: &'a NodeRow,
    service: Option<&'a ServiceRow>,
}

impl<'a> JoinedCheck<'a> {
    fn shape(&self, store: &'a Store) -> CheckShape<'a> {
        CheckShape::joined(store, self.row, &self.node.node.name, self.service)
    }
}

/// To look up the node and the instance of each check would take half of the time of a long list, so that is done once for a node.
fn on_selected_nodes<'a>(
    store: &'a Store,
    rows: &[&'a CheckRow],
    selection: &Selection,
) -> Vec<JoinedCheck<'a>> {
    let (mut selected, mut services) = (Vec::with_capacity(rows.len()), Vec::new());
    for of_node in rows.chunk_by(|one, other| one.node == other.node) {
        let name = &of_node[0].node;
        let Some(node) = store.nodes().get(name).filter(|it| selection.fits_node(it)) else {
            continue;
        };
        // A list of few checks must not pay for all instances of a large node.
        services.clear();
        services.extend(store.services().of_node(name).take(2 * of_node.len()));
        selected.extend(of_node.iter().map(|&row| {
            let id = &row.check.service_id;
            let place =
                (!id.is_empty()).then(|| services.binary_search_by(|it| it.service.id.cmp(id)));
            let service = place.and_then(|it| {
                it.map_or_else(|_| store.services().get(name, id), |at| Some(services[at]))
            });
            JoinedCheck { row, node, service }
        }));
    }
    selected
}

/// The rows that [`checks`] lists.
pub(super) fn selected<'a>(
    store: &'a Store,
    rows: Vec<&'a CheckRow>,
    selection: &Selection,
) -> Result<Vec<&'a CheckRow>, Error> {
    let rows = on_selected_nodes(store, &rows, selection);
    let passed = selection.select(&schema::CHECK, rows, usize::MAX, |it| it.shape(store))?;
    Ok(passed.into_iter().map(|it| it.row).collect())
}

pub(super) fn of_service<'a>(store: &'a Store, name: &str) -> Vec<&'a CheckRow> {
    let instances = store.services().named(name);
    let own = instances.flat_map(|row| store.checks().of_service(&row.node, &row.service.id));
    let mut rows: Vec<&CheckRow> = own.collect();
    rows.sort_by_key(|row| (&row.node, &row.check.id));
    rows
}

pub(super) fn with_status<'a>(store: &'a Store, status: &str) -> Vec<&'a CheckRow> {
    store.checks().all().filter(|row| status == "any" || row.check.status == status).collect()
}

/// An instance with its node and all checks that apply to it.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct HealthShape<'a> {
    pub(super) node: NodeShape<'a>,
    pub(super) service: ServiceShape<'a>,
    pub(super) checks: Option<Vec<CheckShape<'a>>>,
}

fields!(HealthShape<'_>, |it| {
    "Node" => it.node,
    "Service" => it.service,
    "Checks" => it.checks,
});

impl<'a> HealthShape<'a> {
    fn new(
        store: &'a Store,
        (node, row): (&'a NodeRow, &'a ServiceRow),
        format: Format<'a>,
    ) -> Self {
        let checks = checks_of(store, row).map(|row| CheckShape::of_row(store, row)).collect();
        Self {
            node: node_shape(node, format),
            service: ServiceShape::new(store, row).translated(format.translate),
            checks: Some(checks),
        }
    }

    /// The same as prepared queries show it.
    pub(super) fn bare(
        store: &'a Store,
        (node, row): (&'a NodeRow, &'a ServiceRow),
        format: Format<'a>,
    ) -> Self {
        let shape = Self::new(store, (node, row), format);
        let checks = shape.checks.filter(|checks| !checks.is_empty());
        Self {
            service: ServiceShape::bare(store, row).translated(format.translate),
            checks,
            ..shape
        }
    }
}

/// The checks that apply to an instance: its own and its node's.
pub(super) fn checks_of<'a>(
    store: &'a Store,
    row: &'a ServiceRow,
) -> impl Iterator<Item = &'a CheckRow> {
    let of = |service_id: &str| store.checks().of_service(&row.node, service_id).peekable();
    let (mut of_node, mut own) = (of(""), of(&row.service.id));
    // Both are ordered by id, and so is the result.
    std::iter::from_fn(move || match (of_node.peek(), own.peek()) {
        (Some(one), Some(other)) if one.check.id > other.check.id => own.next(),
        (Some(_), _) => of_node.next(),
        (None, _) => own.next(),
    })
}

pub(super) fn instances(
    store: &Store,
    name: &str,
    only_passing: bool,
    selection: &Selection,
    format: Format<'_>,
) -> Result<Body, Error> {
    let (mut rows, mut repeats) = (find_instances(store, name, selection), Repeats::new(store));
    if only_passing {
        let mut counter = Counter::new(store);
        rows.retain(|(_, row)| counter.of(row)[1..] == [0, 0]);
    }
    rows.iter().try_for_each(|(node, row)| repeats.health(node, row))?;
    selection.list(&schema::HEALTH, rows, |row| HealthShape::new(store, *row, format), format)
}

/// Counts the checks of instances by status, and those of each node only once.
struct Counter<'a> {
    store: &'a Store,
    nodes: BTreeMap<&'a str, [u64; 3]>,
}

impl<'a> Counter<'a> {
    fn new(store: &'a Store) -> Self {
        Self { store, nodes: BTreeMap::new() }
    }

    /// How many checks of an instance and its node pass, warn, and do neither.
    fn of(&mut self, row: &'a ServiceRow) -> [u64; 3] {
        let add = |mut counts: [u64; 3], service_id: &str| {
            for check in self.store.checks().of_service(&row.node, service_id) {
                counts[match check.check.status.as_str() {
                    PASSING => 0,
                    WARNING => 1,
                    _ => 2,
                }] += 1;
            }
            counts
        };
        let of_node = self.nodes.entry(&row.node).or_insert_with(|| add([0; 3], ""));
        add(*of_node, &row.service.id)
    }
}

/// Nodes with their services and checks, for the web UI.
pub(super) fn node_summary(store: &Store, format: Format<'_>) -> Result<Body, Error> {
    let mut repeats = Repeats::new(store);
    store.checks().all().try_for_each(|row| repeats.check(row))?;
    let shape = |row: &NodeRow| {
        let name = &row.node.name;
        let services: Vec<_> =
            store.services().of_node(name).map(|row| ServiceShape::new(store, row)).collect();
        let checks: Vec<_> =
            store.checks().of_node(name).map(|row| CheckShape::of_row(store, row)).collect();
        let mut node = json!(NodeShape::new(row, format.datacenter));
        node["Services"] = json!(services);
        node["Checks"] = json!(checks);
        node
    };
    format.large_json(&Lazy(|| store.nodes().all().map(shape)))
}

/// Services with their check counts, for the web UI.
pub(super) fn service_summary(store: &Store, format: Format<'_>) -> Result<Body, Error> {
    let mut named: BTreeMap<&str, Vec<&ServiceRow>> = BTreeMap::new();
    for row in store.services().all() {
        named.entry(&row.service.name).or_default().push(row);
    }
    let mut counter = Counter::new(store);
    let shape = |(name, rows): (&str, Vec<_>)| {
        let (mut tags, mut nodes) = (Vec::new(), Vec::new());
        let mut counts = [0_u64; 3];
        for &row in &rows {
            let own = counter.of(row);
            counts = [0, 1, 2].map(|at| counts[at] + own[at]);
            tags.extend(row.service.tags.iter().map(String::as_str));
            nodes.push(store.nodes().get(&row.node).map_or("", |node| &node.node.name));
        }
        for list in [&mut tags, &mut nodes] {
            list.sort_unstable();
            list.dedup();
        }
        let [passing, warning, critical] = counts;
        json!({
            "Name": name, "Tags": tags, "Nodes": nodes, "InstanceCount": rows.len(),
            "ChecksPassing": passing, "ChecksWarning": warning, "ChecksCritical": critical,
        })
    };
    format.large_json(&named.into_iter().map(shape).collect::<Vec<_>>())
}
