//! Splits the state into snapshot chunks on demand, so that a transfer never waits for all of it to be encoded.

use std::sync::Arc;

use imbl::OrdMap;
use serde::Serialize;

use super::acl::AclItem;
use super::{Snapshot, Store};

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
        snapshot.keys = self.pairs(&mut store.keys.rows);
        snapshot.lock_delays = self.pairs(&mut store.sessions.lock_delays);
        snapshot.sessions = self.rows(&mut store.sessions.rows);
        snapshot.nodes = self.rows(&mut store.nodes.rows);
        snapshot.services = self.rows(&mut store.services.rows);
        snapshot.listeners = self.pairs(&mut store.services.listeners);
        snapshot.autopilot = store.autopilot.take().as_deref().copied();
        snapshot.checks = self.rows(&mut store.checks.rows);
        snapshot.check_definitions = self.pairs(&mut store.checks.definitions);
        snapshot.check_timings = self.pairs(&mut store.checks.timings);
        snapshot.coordinates = self.rows(&mut store.coordinates.rows);
        snapshot.queries = self.rows(&mut store.queries.rows);
        snapshot.query_options = self.pairs(&mut store.queries.options);
        if let Some(acls) = store.acls.as_mut().map(Arc::make_mut) {
            let (items, bootstrap) =
                (&mut snapshot.acls, std::mem::take(&mut acls.bootstrap_index));
            items.extend((bootstrap > 0).then_some(AclItem::Bootstrap(bootstrap)));
            items.extend(self.rows(&mut acls.policies.rows).into_iter().map(AclItem::Policy));
            items.extend(self.rows(&mut acls.roles.rows).into_iter().map(AclItem::Role));
            items.extend(self.rows(&mut acls.tokens).into_iter().map(AclItem::Token));
        }
        if let Some(staged) = &mut store.restores.staged {
            let rows = self.fill(&mut staged.rows);
            snapshot.staged = Some(staged.with(rows));
        }
        snapshot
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
            bytes.clear();
            crate::entry::encode(&row, &mut bytes);
            // Without the format byte.
            self.0 = self.0.saturating_sub(bytes.len() - 1);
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
