//! What a checker keeps about each observer's record of each subject.

use uwasa_core::pool::NodeId;
use uwasa_sim_base::NodeIndex;

/// An observer and a subject.
type Pair = (NodeIndex, NodeId);

const PAGE: usize = u32::BITS as usize;

/// Consecutive subjects, as a push/pull changes them.
#[derive(Debug)]
struct Page<V> {
    /// A bit for each subject that has a value.
    present: u32,
    values: [V; PAGE],
}

/// A matrix whose pages exist while they hold a value. Only the observers of the sample have rows.
#[derive(Debug)]
pub(super) struct PairMap<V>(Vec<Vec<Option<Box<Page<V>>>>>);

impl<V> Default for PairMap<V> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

/// The row, the page in it, and the slot in that.
fn place((observer, subject): Pair) -> (usize, usize, usize) {
    (observer as usize, subject.index() / PAGE, subject.index() % PAGE)
}

fn grown<T: Default>(list: &mut Vec<T>, at: usize) -> &mut T {
    if list.len() <= at {
        list.resize_with((at + 1).next_power_of_two(), T::default);
    }
    &mut list[at]
}

impl<V> Page<V> {
    fn get(&self, slot: usize) -> Option<&V> {
        (self.present & 1 << slot != 0).then_some(&self.values[slot])
    }
}

impl<V: Copy> PairMap<V> {
    pub(super) fn get(&self, pair: &Pair) -> Option<&V> {
        let (row, page, slot) = place(*pair);
        self.0.get(row)?.get(page)?.as_ref()?.get(slot)
    }

    pub(super) fn insert(&mut self, pair: Pair, value: V) -> Option<V> {
        let (row, page, slot) = place(pair);
        let page = grown(grown(&mut self.0, row), page)
            .get_or_insert_with(|| Box::new(Page { present: 0, values: [value; PAGE] }));
        let old = page.get(slot).copied();
        page.present |= 1 << slot;
        page.values[slot] = value;
        old
    }

    pub(super) fn remove(&mut self, pair: &Pair) -> Option<V> {
        let (row, page, slot) = place(*pair);
        let kept = self.0.get_mut(row)?.get_mut(page)?;
        let page = kept.as_mut()?;
        let old = *page.get(slot)?;
        page.present &= !(1 << slot);
        kept.take_if(|page| page.present == 0);
        Some(old)
    }

    pub(super) fn remove_observer(&mut self, observer: NodeIndex) {
        if let Some(row) = self.0.get_mut(observer as usize) {
            row.clear();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use uwasa_core::rng::Rng;

    use super::*;

    #[test]
    fn it_equals_a_tree() {
        let mut rng = Rng::from_seed([5; 32]);
        let mut below = |end| u32::try_from(rng.index(end)).expect("small");
        let (mut pairs, mut tree) = (PairMap::default(), BTreeMap::new());
        for value in 0..20_000 {
            let pair = (below(3), NodeId(below(66)));
            assert_eq!(pairs.get(&pair), tree.get(&pair));
            match below(200) {
                0 => {
                    pairs.remove_observer(pair.0);
                    tree.retain(|other: &Pair, _| other.0 != pair.0);
                }
                1..100 => assert_eq!(pairs.remove(&pair), tree.remove(&pair)),
                _ => assert_eq!(pairs.insert(pair, value), tree.insert(pair, value)),
            }
        }
    }
}
