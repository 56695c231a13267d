//! Backups and restores. Each has a connection of its own, on which the archive follows one map up to the end of the stream.

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use uwasa_consul_core::store::restore::consul::object::map;

use crate::answer::Answer;
use crate::connection::Transport;
use crate::error::Error;
use crate::wire::{self, Scanner};

const BACKUP_BYTE: u8 = 5;

/// What a connection is for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Operation {
    /// The archive follows the reply. With `true`, any server may make it.
    Save(bool),
    /// The archive follows the request. The reply comes when the caller has closed its sending half.
    Restore,
}

/// Sends the request.
///
/// # Errors
/// The connection has broken.
pub async fn request(
    transport: &mut dyn Transport,
    operation: Operation,
    datacenter: &str,
    token: &str,
) -> Result<(), Error> {
    let fields = [
        ("Datacenter", datacenter.to_lowercase().into()),
        ("Token", token.into()),
        ("AllowStale", (operation == Operation::Save(true)).into()),
        ("Op", u8::from(operation == Operation::Restore).into()),
    ];
    let mut bytes = vec![BACKUP_BYTE];
    wire::encode(&map(fields), &mut bytes);
    transport.write_all(&bytes).await?;
    if operation != Operation::Restore {
        // A server that forwards the request first copies all that follows it.
        transport.shutdown().await?;
    }
    Ok(())
}

/// Reads the reply and no byte more. Returns the index of a backup.
///
/// # Errors
/// The server has refused the request, or the connection has broken.
pub async fn reply(transport: &mut dyn Transport) -> Result<u64, Error> {
    let (mut bytes, mut scanner) = (Vec::new(), Scanner::new(1));
    while scanner.scan(&bytes)?.is_none() {
        bytes.push(transport.read_u8().await?);
    }
    let answer = Answer::new(bytes.into())?;
    match &*answer.text("Error")? {
        "" => Ok(answer.index()),
        error => Err(Error::of_server(error)),
    }
}
