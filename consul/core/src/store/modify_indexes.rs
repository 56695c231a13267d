//! Modify indexes by key, including tombstones: a blocking query must see a delete, and its index must never decrease.

use std::borrow::Borrow;

use imbl::OrdMap;

/// Most keys tracked individually. Beyond that the map is cleared and the floor rises, which bounds memory at the cost
/// of a spurious wake-up.
pub(super) const KEYS_MAX: usize = 65_536;
/// So many keys beyond the live ones are not worth a sweep.
const SPARE_KEYS: usize = 64;

/// One sweep of the maps.
#[derive(Clone, Copy)]
pub(super) struct Sweep {
    /// A key is old if it has not changed after this index.
    pub(super) until: u64,
    /// Small maps are swept too.
    pub(super) is_eager: bool,
}

/// The index of each key's last change.
#[derive(Clone, PartialEq, Debug)]
pub(super) struct ModifyIndexes<K: Ord> {
    at: OrdMap<K, u64>,
    /// Untracked keys last changed at or before this index, unless a sweep has dropped them.
    floor: u64,
    /// The highest index that a sweep has dropped.
    swept: u64,
}

impl<K: Ord> Default for ModifyIndexes<K> {
    fn default() -> Self {
        Self { at: OrdMap::new(), floor: 0, swept: 0 }
    }
}

impl<K: Ord + Clone> ModifyIndexes<K> {
    /// An empty map whose floor is `index`.
    pub(super) fn since(index: u64) -> Self {
        Self { at: OrdMap::new(), floor: index, swept: 0 }
    }

    /// Records a change of a key.
    pub(super) fn note(&mut self, key: K, index: u64) {
        self.note_beside(key, index, 0);
    }

    /// The tracked keys from this one on.
    pub(super) fn starting_at(&self, first: K) -> impl Iterator<Item = (&K, &u64)> {
        self.at.range(first..)
    }

    /// [`Self::note`] with room for `live` more keys.
    pub(super) fn note_beside(&mut self, key: K, index: u64, live: usize) {
        if self.at.len() >= KEYS_MAX + live {
            self.at.clear();
            self.floor = index;
        }
        self.at.insert(key, index);
    }

    /// The index of a key's last change, or the floor if that is higher.
    pub(super) fn of<Q: Ord + ?Sized>(&self, key: &Q) -> u64
    where
        K: Borrow<Q>,
    {
        self.at.get(key).copied().unwrap_or(0).max(self.floor)
    }

    /// [`Self::of`] for a map that is swept. A sweep raises only the indexes of keys that do not exist.
    pub(super) fn of_swept(&self, key: &K, exists: impl Fn(&K) -> bool) -> u64 {
        match self.at.get(key) {
            Some(index) => self.floor.max(*index),
            None if self.swept <= self.floor || exists(key) => self.floor,
            None => self.swept,
        }
    }

    /// Drops the old keys, except those that `stays` accepts. At most `live` keys exist.
    pub(super) fn sweep(&mut self, sweep: Sweep, live: usize, stays: impl Fn(&K) -> bool) {
        let Sweep { until, is_eager } = sweep;
        if !is_eager && self.at.len() <= live + SPARE_KEYS {
            return;
        }
        for (key, index) in &self.at.clone() {
            if *index <= until && !stays(key) {
                self.at.remove(key);
                self.swept = self.swept.max(*index);
            }
        }
    }

    /// The index at or before which all untracked keys last changed.
    pub(super) fn floor(&self) -> u64 {
        self.floor.max(self.swept)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_index_never_falls_although_memory_is_bounded() {
        let mut modify_indexes = ModifyIndexes::default();
        let mut highest = 0;
        for key in 0..u64::try_from(KEYS_MAX).unwrap() + 10 {
            modify_indexes.note(key, key + 1);
            assert_eq!(modify_indexes.of(&key), key + 1);
            assert!(modify_indexes.of(&0) >= highest, "{key}");
            highest = modify_indexes.of(&0);
        }
        assert!(modify_indexes.at.len() <= KEYS_MAX);
        assert!(highest > 1);
    }
}
