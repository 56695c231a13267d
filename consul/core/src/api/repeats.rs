//! The bound on what an answer repeats. Every instance comes with its node and the node's checks, and every check with the tags of its
//! service, so a small catalog can make an answer of gigabytes. The size is known before the answer is built.

use std::collections::BTreeMap;

use super::Error;
use super::shape::{CheckShape, NodeShape};
use crate::json;
use crate::store::{CheckRow, NodeRow, ServiceRow, Store};

/// Most bytes that an answer may hold beyond the first copy of each row.
const REPEATED_BYTES_MAX: usize = 128 << 20;

/// Counts the repeated bytes of one answer.
pub(super) struct Repeats<'a> {
    store: &'a Store,
    /// Sizes by node and service id, which is empty for the node itself. Most rows occur once, and are never measured.
    seen: BTreeMap<(&'a str, &'a str), Option<usize>>,
    bytes: usize,
}

impl<'a> Repeats<'a> {
    pub(super) fn new(store: &'a Store) -> Self {
        Self { store, seen: BTreeMap::new(), bytes: 0 }
    }

    fn add(&mut self, key: (&'a str, &'a str), size: impl FnOnce() -> usize) -> Result<(), Error> {
        let repeat = |known: &mut Option<usize>| self.bytes += *known.get_or_insert_with(size);
        self.seen.entry(key).and_modify(repeat).or_default();
        if self.bytes <= REPEATED_BYTES_MAX {
            return Ok(());
        }
        let text = format!(
            "Response too large: it would repeat more than {REPEATED_BYTES_MAX} bytes of node metadata, node checks and \
             service tags, last those on node {:?}. Select fewer instances with ?tag or ?node-meta, or register less of these",
            key.0
        );
        Err(Error::TooLarge(text))
    }

    /// No row of the nodes so far follows, so they need not be remembered.
    pub(super) fn end_node(&mut self) {
        self.seen.clear();
    }

    /// An instance with its node.
    pub(super) fn instance(&mut self, node: &NodeRow, row: &'a ServiceRow) -> Result<(), Error> {
        self.add((&row.node, ""), || json::size(&NodeShape::new(node, "")))
    }

    /// An instance with its node and all checks that count for it.
    pub(super) fn health(&mut self, node: &NodeRow, row: &'a ServiceRow) -> Result<(), Error> {
        let store = self.store;
        self.add((&row.node, ""), || {
            let checks = store.checks().of_service(&row.node, "");
            let checks = checks.map(|check| json::size(&CheckShape::of_row(store, check)));
            json::size(&NodeShape::new(node, "")) + checks.sum::<usize>()
        })?;
        store.checks().of_service(&row.node, &row.service.id).try_for_each(|row| self.check(row))
    }

    /// A check with the name and tags of its service.
    pub(super) fn check(&mut self, row: &'a CheckRow) -> Result<(), Error> {
        let (store, id) = (self.store, &row.check.service_id);
        self.add((&row.node, id), || {
            let service = store.services().get(&row.node, id).map(|row| &row.service);
            service.map_or(0, |service| json::size(&(&service.name, &service.tags)))
        })
    }
}
