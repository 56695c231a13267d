//! A persistent B+ tree over byte strings, for the KV store and its tombstones.
//!
//! It has three things that `imbl::OrdMap` lacks, and which halve the memory of small keys. A leaf allocates only the rows that
//! it has. Its short keys and values share one buffer. And a branch knows the highest index below each child, so the index of a
//! prefix takes logarithmic time without a second tree.

mod node;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::{fmt, slice};

use bytes::Bytes;
use serde::de::{SeqAccess, Visitor};
use serde::ser::SerializeSeq as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::Row;
use node::{Child, LEAF_MAX, Leaf, Node, PACKED_BYTES_MAX, child_for};

/// What a key takes beside its bytes and those of its value: the row, and its share of the nodes and of the allocator's waste.
const ROW_BYTES: u64 = 176;

/// The estimated memory of a key.
pub(super) const fn key_weight(key: &[u8], value: &[u8]) -> u64 {
    ROW_BYTES + (key.len() + value.len()) as u64
}

/// What the tree holds under a key.
pub(super) trait Value: Clone {
    fn index(&self) -> u64;
    fn payload(&mut self) -> Option<&mut Bytes>;

    fn weight(&mut self, key: &[u8]) -> u64 {
        key_weight(key, self.payload().map_or(&[], |bytes| bytes))
    }
}

impl Value for Row {
    fn index(&self) -> u64 {
        self.modify_index
    }

    fn payload(&mut self) -> Option<&mut Bytes> {
        Some(&mut self.value)
    }
}

/// A tombstone.
impl Value for u64 {
    fn index(&self) -> u64 {
        *self
    }

    fn payload(&mut self) -> Option<&mut Bytes> {
        None
    }
}

/// Clones share their nodes. A clone of a key or value holds the buffer of its leaf, so copy what is to be kept for long.
#[derive(Clone)]
pub(super) struct KeyTree<V> {
    root: Option<Arc<Node<V>>>,
    len: usize,
    bytes: u64,
}

impl<V> Default for KeyTree<V> {
    fn default() -> Self {
        Self { root: None, len: 0, bytes: 0 }
    }
}

impl<V: Value> KeyTree<V> {
    pub(super) const fn len(&self) -> usize {
        self.len
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// The estimated memory.
    pub(super) const fn bytes(&self) -> u64 {
        self.bytes
    }

    pub(super) fn get(&self, key: &[u8]) -> Option<&V> {
        let mut node = self.root.as_deref()?;
        loop {
            match node {
                Node::Branch(children) => node = &children[child_for(children, key)].node,
                Node::Leaf(leaf) => return leaf.find(key).ok().map(|at| &leaf.rows[at].1),
            }
        }
    }

    pub(super) fn iter(&self) -> Iter<'_, V> {
        self.starting_at(b"")
    }

    /// The rows whose key is not less than `start`, in order.
    pub(super) fn starting_at(&self, start: &[u8]) -> Iter<'_, V> {
        let mut iter = Iter { branches: Vec::new(), rows: [].iter() };
        self.root.iter().for_each(|root| iter.descend(root, start));
        iter
    }

    /// The highest index under a prefix; 0 if it has no keys.
    pub(super) fn max_index(&self, prefix: &[u8]) -> u64 {
        self.root.as_ref().map_or(0, |root| root.max_under(prefix))
    }

    pub(super) fn insert(&mut self, key: &Bytes, mut value: V) {
        self.bytes += value.weight(key);
        let old = self.edit(key, |leaf| match leaf.find(key) {
            Ok(at) => Some(std::mem::replace(&mut leaf.rows[at].1, value)),
            Err(at) => {
                leaf.rows.reserve_exact(1);
                leaf.rows.insert(at, (key.clone(), value));
                None
            }
        });
        match old {
            Some(mut old) => self.bytes -= old.weight(key),
            None => self.len += 1,
        }
    }

    pub(super) fn remove(&mut self, key: &[u8]) -> Option<V> {
        // An edit would copy the path to the key.
        self.get(key)?;
        let mut old =
            self.edit(key, |leaf| leaf.find(key).ok().map(|at| leaf.rows.remove(at).1))?;
        self.len -= 1;
        self.bytes -= old.weight(key);
        Some(old)
    }

    /// Adds the rows of another tree.
    pub(super) fn append(&mut self, other: Self) {
        if self.is_empty() {
            *self = other;
        } else {
            self.extend(other.iter().map(|(key, value)| (key.clone(), value.clone())));
        }
    }

    /// Changes the leaf to which a key belongs.
    fn edit<T>(&mut self, key: &[u8], change: impl FnOnce(&mut Leaf<V>) -> T) -> T {
        let root = self.root.get_or_insert_with(|| Arc::new(Node::Leaf(Leaf::new(Vec::new()))));
        let node = Arc::make_mut(root);
        let result = node.edit(key, change);
        if let Some(right) = node.split() {
            *root = Arc::new(Node::Branch(vec![Child::new(Bytes::new(), Arc::clone(root)), right]));
        } else if let Node::Branch(children) = node
            && children.len() == 1
        {
            *root = children.remove(0).node;
        }
        result
    }
}

impl KeyTree<Row> {
    /// Uses the allocations of `other` for the long values that it has too. Short values are packed into their leaves.
    pub(super) fn share_values(&mut self, other: &Self) {
        let shared = |(key, row): (&Bytes, &Row)| {
            let known = other.get(key).filter(|known| known.value == row.value)?;
            Some((key.clone(), Row { value: known.value.clone(), ..row.clone() }))
        };
        let long = self.iter().filter(|(_, row)| row.value.len() > PACKED_BYTES_MAX);
        for (key, row) in long.filter_map(shared).collect::<Vec<_>>() {
            self.insert(&key, row);
        }
    }
}

/// Ascending rows behind the last key, as those of a snapshot, are added a leaf at a time.
impl<V: Value> Extend<(Bytes, V)> for KeyTree<V> {
    fn extend<I: IntoIterator<Item = (Bytes, V)>>(&mut self, rows: I) {
        let mut rows = rows.into_iter().fuse();
        loop {
            let mut run = Vec::with_capacity(LEAF_MAX);
            run.extend(rows.by_ref().take(LEAF_MAX));
            let Some(first) = run.first().map(|(key, _)| key.clone()) else { return };
            if run.is_sorted_by(|a, b| a.0 < b.0) && self.starting_at(&first).next().is_none() {
                self.len += run.len();
                self.bytes += run.iter_mut().map(|(key, value)| value.weight(key)).sum::<u64>();
                self.edit(&first, |leaf| leaf.rows.append(&mut run));
            } else {
                run.into_iter().for_each(|(key, value)| self.insert(&key, value));
            }
        }
    }
}

impl<V: Value> FromIterator<(Bytes, V)> for KeyTree<V> {
    fn from_iter<I: IntoIterator<Item = (Bytes, V)>>(rows: I) -> Self {
        let mut tree = Self::default();
        tree.extend(rows);
        tree
    }
}

pub(super) struct Iter<'a, V> {
    /// The children that are yet to be visited, for each level from the root down.
    branches: Vec<slice::Iter<'a, Child<V>>>,
    rows: slice::Iter<'a, (Bytes, V)>,
}

impl<'a, V: Value> Iter<'a, V> {
    fn descend(&mut self, node: &'a Node<V>, start: &[u8]) {
        match node {
            Node::Leaf(leaf) => self.rows = leaf.starting_at(start),
            Node::Branch(children) => {
                let at = child_for(children, start);
                self.branches.push(children[at + 1..].iter());
                self.descend(&children[at].node, start);
            }
        }
    }
}

impl<'a, V: Value> Iterator for Iter<'a, V> {
    type Item = (&'a Bytes, &'a V);

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            if let Some((key, value)) = self.rows.next() {
                return Some((key, value));
            }
            match self.branches.last_mut()?.next() {
                Some(child) => self.descend(&child.node, b""),
                None => _ = self.branches.pop(),
            }
        }
    }
}

impl PartialEq for KeyTree<Row> {
    fn eq(&self, other: &Self) -> bool {
        self.iter().eq(other.iter())
    }
}

impl<V: Value + fmt::Debug> fmt::Debug for KeyTree<V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.iter()).finish()
    }
}

/// The format is a list of pairs.
impl Serialize for KeyTree<Row> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        // Without a length, the encoder would buffer all rows.
        let mut list = serializer.serialize_seq(Some(self.len))?;
        self.iter().try_for_each(|row| list.serialize_element(&row))?;
        list.end()
    }
}

impl<'de> Deserialize<'de> for KeyTree<Row> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_seq(RowsVisitor)
    }
}

struct RowsVisitor;

impl<'de> Visitor<'de> for RowsVisitor {
    type Value = KeyTree<Row>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a sequence")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Self::Value, A::Error> {
        std::iter::from_fn(|| list.next_element::<(Bytes, Row)>().transpose()).collect()
    }
}
