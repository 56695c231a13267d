//! Unpacks an uploaded archive, and drives its [`Restore`].

use std::io::{self, Read};

use bytes::{Buf as _, Bytes};
use thiserror::Error;
use tokio::sync::mpsc;
use uwasa_consul_core::acl::{Denied, Secret};
use uwasa_consul_core::agent::restore::{Next, Restore, RestoreError};
use uwasa_consul_core::agent::{ClusterError, outcome};
use uwasa_consul_core::api;
use uwasa_consul_core::http::Response;
use uwasa_consul_core::rpc::RpcRequest;

use super::archive::{self, ArchiveError, Contents};
use super::transfer::{AT_ONCE, Transfer, Transfers};
use crate::agent::RunningAgent;
use crate::rng;

/// The header in which the response to a restore names the datacenter of the backup.
pub(crate) const DATACENTER_HEADER: &str = "X-Consul-Snapshot-Datacenter";

static RESTORING: Transfers = Transfers::new();

#[derive(Debug, Error)]
enum Failure {
    #[error(transparent)]
    Archive(#[from] ArchiveError),
    #[error(transparent)]
    Restore(#[from] RestoreError),
    #[error(transparent)]
    Denied(Denied),
    #[error(transparent)]
    Task(#[from] tokio::task::JoinError),
}

/// An HTTP body, for a blocking thread.
struct Upload {
    transfer: Transfer,
    body: mpsc::Receiver<Bytes>,
    rest: Bytes,
}

impl Read for Upload {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.rest.is_empty() {
            let Some(bytes) = self.transfer.wait(self.body.recv())? else { return Ok(0) };
            self.transfer.count(bytes.len());
            self.rest = bytes;
        }
        let length = buffer.len().min(self.rest.len());
        self.rest.copy_to_slice(&mut buffer[..length]);
        Ok(length)
    }
}

/// Replaces the state of the cluster with that of an archive, whole or not at all. An empty `datacenter` means the own one.
pub(crate) async fn restore(
    agent: &RunningAgent,
    datacenter: &str,
    body: mpsc::Receiver<Bytes>,
    token: &Secret,
) -> Response {
    let Some((_slot, transfer)) = RESTORING.admit() else {
        return Response::text(429, format!("{AT_ONCE} restores are under way: try again later"));
    };
    let upload = Upload { transfer, body, rest: Bytes::new() };
    if agent.driver.uses_consul() {
        let restored = super::consul::restore(agent, datacenter, upload, token).await;
        return match restored {
            Ok(source) => success(source, &[]),
            Err(error) => api::Error::from(error).into(),
        };
    }
    match run(agent, datacenter, upload, token).await {
        Ok(None) => success(None, &[]),
        Ok(Some(contents)) => {
            let losses = Vec::from_iter(contents.inventory.iter().flat_map(|it| it.losses()));
            for line in &losses {
                tracing::warn!(target: "agent", "restored a backup of Consul. {line}");
            }
            success(contents.datacenter(), &losses)
        }
        Err(Failure::Denied(denied)) => denied.into(),
        Err(error) => Response::text(500, error.to_string()),
    }
}

/// The response to the restore of a backup of datacenter `source`. `losses` has a line for each kind of record that was left out.
fn success(source: Option<String>, losses: &[String]) -> Response {
    let response = if losses.is_empty() {
        Response::empty(200)
    } else {
        Response::text(200, losses.join("\n") + "\n")
    };
    // The name comes from a file, and a header cannot carry every text.
    match source.filter(|name| name.len() <= 256 && name.bytes().all(|it| it.is_ascii_graphic())) {
        Some(name) => response.with(DATACENTER_HEADER, name),
        None => response,
    }
}

/// The datacenter of the backup, if this is the response to a restore.
pub(crate) fn datacenter_in(response: &Response) -> Option<&str> {
    let header = response.headers.iter().find(|(name, _)| *name == DATACENTER_HEADER);
    header.map(|(_, value)| value.as_str())
}

/// Returns what the backup holds beside its rows.
async fn run(
    agent: &RunningAgent,
    datacenter: &str,
    upload: Upload,
    token: &Secret,
) -> Result<Option<Contents>, Failure> {
    let (sender, mut chunks) = mpsc::channel(2);
    let mut unpacking = tokio::task::spawn_blocking(move || {
        let mut size = 0;
        let contents = archive::read(upload, |bytes, chunk| {
            size = bytes;
            sender.blocking_send((bytes, chunk)).is_ok()
        })?;
        if let Some(origin) = contents.origin() {
            // This fails only if the restore has ended, which reports its own error.
            let _ = sender.blocking_send((size, origin.into_chunk()));
        }
        Ok::<_, ArchiveError>(contents)
    });
    let mut restore = Restore::new(rng::id()).in_datacenter(datacenter);
    let (mut next, mut unpacked) = (Next::Read, Ok(Ok(None)));
    loop {
        next = match next {
            Next::Read => match chunks.recv().await {
                Some((bytes, chunk)) => restore.on_chunk(chunk, bytes),
                None => {
                    unpacked = (&mut unpacking).await.map(|read| read.map(Some));
                    restore.on_end(matches!(unpacked, Ok(Ok(_))))
                }
            },
            Next::Submit(request) => {
                match outcome(agent.driver.submit(RpcRequest::with_token(*request, token)).await) {
                    Err(ClusterError::Denied(denied)) => return Err(Failure::Denied(denied)),
                    outcome => restore.on_outcome(outcome),
                }
            }
            Next::Done(result) => {
                let contents = unpacked??;
                result?;
                return Ok(contents);
            }
        };
    }
}
