//! The body of a response on a stream. It shows whether the caller takes it, which the socket does not: a caller can stop one
//! stream by flow control and go on reading the others.

use std::io;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker};
use std::time::Instant;

use bytes::Bytes;
use hyper::body::{Frame, SizeHint};

use super::stream::Stream;
use crate::egress::Recipient;
use crate::http::hangup::Hold;

/// A large body is handed to hyper in slices of this size, one at a time.
const SLICE_BYTES: usize = 64 << 10;

#[derive(Default)]
struct State {
    /// When the response began, or the caller last took a whole slice.
    since: Option<Instant>,
    has_slice: bool,
    body: Option<Waker>,
}

/// How far the response of a stream has come.
#[derive(Default)]
pub(super) struct Progress(Mutex<State>);

impl Progress {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Since when it is the caller's turn; `None` before the response.
    pub(super) fn since(&self) -> Option<Instant> {
        self.lock().since
    }

    pub(super) fn begin(&self) {
        self.lock().since = Some(Instant::now());
    }
}

/// Bytes that hyper drops once they are written. Until then their stream counts as open.
struct Slice(Bytes, Arc<Stream>);

impl AsRef<[u8]> for Slice {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

impl Drop for Slice {
    fn drop(&mut self) {
        let mut state = self.1.progress.lock();
        (state.since, state.has_slice) = (Some(Instant::now()), false);
        let body = state.body.take();
        drop(state);
        self.1.holds.activity.note_progress();
        body.into_iter().for_each(Waker::wake);
    }
}

pub(super) struct Whole {
    rest: Bytes,
    /// It counts against the budget of responses. Such a stream must stay open until its last byte is written, because only an
    /// open stream can be reset to free that memory.
    is_charged: bool,
    stream: Arc<Stream>,
    _hold: Hold,
}

pub(super) enum Body {
    Whole(Whole),
    Streamed(crate::http::Stream),
}

impl Body {
    pub(super) fn whole(rest: Bytes, stream: Arc<Stream>) -> Self {
        let (is_charged, hold) = (Recipient::counts(&rest), stream.holds.hold());
        Self::Whole(Whole { rest, is_charged, stream, _hold: hold })
    }
}

impl hyper::body::Body for Body {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<io::Result<Frame<Bytes>>>> {
        let Whole { rest, stream, .. } = match &mut *self {
            Self::Whole(whole) => whole,
            Self::Streamed(stream) => return Pin::new(stream).poll_frame(cx),
        };
        let mut state = stream.progress.lock();
        if state.has_slice {
            state.body = Some(cx.waker().clone());
            return Poll::Pending;
        }
        if rest.is_empty() {
            return Poll::Ready(None);
        }
        state.has_slice = true;
        let slice = Slice(rest.split_to(rest.len().min(SLICE_BYTES)), Arc::clone(stream));
        Poll::Ready(Some(Ok(Frame::data(Bytes::from_owner(slice)))))
    }

    fn is_end_stream(&self) -> bool {
        matches!(self, Self::Whole(it) if it.rest.is_empty() && !it.is_charged)
    }

    fn size_hint(&self) -> SizeHint {
        match self {
            Self::Whole(it) => SizeHint::with_exact(it.rest.len() as u64),
            Self::Streamed(_) => SizeHint::default(),
        }
    }
}
