//! The index of blocking queries by topic: which of them a batch of changes wakes.

use std::collections::BTreeMap;
use std::ops::Bound;

use bytes::Bytes;

use super::Topic;

/// Watchers by the topic that they wait for. `T` is what the driver needs to wake one.
///
/// Waking costs a few lookups per change plus one step per woken watcher, however many others wait.
#[derive(Debug)]
pub struct Watchers<T> {
    exact: BTreeMap<Topic, BTreeMap<u64, T>>,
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

    /// Adds a watcher. Returns its id for [`Self::remove`].
    pub fn add(&mut self, topic: &Topic, watcher: T) -> u64 {
        let group = match topic {
            Topic::Tree(prefix) => self.prefixes.entry(prefix.clone()).or_default(),
            topic => self.exact.entry(topic.clone()).or_default(),
        };
        self.next += 1;
        group.insert(self.next, watcher);
        self.next
    }

    /// Removes a watcher, unless it was woken already.
    pub fn remove(&mut self, topic: &Topic, id: u64) {
        match topic {
            Topic::Tree(prefix) => remove(&mut self.prefixes, prefix, id),
            topic => remove(&mut self.exact, topic, id),
        }
    }

    /// Removes and returns the watchers of the topics that have changed.
    pub fn wake(&mut self, changes: &[Topic]) -> Vec<T> {
        let mut groups = Vec::new();
        for topic in changes {
            if self.is_empty() {
                break;
            }
            groups.extend(self.exact.remove(&Topic::All));
            groups.extend(self.exact.remove(topic));
            match topic {
                Topic::Key(key) => self.take_prefixes_of(key, &mut groups),
                Topic::All => {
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
        watchers.add(&Topic::All, "all");
        watchers.add(&Topic::Nodes, "nodes");
        watchers.add(&Topic::Tree(Bytes::new()), "keys");
        let gone = watchers.add(&Topic::Checks, "checks");
        watchers.remove(&Topic::Checks, gone);
        assert!(watchers.wake(&[]).is_empty());
        assert_eq!(watchers.wake(&[Topic::Checks]), ["all"]);
        assert_eq!(watchers.wake(&[Topic::All]), ["nodes", "keys"]);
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
                watchers.add(&Topic::Tree(Bytes::from(prefix.clone())), prefix);
            }
            let mut woken = watchers.wake(&[Topic::Key(Bytes::from(key.clone()))]);
            let mut expected: Vec<_> = prefixes.iter().filter(|prefix| key.starts_with(*prefix)).collect();
            woken.sort();
            expected.sort();
            prop_assert_eq!(woken, expected);
        }
    }
}
