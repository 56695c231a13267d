//! The timers of suspicions. In a partition there are two for each member of the other side, and most are cancelled long before
//! they are due. So only the next ones are kept in order at all times; changes to the others are appended to a log.

use crate::base::ids::NodeId;
use crate::base::time::Instant;

/// The fewest timers that become near at once, and the shortest log that is applied for its length.
const BATCH_MIN: usize = 32;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
#[repr(C, packed(4))]
pub(super) struct Due(pub(super) Instant, pub(super) NodeId);

/// An ordered set. Its sorted lists have the earliest timer last.
#[derive(Clone, Debug, Default)]
pub(super) struct Suspicions {
    /// Sorted. It is empty only if the set is.
    near: Vec<Due>,
    far: Option<Box<Far>>,
}

#[derive(Clone, Debug)]
struct Far {
    /// Timers up to this one are near.
    horizon: Due,
    sorted: Vec<Due>,
    /// Each change with twice its position, plus one for an insertion.
    log: Vec<(Due, u32)>,
}

impl Far {
    fn apply_log(&mut self) {
        if self.log.is_empty() {
            return;
        }
        self.log.sort_unstable_by_key(|&(Due(at, node), change)| {
            !(u128::from(at.as_nanos()) << 64 | u128::from(node.0) << 32 | u128::from(change))
        });
        // The last change of each timer remains.
        self.log.dedup_by_key(|it| it.0);
        let added = self.log.iter().filter(|it| it.1 % 2 == 1).count();
        let (mut merged, mut rest) =
            (Vec::with_capacity(self.sorted.len() + added), &self.sorted[..]);
        for (due, change) in self.log.drain(..) {
            while let Some((&first, tail)) = rest.split_first().filter(|it| *it.0 >= due) {
                merged.extend((first != due).then_some(first));
                rest = tail;
            }
            merged.extend((change % 2 == 1).then_some(due));
        }
        merged.extend_from_slice(rest);
        self.sorted = merged;
    }
}

impl Suspicions {
    /// Inserts or removes a timer.
    pub(super) fn set(&mut self, due: Due, is_on: bool) {
        if let Some(far) = self.far.as_mut().filter(|it| due > it.horizon) {
            let position = u32::try_from(far.log.len()).expect("fewer than 2^31 timers");
            far.log.push((due, position * 2 + u32::from(is_on)));
            if far.log.len() >= (far.sorted.len() / 4).max(BATCH_MIN).next_power_of_two() {
                far.apply_log();
            }
            return;
        }
        let is_first = self.first() == Some(due);
        let at = if is_first {
            Ok(self.near.len() - 1)
        } else {
            self.near.binary_search_by(|it| due.cmp(it))
        };
        match (at, is_on) {
            (Err(at), true) => self.near.insert(at, due),
            (Ok(at), false) => _ = self.near.remove(at),
            (Ok(_), true) | (Err(_), false) => {}
        }
        if self.near.is_empty()
            || self.near.len() >= 2 * BATCH_MIN && self.near.len() >= 2 * self.batch()
        {
            self.move_horizon();
        }
    }

    /// It grows with the set, so that moving the horizon takes constant time per timer.
    fn batch(&self) -> usize {
        self.far.as_ref().map_or(0, |it| it.sorted.len() / 32).max(BATCH_MIN)
    }

    fn move_horizon(&mut self) {
        let batch = self.batch();
        let (mut sorted, log) = self.far.take().map_or_else(Default::default, |mut far| {
            far.apply_log();
            (far.sorted, far.log)
        });
        sorted.reserve_exact(self.near.len());
        sorted.append(&mut self.near);
        self.near.extend(sorted.drain(sorted.len().saturating_sub(batch)..));
        match self.near.first() {
            None => self.near = Vec::new(),
            Some(_) if sorted.is_empty() => {}
            Some(&horizon) => self.far = Some(Box::new(Far { horizon, sorted, log })),
        }
    }

    pub(super) fn first(&self) -> Option<Due> {
        self.near.last().copied()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::base::rng::Rng;

    #[test]
    fn it_equals_a_tree_while_it_grows_and_drains() {
        let mut rng = Rng::from_seed([5; 32]);
        for span in [5, 100, 3_000] {
            let (mut set, mut tree) = (Suspicions::default(), BTreeSet::new());
            for step in 0..12_000 {
                let drawn = Due(Instant::from_nanos(rng.below(span)), NodeId(rng.next_u32() % 3));
                let is_on = rng.chance(if step < 4_000 { 800_000 } else { 100_000 });
                let due = set.first().filter(|_| !is_on && rng.chance(500_000)).unwrap_or(drawn);
                set.set(due, is_on);
                _ = if is_on { tree.insert(due) } else { tree.remove(&due) };
                assert_eq!(set.first(), tree.first().copied());
                if step % 97 == 0 {
                    let mut rest = set.clone();
                    let drained =
                        core::iter::from_fn(|| rest.first().inspect(|it| rest.set(*it, false)));
                    assert!(drained.eq(tree.iter().copied()));
                }
            }
        }
    }
}
