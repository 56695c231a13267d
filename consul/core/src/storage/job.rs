//! Disk work as values, so that the driver decides on which thread it runs and how long it takes.

use core::fmt;
use std::sync::Arc;
use std::time::Duration;

use super::history::Retainer;
use super::snapshots::{self, Saved};
use super::wal::Wal;
use super::{Files, StorageError};
use crate::replica::SnapshotView;
use crate::store::{Snapshot, Store};

/// Records that share one write and one fsync (group commit).
#[derive(Default)]
pub(crate) struct Batch {
    /// Reported to the replica once the batch is durable; `None` if nothing waits for it.
    pub(crate) token: Option<u64>,
    /// A snapshot that replaces all earlier records.
    snapshot: Option<Box<Snapshot>>,
    /// The index of the first entry in the records, or of the next entry if they hold none; 0 if not known yet.
    pub(crate) first: u64,
    records: Vec<u8>,
}

impl Batch {
    /// Appends records to the batch.
    pub(crate) fn add(&mut self, token: Option<u64>, first: u64, records: Vec<u8>) {
        self.token = token.or(self.token);
        self.first = if self.first == 0 { first } else { self.first };
        if self.records.is_empty() {
            self.records = records;
        } else {
            self.records.extend(records);
        }
    }

    /// Installs a snapshot, which supersedes the records collected so far.
    pub(crate) fn replace(&mut self, snapshot: Box<Snapshot>) {
        *self = Self { token: self.token, snapshot: Some(snapshot), ..Self::default() };
    }

    /// Appends a later batch to this one.
    pub(crate) fn follow(&mut self, later: Self) {
        if let Some(snapshot) = later.snapshot {
            self.replace(snapshot);
        }
        self.add(later.token, later.first, later.records);
    }

    /// The size of the records, in bytes.
    pub(crate) fn len(&self) -> usize {
        self.records.len()
    }
}

/// Where a [`Job`] runs. A server has at most one WAL write, one snapshot, one hash and one pruning in progress.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Lane {
    /// A sole voter's WAL write. It has no heartbeats to send, so the server's own thread can wait for the disk.
    Inline,
    /// A WAL write on another thread, so that heartbeats never wait for the disk.
    Wal,
    /// A snapshot, a hash of the state, or the pruning of the history. It may take long, and must not delay WAL writes.
    Background,
}

/// Blocking work that a server needs done. Its [`Done`] must be returned to the server.
pub struct Job {
    pub(super) lane: Lane,
    pub(super) work: Box<Work>,
}

pub(super) enum Work {
    /// The WAL moves with the job, so it has one writer at a time.
    Append(Wal, Batch),
    Snapshot(Arc<dyn Files>, SnapshotView),
    Hash(Store),
    Prune(Arc<Retainer>),
}

/// The result of a [`Job`].
pub struct Done(pub(super) Box<Outcome>);

#[expect(clippy::large_enum_variant, reason = "it is boxed as a whole")]
pub(super) enum Outcome {
    Appended(Wal, Batch, Result<(), StorageError>),
    Snapshot(Result<Saved, StorageError>),
    /// The index of a state, and its hash.
    Hash(u64, u64),
    /// How far back the history reaches.
    Pruned(Result<Duration, StorageError>),
}

impl Job {
    /// A job that hashes a state.
    pub(crate) fn hash(store: Store) -> Self {
        Self { lane: Lane::Background, work: Box::new(Work::Hash(store)) }
    }

    /// A job that enforces the limits of the history.
    pub(crate) fn prune(retainer: Arc<Retainer>) -> Self {
        Self { lane: Lane::Background, work: Box::new(Work::Prune(retainer)) }
    }

    /// Where the job is to run.
    #[must_use]
    pub fn lane(&self) -> Lane {
        self.lane
    }

    /// The bytes that the job appends to the WAL.
    #[must_use]
    pub fn records(&self) -> &[u8] {
        match &*self.work {
            Work::Append(_, batch) => &batch.records,
            Work::Snapshot(..) | Work::Hash(_) | Work::Prune(_) => &[],
        }
    }

    /// Whether the job replaces uncommitted entries of an earlier leader. Such writes are rare, and the hardest to
    /// recover if they are torn, so fault injection aims at them.
    #[must_use]
    pub fn replaces_entries(&self) -> bool {
        matches!(&*self.work, Work::Append(wal, batch) if batch.first <= wal.last_index())
    }

    /// Whether the job stores a snapshot from the leader before it appends.
    #[must_use]
    pub fn installs_snapshot(&self) -> bool {
        matches!(&*self.work, Work::Append(_, batch) if batch.snapshot.is_some())
    }

    /// Whether it writes a snapshot of this server's own state.
    #[must_use]
    pub fn takes_snapshot(&self) -> bool {
        matches!(*self.work, Work::Snapshot(..))
    }

    /// Does the work. It blocks while the disk does.
    #[must_use]
    pub fn run(self) -> Done {
        Done(Box::new(match *self.work {
            Work::Append(mut wal, batch) => {
                let replaced = batch.snapshot.as_ref().map_or(Ok(()), |new| wal.replace(new));
                let written = replaced.and_then(|()| wal.append(batch.first, &batch.records));
                let result = written.map(|()| wal.compact());
                Outcome::Appended(wal, batch, result)
            }
            Work::Hash(store) => Outcome::Hash(store.index(), store.state_hash()),
            Work::Prune(retainer) => Outcome::Pruned(retainer.prune()),
            Work::Snapshot(files, view) => {
                Outcome::Snapshot(snapshots::write(&*files, &view.snapshot()))
            }
        }))
    }
}

impl Done {
    /// The index and the hash that [`Job::hash`] has computed.
    pub(crate) fn hash(&self) -> Option<(u64, u64)> {
        if let Outcome::Hash(index, hash) = *self.0 { Some((index, hash)) } else { None }
    }

    /// The result of [`Job::prune`].
    pub(crate) fn pruned(&self) -> Option<&Result<Duration, StorageError>> {
        if let Outcome::Pruned(result) = &*self.0 { Some(result) } else { None }
    }

    /// Why the job failed, if it did.
    #[must_use]
    pub fn error(&self) -> Option<&StorageError> {
        match &*self.0 {
            Outcome::Appended(_, _, result) => result.as_ref().err(),
            Outcome::Snapshot(result) => result.as_ref().err(),
            Outcome::Pruned(result) => result.as_ref().err(),
            Outcome::Hash(..) => None,
        }
    }
}

impl fmt::Debug for Job {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Job").field("lane", &self.lane).finish_non_exhaustive()
    }
}

impl fmt::Debug for Done {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Done").field("error", &self.error()).finish_non_exhaustive()
    }
}
