//! A request that has begun to act finishes, also when its caller hangs up or half-closes.
//!
//! hyper drops a request when it reads the end of the connection. So the end is withheld from hyper while a request holds
//! the connection. A blocking query takes its hold only when the input or the agent ends.

use std::future::poll_fn;
use std::io;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker, ready};
use std::time::{Duration, Instant};

use bytes::Bytes;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::HEADER_TIMEOUT;
use crate::connections::Activity;
use crate::egress::Recipient;

/// The longest response that is written from one buffer.
const JOINED_BYTES_MAX: usize = 1_024;
/// TCP does not tell a half-close from a hang-up. But the first follows the request within this time, and a caller that gives up
/// has waited longer.
const HALF_CLOSE_TIME: Duration = Duration::from_millis(100);

/// Why a connection brings no more requests. The later variants take precedence.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum End {
    /// The input ended right after the request.
    HalfClose,
    /// It ended later, so the caller has probably gone.
    Hangup,
    /// The agent stops.
    Stop,
}

#[derive(Default)]
struct State {
    holds: usize,
    reader: Option<Waker>,
    end: Option<End>,
}

/// Counts the holds on one connection.
#[derive(Clone)]
pub(super) struct Holds {
    state: Arc<Mutex<State>>,
    pub(super) activity: Arc<Activity>,
    pub(super) recipient: Recipient,
}

/// Keeps the request going until it is dropped.
pub(crate) struct Hold(Arc<Mutex<State>>);

impl Holds {
    pub(super) fn new(activity: Arc<Activity>, recipient: Recipient) -> Self {
        Self { state: Arc::default(), activity, recipient }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn hold(&self) -> Hold {
        self.lock().holds += 1;
        Hold(Arc::clone(&self.state))
    }

    pub(super) fn is_held(&self) -> bool {
        self.lock().holds > 0
    }

    fn note_end(&self, end: End) {
        let mut state = self.lock();
        state.end = state.end.max(Some(end));
    }

    /// Returns when a blocking query must stop waiting. It registers no waker: the connection's own task notes the end, and
    /// then polls its request again.
    pub(super) fn interrupted(&self) -> impl Future<Output = ()> {
        let mut hold = None;
        poll_fn(move |_| {
            let end = self.lock().end;
            if end == Some(End::HalfClose) && hold.is_none() {
                hold = Some(self.hold());
                // The caller may have gone, so this connection gives way before idle ones do.
                let now = Instant::now();
                self.activity.set_waiting(now.checked_sub(HEADER_TIMEOUT).unwrap_or(now));
            }
            if end > Some(End::HalfClose) { Poll::Ready(()) } else { Poll::Pending }
        })
    }

    /// Interrupts a blocking query, and waits until the current response is written.
    pub(super) async fn drain(&self) {
        self.note_end(End::Stop);
        tokio::task::yield_now().await;
        poll_fn(|cx| self.poll_released(cx)).await;
    }

    /// Ready when the connection has no hold.
    pub(super) fn poll_released(&self, cx: &Context<'_>) -> Poll<()> {
        let mut state = self.lock();
        if state.holds == 0 {
            return Poll::Ready(());
        }
        state.reader = Some(cx.waker().clone());
        Poll::Pending
    }
}

impl Drop for Hold {
    fn drop(&mut self) {
        let mut state = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        state.holds -= 1;
        state.reader.take().into_iter().for_each(Waker::wake);
    }
}

/// A connection whose end is withheld while it is held, or while an answer is still being written.
pub(super) struct Held<S> {
    pub(super) stream: S,
    /// Input that was read ahead.
    pub(super) unread: Bytes,
    holds: Holds,
    last_read: Instant,
    has_ended: bool,
    unflushed: Option<Hold>,
}

impl<S> Held<S> {
    pub(super) fn new(stream: S, holds: Holds) -> Self {
        Self {
            stream,
            unread: Bytes::new(),
            holds,
            last_read: Instant::now(),
            has_ended: false,
            unflushed: None,
        }
    }

    fn note<T>(&mut self, written: Poll<T>) -> Poll<T> {
        if self.unflushed.is_some() && written.is_ready() {
            self.holds.activity.note_progress();
        }
        self.unflushed = written.is_pending().then(|| self.holds.hold());
        written
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Held<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if !self.unread.is_empty() {
            let length = self.unread.len().min(buffer.remaining());
            buffer.put_slice(&self.unread.split_to(length));
            return Poll::Ready(Ok(()));
        }
        if self.has_ended {
            return self.holds.poll_released(cx).map(Ok);
        }
        let before = buffer.filled().len();
        let read = ready!(Pin::new(&mut self.stream).poll_read(cx, buffer));
        if read.is_ok() && buffer.filled().len() > before {
            self.last_read = Instant::now();
            return Poll::Ready(Ok(()));
        }
        // The request that came just before the end gets one turn to take its hold.
        self.has_ended = true;
        // TLS reports a half-close without `close_notify` as this error.
        if read.is_err_and(|it| it.kind() != io::ErrorKind::UnexpectedEof) {
            self.holds.recipient.note_hangup();
        } else if self.last_read.elapsed() > HALF_CLOSE_TIME {
            self.holds.recipient.note_hangup();
            self.holds.note_end(End::Hangup);
        } else {
            self.holds.note_end(End::HalfClose);
        }
        cx.waker().wake_by_ref();
        Poll::Pending
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Held<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.stream).poll_write(cx, bytes);
        self.note(written)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let written = match slices {
            // A head and a short body: copying them costs less than `writev` does.
            [head, body] if head.len() + body.len() <= JOINED_BYTES_MAX => {
                let (mut joined, length) = ([0; JOINED_BYTES_MAX], head.len() + body.len());
                joined[..head.len()].copy_from_slice(head);
                joined[head.len()..length].copy_from_slice(body);
                Pin::new(&mut self.stream).poll_write(cx, &joined[..length])
            }
            _ => Pin::new(&mut self.stream).poll_write_vectored(cx, slices),
        };
        self.note(written)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let flushed = Pin::new(&mut self.stream).poll_flush(cx);
        self.note(flushed)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}
