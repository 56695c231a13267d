//! Nodes as numbers, and sets of them.

/// Index of a node in the nodes of a scenario.
pub type NodeIndex = u32;

/// A set of nodes as bits.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeSet(Vec<u64>);

impl NodeSet {
    /// The empty set among `nodes` nodes.
    #[must_use]
    pub fn new(nodes: usize) -> Self {
        Self(vec![0; nodes.div_ceil(64)])
    }

    /// An empty set among as many nodes.
    #[must_use]
    pub fn emptied(&self) -> Self {
        Self(vec![0; self.0.len()])
    }

    /// Whether `node` is in it.
    #[must_use]
    #[inline]
    pub fn contains(&self, node: NodeIndex) -> bool {
        self.0[node as usize / 64] >> (node % 64) & 1 == 1
    }

    /// Adds or removes `node`; whether that changed anything.
    #[inline]
    pub fn set(&mut self, node: NodeIndex, member: bool) -> bool {
        let changed = self.contains(node) != member;
        if changed {
            self.0[node as usize / 64] ^= 1 << (node % 64);
        }
        changed
    }

    /// How many nodes are in it.
    #[must_use]
    #[inline]
    pub fn len(&self) -> u32 {
        self.0.iter().map(|word| word.count_ones()).sum()
    }

    /// Whether it is empty.
    #[must_use]
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.0.iter().all(|word| *word == 0)
    }

    /// How many nodes are in both.
    #[must_use]
    #[inline]
    pub fn common(&self, other: &Self) -> u32 {
        self.0.iter().zip(&other.0).map(|(a, b)| (a & b).count_ones()).sum()
    }

    /// Keeps only the nodes that are in `other` too.
    pub fn intersect(&mut self, other: &Self) {
        for (own, other) in self.0.iter_mut().zip(&other.0) {
            *own &= other;
        }
    }
}
