//! Backups and restores of a client under Consul's servers. Archives pass through unchanged.

use std::fs::File;
use std::io::{self, BufReader, Read, Seek as _};

use bytes::{Bytes, BytesMut};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::runtime::Handle;
use tokio::sync::mpsc;
use tokio::time::timeout;
use uwasa_agent::task;
use uwasa_consul_adapter::Error;
use uwasa_consul_adapter::backup::{self, Operation};
use uwasa_consul_core::acl::Secret;
use uwasa_consul_core::api;

use super::archive;
use super::transfer::STALL_TIMEOUT;
use crate::agent::RunningAgent;
use crate::rpc;
use crate::stream::Stream;

const CHUNK_BYTES: usize = 64 << 10;

async fn begin(
    agent: &RunningAgent,
    operation: Operation,
    datacenter: &str,
    token: &Secret,
) -> Result<Box<dyn Stream>, Error> {
    let link = agent.driver.consul_link(token).await?;
    let (mut stream, _) = rpc::connect_to_consul(&agent.tls.settings(), link.addr).await?;
    let datacenter = if datacenter.is_empty() { &agent.config.datacenter } else { datacenter };
    backup::request(&mut stream, operation, datacenter, link.token.expose()).await?;
    Ok(stream)
}

/// A server replies only when it has written or loaded its whole state.
async fn reply(stream: &mut Box<dyn Stream>) -> Result<u64, Error> {
    timeout(5 * STALL_TIMEOUT, backup::reply(stream)).await.map_err(io::Error::from)?
}

/// Returns the index of the backup and its chunks, of which the last is empty.
pub(super) async fn save(
    agent: &RunningAgent,
    datacenter: &str,
    stale: bool,
    token: &Secret,
) -> Result<(u64, mpsc::Receiver<Bytes>), Error> {
    let mut stream = begin(agent, Operation::Save(stale), datacenter, token).await?;
    let (index, (sender, chunks)) = (reply(&mut stream).await?, mpsc::channel(2));
    task::spawn(async move {
        let mut chunk = BytesMut::with_capacity(CHUNK_BYTES);
        while let Ok(Ok(length)) = timeout(STALL_TIMEOUT, stream.read_buf(&mut chunk)).await
            && sender.send_timeout(chunk.split().freeze(), STALL_TIMEOUT).await.is_ok()
            && length > 0
        {
            chunk.reserve(CHUNK_BYTES);
        }
    });
    Ok((index, chunks))
}

/// Returns the datacenter that the backup names.
pub(super) async fn restore(
    agent: &RunningAgent,
    datacenter: &str,
    mut upload: impl Read + Send + 'static,
    token: &Secret,
) -> Result<Option<String>, Error> {
    let (mut file, source) = blocking(move || verified(&mut upload)).await??;
    let mut stream = begin(agent, Operation::Restore, datacenter, token).await?;
    blocking(move || {
        Handle::current().block_on(async {
            let mut chunk = vec![0; CHUNK_BYTES];
            // A server that refuses the request stops reading, and its reply says why.
            while let length @ 1.. = file.read(&mut chunk)?
                && let Ok(Ok(())) = timeout(STALL_TIMEOUT, stream.write_all(&chunk[..length])).await
            {
            }
            let _ = timeout(STALL_TIMEOUT, stream.shutdown()).await;
            reply(&mut stream).await.map(|_| source)
        })
    })
    .await?
}

async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> io::Result<T> {
    Ok(tokio::task::spawn_blocking(work).await?)
}

/// Consul's leader panics at a backup of Uwasa 0.1.7 or earlier, so no byte is sent before the whole archive has been read.
/// Returns the archive, and the datacenter that it names.
fn verified(upload: &mut dyn Read) -> Result<(File, Option<String>), api::Error> {
    let failed = |error: io::Error| {
        api::Error::Failed(format!(
            "the backup cannot be buffered in {}: {error}",
            std::env::temp_dir().display()
        ))
    };
    let mut file = tempfile::tempfile().map_err(failed)?;
    io::copy(upload, &mut file).and_then(|_| file.rewind()).map_err(failed)?;
    let contents = archive::read(BufReader::new(&file), |_, _| true)
        .map_err(|error| api::Error::Failed(error.to_string()))?;
    if contents.inventory.is_none() {
        let why = "this backup is in Uwasa's format, and the servers run HashiCorp Consul: make one with snapshot save -format=consul";
        return Err(api::Error::Invalid(why.to_owned()));
    }
    file.rewind().map_err(failed)?;
    Ok((file, contents.datacenter()))
}
