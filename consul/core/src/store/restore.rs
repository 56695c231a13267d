//! Replacing the state with that of a backup.
//!
//! A backup goes through the Raft log in chunks. Every server stages them beside its state, and the last step swaps the two:
//! no entry is large, and the restore takes effect whole or not at all. Every step may be repeated.

mod backup;
pub mod consul;
pub(super) mod origin;
#[cfg(test)]
mod tests;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use uuid::Uuid;
use uwasa_core::time::SECOND;

use super::{ApplyError, Snapshot, Store};
use crate::entry;
use crate::mutant::{Mutant, Planted};
pub use backup::{Backup, read_backup};
pub use origin::{ListedServers, Origin};

/// The first byte of a log entry that holds a [`Step`].
pub(crate) const TAG: u8 = 0xf3;
/// Staged chunks are dropped when no step has followed for so long: the agent that sent them has died.
const ABANDONED: u64 = 600 * SECOND;
/// How long after a restore a blocking query with an index from before it returns at once. Clients between two queries
/// come back within this time, and one that never lowers its index must not spin forever.
const GRACE: u64 = 60 * SECOND;

/// One step of a restore, with the id of that restore.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Step {
    /// Starts the restore, and drops any other that is staged.
    Begin(Uuid),
    /// Rows to be staged: the number of the chunk, from 0 on, and an encoded [`Snapshot`].
    Chunk(Uuid, u64, Bytes),
    /// Makes the staged rows the state, if this many chunks have arrived.
    Commit(Uuid, u64),
    /// The staged rows are dropped.
    Abort(Uuid),
}

impl Step {
    /// Encodes the log entry, proposed at cluster time `at`.
    pub(crate) fn encode(&self, at: u64) -> Vec<u8> {
        let mut bytes = vec![TAG];
        entry::encode(&(at, self), &mut bytes);
        bytes
    }

    pub(crate) fn decode(entry: &[u8]) -> Option<(u64, Self)> {
        entry::decode(entry.strip_prefix(&[TAG])?).ok()
    }
}

/// The last restore that took effect.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(super) struct Committed {
    id: Uuid,
    /// The modify index of the restore. `at` is its cluster time.
    index: u64,
    at: u64,
    /// How far modify indexes are ahead of log indexes since this restore.
    index_offset: u64,
}

/// A restore in progress, with its rows: a [`Store`] in memory, a [`Snapshot`] in a snapshot.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub(super) struct Staged<Rows> {
    id: Uuid,
    chunks: u64,
    /// The highest index in the backup so far.
    highest: u64,
    /// The cluster's time at the last step.
    at: u64,
    pub(super) rows: Box<Rows>,
}

impl<Rows> Staged<Rows> {
    /// The same restore with other rows.
    pub(super) fn with<Other>(&self, rows: Other) -> Staged<Other> {
        let Self { id, chunks, highest, at, .. } = *self;
        Staged { id, chunks, highest, at, rows: Box::new(rows) }
    }
}

/// The staged restore and the last committed one.
#[derive(Clone, Default, Debug)]
pub(super) struct Restores {
    pub(super) last: Option<Committed>,
    pub(super) staged: Option<Staged<Store>>,
    /// Where the restored backups came from, oldest first.
    pub(super) origins: Vec<Origin>,
}

fn superseded() -> ApplyError {
    ApplyError::Other("another restore has begun, or this one paused for 10 minutes".to_owned())
}

impl Store {
    /// The modify index of the last entry: its log index, moved above the indexes of every backup that was restored.
    #[must_use]
    pub fn modify_index(&self) -> u64 {
        self.index.saturating_add(self.restores.last.map_or(0, |last| last.index_offset))
    }

    /// The modify index of the last restore by [`Step`]s, if there was one.
    #[must_use]
    pub fn restored_at(&self) -> Option<u64> {
        self.restores.last.map(|last| last.index)
    }

    /// Whether a blocking query that knows the index `known` is to be answered. Restored rows keep their indexes, so after a
    /// restore the index of its data may have fallen.
    pub(crate) fn is_newer(&self, index: u64, known: u64) -> bool {
        let predates =
            |last: Committed| known < last.index && self.at.saturating_sub(last.at) < GRACE;
        index > known || (index < known && self.restores.last.is_some_and(predates))
    }

    /// Applies the step with this log index.
    pub(crate) fn restore(
        &mut self,
        index: u64,
        at: u64,
        step: Step,
        mutant: Planted,
    ) -> Result<(), ApplyError> {
        (self.index, self.at) = (index, at);
        let staged = &mut self.restores.staged;
        match step {
            Step::Begin(id) if staged.as_ref().is_some_and(|staged| staged.id == id) => {}
            Step::Begin(id) => {
                *staged = Some(Staged { id, chunks: 0, highest: 0, at, rows: Box::default() });
            }
            Step::Chunk(id, number, chunk) => {
                let is_next =
                    |staged: &&mut Staged<Self>| staged.id == id && number <= staged.chunks;
                let staged = staged.as_mut().filter(is_next).ok_or_else(superseded)?;
                if number == staged.chunks {
                    let mut snapshot = decode(&chunk)?;
                    // Lock delays use the cluster time of the backup, and guard against lock holders of that time.
                    snapshot.lock_delays.clear();
                    snapshot.staged = None;
                    // Most of a backup is usually still in the state. A second copy would double the process for good, because the
                    // allocator of glibc does not return the freed state, which lies below the restored one, to the system.
                    snapshot.keys.share_values(&self.keys.rows);
                    staged.highest = staged.highest.max(snapshot.highest_index());
                    staged.rows.load(snapshot);
                    (staged.chunks, staged.at) = (number + 1, at);
                }
            }
            Step::Commit(id, _) if self.restores.last.is_some_and(|last| last.id == id) => {}
            Step::Commit(id, chunks) => {
                let atomically =
                    staged.take_if(|staged| (staged.id, staged.chunks) == (id, chunks));
                self.commit_restore(atomically.ok_or_else(superseded)?, mutant)?;
            }
            Step::Abort(id) => drop(staged.take_if(|staged| staged.id == id)),
        }
        Ok(())
    }

    fn commit_restore(
        &mut self,
        Staged { id, highest, rows, .. }: Staged<Self>,
        mutant: Planted,
    ) -> Result<(), ApplyError> {
        if i64::try_from(highest).is_err() {
            return Err(ApplyError::Other(format!(
                "the backup has index {highest}, which no cluster reaches"
            )));
        }
        let least = if mutant.is(Mutant::RestoreNewClusterWatch) { 0 } else { highest + 1 };
        let index = self.modify_index().max(least);
        let last = Committed { id, index, at: self.at, index_offset: index - self.index };
        self.replace_rows(*rows, Some(last));
        Ok(())
    }

    fn replace_rows(&mut self, mut rows: Self, last: Option<Committed>) {
        let mut origins = std::mem::take(&mut self.restores.origins);
        origin::append(&mut origins, std::mem::take(&mut rows.restores.origins));
        let restores = Restores { last, staged: None, origins };
        *self = Self { index: self.index, at: self.at, restores, ..rows };
        self.loaded();
        self.replaced();
    }

    pub(crate) const fn has_staged_restore(&self) -> bool {
        self.restores.staged.is_some()
    }

    /// Drops staged rows that nobody will commit. `at`: the cluster's time.
    pub(crate) fn drop_abandoned_restore(&mut self, at: u64) {
        self.restores.staged.take_if(|staged| at.saturating_sub(staged.at) > ABANDONED);
    }

    /// Applies [`Change::Restore`](crate::entry::Change::Restore), as every release does: indexes stay those of the log.
    pub(super) fn restore_whole(&mut self, snapshot: &Bytes) -> Result<(), ApplyError> {
        let mut rows = Self::default();
        rows.load(decode(snapshot)?);
        self.replace_rows(rows, self.restores.last);
        Ok(())
    }
}

fn decode(snapshot: &[u8]) -> Result<Snapshot, ApplyError> {
    Snapshot::decode(snapshot).map_err(|error| ApplyError::Other(error.to_string()))
}
