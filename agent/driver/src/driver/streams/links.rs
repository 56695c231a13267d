//! The sockets of the connections that carry application messages.
//!
//! They last long and carry much, so the driver's own task reads and writes them, without a task or an idle buffer for each. They
//! have no time limit here, because the node ends them.

use std::collections::BTreeMap;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;

use bytes::{Buf as _, BytesMut};
use socket2::SockRef;
use tokio::io::{AsyncRead as _, AsyncWrite as _, ReadBuf};
use tokio::net::TcpStream;
use tokio::sync::mpsc;
use uwasa_core::io::StreamId;
use uwasa_platform_runtime::net::reveal_progress;

/// Less than this is written only after the driver's other requests, so that many small messages share a system call.
const GATHER_BYTES: usize = 16 << 10;
/// Only a peer that sends and never reads lets so much pile up.
const UNSENT_BYTES_MAX: usize = 1 << 20;

/// Puts a link into the queue of those that need the driver, once.
#[derive(Debug)]
struct Bell {
    id: StreamId,
    is_rung: AtomicBool,
    queue: mpsc::UnboundedSender<StreamId>,
}

impl Wake for Bell {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        if !self.is_rung.swap(true, Ordering::AcqRel) {
            // It fails only when the driver has ended.
            let _ = self.queue.send(self.id);
        }
    }
}

#[derive(Debug)]
pub(in crate::driver) struct Link {
    /// `None` until the task that has dialed or accepted it has handed it over.
    stream: Option<TcpStream>,
    unsent: BytesMut,
    bell: Arc<Bell>,
}

impl Link {
    pub(super) fn attach(&mut self, stream: TcpStream) {
        // A system that lacks one of these options still carries the stream.
        let _ = (stream.set_nodelay(true), reveal_progress(&stream));
        // The rest of an abandoned connection must not compete with its successor.
        let _ = SockRef::from(&stream).set_linger(Some(Duration::ZERO));
        self.stream = Some(stream);
        self.bell.wake_by_ref();
    }

    pub(super) fn send(&mut self, mut bytes: &[u8]) {
        if let Some(stream) = &self.stream
            && self.unsent.is_empty()
            && bytes.len() >= GATHER_BYTES
        {
            // An error shows again in `flush`.
            bytes.advance(stream.try_write(bytes).unwrap_or(0));
        }
        self.unsent.extend_from_slice(bytes);
        self.bell.wake_by_ref();
    }

    /// Writes what the socket takes. Returns whether that was all.
    pub(in crate::driver) fn flush(&mut self) -> io::Result<bool> {
        self.bell.is_rung.store(false, Ordering::Release);
        let Some(stream) = &mut self.stream else { return Ok(false) };
        let waker = Waker::from(Arc::clone(&self.bell));
        while !self.unsent.is_empty() {
            match Pin::new(&mut *stream)
                .poll_write(&mut Context::from_waker(&waker), &self.unsent)?
            {
                Poll::Ready(0) => return Err(io::ErrorKind::WriteZero.into()),
                Poll::Ready(len) => self.unsent.advance(len),
                // The node sends grants without waiting for the socket.
                Poll::Pending if self.unsent.len() > UNSENT_BYTES_MAX => {
                    return Err(io::ErrorKind::TimedOut.into());
                }
                Poll::Pending => return Ok(false),
            }
        }
        self.unsent = BytesMut::new();
        Ok(true)
    }

    /// The bytes that have arrived, if any. They are empty when the peer has finished.
    pub(in crate::driver) fn read<'a>(
        &mut self,
        buffer: &'a mut [u8],
    ) -> io::Result<Option<&'a [u8]>> {
        let Some(stream) = &mut self.stream else { return Ok(None) };
        let (waker, mut filled) = (Waker::from(Arc::clone(&self.bell)), ReadBuf::new(buffer));
        if Pin::new(stream).poll_read(&mut Context::from_waker(&waker), &mut filled)?.is_pending() {
            return Ok(None);
        }
        let len = filled.filled().len();
        // The other links come first, and then this one is read again.
        waker.wake();
        Ok(Some(&buffer[..len]))
    }
}

impl Drop for Link {
    /// A member that stops still sends its last receipts, if the socket takes them at once.
    fn drop(&mut self) {
        if let Some(stream) = self.stream.as_ref().filter(|_| !self.unsent.is_empty()) {
            let _ = stream.try_write(&self.unsent);
        }
    }
}

#[derive(Debug)]
pub(in crate::driver) struct Links {
    pub(in crate::driver) open: BTreeMap<StreamId, Link>,
    bells: mpsc::UnboundedSender<StreamId>,
    /// The links that need the driver. Each is in it at most once.
    pub(super) rung: mpsc::UnboundedReceiver<StreamId>,
}

impl Links {
    pub(super) fn new() -> Self {
        let (bells, rung) = mpsc::unbounded_channel();
        Self { open: BTreeMap::new(), bells, rung }
    }

    pub(super) fn entry(&mut self, id: StreamId) -> &mut Link {
        self.open.entry(id).or_insert_with(|| Link {
            stream: None,
            unsent: BytesMut::new(),
            bell: Arc::new(Bell { id, is_rung: AtomicBool::new(false), queue: self.bells.clone() }),
        })
    }
}
