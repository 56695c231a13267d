//! The KV store and its locks.

use bytes::Bytes;
use imbl::OrdSet;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::key_tree::KeyTree;
use super::modify_indexes::KEYS_MAX;

/// A KV entry.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Row {
    /// The value.
    pub value: Bytes,
    /// Flags that are opaque to the server.
    pub flags: u64,
    /// The session that holds the lock.
    pub session: Option<Uuid>,
    /// How often the lock was acquired since the key was created.
    pub lock_index: u64,
    /// The index of the entry that created the key.
    pub create_index: u64,
    /// The index of the entry that last changed the key.
    pub modify_index: u64,
}

/// All KV entries, in byte order of their keys.
#[derive(Clone, Default, Debug)]
pub struct Keys {
    pub(super) rows: KeyTree<Row>,
    /// Tombstones. When there are too many, they are dropped and `floor` rises.
    deleted: KeyTree<u64>,
    /// Keys without a tombstone were deleted at or before this index.
    floor: u64,
    /// Locked keys by session.
    held: OrdSet<(Uuid, Bytes)>,
    /// The index of the last change to `held`.
    held_at: u64,
}

/// What a write does to a lock.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Lock {
    /// Leaves the lock as it is.
    Keep,
    /// Acquires the lock for this session. The caller has checked that no other holds it.
    Take(Uuid),
    /// Releases the lock.
    Drop,
}

impl Keys {
    /// The entry with this key.
    #[must_use]
    pub fn get(&self, key: &[u8]) -> Option<&Row> {
        self.rows.get(key)
    }

    /// All entries with this prefix, in order.
    pub fn all<'a>(&'a self, prefix: &'a [u8]) -> impl Iterator<Item = (&'a Bytes, &'a Row)> {
        // An empty slice has a dangling pointer, for which the `memcmp` of glibc is very slow on some processors.
        let has_prefix = move |key: &Bytes| prefix.is_empty() || key.starts_with(prefix);
        self.rows.starting_at(prefix).take_while(move |(key, _)| has_prefix(key))
    }

    /// The entries whose lock is held.
    pub(super) fn locked(&self) -> impl Iterator<Item = (&Bytes, &Row)> {
        self.held.iter().filter_map(|(_, key)| Some((key, self.get(key)?)))
    }

    /// The first key that is not less than `start`.
    pub(crate) fn first_from(&self, start: &[u8]) -> Option<&Bytes> {
        self.rows.starting_at(start).next().map(|(key, _)| key)
    }

    /// The number of keys.
    #[must_use]
    pub fn len(&self) -> usize {
        self.rows.len()
    }

    /// Whether there are no keys.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }

    /// Whether a key was deleted since the tombstones were last dropped.
    pub(crate) const fn has_tombstones(&self) -> bool {
        !self.deleted.is_empty()
    }

    /// The index of a key's last write or delete; 0 if none is known.
    #[must_use]
    pub fn index_of(&self, key: &[u8]) -> u64 {
        let deleted = || self.deleted.get(key).copied().unwrap_or(0).max(self.floor);
        self.get(key).map_or_else(deleted, |row| row.modify_index)
    }

    /// The index of the last write or delete under a prefix.
    #[must_use]
    pub fn index_of_all(&self, prefix: &[u8]) -> u64 {
        self.rows.max_index(prefix).max(self.deleted.max_index(prefix)).max(self.floor)
    }

    /// The keys under a prefix that were deleted after an index; `None` if the tombstones do not reach back that far.
    pub(super) fn deleted_after<'a>(
        &'a self,
        prefix: &'a Bytes,
        index: u64,
    ) -> Option<impl Iterator<Item = &'a Bytes>> {
        let under = self.deleted.starting_at(prefix).take_while(|(key, _)| key.starts_with(prefix));
        (index >= self.floor).then(|| under.filter(move |(_, at)| **at > index).map(|(key, _)| key))
    }

    /// Replaces or removes a row of a partial store, which tracks neither locks nor deletes.
    pub(super) fn patch(&mut self, key: &Bytes, row: Option<Row>) {
        match row {
            Some(row) => self.rows.insert(key, row),
            None => drop(self.rows.remove(key)),
        }
    }

    /// Adds rows of a snapshot.
    pub(super) fn load(&mut self, rows: KeyTree<Row>) {
        let locks =
            rows.iter().filter_map(|(key, row)| Some((row.session?, Bytes::copy_from_slice(key))));
        self.held.extend(locks);
        self.rows.append(rows);
    }

    /// Drops the tombstones. Earlier deletes count as made at this index.
    pub(super) fn loaded_at(&mut self, index: u64) {
        (self.deleted, self.floor) = (KeyTree::default(), index);
    }

    /// Writes a key. Returns whether that changed anything.
    pub(super) fn write(
        &mut self,
        index: u64,
        key: &Bytes,
        (value, flags): (&Bytes, u64),
        lock: Lock,
    ) -> bool {
        let old = self.rows.get(key);
        let before = old.and_then(|row| row.session);
        let (session, taken) = match lock {
            Lock::Keep => (before, false),
            Lock::Take(session) => (Some(session), before != Some(session)),
            Lock::Drop => (None, false),
        };
        let row = Row {
            value: value.clone(),
            flags,
            session,
            lock_index: old.map_or(0, |row| row.lock_index) + u64::from(taken),
            create_index: old.map_or(index, |row| row.create_index),
            modify_index: index,
        };
        if old.is_some_and(|old| (&old.value, old.flags, old.session) == (value, flags, session)) {
            return false;
        }
        if before != session {
            self.held_at = index;
            before.map(|session| self.held.remove(&(session, key.clone())));
            session.map(|session| self.held.insert((session, key.clone())));
        }
        self.deleted.remove(key);
        self.rows.insert(key, row);
        true
    }

    /// Deletes a key. Returns whether it existed.
    pub(super) fn delete(&mut self, index: u64, key: &Bytes) -> bool {
        let Some(row) = self.rows.remove(key) else { return false };
        if let Some(session) = row.session {
            self.held.remove(&(session, key.clone()));
            self.held_at = index;
        }
        if self.deleted.len() >= KEYS_MAX {
            self.loaded_at(index);
        }
        self.deleted.insert(&Bytes::copy_from_slice(key), index);
        true
    }

    /// The index at which any lock was last acquired or given up.
    pub(crate) fn locks_index(&self) -> u64 {
        self.held_at.max(self.floor)
    }

    /// The keys that a session holds.
    pub(crate) fn held_by(&self, session: Uuid) -> Vec<Bytes> {
        let held = self.held.range((session, Bytes::new())..).take_while(|held| held.0 == session);
        held.map(|(_, key)| key.clone()).collect()
    }
}
