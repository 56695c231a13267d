//! Holds back the last transmissions of each broadcast until it is ripe.
//!
//! Broadcasts ripen in batches, by id, so the owner needs one timer for all of them.

use super::buckets::{Bucket, Class};
use super::{BroadcastQueue, Take};

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Ripeness {
    /// The greatest id that is ripe.
    ripe: u64,
    /// The greatest id of the batch that ripens next.
    batch: u64,
}

impl Ripeness {
    /// The greatest id of a class that may be sent now.
    pub(super) fn sendable_max(&self, class: Class, take: &Take) -> u64 {
        let is_late = take.late > 0 && class.transmits.saturating_add(take.late) >= take.limit;
        if is_late { self.ripe } else { u64::MAX }
    }
}

impl<T> BroadcastQueue<T> {
    /// Makes a batch of all that is queued. Returns whether any of it may be unripe.
    pub(crate) fn close_batch(&mut self) -> bool {
        self.ripeness.batch = self.last_id;
        self.len > 0 && self.last_id > self.ripeness.ripe
    }

    pub(crate) fn ripen_batch(&mut self) {
        self.ripeness.ripe = self.ripeness.ripe.max(self.ripeness.batch);
    }

    /// For a broadcast whose end a command waits for.
    pub(crate) fn ripen_all(&mut self) {
        self.ripeness.ripe = self.last_id;
    }

    /// Drops the broadcasts that were transmitted at least this often.
    pub(crate) fn drop_sent(&mut self, transmits: u32) {
        while self.store.buckets.0.last().is_some_and(|it| it.class.transmits >= transmits) {
            self.prune(self.len - 1);
        }
    }

    /// Whether anything can be sent, if only the first `early` transmissions are free.
    pub(crate) fn has_sendable(&self, early: u32) -> bool {
        let is_ripe = |it: &Bucket| it.ids().next().is_some_and(|id| id <= self.ripeness.ripe);
        self.store.buckets.0.iter().any(|it| it.class.transmits < early || is_ripe(it))
    }
}
