//! The entries of a broadcast queue, and their form in a flight recording.

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::buckets::{Buckets, Class};
use crate::paged::{Group, PagedMap};
use crate::pool::NodeId;

#[derive(Clone, Debug)]
pub(super) struct Entry<T> {
    pub(super) subject: Option<NodeId>,
    pub(super) item: T,
}

/// Both fields hold the same ids, which count the broadcasts in the order of queueing.
#[derive(Clone, Debug)]
pub(super) struct Store<T> {
    pub(super) buckets: Buckets,
    pub(super) entries: PagedMap<Entry<T>, u64>,
}

impl<T> Default for Store<T> {
    fn default() -> Self {
        Self { buckets: Buckets::default(), entries: PagedMap::default() }
    }
}

impl<T> Store<T> {
    pub(super) fn insert(&mut self, class: Class, id: u64, entry: Entry<T>) {
        self.buckets.insert(class, Group::of(id));
        self.entries.insert(id, entry);
    }

    pub(super) fn entry(&self, id: u64) -> &Entry<T> {
        self.entries.get(&id).expect("a queued id has an entry")
    }
}

#[derive(Serialize, Deserialize)]
struct SavedBucket<T> {
    bytes: u32,
    entries: Vec<SavedEntry<T>>,
}

#[derive(Serialize, Deserialize)]
struct SavedEntry<T> {
    id: u64,
    subject: Option<NodeId>,
    item: T,
}

/// One list of buckets for each number of transmissions, smallest messages first.
impl<T: Serialize> Serialize for Store<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let save = |id| {
            let Entry { subject, item } = self.entry(id);
            SavedEntry { id, subject: *subject, item }
        };
        let mut tiers = Vec::new();
        for bucket in self.buckets.0.iter().rev() {
            let tier = bucket.class.transmits as usize;
            tiers.resize_with(tiers.len().max(tier + 1), Vec::new);
            let entries = bucket.ids().map(save).collect();
            tiers[tier].push(SavedBucket { bytes: bucket.class.bytes(), entries });
        }
        tiers.serialize(serializer)
    }
}

impl<'de, T: Deserialize<'de>> Deserialize<'de> for Store<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let mut store = Self::default();
        for (transmits, tier) in (0..).zip(Vec::<Vec<SavedBucket<T>>>::deserialize(deserializer)?) {
            for SavedBucket { bytes, entries } in tier {
                for SavedEntry { id, subject, item } in entries {
                    store.insert(Class::new(transmits, bytes), id, Entry { subject, item });
                }
            }
        }
        Ok(store)
    }
}
