//! A restore, as the agent that is given the archive runs it: it unpacks the rows, and has the leader commit them in steps.

use std::io::{self, Read};

use bytes::{Buf as _, Bytes};
use thiserror::Error;
use tokio::runtime::Handle;
use tokio::sync::{Semaphore, mpsc};
use tokio::time::timeout;
use uwasa_catalog::agent::{ClusterError, outcome};
use uwasa_catalog::entry::Change;
use uwasa_catalog::http::Response;
use uwasa_catalog::rpc::{BackupCall, RpcRequest};
use uwasa_catalog::store::Snapshot;
use uwasa_catalog::store::restore::Step;

use super::archive::{self, ArchiveError};
use super::{AT_ONCE, STALL_TIMEOUT};
use crate::agent::Agent;
use crate::rng;

/// Largest state that goes through the log as one entry, which is all that servers without steps can take.
const WHOLE_BYTES_MAX: u64 = 32 << 20;

static RESTORING: Semaphore = Semaphore::const_new(AT_ONCE);

#[derive(Debug, Error)]
enum RestoreError {
    #[error(transparent)]
    Archive(#[from] ArchiveError),
    #[error("a backup of more than {} MiB can only be restored when all servers run this version: upgrade them first", WHOLE_BYTES_MAX >> 20)]
    Outdated,
    #[error(transparent)]
    Cluster(#[from] ClusterError),
    #[error(transparent)]
    Task(#[from] tokio::task::JoinError),
}

/// An HTTP body, for a blocking thread.
struct Upload {
    runtime: Handle,
    body: mpsc::Receiver<Bytes>,
    rest: Bytes,
}

impl Read for Upload {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.rest.is_empty() {
            let next = async { timeout(STALL_TIMEOUT, self.body.recv()).await };
            let Some(bytes) = self.runtime.block_on(next)? else { return Ok(0) };
            self.rest = bytes;
        }
        let length = buffer.len().min(self.rest.len());
        self.rest.copy_to_slice(&mut buffer[..length]);
        Ok(length)
    }
}

/// Commits a step, wherever the leader is. `bytes`: the size of the state in the backup.
async fn commit(agent: &Agent, step: Step, bytes: u64) -> Result<(), RestoreError> {
    match outcome(agent.driver.submit(RpcRequest::Backup(BackupCall::Restore(step, bytes))).await) {
        Err(error) if error.is_outdated() => Err(RestoreError::Outdated),
        done => Ok(done?),
    }
}

/// Replaces the state of the cluster with that of an archive, whole or not at all.
pub(crate) async fn restore(agent: &Agent, body: mpsc::Receiver<Bytes>) -> Response {
    let Ok(_permit) = RESTORING.try_acquire() else {
        return Response::text(429, format!("{AT_ONCE} restores are under way: try again later"));
    };
    match run(agent, Upload { runtime: Handle::current(), body, rest: Bytes::new() }).await {
        Ok(()) => Response::empty(200),
        Err(error) => Response::text(500, error.to_string()),
    }
}

async fn run(agent: &Agent, upload: Upload) -> Result<(), RestoreError> {
    let (sender, mut chunks) = mpsc::channel(2);
    let unpacking = tokio::task::spawn_blocking(move || {
        archive::read(upload, |bytes, chunk| sender.blocking_send((bytes, chunk)).is_ok())
    });
    let verified = async {
        unpacking.await??;
        Ok::<_, RestoreError>(())
    };
    // An archive without a chunk has an error.
    let Some((bytes, first)) = chunks.recv().await else { return verified.await };
    let id = rng::id();
    match commit(agent, Step::Begin(id), bytes).await {
        Err(RestoreError::Outdated) if bytes <= WHOLE_BYTES_MAX => {
            let mut whole: Snapshot = first;
            while let Some((_, chunk)) = chunks.recv().await {
                whole.join(chunk);
            }
            verified.await?;
            let change = Change::Restore(whole.encode().into());
            return Ok(outcome(agent.driver.submit(RpcRequest::Apply(change)).await)?);
        }
        begun => begun?,
    }
    let stage = async {
        let (mut next, mut count) = (Some(first), 0);
        while let Some(chunk) = next {
            commit(agent, Step::Chunk(id, count, chunk.encode().into()), bytes).await?;
            (next, count) = (chunks.recv().await.map(|(_, chunk)| chunk), count + 1);
        }
        verified.await?;
        commit(agent, Step::Commit(id, count), bytes).await
    };
    let done = stage.await;
    if done.is_err() {
        // If this fails too, the servers drop the staged rows later.
        let _ = commit(agent, Step::Abort(id), bytes).await;
    }
    done
}
