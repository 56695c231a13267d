//! A connection of HTTP/2 whose input passes the [`Rewriter`].

use std::io;
use std::mem::MaybeUninit;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::{Buf as _, BytesMut};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::rewriter::{FRAME_BYTES_MAX, Rewriter};

/// A connection of HTTP/2 whose request targets are encoded.
pub(super) struct Escaped<S> {
    stream: S,
    rewriter: Rewriter,
    input: BytesMut,
    output: BytesMut,
}

impl<S> Escaped<S> {
    pub(super) fn new(stream: S) -> Self {
        Self { stream, rewriter: Rewriter::new(), input: BytesMut::new(), output: BytesMut::new() }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Escaped<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let Self { stream, rewriter, input, output } = &mut *self;
        let invalid = || io::Error::other("the headers of a request are invalid or too large");
        loop {
            // One byte can stand for a header of 4 KiB, so only a little is expanded ahead.
            while output.len() < FRAME_BYTES_MAX
                && rewriter.step(input, output).ok_or_else(invalid)?
            {}
            if !output.is_empty() {
                let length = output.len().min(buffer.remaining());
                buffer.put_slice(&output[..length]);
                output.advance(length);
                return Poll::Ready(Ok(()));
            }
            let mut space = [MaybeUninit::uninit(); FRAME_BYTES_MAX];
            let mut read = ReadBuf::uninit(&mut space);
            ready!(Pin::new(&mut *stream).poll_read(cx, &mut read))?;
            if read.filled().is_empty() {
                return Poll::Ready(Ok(()));
            }
            input.extend_from_slice(read.filled());
        }
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Escaped<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(cx, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use hyper::Request;

    use super::super::rewriter::STATIC_NAMES;
    use super::*;

    /// The client is that of `h2`, which indexes, evicts and uses Huffman's code.
    #[tokio::test]
    async fn headers_arrive_as_they_were_sent_while_the_table_turns_over() {
        let (near, far) = tokio::io::duplex(100);
        let (client, server) =
            tokio::join!(h2::client::handshake(near), h2::server::handshake(Escaped::new(far)));
        let ((mut client, connection), mut server) =
            (client.expect("client"), server.expect("server"));
        tokio::spawn(connection);
        for round in 0..200 {
            let mut request =
                Request::get(format!("https://a/{}", "p".repeat(round * 199 % 20_000)));
            for (at, name) in STATIC_NAMES[14..].iter().chain(&["x-a"]).enumerate() {
                if at % 5 == round % 5
                    && !["content-length", "transfer-encoding", "host"].contains(name)
                {
                    request = request.header(*name, "v".repeat(round % 7 * 20));
                }
            }
            let request = request.body(()).expect("a request");
            let sent = (request.uri().clone(), request.headers().clone());
            let _response = client.send_request(request, true).expect("a stream");
            let (received, mut respond) = server.accept().await.expect("more").expect("a request");
            assert_eq!((received.uri(), received.headers()), (&sent.0, &sent.1));
            respond.send_response(hyper::Response::new(()), true).expect("a response");
        }
    }
}
