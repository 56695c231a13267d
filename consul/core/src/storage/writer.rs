//! A server's open data directory. It hands out the jobs that write to it, and takes their results.

use std::sync::Arc;

use super::job::{Outcome, Work};
use super::snapshots::Saved;
use super::wal::Wal;
use super::{Batch, Done, Files, Job, Lane, StorageError, data_dir, set_aside};
use crate::invariant::Checked;
use crate::raft::LogId;
use crate::raft::wal::Watermark;
use crate::replica::Replica;
use crate::replica::bootstrap::Identity;
use crate::store::Snapshot;

pub(crate) struct Writer {
    files: Arc<dyn Files>,
    /// `None` while a job holds it.
    wal: Option<Wal>,
    /// The newest snapshot, whichever job has written it.
    snapshot: Saved,
    is_taking_snapshot: bool,
}

/// What a finished job means to the server.
pub(crate) enum Finished {
    /// A WAL write has ended. After an error, no record of the batch counts as written.
    Batch(Batch, Result<(), StorageError>),
    Other,
}

impl Writer {
    pub(super) fn new(files: Arc<dyn Files>, wal: Wal) -> Self {
        Self { files, snapshot: wal.snapshot, wal: Some(wal), is_taking_snapshot: false }
    }

    /// Whether a WAL write is in progress.
    pub(crate) fn is_busy(&self) -> bool {
        self.wal.is_none()
    }

    /// `written`: the last index of the log, if no entry waits for a write.
    pub(crate) fn check_invariants(&self, written: Option<u64>) -> Checked {
        self.wal.as_ref().map_or(Ok(()), |wal| wal.check_invariants(written))
    }

    /// The last entry in the newest snapshot.
    pub(crate) fn last_snapshot(&self) -> LogId {
        self.snapshot.last
    }

    pub(crate) fn files(&self) -> &dyn Files {
        &*self.files
    }

    /// Whether no job uses the files.
    fn is_idle(&self) -> bool {
        !self.is_busy() && !self.is_taking_snapshot
    }

    /// The files, to be opened anew; `None` while a job uses them.
    pub(crate) fn idle_files(&self) -> Option<Arc<dyn Files>> {
        self.is_idle().then(|| Arc::clone(&self.files))
    }

    /// Makes the next opening of these files set their log aside; `None` while a job uses them.
    pub(crate) fn request_set_aside(
        &self,
        watermark: &Watermark,
    ) -> Result<Option<Arc<dyn Files>>, StorageError> {
        if !self.is_idle() {
            return Ok(None);
        }
        set_aside::request(&*self.files, watermark).map(|()| Some(Arc::clone(&self.files)))
    }

    /// Changes the stored identity, on the caller's thread.
    pub(crate) fn edit_identity(
        &self,
        edit: impl FnOnce(&mut Identity),
    ) -> Result<(), StorageError> {
        data_dir::edit_identity(&*self.files, edit)
    }

    /// Writes the identity, on the caller's thread.
    pub(crate) fn save_identity(&self, identity: &Identity) -> Result<(), StorageError> {
        data_dir::save_identity(&*self.files, identity)
    }

    /// Writes the first snapshot of a new cluster, on the caller's thread. No job can have begun before.
    pub(crate) fn bootstrap(&mut self, snapshot: &Snapshot) -> Result<(), StorageError> {
        let Some(wal) = &mut self.wal else { return Ok(()) };
        wal.replace(snapshot)?;
        self.snapshot = wal.snapshot;
        Ok(())
    }

    /// Takes a batch into a job, unless a WAL write is in progress.
    pub(crate) fn append(&mut self, batch: &mut Batch, lane: Lane) -> Option<Job> {
        let mut wal = self.wal.take()?;
        wal.snapshot = self.snapshot;
        Some(Job { lane, work: Box::new(Work::Append(wal, std::mem::take(batch))) })
    }

    /// A job that writes a snapshot of the applied state, if one is due.
    pub(crate) fn take_snapshot(&mut self, replica: &Replica) -> Option<Job> {
        let wal = self.wal.as_mut()?;
        let is_newer = replica.store().index() > self.snapshot.last.index;
        if self.is_taking_snapshot || !is_newer || !wal.is_snapshot_due() {
            return None;
        }
        let work = Work::Snapshot(Arc::clone(&self.files), replica.snapshot_view()?);
        (wal.since_snapshot, self.is_taking_snapshot) = ((0, 0), true);
        Some(Job { lane: Lane::Background, work: Box::new(work) })
    }

    /// Takes the result of a job.
    pub(crate) fn finish(&mut self, done: Done) -> Finished {
        match *done.0 {
            Outcome::Appended(mut wal, batch, result) => {
                self.snapshot = self.snapshot.max(wal.snapshot);
                wal.snapshot = self.snapshot;
                self.wal = Some(wal);
                Finished::Batch(batch, result)
            }
            Outcome::Snapshot(result) => {
                self.is_taking_snapshot = false;
                match result {
                    Ok(saved) => self.snapshot = self.snapshot.max(saved),
                    Err(error) => {
                        tracing::warn!(target: "agent", "the WAL is not compacted: {error}");
                    }
                }
                Finished::Other
            }
            Outcome::Hash(..) | Outcome::Pruned(_) => Finished::Other,
        }
    }
}
