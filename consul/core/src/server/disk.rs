//! Group commit, and what a server does while its disk fails.

use std::sync::Arc;

use uwasa_core::time::{Instant, MILLISECOND};

use super::{Failed, Output, Request, Server, Stage, draw_seed};
use crate::mutant::Mutant;
use crate::replica::{self, AskId, Replica};
use crate::storage::{Batch, Done, Finished, Lane, StorageError, Writer};

/// How often a failed WAL write is retried.
const RETRY_INTERVAL: u64 = 250 * MILLISECOND;
/// Most bytes that wait for a failed or stalled disk. Beyond that, writes are refused and Raft messages dropped.
const UNWRITTEN_MAX: usize = 64 << 20;
/// Most requests that wait for the retry of a failed WAL write.
const HELD_MAX: usize = 1_024;
/// How long an update of the commit index waits to share a WAL write with entries. After a restart, a server applies
/// its log up to the stored commit index.
const LINGER: u64 = 50 * MILLISECOND;

pub(super) struct Disk {
    /// `None` without a data directory.
    pub(super) writer: Option<Writer>,
    /// The records for the next WAL write.
    pub(super) unwritten: Batch,
    /// When to write although nothing waits for it: a lingering commit index, or the retry after an error.
    due: Option<Instant>,
    /// The error of the last WAL write, until one succeeds.
    error: Option<Arc<StorageError>>,
    /// A sole voter's requests that came after an error. Each causes a retry at once and waits for it, so that no write is
    /// refused once the disk works again.
    held: Vec<(AskId, Request)>,
    /// The last token that [`Mutant::AnswersBeforeSync`] has reported.
    reported_early: Option<u64>,
}

impl Disk {
    pub(super) fn new(writer: Option<Writer>) -> Self {
        let (unwritten, held) = (Batch::default(), Vec::new());
        Self { writer, unwritten, due: None, error: None, held, reported_early: None }
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        self.due
    }

    pub(super) fn has_failed(&self) -> bool {
        self.error.is_some()
    }

    pub(super) fn is_overloaded(&self) -> bool {
        self.unwritten.len() > UNWRITTEN_MAX
    }

    /// Why a write can be neither proposed nor held.
    pub(super) fn refusal(&self, replica: &Replica) -> Option<Failed> {
        match &self.error {
            Some(_) if replica.is_sole_voter() && self.held.len() < HELD_MAX => None,
            Some(error) => Some(Failed::Disk(Arc::clone(error))),
            None => self.is_overloaded().then_some(Failed::Overloaded),
        }
    }

    /// Keeps a request until the failed WAL write was retried.
    pub(super) fn hold(&mut self, id: AskId, request: Request) {
        self.held.push((id, request));
    }

    /// Whether a WAL write is to begin now. If it is only due later, this sets the deadline.
    fn poll_write(&mut self, is_sole_voter: bool, now: Instant) -> bool {
        if self.writer.as_ref().is_some_and(Writer::is_busy) {
            return false;
        }
        let is_awaited =
            if self.has_failed() { !self.held.is_empty() } else { self.unwritten.token.is_some() };
        if !is_awaited && !self.has_failed() {
            // A sole voter need not store its commit index: every entry in its WAL is committed.
            let matters = self.unwritten.len() > 0 && !is_sole_voter;
            self.due = matters.then(|| self.due.unwrap_or(now.plus_nanos(LINGER)));
        }
        self.due.take_if(|due| is_awaited || *due <= now).is_some() || is_awaited
    }
}

impl Server {
    /// Starts the next WAL write if one is due. Returns whether the replica was told of a completed write, and so may have
    /// new outputs.
    pub(super) fn write(&mut self, now: Instant) -> bool {
        let Stage::Running(replica) = &mut self.stage else { return false };
        let disk = &mut self.disk;
        if self.settings.mutant.is(Mutant::AnswersBeforeSync)
            && let Some(token) = disk.unwritten.token
            && disk.reported_early.replace(token) != Some(token)
        {
            replica.handle(replica::Input::Stored(token), now);
            return true;
        }
        if !disk.poll_write(replica.is_sole_voter(), now) || self.rejoin.is_setting_aside {
            return false;
        }
        let Some(writer) = &mut disk.writer else {
            let batch = std::mem::take(&mut disk.unwritten);
            replica.handle_all(batch.token.map(replica::Input::Stored), now);
            replica.compact();
            return true;
        };
        if disk.unwritten.first == 0 {
            disk.unwritten.first = replica.last().index + 1;
        }
        let lane = if replica.is_sole_voter() { Lane::Inline } else { Lane::Wal };
        self.outputs.extend(writer.append(&mut disk.unwritten, lane).map(Output::Disk));
        false
    }

    /// Handles the result of a job. A failed batch is queued again.
    pub(super) fn on_done(&mut self, done: Done, now: Instant) {
        if let Some((index, hash)) = done.hash() {
            return self.on_hash(index, hash);
        }
        if let Some(result) = done.pruned() {
            return self.pruning.finish(result, now);
        }
        let (Stage::Running(replica), Some(writer)) = (&mut self.stage, &mut self.disk.writer)
        else {
            return;
        };
        match writer.finish(done) {
            Finished::Other => {}
            Finished::Batch(batch, Ok(())) => {
                if self.disk.error.take().is_some() {
                    tracing::info!(target: "agent", "the log can be written again (WAL)");
                }
                self.outputs.extend(writer.take_snapshot(replica).map(Output::Disk));
                if let Some(token) = batch.token {
                    replica.handle(replica::Input::Stored(token), now);
                }
                replica.compact();
                for (id, request) in std::mem::take(&mut self.disk.held) {
                    self.on_request(id, request, now);
                }
            }
            Finished::Batch(mut batch, Err(error)) => {
                batch.follow(std::mem::take(&mut self.disk.unwritten));
                self.disk.unwritten = batch;
                self.fail(Arc::new(error), now);
            }
        }
    }

    /// Handles a disk error. A sole voter discards its unwritten entries; in a cluster, a leader steps down.
    fn fail(&mut self, error: Arc<StorageError>, now: Instant) {
        let Stage::Running(replica) = &mut self.stage else { return };
        if !self.disk.has_failed() {
            tracing::error!(target: "agent", "changes are refused: {error}");
        }
        let refusal = Failed::Disk(Arc::clone(&error));
        // Held requests were never proposed, so the disk cannot have them.
        let held = self.disk.held.drain(..);
        self.outputs.extend(held.map(|(id, _)| Output::Answer(id, Err(refusal.clone()))));
        // A committed membership change waits for this write, and learners may have applied it already.
        if replica.is_sole_voter() && replica.has_applied_all() {
            self.disk.unwritten = Batch::default();
            let is_in_doubt = matches!(*error, StorageError::InDoubt(_));
            let failed = if is_in_doubt { Failed::InDoubt(Arc::clone(&error)) } else { refusal };
            for id in std::mem::take(&mut self.asks) {
                self.outputs.push(Output::Answer(id, Err(failed.clone())));
            }
            // The same settings worked at startup. The restarted replica begins with a write, which probes the disk.
            let _ = replica.reset_to_applied(draw_seed(&mut self.rng), now);
        } else {
            replica.step_down(now);
        }
        (self.disk.error, self.disk.due) = (Some(error), Some(now.plus_nanos(RETRY_INTERVAL)));
    }
}
