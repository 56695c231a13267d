//! The order of a queue whose messages should arrive as they were queued: user events and queries.
//!
//! A packet takes the oldest of the least transmitted messages, until one does not fit. If a gossip round reaches all other live members,
//! the whole round counts as one transmission. So a burst that needs several packets is sent in order.

use smallvec::SmallVec;

use super::buckets::Class;
use super::{BroadcastQueue, Take, Taken};
use crate::base::paged::Group;

#[derive(Clone, Copy)]
struct Place {
    class: Class,
    id: u64,
}

impl<T> BroadcastQueue<T> {
    /// Like [`BroadcastQueue::take`], but of those that had the fewest rounds of `round` transmissions the oldest go
    /// first. So `round` packets in a row carry the same messages. Sorts the whole queue: for short ones.
    ///
    /// A message overtakes one of its round only if that is twice its size, and more than `backlog_bytes` wait before it.
    pub(crate) fn take_oldest(
        &mut self,
        take: Take,
        round: u32,
        backlog_bytes: usize,
        mut emit: impl FnMut(&T),
    ) -> Taken {
        let rounds = |place: &Place| place.class.transmits / round.max(1);
        let mut places: SmallVec<[Place; 8]> = self.sendable_places(take).collect();
        places.sort_unstable_by_key(|place| (rounds(place), place.id));
        let (mut taken, mut skipped) = (Taken::default(), 0);
        for peers in places.chunk_by(|one, other| rounds(one) == rounds(other)) {
            let mut smallest = usize::MAX;
            for &place in peers {
                let cost = take.overhead + place.class.bytes() as usize;
                if cost > take.room {
                    // It waits for an emptier packet, which may take long: it must not hold up the others.
                    continue;
                }
                if taken.bytes + cost > take.room || taken.parts >= take.parts_max {
                    (skipped, smallest) = (skipped + cost, smallest.min(cost));
                    continue;
                }
                if smallest < usize::MAX && (skipped <= backlog_bytes || 2 * cost > smallest) {
                    break;
                }
                emit(&self.store.entry(place.id).item);
                taken.bytes += cost;
                taken.parts += 1;
                self.store.buckets.remove(place.class.bytes(), place.id);
                self.advance(place.class, Group::of(place.id), take.limit, |_| ());
            }
        }
        taken
    }

    fn sendable_places(&self, take: Take) -> impl Iterator<Item = Place> {
        self.store.buckets.0.iter().flat_map(move |bucket| {
            let (class, id_max) = (bucket.class, self.ripeness.sendable_max(bucket.class, &take));
            bucket.ids().take_while(move |id| *id <= id_max).map(move |id| Place { class, id })
        })
    }
}
