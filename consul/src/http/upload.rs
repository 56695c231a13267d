//! The body of a request.

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use h2::RecvStream;
use http_body_util::Full;
use hyper::body::{Body, Frame, Incoming, SizeHint};
use tokio::sync::oneshot;
use uwasa_agent::task;

use super::LINGER;

type Error = Box<dyn std::error::Error + Send + Sync>;

/// In both protocols, a caller that waits for `100 Continue` gets it when its body is first read. So a request that is refused
/// by its head is never asked for its body.
pub(super) enum Upload {
    /// In HTTP/1, where hyper sends `100 Continue`, and the connection discards what a request has left.
    Connection(Incoming),
    /// In HTTP/2.
    Stream(StreamBody),
    /// It has arrived together with its head.
    Whole(Full<Bytes>),
}

pub(super) struct StreamBody {
    /// `None` if nothing is left of the body.
    rest: Option<RecvStream>,
    /// The bytes that are still to come, if the caller has announced a length.
    length: Option<u64>,
    /// Tells the stream to send `100 Continue`.
    on_first_read: Option<oneshot::Sender<()>>,
}

impl Upload {
    pub(super) fn of_stream(
        body: RecvStream,
        length: Option<u64>,
        on_first_read: Option<oneshot::Sender<()>>,
    ) -> Self {
        let rest = Some(body).filter(|it| !it.is_end_stream());
        Self::Stream(StreamBody { rest, length, on_first_read })
    }
}

fn poll_data(
    body: &mut RecvStream,
    cx: &mut Context<'_>,
) -> Poll<Option<Result<Bytes, h2::Error>>> {
    body.poll_data(cx).map_ok(|data| {
        // This fails only if more is released than has arrived.
        let _ = body.flow_control().release_capacity(data.len());
        data
    })
}

impl Body for Upload {
    type Data = Bytes;
    type Error = Error;

    fn poll_frame(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Error>>> {
        let StreamBody { rest, length, on_first_read } = match self.get_mut() {
            Self::Connection(body) => return Pin::new(body).poll_frame(cx).map_err(Into::into),
            Self::Stream(body) => body,
            Self::Whole(body) => return Pin::new(body).poll_frame(cx).map_err(Into::into),
        };
        let Some(rest) = rest else { return Poll::Ready(None) };
        if let Some(stream) = on_first_read.take() {
            // The stream may have been reset, which the read below reports.
            let _ = stream.send(());
        }
        let Some(data) = ready!(poll_data(rest, cx)?) else { return Poll::Ready(None) };
        *length = length.map(|it| it.saturating_sub(data.len() as u64));
        Poll::Ready(Some(Ok(Frame::data(data))))
    }

    fn is_end_stream(&self) -> bool {
        match self {
            Self::Connection(body) => body.is_end_stream(),
            Self::Whole(body) => body.is_end_stream(),
            Self::Stream(body) => body.rest.as_ref().is_none_or(RecvStream::is_end_stream),
        }
    }

    fn size_hint(&self) -> SizeHint {
        match self {
            Self::Connection(body) => body.size_hint(),
            Self::Whole(body) => body.size_hint(),
            Self::Stream(StreamBody { rest: None, .. }) => SizeHint::with_exact(0),
            Self::Stream(body) => body.length.map(SizeHint::with_exact).unwrap_or_default(),
        }
    }
}

impl Drop for StreamBody {
    /// `h2` resets a stream whose body is dropped, and curl then loses the response that says why.
    fn drop(&mut self) {
        if let Some(mut rest) = self.rest.take().filter(|it| !it.is_end_stream()) {
            let discard = async move {
                while let Some(Ok(_)) = std::future::poll_fn(|cx| poll_data(&mut rest, cx)).await {}
            };
            task::spawn(async move { tokio::time::timeout(LINGER, discard).await });
        }
    }
}
