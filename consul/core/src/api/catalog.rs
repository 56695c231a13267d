//! Reads of the catalog: nodes, services and network coordinates.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};
use uwasa_core::collections::CollectTree as _;

use super::repeats::Repeats;
use super::shape::{CoordShape, CoordinateShape, InstanceShape, NodeShape, ServiceShape};
use super::{Body, Error, Format, Selection};
use crate::entry::folded;
use crate::filter::schema;
use crate::store::{CoordinateRow, NodeRow, ServiceRow, Store};

pub(super) fn node_shape<'a>(row: &'a NodeRow, format: Format<'a>) -> NodeShape<'a> {
    NodeShape::new(row, format.datacenter).translated(format.translate)
}

pub(super) fn nodes(
    store: &Store,
    selection: &Selection,
    format: Format<'_>,
) -> Result<Body, Error> {
    let mut rows: Vec<&NodeRow> =
        store.nodes().all().filter(|row| selection.fits_node(row)).collect();
    selection.sort(store, &mut rows, |row| &row.node.name);
    selection.list(&schema::NODE, rows, |row| node_shape(row, format), format)
}

pub(super) fn services(
    store: &Store,
    selection: &Selection,
    format: Format<'_>,
) -> Result<Body, Error> {
    let mut tags: BTreeMap<&str, BTreeSet<&String>> = BTreeMap::new();
    for (_, row) in listed_instances(store, selection, format)? {
        tags.entry(&row.service.name).or_default().extend(&row.service.tags);
    }
    format.large_json(&tags)
}

/// The instances whose names and tags [`services`] lists.
pub(super) fn listed_instances<'a>(
    store: &'a Store,
    selection: &Selection,
    format: Format<'_>,
) -> Result<Vec<(&'a NodeRow, &'a ServiceRow)>, Error> {
    let rows = store.services().all().filter_map(|row| Some((store.nodes().get(&row.node)?, row)));
    let rows: Vec<_> = rows.filter(|(node, _)| selection.fits_node(node)).collect();
    if selection.filter.is_some() {
        let mut repeats = Repeats::new(store);
        rows.iter().try_for_each(|(node, row)| repeats.instance(node, row))?;
    }
    selection.select(&schema::INSTANCE, rows, usize::MAX, |(node, row)| {
        InstanceShape::new(store, node, row, format.datacenter)
    })
}

/// The instances of a service with their nodes.
pub(super) fn find_instances<'a>(
    store: &'a Store,
    name: &str,
    selection: &Selection,
) -> Vec<(&'a NodeRow, &'a ServiceRow)> {
    let rows = store.services().named(name).filter(|row| selection.fits_service(&row.service));
    let rows = rows.filter_map(|row| Some((store.nodes().get(&row.node)?, row)));
    let mut rows: Vec<_> = rows.filter(|(node, _)| selection.fits_node(node)).collect();
    selection.sort(store, &mut rows, |(node, _)| &node.node.name);
    rows
}

pub(super) fn instances(
    store: &Store,
    name: &str,
    selection: &Selection,
    format: Format<'_>,
) -> Result<Body, Error> {
    let (rows, mut repeats) = (find_instances(store, name, selection), Repeats::new(store));
    rows.iter().try_for_each(|(node, row)| repeats.instance(node, row))?;
    selection.list(
        &schema::INSTANCE,
        rows,
        |(node, row)| {
            InstanceShape::new(store, node, row, format.datacenter).translated(format.translate)
        },
        format,
    )
}

fn services_on<'a>(
    store: &'a Store,
    node: &NodeRow,
    selection: &Selection,
) -> Result<Vec<&'a ServiceRow>, Error> {
    let rows = store.services().of_node(&node.node.name);
    selection.select(&schema::AGENT_SERVICE, rows, usize::MAX, |row| ServiceShape::new(store, row))
}

pub(super) fn node(
    store: &Store,
    name: &str,
    selection: &Selection,
    format: Format<'_>,
) -> Result<Body, Error> {
    let Some(node) = store.nodes().find(name) else { return Ok(format.json(&Value::Null)) };
    let services = services_on(store, node, selection)?.into_iter();
    let services: BTreeMap<_, _> = services
        .map(|row| (&row.service.id, ServiceShape::new(store, row).translated(format.translate)))
        .collect_tree();
    format.large_json(&json!({"Node": node_shape(node, format), "Services": services}))
}

pub(super) fn node_services(
    store: &Store,
    name: &str,
    selection: &Selection,
    format: Format<'_>,
) -> Result<Body, Error> {
    let Some(node) = store.nodes().find(name) else {
        return Ok(format.json(&json!({"Node": null, "Services": null})));
    };
    let services: Vec<_> = services_on(store, node, selection)?
        .into_iter()
        .map(|row| ServiceShape::new(store, row).translated(format.translate))
        .collect();
    format.large_json(&json!({"Node": node_shape(node, format), "Services": services}))
}

/// All nodes are in the default network segment, whose name is empty.
pub(super) fn coordinates(
    store: &Store,
    node: Option<&str>,
    segment: &str,
    format: Format<'_>,
) -> Body {
    fn shape(row: &CoordinateRow) -> CoordinateShape<'_> {
        CoordinateShape { node: &row.node, segment: "", coord: CoordShape(&row.coordinate) }
    }
    let Some(node) = node else {
        let rows = store.coordinates().all().filter(|_| segment.is_empty());
        return format.json(&rows.map(shape).collect::<Vec<_>>());
    };
    match store.coordinates().get(&folded(node)) {
        Some(row) if segment.is_empty() => format.json(&[shape(row)]),
        _ => Body::Absent,
    }
}
