//! The one task that writes the local state, so that files change in the order in which the state does. File I/O runs on
//! blocking threads, without the lock of the state: a slow disk delays only the requests that write.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::sync::{Notify, mpsc, oneshot, watch};
use tokio::time::{Instant, sleep_until, timeout};
use uwasa_agent::task;
use uwasa_consul_core::action::Action;
use uwasa_consul_core::local::{Edit, EditError, Item, Record};

use super::RunningAgent;
use crate::clock::wall;
use crate::driver::local::Push;
use crate::storage::local_state::{self, LocalStateDir};

/// Edits that wait for the disk; further requests wait for a place.
const EDITS_MAX: usize = 256;
/// Records of the background work that are written before edits get their turn.
const CHUNK: usize = 16;
const RETRY_INTERVAL: Duration = Duration::from_secs(5);
/// How long a TTL report, a reload or a shutdown waits for the disk. A slow disk must not make heartbeats late.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);

/// Why an edit failed.
#[derive(Debug, thiserror::Error)]
pub(super) enum Error {
    #[error(transparent)]
    Edit(#[from] EditError),
    #[error("the change cannot be saved and was not made: {0}")]
    Disk(local_state::Error),
    #[error("the change cannot be saved, but may take effect when the agent restarts: {0}")]
    InDoubt(local_state::Error),
    #[error("the agent is shutting down")]
    ShuttingDown,
}

impl From<local_state::Error> for Error {
    fn from(error: local_state::Error) -> Self {
        if matches!(error, local_state::Error::InDoubt(_)) {
            Self::InDoubt(error)
        } else {
            Self::Disk(error)
        }
    }
}

/// An edit that was made: its way to the catalog, and its line for the log.
type Made = (Push, Option<Action>);
type Request = (Edit, oneshot::Sender<Result<Made, Error>>);

/// The handle to the [`Writer`].
pub(crate) struct Persistence {
    edits: mpsc::Sender<Request>,
    /// Something is unsaved.
    wake: Notify,
    /// Rounds of background work that have begun, and that have ended.
    begun: AtomicU64,
    ended: watch::Sender<u64>,
}

impl Persistence {
    pub(crate) fn new(dir: LocalStateDir) -> (Self, Writer) {
        let (edits, requests) = mpsc::channel(EDITS_MAX);
        let (begun, ended) = (AtomicU64::new(0), watch::Sender::new(0));
        let writer = Writer { dir, requests, failed: BTreeSet::new(), retry_at: Instant::now() };
        (Self { edits, wake: Notify::new(), begun, ended }, writer)
    }

    pub(super) fn wake(&self) {
        self.wake.notify_one();
    }

    /// Saves an edit and then makes it.
    pub(super) async fn commit(&self, edit: Edit) -> Result<Made, Error> {
        let (reply, outcome) = oneshot::channel();
        self.edits.send((edit, reply)).await.map_err(|_| Error::ShuttingDown)?;
        outcome.await.unwrap_or(Err(Error::ShuttingDown))
    }

    /// Waits, for a limited time, until what is unsaved now has been written or has failed.
    pub(crate) async fn flush(&self) {
        let round = self.begun.load(Ordering::SeqCst) + 1;
        self.wake();
        let mut ended = self.ended.subscribe();
        // The writer goes on without anybody waiting.
        let _ = timeout(FLUSH_TIMEOUT, ended.wait_for(|ended| *ended >= round)).await;
    }
}

/// The state of the task.
pub(crate) struct Writer {
    dir: LocalStateDir,
    requests: mpsc::Receiver<Request>,
    /// Items whose files may differ from the state, to be written again at `retry_at`.
    failed: BTreeSet<Item>,
    retry_at: Instant,
}

impl Writer {
    pub(crate) fn start(mut self, agent: Arc<RunningAgent>) {
        task::spawn(async move {
            let Some(handle) = &agent.persistence else { return };
            handle.wake();
            loop {
                tokio::select! {
                    Some(request) = self.requests.recv() => self.answer(&agent, request).await,
                    () = handle.wake.notified() => {
                        let round = handle.begun.fetch_add(1, Ordering::SeqCst) + 1;
                        let unsaved = agent.with_local(|local, _| local.take_unsaved());
                        self.save(&agent, unsaved, self.failed.is_empty()).await;
                        handle.ended.send_replace(round);
                    }
                    () = sleep_until(self.retry_at), if !self.failed.is_empty() => {
                        let failed = std::mem::take(&mut self.failed);
                        self.save(&agent, failed, false).await;
                    }
                }
            }
        });
    }

    async fn write(&self, records: Vec<(Item, Option<Record>)>) -> Result<(), Error> {
        if records.is_empty() {
            return Ok(());
        }
        let dir = self.dir.clone();
        let written = tokio::task::spawn_blocking(move || dir.write(records)).await;
        Ok(written.map_err(|_| Error::ShuttingDown)??)
    }

    async fn answer(&mut self, agent: &RunningAgent, (edit, reply): Request) {
        // The edit is complete also if its client has gone.
        let _ = reply.send(self.commit(agent, edit).await);
    }

    async fn commit(&self, agent: &RunningAgent, edit: Edit) -> Result<Made, Error> {
        let records = agent.with_local(|local, now| local.preview(&edit, now, wall()))?;
        let items: Vec<Item> = records.iter().map(|(item, _)| item.clone()).collect();
        if let Err(error) = self.write(records).await {
            tracing::error!(target: "agent", "{error}");
            // Some of the files may have been replaced.
            agent
                .with_local(|local, _| items.into_iter().for_each(|item| local.mark_unsaved(item)));
            return Err(error);
        }
        let (done, push) = agent
            .driver
            .edit_local(|local, now| local.commit(edit, &items, now).map(|()| local.take_action()));
        Ok((push, done?))
    }

    /// Brings the files of items in line with the state as it is when their turn comes. `warns`: a failure is news.
    async fn save(&mut self, agent: &RunningAgent, items: BTreeSet<Item>, mut warns: bool) {
        for chunk in Vec::from_iter(items).chunks(CHUNK) {
            let records =
                agent.with_local(|local, now| local.records(chunk.iter().cloned(), now, wall()));
            // Apart, because a full disk allows removals.
            let (removals, writes) = records.into_iter().partition(|(_, record)| record.is_none());
            let removed = self.write(removals).await;
            if let Err(error) = self.write(writes).await.and(removed) {
                if let (true, Error::Disk(error) | Error::InDoubt(error)) =
                    (std::mem::take(&mut warns), error)
                {
                    tracing::warn!(target: "agent", "the state of checks is not saved, and a restart would find an older one: {error}");
                }
                if self.failed.is_empty() {
                    self.retry_at = Instant::now() + RETRY_INTERVAL;
                }
                self.failed.extend(chunk.iter().cloned());
            }
            for _ in 0..self.requests.len() {
                let Ok(request) = self.requests.try_recv() else { break };
                self.answer(agent, request).await;
            }
        }
    }
}
