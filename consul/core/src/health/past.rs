//! The changes of each instance that a server keeps, and what it forgets when they fill their memory.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use imbl::OrdMap;

use super::Health;
use crate::entry::folded;
use crate::store::{Condition, Observation};

/// No instance keeps more changes, so that the report on a service stays small.
const CHANGES_MAX: usize = 1_000;
/// When the memory is full, an instance loses its oldest changes only while it has more than these.
pub(super) const CHANGES_MIN: usize = 16;
/// What the allocator, the map and the indexes take for an instance, besides its names and its changes.
const INSTANCE_BYTES: usize = 330;
/// What the allocator adds to a text.
const TEXT_BYTES: usize = 16;

/// The folded names of an instance's service and node, and its id.
pub(super) type Key = [Box<str>; 3];

pub(super) fn key_of(service: &str, node: &str, id: &str) -> Key {
    [folded(service).into(), folded(node).into(), id.into()]
}

/// How an instance has come into a condition.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Onset {
    /// The condition, or the outage of which it is a part, is older than what the server knows.
    Earlier,
    /// The instance was registered for the first time.
    Registration,
    Transition,
}

#[derive(Clone, Debug)]
pub(super) struct Change {
    /// The time since 1970 in nanoseconds, like all times of this module.
    pub(super) at: u64,
    pub(super) onset: Onset,
    pub(super) condition: Condition,
}

/// The past of one instance. One without a record has been passing for as long as the server knows.
#[derive(Clone, Default, Debug)]
pub(super) struct Record {
    /// The names of the service and the node, if they have capitals.
    spelling: Option<Box<[Box<str>; 2]>>,
    /// The oldest first.
    pub(super) changes: VecDeque<Change>,
    /// Older changes were dropped.
    pub(super) is_trimmed: bool,
    text_bytes: usize,
}

impl Record {
    /// The names of the service and the node, as they were registered.
    pub(super) fn names<'a>(&'a self, key: &'a Key) -> [&'a str; 2] {
        self.spelling.as_deref().map_or([&key[0], &key[1]], |it| [&it[0], &it[1]])
    }

    /// The changes at this time or later, the latest first.
    pub(super) fn changes_since(&self, since: u64) -> impl Iterator<Item = &Change> {
        let recent = self.changes.iter().rev().take_while(move |it| it.at >= since);
        recent.filter(|it| it.onset != Onset::Earlier)
    }

    pub(super) fn last_at(&self) -> u64 {
        self.changes.back().map_or(0, |it| it.at)
    }

    fn bytes(&self, key: &Key) -> usize {
        let names = key.iter().chain(self.spelling.iter().flat_map(|it| it.iter()));
        let changes = self.changes.capacity() * size_of::<Change>() + self.text_bytes;
        INSTANCE_BYTES + names.map(|it| text_bytes(it)).sum::<usize>() + changes
    }

    fn push(&mut self, change: Change) {
        // Most instances change once or twice, and must not pay for spare room.
        if self.changes.len() == self.changes.capacity() {
            self.changes.reserve_exact(1 + self.changes.len() / 4);
        }
        self.text_bytes += text_bytes(&change.condition.why);
        self.changes.push_back(change);
    }

    /// Drops the oldest quarter of the changes.
    fn trim(&mut self) {
        let count = (self.changes.len() / 4).min(self.changes.len() - CHANGES_MIN);
        let mut was_passing = true;
        for dropped in self.changes.drain(..count) {
            self.text_bytes -= text_bytes(&dropped.condition.why);
            was_passing = dropped.condition.health == Health::Passing;
        }
        if !was_passing && self.changes[0].condition.health != Health::Passing {
            self.changes[0].onset = Onset::Earlier;
        }
        self.changes.shrink_to_fit();
        self.is_trimmed = true;
    }
}

const fn text_bytes(text: &str) -> usize {
    if text.is_empty() { 0 } else { text.len() + TEXT_BYTES }
}

/// Why a server knows nothing from before a time.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub(super) enum Beginning {
    #[default]
    Start,
    /// It has received a snapshot in place of the entries that it had missed.
    Snapshot,
    /// It has forgotten instances to stay within its memory.
    Memory,
    /// It has not caught up with a leader yet, and so has no records.
    Behind,
}

/// All records. A clone is cheap, so a report is made from one without the lock of the agent.
#[derive(Clone, Default, Debug)]
pub(crate) struct Past {
    pub(super) records: OrdMap<Arc<Key>, Arc<Record>>,
    pub(super) known_since: u64,
    pub(super) beginning: Beginning,
    /// The time of a restore whose differences are still held back.
    pub(super) restored_at: Option<u64>,
}

/// A [`Past`] with the indexes that keep it within its memory.
#[derive(Default)]
pub(super) struct BoundedPast {
    pub(super) past: Past,
    pub(super) bytes: usize,
    /// All records by the time of their last change.
    by_age: BTreeSet<(u64, Arc<Key>)>,
    /// The records with more than [`CHANGES_MIN`] changes, by their number.
    by_length: BTreeSet<(usize, Arc<Key>)>,
}

impl BoundedPast {
    pub(super) fn since(known_since: u64, beginning: Beginning) -> Self {
        Self { past: Past { known_since, beginning, ..Past::default() }, ..Self::default() }
    }

    /// Records an observation whose `at` is a wall-clock time. Returns the instance's key, if its health or the cause of that has changed.
    pub(super) fn record(&mut self, seen: Observation, onset: Onset) -> Option<Arc<Key>> {
        let Observation { at, service, node, id, condition, .. } = seen;
        let key = key_of(&service, &node, &id);
        let known = self.past.records.get_key_value(&key);
        let last = known.and_then(|(_, record)| record.changes.back());
        let is_change = match last {
            Some(last) => !last.condition.is_like(&condition),
            None => onset == Onset::Registration || condition.health != Health::Passing,
        };
        let explains = last.is_some_and(|it| it.condition.lacks_output) && !condition.lacks_output;
        (is_change || explains).then_some(())?;
        // An instance that returns after a deregistration is not new, and a clock that was set back must not reorder its changes.
        let (at, onset) = last.map_or((at, onset), |last| (at.max(last.at), Onset::Transition));
        let key = known.map_or_else(|| Arc::new(key), |(key, _)| Arc::clone(key));
        self.edit(&key, |record| {
            let has_capitals = *key[0] != service || *key[1] != node;
            record.spelling = has_capitals.then(|| Box::new([service.into(), node.into()]));
            let mut change = Change { at, onset, condition };
            if let Some(vague) = record.changes.pop_back_if(|_| !is_change) {
                record.text_bytes -= text_bytes(&vague.condition.why);
                (change.at, change.onset) = (vague.at, vague.onset);
            }
            record.push(change);
            if record.changes.len() > CHANGES_MAX {
                record.trim();
            }
        });
        is_change.then_some(key)
    }

    fn edit(&mut self, key: &Arc<Key>, edit: impl FnOnce(&mut Record)) {
        let mut shared = self.remove(key).unwrap_or_default();
        let record = Arc::make_mut(&mut shared);
        edit(record);
        self.bytes += record.bytes(key);
        self.by_age.insert((record.last_at(), Arc::clone(key)));
        if record.changes.len() > CHANGES_MIN {
            self.by_length.insert((record.changes.len(), Arc::clone(key)));
        }
        self.past.records.insert(Arc::clone(key), shared);
    }

    fn remove(&mut self, key: &Arc<Key>) -> Option<Arc<Record>> {
        let record = self.past.records.remove(key)?;
        self.bytes -= record.bytes(key);
        self.by_age.remove(&(record.last_at(), Arc::clone(key)));
        self.by_length.remove(&(record.changes.len(), Arc::clone(key)));
        Some(record)
    }

    /// Shortens the longest pasts first, so that a flapping check displaces only its own changes. If no past is long, the instances
    /// that have not changed for the longest time are forgotten.
    pub(super) fn shrink_to(&mut self, bytes_max: usize) {
        while self.bytes > bytes_max {
            if let Some((_, key)) = self.by_length.last().cloned() {
                self.edit(&key, Record::trim);
            } else if let Some((at, key)) = self.by_age.first().cloned() {
                self.remove(&key);
                (self.past.known_since, self.past.beginning) =
                    (at.max(self.past.known_since), Beginning::Memory);
            }
        }
    }
}
