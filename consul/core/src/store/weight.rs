//! Estimates the memory of the state. The estimate depends only on the rows, so it is the same after a restart.

use std::collections::BTreeMap;
use std::ops::Deref;
use std::sync::Arc;

use imbl::OrdMap;
use serde::Serialize;

use super::{AclRow, CheckRow, NodeRow, QueryRow, ServiceRow, SessionRow, Store};
use crate::entry::{self, Check, CheckDefinition, Listeners, Node, QueryOptions, Service, Session};

/// A row in a half-full tree node, with its entries in secondary indexes and in the journal.
const ROW_BYTES: u64 = 1_200;
/// A `String` and the overhead of its allocation.
const STRING_BYTES: u64 = 48;
/// The first node of a `BTreeMap`.
const MAP_BYTES: u64 = 600;
/// How often indexes repeat a name or an id.
const NAME_COPIES: u64 = 5;
/// What a byte of MessagePack takes once it is decoded.
const DECODED_BYTES: u64 = 4;

/// The estimated memory of a row, in bytes.
pub(super) trait Weigh {
    fn weight(&self) -> u64;
}

fn texts<'a>(all: impl IntoIterator<Item = &'a String>) -> u64 {
    all.into_iter().map(|it| STRING_BYTES + it.len() as u64).sum()
}

pub(super) const fn name(name: &str) -> u64 {
    NAME_COPIES * name.len() as u64
}

fn map<V>(map: &BTreeMap<String, V>, text: fn(&V) -> &String) -> u64 {
    let nodes = if map.is_empty() { 0 } else { MAP_BYTES + STRING_BYTES * map.len() as u64 };
    nodes + texts(map.keys()) + texts(map.values().map(text))
}

/// For rows that are rarely written and have many fields.
pub(super) fn by_encoding(row: &impl Serialize) -> u64 {
    let mut bytes = Vec::new();
    entry::encode(row, &mut bytes);
    ROW_BYTES / 2 + DECODED_BYTES * bytes.len() as u64
}

impl Weigh for Node {
    fn weight(&self) -> u64 {
        let maps = map(&self.meta, |it| it) + map(&self.tagged_addresses, |it| it);
        ROW_BYTES + name(&self.name) + name(&self.id) + texts([&self.address]) + maps
    }
}

impl Weigh for Service {
    fn weight(&self) -> u64 {
        let maps = map(&self.meta, |it| it) + map(&self.tagged_addresses, |it| &it.address);
        let texts = texts(&self.tags) + texts([&self.address]);
        ROW_BYTES + name(&self.name) + name(&self.id) + texts + maps
    }
}

impl Weigh for Check {
    fn weight(&self) -> u64 {
        let texts = texts([&self.name, &self.status, &self.notes, &self.output, &self.kind]);
        ROW_BYTES + name(&self.id) + name(&self.service_id) + texts
    }
}

impl Weigh for Session {
    fn weight(&self) -> u64 {
        let checks = self.checks().map(|id| 5 * STRING_BYTES + name(id) + self.node.len() as u64);
        ROW_BYTES + name(&self.node) + texts([&self.name, &self.ttl]) + checks.sum::<u64>()
    }
}

impl Weigh for NodeRow {
    fn weight(&self) -> u64 {
        self.node.weight()
    }
}

impl Weigh for ServiceRow {
    fn weight(&self) -> u64 {
        name(&self.node) + self.service.weight()
    }
}

impl Weigh for CheckRow {
    fn weight(&self) -> u64 {
        name(&self.node) + self.check.weight()
    }
}

impl Weigh for SessionRow {
    fn weight(&self) -> u64 {
        self.session.weight()
    }
}

impl Weigh for QueryRow {
    fn weight(&self) -> u64 {
        by_encoding(&self.query)
    }
}

impl Weigh for QueryOptions {
    fn weight(&self) -> u64 {
        by_encoding(self)
    }
}

impl Weigh for Listeners {
    fn weight(&self) -> u64 {
        by_encoding(self)
    }
}

impl Weigh for CheckDefinition {
    fn weight(&self) -> u64 {
        by_encoding(self)
    }
}

impl<T: Serialize> Weigh for Arc<AclRow<T>> {
    fn weight(&self) -> u64 {
        by_encoding(&self.object)
    }
}

/// A map that knows the weight of its rows.
#[derive(Clone, Debug)]
pub(super) struct Table<K: Ord, V> {
    rows: OrdMap<K, V>,
    bytes: u64,
}

impl<K: Ord, V> Default for Table<K, V> {
    fn default() -> Self {
        Self { rows: OrdMap::new(), bytes: 0 }
    }
}

impl<K: Ord, V> Deref for Table<K, V> {
    type Target = OrdMap<K, V>;

    fn deref(&self) -> &Self::Target {
        &self.rows
    }
}

impl<K: Ord + Clone, V: Clone + Weigh> Table<K, V> {
    pub(super) fn insert(&mut self, key: K, row: V) -> Option<V> {
        self.bytes += row.weight();
        self.rows.insert(key, row).inspect(|old| self.bytes -= old.weight())
    }

    pub(super) fn remove(&mut self, key: &K) -> Option<V> {
        self.rows.remove(key).inspect(|old| self.bytes -= old.weight())
    }

    pub(super) fn extend(&mut self, rows: impl IntoIterator<Item = (K, V)>) {
        rows.into_iter().for_each(|(key, row)| drop(self.insert(key, row)));
    }

    /// The rows, for a store that is being taken apart and whose weight no longer matters.
    pub(super) const fn unweighed(&mut self) -> &mut OrdMap<K, V> {
        &mut self.rows
    }
}

impl Store {
    /// The estimated memory of all rows, including those of a restore in progress.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        let acls = self.acls();
        let tables = [
            self.keys.rows.bytes(),
            self.sessions.rows.bytes,
            self.nodes.rows.bytes,
            self.services.rows.bytes + self.services.listeners.bytes,
            self.checks.rows.bytes + self.checks.definitions.bytes,
            self.queries.rows.bytes + self.queries.options.bytes,
            acls.policies.rows.bytes + acls.roles.rows.bytes + acls.tokens.bytes,
            acls.logins.methods.bytes + acls.logins.rules.bytes,
            self.staged_bytes(),
        ];
        tables.iter().sum()
    }

    /// The part of [`Self::bytes`] that belongs to a restore in progress.
    pub(crate) fn staged_bytes(&self) -> u64 {
        self.restores.staged.as_ref().map_or(0, |staged| staged.rows.bytes())
    }
}
