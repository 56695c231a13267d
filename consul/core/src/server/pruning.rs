//! When a server prunes `server/history/`: soon after compaction has added a file, and regularly while it is idle.

use std::sync::Arc;
use std::time::Duration;

use uwasa_core::time::Instant;

use super::Settings;
use crate::storage::history::{Retainer, folder_with_files};
use crate::storage::{Files, Job, StorageError};

/// The shortest and the longest pause between two prunings of a folder that does not grow.
const PAUSE_MIN: Duration = Duration::from_millis(250);
const PAUSE_MAX: Duration = Duration::from_secs(15);

#[derive(Default)]
pub(super) struct Pruning {
    /// `None` on a server that keeps no history.
    retainer: Option<Arc<Retainer>>,
    /// `None` while a job runs.
    due: Option<Instant>,
    has_failed: bool,
    /// How many seconds back the history reached at the last pruning.
    pub(super) seconds: u64,
}

impl Pruning {
    /// Puts the retention of the settings, if they have one, in front of the files.
    pub(super) fn new(
        settings: &Settings,
        files: &mut Option<Arc<dyn Files>>,
        now: Instant,
    ) -> Self {
        let Some(files) = files else { return Self::default() };
        let Some(limits) = settings.history else {
            // The operator may have started this server only to read the folder, so it stays.
            if let Some(path) = folder_with_files(&**files) {
                tracing::warn!(target: "agent", "history.retention is not set, so nothing prunes {}, which holds deleted values: delete that folder, or set the key again", path.display());
            }
            return Self::default();
        };
        let retainer = Arc::new(Retainer::new(Arc::clone(files), limits, settings.mutant));
        *files = retainer.clone();
        Self { retainer: Some(retainer), due: Some(now), ..Self::default() }
    }

    /// See [`Retainer::keep_through`].
    pub(super) fn keep_through(&self, index: u64) {
        self.retainer.iter().for_each(|it| it.keep_through(index));
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        self.due
    }

    /// The job that prunes the folder, if one is due.
    pub(super) fn poll(&mut self, now: Instant) -> Option<Job> {
        let retainer = self.retainer.as_ref()?;
        self.due.take_if(|due| retainer.take_growth() || *due <= now)?;
        Some(Job::prune(Arc::clone(retainer)))
    }

    pub(super) fn finish(&mut self, result: &Result<Duration, StorageError>, now: Instant) {
        let pause = |it: &Arc<Retainer>| (it.limits.time / 16).clamp(PAUSE_MIN, PAUSE_MAX);
        self.due = self.retainer.as_ref().map(|it| now + pause(it));
        match result {
            Ok(reach) => self.seconds = reach.as_secs(),
            Err(_) if self.has_failed => {}
            Err(error) => tracing::warn!(target: "agent", "the history is not pruned: {error}"),
        }
        self.has_failed = result.is_err();
    }
}
