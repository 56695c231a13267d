//! Splits the state into snapshot chunks on demand, so that a transfer never waits for all of it to be encoded.

use std::sync::Arc;

use imbl::OrdMap;
use serde::Serialize;

use super::acl::AclItem;
use super::key_tree::KeyTree;
use super::{Row, Snapshot, Store};

/// Encoded bytes in a chunk. Its last row may exceed this.
const CHUNK_BYTES: usize = 1 << 20;

/// An iterator over the snapshot chunks of a store.
#[derive(Clone, Debug)]
pub struct Chunks {
    /// The remaining rows. The secondary indexes of this store are not maintained.
    rest: Option<Store>,
}

/// Bytes that still fit into a chunk.
struct ChunkBudget(usize);

impl ChunkBudget {
    /// Removes as many rows of a store as fit.
    fn fill(&mut self, store: &mut Store) -> Snapshot {
        let mut snapshot = Snapshot::none_of(store);
        snapshot.keys = self.keys(&mut store.keys.rows);
        snapshot.lock_delays = self.pairs(&mut store.sessions.lock_delays);
        snapshot.sessions = self.rows(store.sessions.rows.unweighed());
        snapshot.nodes = self.rows(store.nodes.rows.unweighed());
        snapshot.services = self.rows(store.services.rows.unweighed());
        snapshot.listeners = self.pairs(store.services.listeners.unweighed());
        snapshot.autopilot = store.autopilot.take().as_deref().copied();
        snapshot.ca = store.ca.take().as_deref().cloned();
        snapshot.origins = std::mem::take(&mut store.restores.origins);
        snapshot.checks = self.rows(store.checks.rows.unweighed());
        snapshot.check_definitions = self.pairs(store.checks.definitions.unweighed());
        snapshot.check_timings = self.pairs(&mut store.checks.timings);
        snapshot.coordinates = self.rows(&mut store.coordinates.rows);
        snapshot.queries = self.rows(store.queries.rows.unweighed());
        snapshot.query_options = self.pairs(store.queries.options.unweighed());
        if let Some(acls) = store.acls.as_mut().map(Arc::make_mut) {
            let (items, bootstrap) =
                (&mut snapshot.acls, std::mem::take(&mut acls.bootstrap_index));
            items.extend((bootstrap > 0).then_some(AclItem::Bootstrap(bootstrap)));
            items
                .extend(self.rows(acls.policies.rows.unweighed()).into_iter().map(AclItem::Policy));
            items.extend(self.rows(acls.roles.rows.unweighed()).into_iter().map(AclItem::Role));
            items.extend(self.rows(acls.tokens.unweighed()).into_iter().map(AclItem::Token));
            let (methods, rules) = (acls.logins.methods.unweighed(), acls.logins.rules.unweighed());
            items.extend(self.rows(methods).into_iter().map(AclItem::Method));
            items.extend(self.rows(rules).into_iter().map(AclItem::Rule));
        }
        if let Some(staged) = &mut store.restores.staged {
            let rows = self.fill(&mut staged.rows);
            snapshot.staged = Some(staged.with(rows));
        }
        snapshot
    }

    fn spend(&mut self, row: &impl Serialize, buffer: &mut Vec<u8>) {
        buffer.clear();
        crate::entry::encode(row, buffer);
        // Without the format byte.
        self.0 = self.0.saturating_sub(buffer.len() - 1);
    }

    /// Like [`Self::pairs`], for the KV store.
    fn keys(&mut self, table: &mut KeyTree<Row>) -> KeyTree<Row> {
        let mut buffer = Vec::new();
        let rows = table.iter().map_while(|(key, row)| {
            (self.0 > 0).then(|| {
                self.spend(&(key, row), &mut buffer);
                (key.clone(), row.clone())
            })
        });
        let rows: KeyTree<Row> = rows.collect();
        rows.iter().for_each(|(key, _)| drop(table.remove(key)));
        rows
    }

    /// Removes as many of the first rows of a table as fit.
    fn pairs<K, V>(&mut self, table: &mut OrdMap<K, V>) -> Vec<(K, V)>
    where
        K: Ord + Clone + Serialize,
        V: Clone + Serialize,
    {
        let (mut rows, mut bytes) = (Vec::new(), Vec::new());
        while self.0 > 0
            && let Some(key) = table.get_min().map(|(key, _)| key.clone())
            && let Some(row) = table.remove_with_key(&key)
        {
            self.spend(&row, &mut bytes);
            rows.push(row);
        }
        rows
    }

    /// Like [`Self::pairs`], but returns only the values.
    fn rows<K, V>(&mut self, table: &mut OrdMap<K, V>) -> Vec<V>
    where
        K: Ord + Clone + Serialize,
        V: Clone + Serialize,
    {
        self.pairs(table).into_iter().map(|(_, row)| row).collect()
    }
}

impl Chunks {
    /// Iterates over all rows of a store.
    #[must_use]
    pub fn new(store: Store) -> Self {
        Self { rest: Some(store) }
    }
}

impl Iterator for Chunks {
    type Item = Snapshot;

    fn next(&mut self) -> Option<Snapshot> {
        let mut budget = ChunkBudget(CHUNK_BYTES);
        let snapshot = budget.fill(self.rest.as_mut()?);
        if budget.0 > 0 {
            self.rest = None;
        }
        Some(snapshot)
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::entry::{Change, Entry, KeyChange, Node, Registration};

    #[test]
    fn chunks_join_to_the_whole_snapshot() {
        let mut store = Store::default();
        for number in 0..5_000_u64 {
            let change = if number % 2 == 0 {
                let value = Bytes::from(vec![1; 1_000]);
                let change = KeyChange::Set { value, flags: number };
                Change::Key { key: Bytes::from(number.to_string()), change }
            } else {
                let node =
                    Node { name: number.to_string(), address: "a".to_owned(), ..Node::default() };
                Change::Register(Registration { node, ..Registration::default() })
            };
            store.apply(number + 1, &Entry { at: number, change });
        }
        let chunks: Vec<Snapshot> = Chunks::new(store.clone()).collect();
        assert!(chunks.len() > 2, "{}", chunks.len());
        let whole = chunks.into_iter().reduce(|mut whole, chunk| {
            whole.join(chunk);
            whole
        });
        assert!(whole == Some(Snapshot::of(&store)));
        assert_eq!(Chunks::new(Store::default()).count(), 1);
    }
}
