//! An ordered set of member ids, at a bit for each.

use super::{Group, node_ids};
use crate::base::ids::NodeId;

#[derive(Clone, Debug, Default)]
pub(crate) struct IdSet {
    /// In order; none is empty.
    groups: Vec<Group>,
    len: usize,
}

impl IdSet {
    #[inline]
    fn find(&self, id: NodeId) -> (Group, Result<usize, usize>) {
        let id = Group::of(id.0.into());
        (id, self.groups.binary_search_by_key(&id.page, |it| it.page))
    }

    pub(crate) fn len(&self) -> usize {
        self.len
    }

    #[inline]
    pub(crate) fn contains(&self, id: NodeId) -> bool {
        let (id, at) = self.find(id);
        at.is_ok_and(|at| self.groups[at].bits & id.bits != 0)
    }

    pub(crate) fn insert(&mut self, id: NodeId) {
        self.len += usize::from(!self.contains(id));
        match self.find(id) {
            (id, Ok(at)) => self.groups[at].bits |= id.bits,
            (id, Err(at)) => self.groups.insert(at, id),
        }
    }

    pub(crate) fn remove(&mut self, id: NodeId) {
        let (id, Ok(at)) = self.find(id) else { return };
        let bits = &mut self.groups[at].bits;
        self.len -= usize::from(*bits & id.bits != 0);
        *bits &= !id.bits;
        if *bits == 0 {
            self.groups.remove(at);
        }
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = NodeId> {
        self.groups.iter().copied().flat_map(node_ids)
    }

    /// The memory that a lookup reads.
    pub(crate) fn directory(&self) -> &[impl Sized] {
        &self.groups
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::base::rng::Rng;

    #[test]
    fn it_equals_a_tree() {
        let (mut rng, mut set, mut tree) =
            (Rng::from_seed([3; 32]), IdSet::default(), BTreeSet::new());
        for _ in 0..2_000 {
            let id = NodeId(rng.next_u32() % 40 * 21);
            assert_eq!((set.contains(id), set.len()), (tree.contains(&id), tree.len()));
            if rng.chance(500_000) {
                set.insert(id);
                tree.insert(id);
            } else {
                set.remove(id);
                tree.remove(&id);
            }
        }
        assert!(set.iter().eq(tree));
    }
}
