//! A stream that carries application messages. It has no time limit here: its progress is reported, and the node ends it.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpStream;
use tokio::sync::mpsc;
use tokio::time::Instant;
use uwasa_core::io::StreamId;
use uwasa_platform_runtime::net::reveal_progress;

use super::{StreamCommand, StreamEvent, Streams, chunk, connect, reset_on_close};
use crate::task;

/// The least time between two reports of progress.
const REPORT_INTERVAL: Duration = Duration::from_millis(20);

impl Streams {
    pub(in crate::driver) fn dial_transfer(&mut self, id: StreamId, to: SocketAddr) {
        // It does not count as dialed, because its troubles are not those of a join.
        let (commands, events) = self.enter(id, to, false);
        task::spawn(async move {
            if let Some((stream, mut commands)) = connect(id, to, commands, &events).await
                && let Some(StreamCommand::Send(bytes, _)) = commands.recv().await
            {
                // The node finishes right after its one message, and closes the queue to reset the stream.
                let reset = async { while commands.recv().await.is_some() {} };
                tokio::select! {
                    () = reset => {}
                    result = carry(id, stream, &bytes, &events) => if let Err(error) = result {
                        let _ = events.send(StreamEvent::Failed { id, error }).await;
                    },
                }
            }
            let _ = events.send(StreamEvent::Gone { id }).await;
        });
    }
}

/// Writes all before it reads, so that a peer which closes the stream early does not seem to have taken the messages.
async fn carry(
    id: StreamId,
    mut stream: TcpStream,
    mut bytes: &[u8],
    events: &mpsc::Sender<StreamEvent>,
) -> io::Result<()> {
    // A system that lacks one of these options still carries the stream.
    let _ = (stream.set_nodelay(true), reveal_progress(&stream));
    // The rest of an abandoned stream must not compete with its repetition.
    reset_on_close(&stream, true);
    let (read, mut write) = stream.split();
    let mut reported = Instant::now();
    while !bytes.is_empty() {
        if write.write_buf(&mut bytes).await? == 0 {
            return Err(io::ErrorKind::WriteZero.into());
        }
        if reported.elapsed() >= REPORT_INTERVAL {
            reported = Instant::now();
            let _ = events.send(StreamEvent::Progressed { id }).await;
        }
    }
    write.shutdown().await?;
    loop {
        let bytes = chunk(&read).await?;
        if bytes.is_empty() {
            let _ = events.send(StreamEvent::Finished { id }).await;
            return Ok(());
        }
        let _ = events.send(StreamEvent::Data { id, bytes }).await;
    }
}
