//! Percent-encodes the bytes of a request target that Go's server accepts, and at which hyper refuses or cuts it.
//!
//! hyper has no option for that, so its input is rewritten. To leave bodies alone, this follows the framing of the requests.
//! It validates nothing: hyper ends a connection at an invalid request.

use std::io::{self, BufRead as _, Write as _};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use uwasa_consul_core::http::target::is_escaped;

/// The part of a request that comes next.
#[derive(Clone, Copy, Default)]
enum Part {
    #[default]
    RequestLine,
    Header {
        length: u64,
        is_chunked: bool,
    },
    /// The rest of a body, or of a chunk with its CRLF.
    Data {
        length: u64,
        is_chunked: bool,
    },
    ChunkSize,
    Trailer,
    /// The framing was not understood, so all further input stays as it is.
    Unknown,
}

fn value<'a>(line: &'a [u8], name: &[u8]) -> Option<&'a [u8]> {
    let (start, value) = line.split_at_checked(name.len())?;
    start.eq_ignore_ascii_case(name).then_some(value)
}

fn number(text: &[u8], radix: u32) -> Option<u64> {
    u64::from_str_radix(std::str::from_utf8(text.trim_ascii()).ok()?, radix).ok()
}

impl Part {
    fn after_line(self, line: &[u8]) -> Option<Self> {
        let is_empty = matches!(line, b"\r\n" | b"\n");
        Some(match self {
            Self::RequestLine if is_empty => self,
            Self::RequestLine => Self::Header { length: 0, is_chunked: false },
            Self::Header { is_chunked: true, .. } if is_empty => Self::ChunkSize,
            Self::Header { length, is_chunked } if is_empty => Self::Data { length, is_chunked },
            Self::Header { length, is_chunked } => Self::Header {
                length: value(line, b"content-length:")
                    .map_or(Some(length), |it| number(it, 10))?,
                is_chunked: is_chunked || value(line, b"transfer-encoding:").is_some(),
            },
            Self::ChunkSize => match number(line.split(|it| *it == b';').next()?, 16)? {
                0 => Self::Trailer,
                size => Self::Data { length: size.checked_add(2)?, is_chunked: true },
            },
            Self::Trailer if line == b"\r\n" => Self::RequestLine,
            Self::Trailer if line.ends_with(b"\r\n") => self,
            Self::Trailer | Self::Data { .. } | Self::Unknown => return None,
        })
    }
}

#[derive(Default)]
struct Scanner {
    part: Part,
    /// The start of a line that the last read has cut.
    line: Vec<u8>,
}

impl Scanner {
    /// Longer than any head that hyper accepts.
    const LINE_BYTES_MAX: usize = 512 << 10;

    /// Moves past the line or the data at the start of `input`, and returns its length.
    fn advance(&mut self, input: &[u8]) -> usize {
        if let Part::Data { length, is_chunked } = self.part {
            let taken = input.len().min(usize::try_from(length).unwrap_or(usize::MAX));
            self.part = match length - taken as u64 {
                0 if is_chunked => Part::ChunkSize,
                0 => Part::RequestLine,
                length => Part::Data { length, is_chunked },
            };
            return taken;
        }
        let line = &input[..{ input }.skip_until(b'\n').unwrap_or(input.len())];
        let next = if !line.ends_with(b"\n") {
            self.line.extend_from_slice(line);
            (self.line.len() <= Self::LINE_BYTES_MAX).then_some(self.part)
        } else if self.line.is_empty() {
            self.part.after_line(line)
        } else {
            self.part.after_line(&[&std::mem::take(&mut self.line), line].concat())
        };
        self.part = next.unwrap_or(Part::Unknown);
        line.len()
    }

    /// The replacement for the next input of a connection, if it needs one.
    fn rewrite(&mut self, input: &[u8]) -> Option<Vec<u8>> {
        let (mut output, mut copied, mut end) = (Vec::new(), 0, 0);
        while end < input.len() && !matches!(self.part, Part::Unknown) {
            let (start, has_target) = (end, matches!(self.part, Part::RequestLine));
            end += self.advance(&input[start..]);
            if has_target {
                for at in (start..end).filter(|at| is_escaped(input[*at])) {
                    output.extend_from_slice(&input[copied..at]);
                    // Writing to memory cannot fail.
                    let _ = write!(output, "%{:02X}", input[at]);
                    copied = at + 1;
                }
            }
        }
        (copied > 0).then(|| [&output, &input[copied..]].concat())
    }
}

/// A connection whose request targets are encoded.
pub(super) struct Escaped<S> {
    stream: S,
    scanner: Scanner,
    /// Input that is rewritten, but not read yet. Rewriting it again changes nothing.
    pub(super) unread: Bytes,
}

impl<S> Escaped<S> {
    /// `stream` must be at the start of a request.
    pub(super) fn new(stream: S) -> Self {
        Self { stream, scanner: Scanner::default(), unread: Bytes::new() }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Escaped<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.unread.is_empty() {
            let before = buffer.filled().len();
            ready!(Pin::new(&mut self.stream).poll_read(cx, buffer))?;
            let Some(rewritten) = self.scanner.rewrite(&buffer.filled()[before..]) else {
                return Poll::Ready(Ok(()));
            };
            self.unread = rewritten.into();
            buffer.set_filled(before);
        }
        let length = self.unread.len().min(buffer.remaining());
        buffer.put_slice(&self.unread.split_to(length));
        Poll::Ready(Ok(()))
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
    use super::Scanner;

    #[test]
    fn only_targets_are_escaped_wherever_a_read_ends() {
        let body = "\r\n\r\nGET /\" HTTP/1.1\r\n\r\n";
        let size = body.len();
        let requests = format!(
            "\r\nGET /@ HTTP/1.1\nA: \"\n\n\
             PUT /@ HTTP/1.1\r\ncontent-LENGTH:\t0{size} \r\n\r\n{body}\r\n\
             PUT /@ HTTP/1.1\r\nTransfer-Encoding: chunked\r\nContent-Length: 1\r\n\r\n\
             {size:x} ;a=\"b\"\r\n{body}\r\n1\r\n\"\r\n0\r\nA: \"\r\n\r\n\
             PUT /@ HTTP/1.1\r\nContent-Length: x\r\n\r\n{body}"
        );
        let [raw, escaped] = ["\"é#", "%22%C3%A9%23"].map(|it| requests.replace('@', it));
        for length in 1..=raw.len() {
            let mut scanner = Scanner::default();
            let reads = raw.as_bytes().chunks(length);
            let output: Vec<u8> =
                reads.flat_map(|it| scanner.rewrite(it).unwrap_or_else(|| it.to_vec())).collect();
            assert_eq!(String::from_utf8_lossy(&output), escaped, "reads of {length}");
        }
        assert_eq!(Scanner::default().rewrite(escaped.as_bytes()), None);
    }
}
