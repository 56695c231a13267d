//! The entries of a broadcast queue.

use super::buckets::{Buckets, Class};
use crate::base::paged::{Group, PagedMap};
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
