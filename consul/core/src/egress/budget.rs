//! Counts the bodies that are rendered and not yet sent. Clones of one body count once.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::Caller;

/// The budget of an agent with enough memory. No read starts while bodies hold this much.
pub const BUDGET_BYTES: usize = 64 << 20;
/// The budget of a smaller agent is this fraction of its memory, but no less than the minimum.
const MEMORY_DIVISOR: u64 = 8;
const BUDGET_MIN: usize = 8 << 20;
/// A body of at most this size neither waits for room nor is dropped.
pub const SMALL_BYTES: usize = 64 << 10;

/// Bodies by address and length, with the number of their holders.
#[derive(Default)]
struct Bodies {
    held: BTreeMap<(usize, usize), (Bytes, usize)>,
    weight: usize,
}

fn identity(body: &[u8]) -> (usize, usize) {
    (body.as_ptr().addr(), body.len())
}

impl Bodies {
    fn add(&mut self, body: &Bytes, weight: usize) -> Bytes {
        let (first, holders) = self.held.entry(identity(body)).or_insert_with(|| {
            self.weight += weight;
            (body.clone(), 0)
        });
        *holders += 1;
        first.clone()
    }

    fn remove(&mut self, body: &[u8], weight: usize) {
        let Some((_, holders)) = self.held.get_mut(&identity(body)) else { return };
        *holders -= 1;
        if *holders == 0 {
            self.held.remove(&identity(body));
            self.weight -= weight;
        }
    }
}

/// The memory of responses, in all and by caller. Subscribers are counted apart, so that no download holds up a delta.
pub struct Budget {
    size: usize,
    /// Indexed by [`account`].
    all: [Bodies; 2],
    callers: BTreeMap<Caller, Bodies>,
}

fn account(caller: Caller) -> usize {
    matches!(caller, Caller::Subscriber(_)).into()
}

impl Default for Budget {
    fn default() -> Self {
        Self::within(u64::MAX)
    }
}

impl Budget {
    /// The budget of a process that the system ends at `memory` bytes.
    #[must_use]
    pub fn within(memory: u64) -> Self {
        let share = usize::try_from(memory / MEMORY_DIVISOR).unwrap_or(usize::MAX);
        let size = share.clamp(BUDGET_MIN, BUDGET_BYTES);
        Self { size, all: Default::default(), callers: BTreeMap::new() }
    }

    /// No read starts while bodies hold so many bytes.
    #[must_use]
    pub const fn size(&self) -> usize {
        self.size
    }

    /// One body counts for at most half of the budget, so that a slow download of a huge one leaves room for others.
    fn weight(&self, body: &[u8]) -> usize {
        body.len().min(self.size / 2)
    }

    /// Counts a body until [`Self::release`]. Returns the clone of it that was charged first.
    pub fn charge(&mut self, caller: Caller, body: &Bytes) -> Bytes {
        let weight = self.weight(body);
        let first = self.all[account(caller)].add(body, weight);
        self.callers.entry(caller).or_default().add(&first, weight)
    }

    /// Undoes one charge.
    pub fn release(&mut self, caller: Caller, body: &[u8]) {
        let weight = self.weight(body);
        let Some(own) = self.callers.get_mut(&caller) else { return };
        self.all[account(caller)].remove(body, weight);
        own.remove(body, weight);
        if own.held.is_empty() {
            self.callers.remove(&caller);
        }
    }

    /// The clone of a body that was charged first.
    #[must_use]
    pub fn find(&self, body: &[u8]) -> Option<&Bytes> {
        self.all.iter().find_map(|it| it.held.get(&identity(body))).map(|(first, _)| first)
    }

    /// The size of all bodies.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.all.iter().flat_map(|it| it.held.keys()).map(|(_, length)| length).sum()
    }

    /// Whether only subscribers have room.
    #[must_use]
    pub fn is_full(&self) -> bool {
        self.fill(Caller::Own) > 0
    }

    /// How many times the budget of this kind of caller is used up.
    fn fill(&self, caller: Caller) -> usize {
        self.all[account(caller)].weight / self.size
    }

    /// Whether a caller has a part in a budget that is used up.
    pub(super) fn is_filled_by(&self, caller: Caller) -> bool {
        self.fill(caller) > 0 && self.callers.contains_key(&caller)
    }

    /// Whether bodies that could not wait, such as results of writes, have taken as much again as the budget.
    pub(super) fn is_overdrawn(&self, caller: Caller) -> bool {
        self.fill(caller) > 1
    }

    pub(super) fn has_room(&self, caller: Caller) -> bool {
        let share = if matches!(caller, Caller::Link(_) | Caller::Subscriber(_)) {
            // A link sends one body at a time, so it gains nothing from more.
            self.size / 16
        } else {
            self.size / 4 * 3
        };
        self.fill(caller) == 0 && self.callers.get(&caller).is_none_or(|own| own.weight < share)
    }

    /// Whether a body needs no room.
    #[must_use]
    pub fn is_free(&self, body: &[u8]) -> bool {
        body.len() <= SMALL_BYTES || self.find(body).is_some()
    }

    /// Whether to keep a body that could not wait for room.
    #[must_use]
    pub fn tolerates(&self, caller: Caller, body: &[u8]) -> bool {
        self.is_free(body) || !self.is_overdrawn(caller)
    }
}
