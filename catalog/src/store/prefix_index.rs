//! The highest modify index under any key prefix, in logarithmic time.
//!
//! Every blocking query on a prefix asks for it when it starts and when it wakes, so it must not depend on the number of keys and
//! tombstones under the prefix. The structure is a persistent, insert-only AA tree whose nodes hold the maximum of their subtree.

use std::cmp::Ordering;
use std::sync::Arc;

use bytes::Bytes;

type Link = Option<Arc<Node>>;

/// The index of the last write or delete of each key. Clones share their nodes.
#[derive(Clone, Default, Debug)]
pub(super) struct PrefixIndex(Link);

#[derive(Clone, Debug)]
struct Node {
    key: Bytes,
    index: u64,
    /// The highest index in this subtree.
    max: u64,
    level: u8,
    left: Link,
    right: Link,
}

impl PrefixIndex {
    /// Records that a key was written or deleted at `index`.
    pub(super) fn insert(&mut self, key: &Bytes, index: u64) {
        insert(&mut self.0, key, index);
    }

    /// The highest index of the keys with this prefix; 0 if there is none.
    pub(super) fn max(&self, prefix: &[u8]) -> u64 {
        let mut link = &self.0;
        while let Some(node) = link {
            if node.key.starts_with(prefix) {
                let below = edge(&node.left, prefix, |node| (&node.left, &node.right));
                let above = edge(&node.right, prefix, |node| (&node.right, &node.left));
                return node.index.max(below).max(above);
            }
            link = if *node.key < *prefix { &node.right } else { &node.left };
        }
        0
    }
}

/// The highest index under `prefix` in a child of a node that has the prefix. `children` gives the outer child, then the inner one.
fn edge(mut link: &Link, prefix: &[u8], children: fn(&Node) -> (&Link, &Link)) -> u64 {
    let mut found = 0;
    while let Some(node) = link {
        let (outer, inner) = children(node);
        if node.key.starts_with(prefix) {
            // Keys between two keys with the prefix have it too.
            found = found.max(node.index).max(max(inner));
            link = outer;
        } else {
            link = inner;
        }
    }
    found
}

fn max(link: &Link) -> u64 {
    link.as_ref().map_or(0, |node| node.max)
}

fn level(link: &Link) -> u8 {
    link.as_ref().map_or(0, |node| node.level)
}

fn insert(link: &mut Link, key: &Bytes, index: u64) {
    let Some(node) = link else {
        let leaf = Node { key: key.clone(), index, max: index, level: 1, left: None, right: None };
        *link = Some(Arc::new(leaf));
        return;
    };
    let node = Arc::make_mut(node);
    match key.cmp(&node.key) {
        Ordering::Less => insert(&mut node.left, key, index),
        Ordering::Equal => node.index = index,
        Ordering::Greater => insert(&mut node.right, key, index),
    }
    node.update();
    node.skew();
    node.split();
}

impl Node {
    fn update(&mut self) {
        self.max = self.index.max(max(&self.left)).max(max(&self.right));
    }

    /// Rotates right if the left child is on the same level.
    fn skew(&mut self) {
        let own = self.level;
        let Some(mut child) = self.left.take_if(|left| left.level == own) else { return };
        let lowered = Arc::make_mut(&mut child);
        self.left = lowered.right.take();
        self.update();
        std::mem::swap(self, lowered);
        self.right = Some(child);
        self.update();
    }

    /// Rotates left if the right grandchild is on the same level.
    fn split(&mut self) {
        let own = self.level;
        let Some(mut child) = self.right.take_if(|right| level(&right.right) == own) else {
            return;
        };
        let lowered = Arc::make_mut(&mut child);
        self.right = lowered.left.take();
        self.update();
        std::mem::swap(self, lowered);
        self.left = Some(child);
        self.level += 1;
        self.update();
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;

    fn depth(link: &Link) -> u32 {
        link.as_ref().map_or(0, |node| 1 + depth(&node.left).max(depth(&node.right)))
    }

    #[test]
    fn sorted_keys_keep_the_tree_balanced() {
        for flip in [0, u16::MAX] {
            let mut tree = PrefixIndex::default();
            for number in 0..4_096 {
                tree.insert(&Bytes::copy_from_slice(&(number ^ flip).to_be_bytes()), 1);
            }
            assert!(depth(&tree.0) <= 2 * 13, "{}", depth(&tree.0));
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

        #[test]
        fn the_maximum_is_that_of_a_scan(
            writes in prop::collection::vec(("[abc]{0,4}", 1..1_000_u64), 0..120), prefix in "[abc]{0,3}",
        ) {
            let (mut tree, mut model) = (PrefixIndex::default(), BTreeMap::new());
            for (key, index) in writes {
                let (clone, before) = (tree.clone(), tree.max(prefix.as_bytes()));
                tree.insert(&Bytes::from(key.clone()), index);
                model.insert(key, index);
                let under = model.iter().filter(|(key, _)| key.starts_with(&prefix));
                prop_assert_eq!(tree.max(prefix.as_bytes()), under.map(|(_, index)| *index).max().unwrap_or(0));
                prop_assert_eq!(clone.max(prefix.as_bytes()), before);
            }
        }
    }
}
