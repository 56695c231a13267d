//! Transmit-limited broadcast queue.
//!
//! Fewest transmissions go first, then the largest that fits, then the newest. A broadcast about a subject replaces an
//! older one about the same subject. docs/protocol.md, "Broadcast queue".

#[cfg(feature = "bench")]
pub(crate) mod bench;
mod buckets;
mod late;
mod oldest_first;
mod shares;
mod store;

use smallvec::SmallVec;

use self::buckets::Class;
pub(crate) use self::shares::Shares;
use self::store::{Entry, Store};
use crate::base::paged::{Group, PagedMap};
use crate::pool::NodeId;

/// Finds a broadcast. It leaves out the number of transmissions, which changes far more often than it is needed.
#[derive(Clone, Copy, Debug)]
#[repr(C, packed(4))]
struct Key {
    bytes: u32,
    id: u64,
}

/// Identifies one queued broadcast.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Ticket(u64);

/// What one [`BroadcastQueue::take`] may use.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Take {
    /// Bytes each message costs beyond its own length.
    pub(crate) overhead: usize,
    /// Bytes available, overheads included.
    pub(crate) room: usize,
    /// Most messages.
    pub(crate) parts_max: usize,
    /// Transmissions after which a broadcast is finished; 0 still means one.
    pub(crate) limit: u32,
    /// How many of them, the last ones, wait until the broadcast is ripe.
    pub(crate) late: u32,
}

/// What one [`BroadcastQueue::take`] used.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct Taken {
    /// Bytes, overheads included.
    pub(crate) bytes: usize,
    /// Messages.
    pub(crate) parts: usize,
}

/// The queue. `T` is a fact that its owner can write as a message of the length given to `push`.
#[derive(Clone, Debug)]
pub(crate) struct BroadcastQueue<T> {
    store: Store<T>,
    by_subject: PagedMap<Key>,
    len: usize,
    /// The largest `len` so far.
    deepest: usize,
    last_id: u64,
    /// Broadcasts somebody waits for, and those of them that are not queued any more. Mostly empty.
    watched: SmallVec<[Ticket; 1]>,
    released: SmallVec<[Ticket; 1]>,
    ripeness: late::Ripeness,
}

impl<T> Default for BroadcastQueue<T> {
    fn default() -> Self {
        Self {
            store: Store::default(),
            by_subject: PagedMap::default(),
            len: 0,
            deepest: 0,
            last_id: 0,
            watched: SmallVec::new(),
            released: SmallVec::new(),
            ripeness: late::Ripeness::default(),
        }
    }
}

impl<T> BroadcastQueue<T> {
    /// Queued broadcasts.
    pub(crate) fn len(&self) -> usize {
        self.len
    }

    /// The most broadcasts that were queued at one time.
    pub(crate) fn deepest(&self) -> usize {
        self.deepest
    }

    /// Whether nothing is queued.
    pub(crate) fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// How many broadcasts were ever queued.
    pub(crate) fn pushed(&self) -> u64 {
        self.last_id
    }

    /// The memory with which every use of the queue begins.
    pub(crate) fn directories(&self) -> (&[impl Sized], &[impl Sized], &[impl Sized]) {
        (&self.store.buckets.0, self.store.entries.directory(), self.by_subject.directory())
    }

    pub(crate) fn holds(&self, ticket: Ticket) -> bool {
        self.store.entries.get(&ticket.0).is_some()
    }

    /// Every queued item.
    pub(crate) fn items(&self) -> impl Iterator<Item = &T> {
        self.store.entries.values().map(|entry| &entry.item)
    }

    /// Queues `item`, whose message is `bytes` long. It supersedes a broadcast about the same subject.
    pub(crate) fn push(&mut self, subject: Option<NodeId>, bytes: usize, item: T) -> Ticket {
        self.last_id += 1;
        let id = self.last_id;
        let bytes = u32::try_from(bytes).expect("a broadcast is far below 4 GiB");
        let old = subject.and_then(|subject| self.by_subject.insert(subject, Key { bytes, id }));
        self.store.insert(Class::new(0, bytes), id, Entry { subject, item });
        if let Some(Key { bytes, id }) = old {
            self.store.buckets.remove(bytes, id);
            self.store.entries.forget(&id);
            self.release(id);
        } else {
            self.len += 1;
            self.deepest = self.deepest.max(self.len);
        }
        Ticket(id)
    }

    /// Has [`BroadcastQueue::next_released`] tell when the broadcast is not queued any more: transmitted to its limit,
    /// superseded or dropped.
    pub(crate) fn watch(&mut self, ticket: Ticket) {
        self.watched.push(ticket);
    }

    /// Stops watching.
    pub(crate) fn unwatch(&mut self, ticket: Ticket) {
        self.watched.retain(|watched| *watched != ticket);
        self.released.retain(|released| *released != ticket);
    }

    /// A watched broadcast that is not queued any more; each is told once.
    pub(crate) fn next_released(&mut self) -> Option<Ticket> {
        self.released.pop()
    }

    fn release(&mut self, id: u64) {
        if let Some(at) = self.watched.iter().position(|ticket| ticket.0 == id) {
            let ticket = self.watched.swap_remove(at);
            self.released.push(ticket);
        }
    }

    /// Hands out messages that fit, each counting one transmission; `finished` gets those that reached the limit.
    pub(crate) fn take(
        &mut self,
        take: Take,
        emit: impl FnMut(&T),
        mut finished: impl FnMut(&T),
    ) -> Taken {
        let mut taken = Taken::default();
        let mut chosen: SmallVec<[(Class, Group); 32]> = SmallVec::new();
        let (buckets, mut at) = (&mut self.store.buckets.0, 0);
        while taken.parts < take.parts_max
            && let Some(bucket) = buckets.get_mut(at)
        {
            let (class, left) = (bucket.class, take.room - taken.bytes);
            let cost = |class: Class| take.overhead + class.bytes() as usize;
            if cost(class) > left {
                // User events come in hundreds of sizes.
                at += buckets[at..].partition_point(|it| {
                    it.class.transmits == class.transmits && cost(it.class) > left
                });
                continue;
            }
            let count_max = (left / cost(class)).min(take.parts_max - taken.parts);
            let id_max = self.ripeness.sendable_max(class, &take);
            let count = bucket.take_newest(id_max, count_max, |ids| chosen.push((class, ids)));
            taken.bytes += count * cost(class);
            taken.parts += count;
            if bucket.is_empty() {
                buckets.remove(at);
            } else {
                at += 1;
            }
        }
        self.emit(&chosen, emit);
        for &(class, ids) in &chosen {
            self.advance(class, ids, take.limit, &mut finished);
        }
        taken
    }

    fn emit(&self, chosen: &[(Class, Group)], mut emit: impl FnMut(&T)) {
        let mut entries: SmallVec<[&Entry<T>; 64]> = SmallVec::new();
        for &(_, ids) in chosen {
            self.store.entries.get_group(ids).rev().for_each(|it| entries.push(it));
        }
        // In this short loop the cache misses overlap.
        core::hint::black_box(entries.iter().filter(|it| it.subject.is_some()).count());
        entries.iter().for_each(|it| emit(&it.item));
    }

    /// Counts one transmission for broadcasts that were taken out of their bucket.
    fn advance(&mut self, class: Class, ids: Group, limit: u32, mut finished: impl FnMut(&T)) {
        if class.next().transmits < limit {
            self.store.buckets.insert(class.next(), ids);
        } else {
            for id in ids.rev() {
                finished(&self.store.entry(id).item);
                self.finish(id);
            }
        }
    }

    /// Drops a broadcast if it is still queued. `bytes` gives the length with which it was queued.
    pub(crate) fn remove(&mut self, ticket: Ticket, bytes: impl FnOnce(&T) -> usize) {
        if let Some(entry) = self.store.entries.get(&ticket.0) {
            let bytes = u32::try_from(bytes(&entry.item)).expect("a broadcast is far below 4 GiB");
            self.store.buckets.remove(bytes, ticket.0);
            self.finish(ticket.0);
        }
    }

    /// Drops broadcasts from the end of the order until `keep` remain. Returns how many were dropped.
    pub(crate) fn prune(&mut self, keep: usize) -> usize {
        let before = self.len;
        while self.len > keep
            && let Some(id) = self.store.buckets.pop()
        {
            self.finish(id);
        }
        before - self.len
    }

    /// Forgets a broadcast that was taken out of its bucket.
    fn finish(&mut self, id: u64) {
        let subject = self.store.entry(id).subject;
        self.store.entries.forget(&id);
        self.len -= 1;
        if self.len == 0 {
            // An empty queue holds no memory, since most nodes have nothing to send.
            (self.store, self.by_subject) = Default::default();
        } else if let Some(subject) = subject {
            self.by_subject.forget(&subject);
        }
        self.release(id);
    }
}

#[cfg(test)]
mod tests;
