//! Writes a response to a stream, and shows whether the caller takes it. The socket does not show that: a caller can stop one
//! stream by flow control and go on reading the others.

use std::future::poll_fn;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll};
use std::time::Instant;

use bytes::{Buf, Bytes};
use futures_util::FutureExt as _;
use futures_util::task::AtomicWaker;
use h2::server::SendResponse;
use h2::{Reason, SendStream};
use http_body_util::{BodyExt as _, Either};
use hyper::header::{self, HeaderMap, HeaderName, HeaderValue};

use super::stream::Stream;
use crate::egress::{Recipient, STALL_CHECK_INTERVAL, STALL_TIME};
use crate::http::{Answer, headers};

/// A large body is handed to `h2` in slices of this size, and only while less than that is unsent.
const SLICE_BYTES: usize = 64 << 10;
/// HTTP/2 forbids these headers (RFC 9113, 8.2.2). The configuration can name any of them.
const OF_HTTP1: [HeaderName; 6] = [
    header::CONNECTION,
    HeaderName::from_static("keep-alive"),
    HeaderName::from_static("proxy-connection"),
    header::TE,
    header::TRANSFER_ENCODING,
    header::UPGRADE,
];

/// How far the response of a stream has come.
#[derive(Default)]
pub(super) struct Progress {
    /// The bytes that were handed to `h2`, and those of them that it has written.
    queued: AtomicU64,
    written: AtomicU64,
    writer: AtomicWaker,
}

impl Progress {
    fn written(&self) -> u64 {
        self.written.load(Ordering::Relaxed)
    }

    fn unsent(&self) -> u64 {
        self.queued.load(Ordering::Relaxed) - self.written()
    }
}

/// A part of a body, which `h2` drops once it is written. Until then its stream counts as open.
pub(super) struct Slice(Bytes, Arc<Stream>);

impl Buf for Slice {
    fn remaining(&self) -> usize {
        self.0.len()
    }

    fn chunk(&self) -> &[u8] {
        &self.0
    }

    fn advance(&mut self, count: usize) {
        self.0.advance(count);
        self.1.progress.written.fetch_add(count as u64, Ordering::Relaxed);
    }
}

impl Drop for Slice {
    fn drop(&mut self) {
        self.1.holds.activity.note_progress();
        self.1.progress.writer.wake();
    }
}

/// The response cannot be completed.
struct Broken;

impl From<h2::Error> for Broken {
    fn from(_: h2::Error) -> Self {
        Self
    }
}

/// Dropping it before the end of the body resets the stream, which frees the slices that are still queued.
struct Writer<'a> {
    sender: SendStream<Slice>,
    stream: &'a Arc<Stream>,
    has_ended: bool,
}

impl Writer<'_> {
    fn queue(&mut self, bytes: Bytes, is_last: bool) -> Result<(), Broken> {
        self.stream.progress.queued.fetch_add(bytes.len() as u64, Ordering::Relaxed);
        self.has_ended = is_last;
        Ok(self.sender.send_data(Slice(bytes, Arc::clone(self.stream)), is_last)?)
    }

    /// Waits for something, unless the caller resets the stream first.
    async fn wait<T>(
        &mut self,
        mut poll: impl FnMut(&mut Context<'_>) -> Poll<T>,
    ) -> Result<T, Broken> {
        poll_fn(|cx| match poll(cx) {
            Poll::Ready(value) => Poll::Ready(Ok(value)),
            Poll::Pending => self.sender.poll_reset(cx).map(|_| Err(Broken)),
        })
        .await
    }

    /// Waits until fewer than so many bytes are unsent.
    async fn drain(&mut self, bytes: usize) -> Result<(), Broken> {
        let progress = &self.stream.progress;
        self.wait(|cx| {
            progress.writer.register(cx.waker());
            if progress.unsent() < bytes as u64 { Poll::Ready(()) } else { Poll::Pending }
        })
        .await
    }

    async fn write(&mut self, mut bytes: Bytes) -> Result<(), Broken> {
        while !bytes.is_empty() {
            self.drain(SLICE_BYTES).await?;
            self.queue(bytes.split_to(bytes.len().min(SLICE_BYTES)), false)?;
        }
        Ok(())
    }

    /// The stream stays open until its last byte is written, because only an open stream can be reset to free that memory.
    async fn end(&mut self) -> Result<(), Broken> {
        self.drain(1).await?;
        self.queue(Bytes::new(), true)
    }

    async fn whole(&mut self, body: Bytes) -> Result<(), Broken> {
        if !Recipient::counts(&body) {
            self.sender.reserve_capacity(body.len());
            if self.sender.capacity() >= body.len() {
                return self.queue(body, true);
            }
        }
        let _hold = self.stream.holds.hold();
        self.write(body).await?;
        self.end().await
    }

    async fn streamed(&mut self, mut body: crate::http::Stream) -> Result<(), Broken> {
        while let Some(frame) = {
            let mut next = body.frame();
            self.wait(|cx| next.poll_unpin(cx)).await?
        } {
            self.write(frame.map_err(|_| Broken)?.into_data().unwrap_or_default()).await?;
        }
        self.end().await
    }
}

impl Drop for Writer<'_> {
    fn drop(&mut self) {
        if !self.has_ended {
            self.sender.send_reset(Reason::CANCEL);
        }
    }
}

/// Returns when the caller does not take its response, and others need that memory.
async fn stall(stream: &Stream) {
    let (mut written, mut since) = (stream.progress.written(), Instant::now());
    loop {
        Box::pin(tokio::time::sleep(STALL_CHECK_INTERVAL)).await;
        if stream.progress.written() > written || stream.progress.unsent() == 0 {
            (written, since) = (stream.progress.written(), Instant::now());
        }
        // A refusal counts against no limit, so it must not wait for ever.
        if since.elapsed() >= STALL_TIME
            && (stream.is_refused() || stream.holds.recipient.must_give_way())
        {
            return;
        }
    }
}

/// Adds the headers that hyper adds in HTTP/1, and removes those that only HTTP/1 has.
fn adapt(all: &mut HeaderMap, length: Option<usize>) {
    if all.keys().any(|name| OF_HTTP1.contains(name)) {
        OF_HTTP1.iter().for_each(|name| drop(all.remove(name)));
    }
    if let header::Entry::Vacant(entry) = all.entry(header::DATE) {
        entry.insert(headers::with_date(HeaderValue::clone));
    }
    if let Some(length) = length {
        all.insert(header::CONTENT_LENGTH, length.into());
    }
}

/// Sends a response. It returns early if the caller resets the stream, or is evicted.
pub(super) async fn send(
    responder: &mut SendResponse<Slice>,
    answer: Answer,
    is_head: bool,
    stream: &Arc<Stream>,
) {
    let (mut head, body) = answer.into_parts();
    let (whole, streamed) = match body {
        Either::Left(mut whole) => {
            let frame = whole.frame().now_or_never().flatten();
            (frame.and_then(|it| it.ok()?.into_data().ok()).unwrap_or_default(), None)
        }
        Either::Right(streamed) => (Bytes::new(), Some(streamed)),
    };
    let has_length = streamed.is_none() && (is_head || !whole.is_empty());
    adapt(&mut head.headers, has_length.then_some(whole.len()));
    let has_ended = is_head || (whole.is_empty() && streamed.is_none());
    let sent = responder.send_response(hyper::Response::from_parts(head, ()), has_ended);
    let Some(sender) = sent.ok().filter(|_| !has_ended) else { return };
    let mut writer = Writer { sender, stream, has_ended };
    let write = async {
        match streamed {
            Some(streamed) => Box::pin(writer.streamed(streamed)).await,
            None => writer.whole(whole).await,
        }
    };
    tokio::select! {
        biased;
        _ = write => {}
        () = stall(stream) => {}
    }
}
