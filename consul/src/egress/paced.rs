//! Writes large bodies in slices between other tasks, and ends a connection whose unread responses hold up others.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::LazyLock;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use futures_util::future::BoxFuture;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::Semaphore;
use tokio::time::{Instant, Sleep};
use uwasa_consul_core::egress::SMALL_BYTES;

use super::{Recipient, pool};
use crate::stream::Stream;

/// The most that is written in one turn.
const SLICE_BYTES: usize = 512 << 10;
/// A peer that takes nothing for so long has stalled.
pub(crate) const STALL_TIME: Duration = Duration::from_secs(2);
/// How often it is checked whether a stalled peer holds up others.
pub(crate) const STALL_CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// Waits until the runtime has polled its sockets and timers. A crowd of tasks passes one by one: if each only yielded, a
/// heartbeat would still queue behind all of them.
pub(crate) async fn take_turn() {
    static TURNS: LazyLock<Semaphore> = LazyLock::new(|| Semaphore::new(pool::cpus()));
    let _turn = TURNS.acquire().await;
    tokio::task::yield_now().await;
}

/// A connection that carries responses.
pub(crate) struct Paced {
    stream: Box<dyn Stream>,
    recipient: Recipient,
    turn: Option<BoxFuture<'static, ()>>,
    /// Runs while the peer takes nothing.
    stall: Option<Pin<Box<Sleep>>>,
}

impl Paced {
    pub(crate) fn new(stream: Box<dyn Stream>, recipient: Recipient) -> Self {
        Self { stream, recipient, turn: None, stall: None }
    }

    /// Ready when so many bytes may be written, with how many of them.
    fn poll_turn(&mut self, cx: &mut Context<'_>, bytes: usize) -> Poll<usize> {
        if self.stall.is_some() {
            // A turn would wake the task, only for it to find the socket still full.
            return Poll::Ready(bytes.min(SMALL_BYTES));
        }
        if bytes > SMALL_BYTES || self.turn.is_some() {
            ready!(self.turn.get_or_insert_with(|| Box::pin(take_turn())).as_mut().poll(cx));
            self.turn = None;
        }
        Poll::Ready(bytes.min(SLICE_BYTES))
    }

    fn watch<T>(
        &mut self,
        cx: &mut Context<'_>,
        written: Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        if written.is_ready() {
            self.stall = None;
            return written;
        }
        let stall = self.stall.get_or_insert_with(|| Box::pin(tokio::time::sleep(STALL_TIME)));
        loop {
            ready!(stall.as_mut().poll(cx));
            if self.recipient.must_give_way() {
                let why = "the peer does not read its responses, and others need their memory";
                return Poll::Ready(Err(io::Error::new(io::ErrorKind::TimedOut, why)));
            }
            stall.as_mut().reset(Instant::now() + STALL_CHECK_INTERVAL);
        }
    }
}

impl AsyncRead for Paced {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(cx, buffer)
    }
}

impl AsyncWrite for Paced {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let allowed = ready!(self.poll_turn(cx, bytes.len()));
        let written = Pin::new(&mut self.stream).poll_write(cx, &bytes[..allowed]);
        self.watch(cx, written)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let bytes = slices.iter().map(|slice| slice.len()).sum();
        let mut allowed = ready!(self.poll_turn(cx, bytes));
        let written = if allowed == bytes {
            Pin::new(&mut self.stream).poll_write_vectored(cx, slices)
        } else {
            let cut = slices.iter().map(|slice| {
                let length = slice.len().min(allowed);
                allowed -= length;
                IoSlice::new(&slice[..length])
            });
            Pin::new(&mut self.stream).poll_write_vectored(cx, &cut.collect::<Vec<_>>())
        };
        self.watch(cx, written)
    }

    /// Or hyper would copy each body into a buffer that the budget does not see.
    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let flushed = Pin::new(&mut self.stream).poll_flush(cx);
        self.watch(cx, flushed)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}
