//! Holds back the last transmissions of each broadcast until it is ripe.
//!
//! Broadcasts ripen in batches, by id, so the owner needs one timer for all of them.

use serde::{Deserialize, Serialize};

use super::{BroadcastQueue, Entry, Take};

#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(super) struct Ripeness {
    /// The greatest id that is ripe.
    ripe: u64,
    /// The greatest id of the batch that ripens next.
    batch: u64,
}

impl Take {
    /// Whether the next transmission of a broadcast that has had `transmits` is a late one.
    pub(super) fn is_late(&self, transmits: u32) -> bool {
        self.late > 0 && transmits.saturating_add(self.late) >= self.limit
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

    /// Whether anything can be sent, if only the first `early` transmissions are free.
    pub(crate) fn has_sendable(&self, early: u32) -> bool {
        let (free, late) = self.tiers.split_at(self.tiers.len().min(early as usize));
        let mut oldest = late.iter().flatten().filter_map(|bucket| bucket.entries.front());
        free.iter().any(|tier| !tier.is_empty()) || oldest.any(|entry| self.is_ripe(entry.id))
    }

    pub(super) fn is_ripe(&self, id: u64) -> bool {
        id <= self.ripeness.ripe
    }

    /// As `pop_largest`, among the ripe broadcasts.
    pub(super) fn pop_largest_ripe(
        &mut self,
        transmits: u32,
        largest: u32,
    ) -> Option<(u32, Entry<T>)> {
        let (ripe, tier) = (self.ripeness.ripe, self.tiers.get_mut(transmits as usize)?);
        let at = tier.iter().rposition(|bucket| {
            bucket.bytes <= largest && bucket.entries.front().is_some_and(|it| it.id <= ripe)
        })?;
        let bucket = &mut tier[at];
        let newest = bucket.entries.partition_point(|entry| entry.id <= ripe) - 1;
        let (bytes, entry) = (bucket.bytes, bucket.entries.remove(newest)?);
        if bucket.entries.is_empty() {
            tier.remove(at);
        }
        self.len -= 1;
        Some((bytes, entry))
    }
}
