//! Sorting and collecting in little machine code. It is for Uwasa's crates, and no API.
//!
//! The standard library compiles about 8 kB for each call of a sort with a closure, and for each `collect` into a B-tree, which
//! sorts too. Hot paths may still prefer those.

use std::cmp::Ordering;

/// Stable sorts that share one instance of the algorithm.
pub trait Order<T> {
    /// Like `sort_by`.
    fn order_by(&mut self, compare: impl FnMut(&T, &T) -> Ordering);

    /// Like `sort_by_key`.
    fn order_by_key<K: Ord>(&mut self, mut key: impl FnMut(&T) -> K) {
        self.order_by(|a, b| key(a).cmp(&key(b)));
    }

    /// Like `sort`.
    fn order(&mut self)
    where
        T: Ord,
    {
        self.order_by(T::cmp);
    }
}

impl<T> Order<T> for [T] {
    fn order_by(&mut self, mut compare: impl FnMut(&T, &T) -> Ordering) {
        let order = sorted_indexes(self.len(), &mut |a, b| compare(&self[a], &self[b]));
        permute(order, &mut |a, b| self.swap(a, b));
    }
}

/// Empty if nothing has to move.
#[inline(never)]
fn sorted_indexes(len: usize, compare: &mut dyn FnMut(usize, usize) -> Ordering) -> Vec<usize> {
    if (1..len).all(|at| compare(at - 1, at).is_le()) {
        return Vec::new();
    }
    let mut order: Vec<_> = (0..len).collect();
    order.sort_by(|a, b| compare(*a, *b));
    order
}

/// Moves the item at `order[n]` to `n`, cycle by cycle.
#[inline(never)]
fn permute(mut order: Vec<usize>, swap: &mut dyn FnMut(usize, usize)) {
    for start in 0..order.len() {
        let mut at = start;
        loop {
            let from = std::mem::replace(&mut order[at], at);
            if from == start {
                break;
            }
            swap(at, from);
            at = from;
        }
    }
}

/// `collect` for B-trees.
pub trait CollectTree: Iterator + Sized {
    /// Inserts the items one by one. The last value of a key wins.
    fn collect_tree<C: Default + Extend<Self::Item> + IntoIterator<Item = Self::Item>>(self) -> C {
        let mut tree = C::default();
        tree.extend(self);
        tree
    }
}

impl<I: Iterator> CollectTree for I {}

#[cfg(test)]
mod tests {
    use super::Order as _;
    use crate::base::rng::Rng;

    #[test]
    fn the_order_is_that_of_a_stable_sort() {
        let mut rng = Rng::from_seed([1; 32]);
        for len in 0..100 {
            let mut ours: Vec<u32> = (0..len).collect();
            rng.shuffle(&mut ours);
            let mut theirs = ours.clone();
            ours.order_by_key(|it| it % 7);
            theirs.sort_by_key(|it| it % 7);
            assert_eq!(ours, theirs);
        }
    }
}
