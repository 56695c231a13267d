//! A backup on its way from the server that makes it, over any agents between, to the HTTP client.

use std::collections::BTreeMap;
use std::io::{self, BufWriter};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use tokio::sync::mpsc;
use tokio::time::timeout;
use uwasa_agent::task;
use uwasa_consul_core::acl::Secret;
use uwasa_consul_core::agent::{ClusterError, LinkId};
use uwasa_consul_core::api::{Error, QueryMeta};
use uwasa_consul_core::http::Response;
use uwasa_consul_core::rpc::{BackupCall, RpcRequest, RpcResponse};
use uwasa_consul_core::store::Store;

use super::archive;
use super::transfer::{AT_ONCE, STALL_TIMEOUT, Transfer, Transfers};
use crate::agent::RunningAgent;
use crate::driver::Driver;
use crate::rng;

/// Bytes in a chunk, and chunks that are made ahead.
const CHUNK_BYTES: usize = 512 << 10;
const AHEAD: usize = 4;

static SAVING: Transfers = Transfers::new();

/// Why the next chunk of a backup cannot be read.
#[derive(Debug, thiserror::Error)]
pub(crate) enum DownloadError {
    #[error("the backup broke off")]
    Interrupted,
    #[error("no such backup is being made")]
    Unknown,
}

/// An archive, chunk by chunk. An empty chunk ends it; without one it is incomplete.
pub(crate) struct Download {
    /// The modify index of its state.
    pub(crate) index: u64,
    pub(crate) chunks: mpsc::Receiver<Bytes>,
}

impl Download {
    /// The headers of the answer.
    pub(crate) fn head(&self) -> Response {
        Response::empty(200)
            .with("Content-Type", "application/x-gzip")
            .with_index(self.index, QueryMeta::LEADER)
    }

    /// The next chunk.
    ///
    /// # Errors
    /// The backup broke off.
    pub(crate) async fn next(&mut self) -> Result<Bytes, DownloadError> {
        self.chunks.recv().await.ok_or(DownloadError::Interrupted)
    }
}

async fn pass(chunks: &mpsc::Sender<Bytes>, chunk: Bytes) -> io::Result<()> {
    chunks.send_timeout(chunk, STALL_TIMEOUT).await.map_err(|_| io::ErrorKind::BrokenPipe.into())
}

/// Where a blocking thread writes an archive.
struct Sink(Transfer, mpsc::Sender<Bytes>);

impl Sink {
    fn send(&mut self, chunk: &[u8]) -> io::Result<()> {
        let sent = self.0.wait(self.1.send(Bytes::copy_from_slice(chunk)))?;
        self.0.count(chunk.len());
        sent.map_err(|_| io::ErrorKind::BrokenPipe.into())
    }
}

impl io::Write for Sink {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if !bytes.is_empty() {
            self.send(bytes)?;
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Makes a backup of the own state.
fn make(agent: &RunningAgent, store: Arc<Store>) -> Result<Download, Error> {
    let busy = || Error::Busy(format!("{AT_ONCE} backups are being made: try again later"));
    let (slot, transfer) = SAVING.admit().ok_or_else(busy)?;
    let (sender, chunks) = mpsc::channel(AHEAD);
    let (index, datacenter) = (store.modify_index(), agent.config.datacenter.clone());
    let cluster = agent.driver.with(|agent, _| agent.hello().cluster);
    tokio::task::spawn_blocking(move || {
        let (_slot, mut sink) = (slot, Sink(transfer, sender));
        let out = BufWriter::with_capacity(CHUNK_BYTES, &mut sink);
        archive::write(&store, (&datacenter, cluster), out).and_then(|()| sink.send(&[]))
    });
    Ok(Download { index, chunks })
}

/// Fetches the download that a server has opened.
fn relay(driver: Driver, from: LinkId, id: u64, index: u64) -> Download {
    let (sender, chunks) = mpsc::channel(AHEAD);
    task::spawn(async move {
        let read =
            || timeout(STALL_TIMEOUT, driver.call(from, RpcRequest::Backup(BackupCall::Read(id))));
        while let Ok(Ok(response)) = read().await
            && let RpcResponse::Chunk(Ok(chunk)) = response.render()
        {
            let is_last = chunk.is_empty();
            if pass(&sender, chunk).await.is_err() || is_last {
                return;
            }
        }
    });
    Download { index, chunks }
}

/// Starts a backup of the leader's state, or of any server's if `stale`. An empty `datacenter` means the own one.
///
/// # Errors
/// No server can make one now.
pub(crate) async fn save(
    agent: &RunningAgent,
    datacenter: &str,
    stale: bool,
    token: &Secret,
) -> Result<Download, Error> {
    if agent.driver.uses_consul() {
        let (index, chunks) = super::consul::save(agent, datacenter, stale, token).await?;
        return Ok(Download { index, chunks });
    }
    let failed = |error| {
        let ClusterError::Denied(denied) = error else { return Error::Failed(error.to_string()) };
        denied.into()
    };
    let open = RpcRequest::backup(datacenter, BackupCall::Open { stale });
    let response =
        agent.driver.submit(RpcRequest::with_token(open, token)).await.map_err(failed)?;
    if let Some(store) = response.store() {
        return make(agent, Arc::clone(store));
    }
    match (response.link(), response.render()) {
        (Some(from), RpcResponse::Download { id, index }) => {
            Ok(relay(agent.driver.clone(), from, id, index))
        }
        (_, error @ RpcResponse::Done(Err(_))) => Err(failed(ClusterError::of_response(error))),
        // `Downloads::open` sends any other error as an HTTP response.
        (_, response) => Err(response
            .into_reply()
            .and_then(|reply| reply.result.err())
            .unwrap_or_else(|| failed(ClusterError::UnexpectedResponse))),
    }
}

/// The downloads of one connection to the server port.
#[derive(Default)]
pub(crate) struct Downloads(Mutex<BTreeMap<u64, Download>>);

impl Downloads {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<u64, Download>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Answers [`BackupCall::Open`].
    pub(crate) async fn open(
        &self,
        agent: &RunningAgent,
        datacenter: &str,
        stale: bool,
        token: &Secret,
    ) -> RpcResponse {
        let download = match save(agent, datacenter, stale, token).await {
            Ok(download) => download,
            Err(Error::Forbidden(text)) => return RpcResponse::Done(Err(text)),
            Err(error) => return Response::from(error).into(),
        };
        let (id, index) = (u64::from_le_bytes(rng::bytes()), download.index);
        let mut open = self.lock();
        if open.len() >= AT_ONCE {
            // Callers do not say when they give up.
            open.retain(|_, download| !download.chunks.is_closed());
        }
        open.insert(id, download);
        RpcResponse::Download { id, index }
    }

    /// Answers [`BackupCall::Read`].
    ///
    /// # Errors
    /// The backup broke off.
    pub(crate) async fn read(&self, id: u64) -> Result<Bytes, DownloadError> {
        let mut download = self.lock().remove(&id).ok_or(DownloadError::Unknown)?;
        let chunk = download.next().await?;
        if !chunk.is_empty() {
            self.lock().insert(id, download);
        }
        Ok(chunk)
    }
}
