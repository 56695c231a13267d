//! The index of blocking queries by topic: which of them a batch of changes wakes.

use std::collections::BTreeMap;
use std::ops::Bound;

use bytes::Bytes;

use super::Topic;
use super::Watched::{self, Rows};

/// Watchers by the topic that they wait for. `T` is what the driver needs to wake one.
///
/// Waking costs a few lookups per change plus one step per woken watcher, however many others wait.
#[derive(Debug)]
pub struct Watchers<T> {
    exact: BTreeMap<Watched, BTreeMap<u64, T>>,
    prefixes: BTreeMap<Bytes, BTreeMap<u64, T>>,
    next: u64,
}

impl<T> Default for Watchers<T> {
    fn default() -> Self {
        Self { exact: BTreeMap::new(), prefixes: BTreeMap::new(), next: 0 }
    }
}

impl<T> Watchers<T> {
    /// Whether there are no watchers.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.exact.is_empty() && self.prefixes.is_empty()
    }

    /// Adds a watcher. Returns its id.
    pub fn watch(&mut self, topic: &Watched, watcher: T) -> u64 {
        let group = match topic {
            Rows(Topic::Tree(prefix)) => self.prefixes.entry(prefix.clone()).or_default(),
            topic => self.exact.entry(topic.clone()).or_default(),
        };
        self.next += 1;
        group.insert(self.next, watcher);
        self.next
    }

    /// Removes a watcher, unless it was woken already.
    pub(crate) fn unwatch(&mut self, topic: &Watched, id: u64) {
        match topic {
            Rows(Topic::Tree(prefix)) => remove(&mut self.prefixes, prefix, id),
            topic => remove(&mut self.exact, topic, id),
        }
    }

    /// Removes and returns the watchers of the topics that have changed.
    pub fn notify(&mut self, changes: &[Watched]) -> Vec<T> {
        let mut groups = Vec::new();
        for topic in changes {
            if self.is_empty() {
                break;
            }
            groups.extend(self.exact.remove(&Rows(Topic::All)));
            groups.extend(self.exact.remove(topic));
            match topic {
                Rows(Topic::Key(key)) => self.take_prefixes_of(key, &mut groups),
                Rows(Topic::All) => {
                    groups.extend(std::mem::take(&mut self.exact).into_values());
                    groups.extend(std::mem::take(&mut self.prefixes).into_values());
                }
                _ => {}
            }
        }
        groups.into_iter().flat_map(BTreeMap::into_values).collect()
    }

    /// Walks from the key down to its shortest watched prefix, and skips all that lies between two of them.
    fn take_prefixes_of(&mut self, key: &[u8], groups: &mut Vec<BTreeMap<u64, T>>) {
        let mut bound = key;
        loop {
            let mut below =
                self.prefixes.range::<[u8], _>((Bound::Unbounded, Bound::Included(bound)));
            let Some((nearest, _)) = below.next_back() else { return };
            let shared = nearest.iter().zip(key).take_while(|(one, other)| one == other).count();
            bound = &key[..shared];
            if shared == nearest.len() {
                groups.extend(self.prefixes.remove(bound));
            }
        }
    }
}

fn remove<K: Ord, T>(groups: &mut BTreeMap<K, BTreeMap<u64, T>>, key: &K, id: u64) {
    if let Some(group) = groups.get_mut(key) {
        group.remove(&id);
        if group.is_empty() {
            groups.remove(key);
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn any_change_wakes_watchers_of_everything_and_a_restore_wakes_all() {
        let mut watchers = Watchers::default();
        watchers.watch(&Rows(Topic::All), "all");
        watchers.watch(&Rows(Topic::Nodes), "nodes");
        watchers.watch(&Rows(Topic::Tree(Bytes::new())), "keys");
        let gone = watchers.watch(&Rows(Topic::Checks), "checks");
        watchers.unwatch(&Rows(Topic::Checks), gone);
        assert!(watchers.notify(&[]).is_empty());
        assert_eq!(watchers.notify(&[Rows(Topic::Checks)]), ["all"]);
        assert_eq!(watchers.notify(&[Rows(Topic::All)]), ["nodes", "keys"]);
        assert!(watchers.is_empty());
    }

    proptest! {
        #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

        #[test]
        fn a_key_wakes_exactly_the_watchers_of_its_prefixes(
            prefixes in prop::collection::vec("[abc]{0,4}", 0..40), key in "[abc]{1,5}",
        ) {
            let mut watchers = Watchers::default();
            for prefix in &prefixes {
                watchers.watch(&Rows(Topic::Tree(Bytes::from(prefix.clone()))), prefix);
            }
            let mut woken = watchers.notify(&[Rows(Topic::Key(Bytes::from(key.clone())))]);
            let mut expected: Vec<_> = prefixes.iter().filter(|prefix| key.starts_with(*prefix)).collect();
            woken.sort();
            expected.sort();
            prop_assert_eq!(woken, expected);
        }
    }
}
