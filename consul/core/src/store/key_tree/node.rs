//! The nodes of the tree: how they split, merge and pack their bytes.

use std::slice;
use std::sync::Arc;

use bytes::Bytes;

use super::Value;

/// Most rows in a leaf, and most children of a branch. A write copies one node of each level.
pub(super) const LEAF_MAX: usize = 24;
const BRANCH_MAX: usize = 16;
/// A smaller node is merged with its neighbour, so only the root can be empty.
const NODE_MIN: usize = 6;
/// A longer key or value keeps its own allocation.
pub(super) const PACKED_BYTES_MAX: usize = 256;
/// A leaf is packed again after this many edits, which bounds its separate allocations and its dead bytes.
const EDITS_MAX: u8 = 7;

#[derive(Clone)]
pub(super) enum Node<V> {
    Leaf(Leaf<V>),
    Branch(Vec<Child<V>>),
}

#[derive(Clone)]
pub(super) struct Leaf<V> {
    pub(super) rows: Vec<(Bytes, V)>,
    edits: u8,
}

#[derive(Clone)]
pub(super) struct Child<V> {
    /// No key below this child is less, and all keys before it are.
    bound: Bytes,
    max_index: u64,
    pub(super) node: Arc<Node<V>>,
}

impl<V: Value> Child<V> {
    pub(super) fn new(bound: Bytes, node: Arc<Node<V>>) -> Self {
        Self { bound, max_index: node.max_index(), node }
    }
}

/// The position of the child to which a key belongs.
pub(super) fn child_for<V>(children: &[Child<V>], key: &[u8]) -> usize {
    children[1..].partition_point(|child| *child.bound <= *key)
}

impl<V: Value> Leaf<V> {
    pub(super) fn new(rows: Vec<(Bytes, V)>) -> Self {
        let mut leaf = Self { rows, edits: 0 };
        leaf.pack();
        leaf
    }

    pub(super) fn find(&self, key: &[u8]) -> Result<usize, usize> {
        self.rows.binary_search_by(|(other, _)| (**other).cmp(key))
    }

    pub(super) fn starting_at(&self, key: &[u8]) -> slice::Iter<'_, (Bytes, V)> {
        self.rows[self.find(key).unwrap_or_else(|at| at)..].iter()
    }

    fn for_each_short(&mut self, mut visit: impl FnMut(&mut Bytes)) {
        for (key, value) in &mut self.rows {
            if key.len() <= PACKED_BYTES_MAX {
                visit(key);
            }
            if let Some(bytes) = value.payload().filter(|it| it.len() <= PACKED_BYTES_MAX) {
                visit(bytes);
            }
        }
    }

    /// Moves the short keys and values into one buffer. On its own, each takes two allocations of 32 bytes or more.
    fn pack(&mut self) {
        let mut length = 0;
        self.for_each_short(|bytes| length += bytes.len());
        let mut buffer = Vec::with_capacity(length);
        self.for_each_short(|bytes| buffer.extend_from_slice(bytes));
        let mut buffer = Bytes::from(buffer);
        self.for_each_short(|bytes| *bytes = buffer.split_to(bytes.len()));
        self.rows.shrink_to_fit();
        self.edits = 0;
    }
}

impl<V: Value> Node<V> {
    const fn len(&self) -> usize {
        match self {
            Self::Leaf(leaf) => leaf.rows.len(),
            Self::Branch(children) => children.len(),
        }
    }

    fn max_index(&self) -> u64 {
        match self {
            Self::Leaf(leaf) => leaf.rows.iter().map(|(_, it)| it.index()).fold(0, u64::max),
            Self::Branch(children) => children.iter().map(|it| it.max_index).fold(0, u64::max),
        }
    }

    pub(super) fn max_under(&self, prefix: &[u8]) -> u64 {
        match self {
            Self::Leaf(leaf) => {
                let under = leaf.starting_at(prefix).take_while(|(key, _)| key.starts_with(prefix));
                under.map(|(_, value)| value.index()).fold(0, u64::max)
            }
            Self::Branch(children) => {
                let mut max = 0;
                for (at, child) in children.iter().enumerate().skip(child_for(children, prefix)) {
                    let goes_on =
                        children.get(at + 1).is_some_and(|it| it.bound.starts_with(prefix));
                    // Keys between two keys with the prefix have it too.
                    let is_inside = goes_on && child.bound.starts_with(prefix);
                    max = max.max(if is_inside {
                        child.max_index
                    } else {
                        child.node.max_under(prefix)
                    });
                    if !goes_on {
                        break;
                    }
                }
                max
            }
        }
    }

    /// Changes the leaf of a key, and rebalances the nodes below this one.
    pub(super) fn edit<T>(&mut self, key: &[u8], change: impl FnOnce(&mut Leaf<V>) -> T) -> T {
        match self {
            Self::Leaf(leaf) => {
                let result = change(leaf);
                leaf.edits += 1;
                if leaf.edits >= EDITS_MAX {
                    leaf.pack();
                }
                result
            }
            Self::Branch(children) => {
                let mut at = child_for(children, key);
                let mut node = Arc::make_mut(&mut children[at].node);
                let result = node.edit(key, change);
                if node.len() < NODE_MIN {
                    at = at.saturating_sub(1);
                    let right = Arc::unwrap_or_clone(children.remove(at + 1).node);
                    node = Arc::make_mut(&mut children[at].node);
                    node.merge(right);
                }
                let right = node.split();
                children[at].max_index = node.max_index();
                if let Some(right) = right {
                    children.reserve_exact(1);
                    children.insert(at + 1, right);
                }
                result
            }
        }
    }

    fn merge(&mut self, right: Self) {
        match (self, right) {
            (Self::Leaf(leaf), Self::Leaf(right)) => {
                leaf.rows.extend(right.rows);
                leaf.pack();
            }
            (Self::Branch(children), Self::Branch(right)) => children.extend(right),
            _ => unreachable!("all leaves have the same depth"),
        }
    }

    /// Splits off the upper half of a node that is too large.
    pub(super) fn split(&mut self) -> Option<Child<V>> {
        let len = self.len();
        let (bound, right) = match self {
            Self::Leaf(leaf) if len > LEAF_MAX => {
                let right = Leaf::new(leaf.rows.split_off(len / 2));
                leaf.pack();
                (Bytes::copy_from_slice(&right.rows[0].0), Self::Leaf(right))
            }
            Self::Branch(children) if len > BRANCH_MAX => {
                let right = children.split_off(len / 2);
                children.shrink_to_fit();
                (right[0].bound.clone(), Self::Branch(right))
            }
            Self::Leaf(_) | Self::Branch(_) => return None,
        };
        Some(Child::new(bound, Arc::new(right)))
    }
}
