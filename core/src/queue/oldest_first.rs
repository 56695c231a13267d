//! The order of a queue whose messages should arrive as they were queued: user events and queries.

use smallvec::SmallVec;

use super::{BroadcastQueue, Place, Take, Taken};

impl<T> BroadcastQueue<T> {
    /// Like [`BroadcastQueue::take`], but of those that had the fewest rounds of `round` transmissions the oldest go
    /// first. So `round` packets in a row carry the same messages. Sorts the whole queue: for short ones.
    pub(crate) fn take_oldest(
        &mut self,
        take: Take,
        round: u32,
        mut emit: impl FnMut(&T),
    ) -> Taken {
        let rounds = |place: &Place| place.transmits / round.max(1);
        let mut places: SmallVec<[Place; 8]> =
            self.places().filter(|it| !take.is_late(it.transmits) || self.is_ripe(it.id)).collect();
        places.sort_unstable_by_key(|place| (rounds(place), place.id));
        let mut taken = Taken::default();
        for peers in places.chunk_by(|one, other| rounds(one) == rounds(other)) {
            for &place in peers {
                let cost = take.overhead + place.bytes as usize;
                if cost > take.room {
                    // It waits for an emptier packet, which may take long: it must not hold up the others.
                    continue;
                }
                if taken.bytes + cost > take.room || taken.parts >= take.parts_max {
                    // A younger one that is small enough must not overtake it.
                    break;
                }
                let Some(entry) = self.remove(place) else { continue };
                emit(&entry.item);
                taken.bytes += cost;
                taken.parts += 1;
                let transmits = place.transmits + 1;
                if transmits < take.limit {
                    self.insert(Place { transmits, ..place }, entry);
                } else {
                    self.release(entry.id);
                }
            }
        }
        self.shrink();
        taken
    }

    fn places(&self) -> impl Iterator<Item = Place> {
        self.tiers.iter().zip(0..).flat_map(|(tier, transmits)| {
            tier.iter().flat_map(move |bucket| {
                let bytes = bucket.bytes;
                bucket.entries.iter().map(move |entry| Place { transmits, bytes, id: entry.id })
            })
        })
    }
}
