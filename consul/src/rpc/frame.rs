//! The wire format of the server port: a greeting with the protocol version and the sender's identity, then frames.
//!
//! A greeting is the magic bytes, a version byte, a length and an encoded [`Hello`]. Lengths are 32-bit
//! little-endian.

use std::io;
use std::time::Duration;

use bytes::{BufMut as _, Bytes};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::timeout;
use uwasa_consul_core::entry;
use uwasa_consul_core::headroom::Headroom;
use uwasa_consul_core::rpc::{Hello, Message};
use uwasa_core::text::shown;
use uwasa_platform_runtime::net;

use crate::tls::refused;

/// The magic bytes and protocol version that open every connection.
const MAGIC: [u8; 7] = *b"uwasa-s";
const VERSION: u8 = 1;
/// Sent in place of the version when a connection is refused; the reason follows as text.
const REFUSAL: u8 = 0;
/// Longest greeting.
const GREETING_MAX: usize = 64 << 10;
/// Longest frame from a server.
pub(crate) const FRAME_MAX: usize = (1 << 30) + (1 << 20);
/// The least free space into which a long frame is read.
const READ_BYTES: usize = 64 << 10;
/// Other tasks run after so many bytes of a frame.
const YIELD_BYTES: usize = 1 << 20;
/// The timeout for connecting, for the TLS handshake and for the greeting.
pub(crate) const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a refused peer's input is drained before the connection closes.
const REFUSAL_TIMEOUT: Duration = Duration::from_secs(1);

/// Idle seconds before TCP keepalive probes start.
const KEEPALIVE_IDLE_SECONDS: u32 = 2;

/// Sets `TCP_NODELAY`, keepalive and a short user timeout, so that a partition ends the connection quickly and it is
/// redialled. TCP's own backoff would stall it for minutes after the partition heals.
pub(crate) fn prepare(stream: &TcpStream) -> io::Result<()> {
    stream.set_nodelay(true)?;
    net::limit_unsent(stream);
    net::end_when_silent(stream, KEEPALIVE_IDLE_SECONDS)
}

/// Whether these bytes begin with a whole frame.
pub(crate) fn is_whole(bytes: &[u8]) -> bool {
    let length = bytes.first_chunk().map(|length| u32::from_le_bytes(*length) as usize);
    length.is_some_and(|length| bytes.len() >= Message::HEADER_BYTES + length)
}

/// Reads the kind and payload of the next frame, of at most `limit` bytes. `on_progress` is called while a long
/// frame keeps arriving. A reply that does not fit into the memory is skipped and becomes an error, so the link stays.
pub(crate) async fn next<S: AsyncRead + Unpin>(
    stream: &mut S,
    (limit, headroom): (usize, Headroom),
    on_progress: impl Fn(),
) -> io::Result<(u8, Bytes)> {
    let length = stream.read_u32_le().await? as usize;
    if length > limit {
        return Err(io::Error::other(format!("a frame of {length} bytes")));
    }
    let kind = stream.read_u8().await?;
    // The buffer grows with the bytes received, so a false length allocates nothing.
    let mut frame = Vec::with_capacity(length.min(READ_BYTES));
    let (mut rest, mut left, mut refused) = ((&mut *stream).take(length as u64), length, None);
    while left > 0 {
        if refused.is_some() {
            frame.clear();
        } else if let Err(refusal) = headroom
            .could_hold(length)
            .and_then(|()| headroom.reserve(&mut frame, left.min(READ_BYTES)))
        {
            // Other frames, such as those of Raft, must arrive.
            refused = Message::refused_reply(kind, &frame, refusal);
            if refused.is_some() {
                frame = Vec::with_capacity(READ_BYTES);
            }
        }
        let before = left;
        left -= rest.read_buf(&mut frame).await?;
        if left == before {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        if left > 0 {
            on_progress();
        }
        if (length - before) / YIELD_BYTES < (length - left) / YIELD_BYTES {
            tokio::task::yield_now().await;
        }
    }
    Ok((kind, refused.unwrap_or_else(|| frame.into())))
}

/// Encodes a greeting or a refusal.
fn preamble(version: u8, response: &[u8]) -> Vec<u8> {
    let mut out = [&MAGIC[..], &[version]].concat();
    out.put_u32_le(u32::try_from(response.len()).unwrap_or(u32::MAX));
    out.extend(response);
    out
}

/// Tells the peer why its connection is refused.
pub(crate) async fn refuse<S: AsyncRead + AsyncWrite + Unpin>(stream: &mut S, why: &str) {
    let exchange = async {
        stream.write_all(&preamble(REFUSAL, why.as_bytes())).await?;
        stream.shutdown().await?;
        // Drain the peer's greeting: closing with unread data would reset the connection and lose the refusal.
        tokio::io::copy(&mut stream.take(GREETING_MAX as u64), &mut tokio::io::sink()).await
    };
    // The peer may have gone.
    let _ = timeout(REFUSAL_TIMEOUT, exchange).await;
}

/// Exchanges greetings on a dialled connection, and returns the peer's. It fails if the peer's release is too old.
pub(crate) async fn greet<S>(stream: &mut S, own: &Hello) -> io::Result<Hello>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let exchange = async {
        send_greeting(stream, own).await?;
        receive_greeting(stream).await
    };
    let peer = timeout(HANDSHAKE_TIMEOUT, exchange).await??;
    peer.refusal().map_or(Ok(peer), |why| Err(refused(&why)))
}

pub(super) async fn send_greeting<S: AsyncWrite + Unpin>(
    stream: &mut S,
    own: &Hello,
) -> io::Result<()> {
    let mut greeting = Vec::new();
    entry::encode(own, &mut greeting);
    stream.write_all(&preamble(VERSION, &greeting)).await?;
    stream.flush().await
}

pub(super) async fn receive_greeting<S: AsyncRead + Unpin>(stream: &mut S) -> io::Result<Hello> {
    let mut head = [0; 12];
    stream.read_exact(&mut head).await?;
    let [magic @ .., version, a, b, c, d] = head;
    if magic != MAGIC {
        return Err(io::Error::other("what answers there is no server of this kind"));
    }
    if ![VERSION, REFUSAL].contains(&version) {
        let text = format!("it speaks version {version} of the servers' protocol, not {VERSION}");
        return Err(io::Error::other(text));
    }
    let length = u32::from_le_bytes([a, b, c, d]) as usize;
    if length > GREETING_MAX {
        return Err(io::Error::other(format!("a handshake of {length} bytes")));
    }
    let mut received = vec![0; length];
    stream.read_exact(&mut received).await?;
    if version == REFUSAL {
        return Err(refused(&shown(&String::from_utf8_lossy(&received), "")));
    }
    entry::decode(&received).map_err(io::Error::other)
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "a test may stop at what must not happen")]
mod tests {
    use super::*;

    const LIMITS: (usize, Headroom) = (FRAME_MAX, Headroom::UNLIMITED);

    fn hello(id: u64) -> Hello {
        let mut hello = Hello::default();
        (hello.id, hello.cluster, hello.level) = (id, Some(7), uwasa_consul_core::rpc::LEVEL);
        hello
    }

    #[tokio::test]
    async fn both_sides_learn_who_speaks_and_pass_over_what_they_do_not_know() {
        let (mut one, mut other) = tokio::io::duplex(1 << 16);
        let (own, its) = (hello(1), hello(2));
        let (received, response) = tokio::join!(greet(&mut one, &own), greet(&mut other, &its));
        assert_eq!((received.unwrap(), response.unwrap()), (its, own));
        let mut out = vec![2, 0, 0, 0, 99, 1, 2];
        Message::Cancel(9).encode(&mut out);
        one.write_all(&out).await.unwrap();
        let (kind, payload) = next(&mut other, LIMITS, || ()).await.unwrap();
        assert!(Message::decode(kind, payload).unwrap().is_none());
        let (kind, payload) = next(&mut other, LIMITS, || ()).await.unwrap();
        assert!(matches!(Message::decode(kind, payload), Ok(Some(Message::Cancel(9)))));
    }

    #[tokio::test]
    async fn a_reply_without_memory_becomes_an_error_and_the_next_frame_arrives() {
        use uwasa_consul_core::headroom::{LARGE_BYTES, NoMemory, Process};
        use uwasa_consul_core::rpc::RpcResponse;

        struct Full;
        impl Process for Full {
            fn used(&self) -> u64 {
                u64::MAX
            }
            fn release_free_pages(&self) {}
            fn drop_caches(&self) {}
        }

        let (body, mut sent) = (Bytes::from(vec![7; 3 * LARGE_BYTES]), Vec::new());
        Message::Reply(9, RpcResponse::Nodes(body.clone())).encode(&mut sent);
        Message::Raft(body.clone()).encode(&mut sent);
        let (mut stream, limits) =
            (&sent[..], (FRAME_MAX, Headroom::new(1 << 30, 1 << 30, Box::new(Full))));
        let (kind, payload) = next(&mut stream, limits, || ()).await.unwrap();
        let Ok(Some(Message::Reply(9, response))) = Message::decode(kind, payload) else {
            panic!()
        };
        assert_eq!(response.into_reply().unwrap().result, Err(NoMemory.into()));
        assert!(next(&mut stream, limits, || ()).await.unwrap().1 == body);
    }

    #[tokio::test]
    async fn who_is_refused_hears_why() {
        let (mut one, mut other) = tokio::io::duplex(1 << 16);
        let own = hello(1);
        let (received, ()) = tokio::join!(greet(&mut one, &own), refuse(&mut other, "no\nTLS"));
        assert_eq!(crate::tls::refusal(&received.unwrap_err()).unwrap(), "no\\nTLS");
    }

    #[tokio::test]
    async fn a_dialled_server_of_a_release_before_0_1_6_is_refused() {
        let (mut one, mut other) = tokio::io::duplex(1 << 16);
        let mut old = hello(2);
        (old.name, old.level) = ("old".to_owned(), 8);
        send_greeting(&mut other, &old).await.unwrap();
        let why = crate::tls::refusal(&greet(&mut one, &hello(1)).await.unwrap_err()).unwrap();
        assert!(why.contains("agent old ") && why.contains("then to 0.2.0"), "{why}");
    }

    #[tokio::test]
    async fn strangers_and_endless_frames_are_refused() {
        let mut wrong = Vec::from(MAGIC);
        wrong.extend([VERSION + 1, 0, 0, 0, 0]);
        for (response, why) in [
            (b"GET / HTTP/1.1\r\n\r\n".to_vec(), "no server of this kind"),
            (wrong, "version 2 of the servers' protocol"),
            ([&MAGIC[..], &[VERSION], &[0xff; 4]].concat(), "a handshake of"),
        ] {
            let (mut one, mut other) = tokio::io::duplex(1 << 16);
            other.write_all(&response).await.unwrap();
            let error = greet(&mut one, &hello(1)).await.unwrap_err().to_string();
            assert!(error.contains(why), "{error}");
        }
        let mut endless = &[0xff, 0xff, 0xff, 0xff, 1][..];
        assert!(
            next(&mut endless, LIMITS, || ()).await.unwrap_err().to_string().contains("a frame of")
        );
        let mut torn = &[9, 0, 0, 0, 1, 2][..];
        assert_eq!(
            next(&mut torn, LIMITS, || ()).await.unwrap_err().kind(),
            io::ErrorKind::UnexpectedEof
        );
    }
}
