//! The body of a request.

use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::Bytes;
use http_body_util::BodyExt as _;
use hyper::body::{Body, Frame, Incoming, SizeHint};
use uwasa_agent::task;

use super::LINGER;

pub(super) struct Upload {
    /// `None` if nothing is left of it.
    rest: Option<Incoming>,
    lingers: bool,
}

impl Upload {
    /// In HTTP/1, where the connection discards what a request has left.
    pub(super) fn of_connection(body: Incoming) -> Self {
        Self { rest: Some(body), lingers: false }
    }

    /// In HTTP/2. hyper resets a stream whose body is dropped, and curl then loses the response that says why.
    pub(super) fn of_stream(body: Incoming) -> Self {
        Self { rest: Some(body).filter(|it| !it.is_end_stream()), lingers: true }
    }
}

impl Body for Upload {
    type Data = Bytes;
    type Error = hyper::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, hyper::Error>>> {
        self.rest.as_mut().map_or(Poll::Ready(None), |it| Pin::new(it).poll_frame(cx))
    }

    fn is_end_stream(&self) -> bool {
        self.rest.as_ref().is_none_or(Incoming::is_end_stream)
    }

    fn size_hint(&self) -> SizeHint {
        self.rest.as_ref().map_or(SizeHint::with_exact(0), Incoming::size_hint)
    }
}

impl Drop for Upload {
    fn drop(&mut self) {
        if let Some(mut rest) = self.rest.take().filter(|it| self.lingers && !it.is_end_stream()) {
            let discard = async move { while let Some(Ok(_)) = rest.frame().await {} };
            task::spawn(async move { tokio::time::timeout(LINGER, discard).await });
        }
    }
}
