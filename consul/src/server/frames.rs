//! What goes over the connections of servers: a greeting that says who speaks and in which version, then frames.

use std::io;
use std::time::Duration;

use bytes::{BufMut as _, Bytes};
use nix::sys::socket::{setsockopt, sockopt};
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::timeout;
use uwasa_catalog::entry::{self, ServerId};
use uwasa_catalog::replica::ClusterId;
use uwasa_core::text::shown;

use crate::tls::refused;

/// The beginning of every connection: what it is, and the version of what follows.
const MAGIC: [u8; 7] = *b"uwasa-s";
const VERSION: u8 = 1;
/// In its place: a text follows that says why nobody is heard.
const REFUSAL: u8 = 0;
/// Longest greeting.
const GREETING_MAX: usize = 64 << 10;
/// Longest frame: a backup that is restored.
const FRAME_MAX: usize = (1 << 30) + (1 << 20);
/// How long a greeting may take.
pub(super) const PATIENCE: Duration = Duration::from_secs(5);
/// How long one who is refused may go on speaking.
const FAREWELL: Duration = Duration::from_secs(1);

/// After so many seconds of silence the system asks whether the other side is still there.
const SILENCE: u32 = 2;

/// Who speaks.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct Hello {
    /// 0: no server.
    pub(crate) id: ServerId,
    /// Its node, by name and id.
    pub(crate) name: String,
    pub(crate) node_id: String,
    /// The cluster that it takes part in.
    pub(crate) cluster: Option<ClusterId>,
    /// With how many servers it would begin one.
    pub(crate) expect: usize,
}

impl Hello {
    /// For those who were greeted with another.
    pub(super) fn frame(&self) -> Frame {
        let mut bytes = Vec::new();
        entry::encode(self, &mut bytes);
        (Kind::Hello, bytes.into())
    }
}

/// What a frame is about.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Kind {
    /// Of the agreement.
    Raft = 1,
    /// Before there is a cluster.
    Word = 2,
    /// The speaker has changed.
    Hello = 3,
    /// Something is asked: a number, and what.
    Call = 4,
    /// The answer, with the number.
    Reply = 5,
    /// Whoever asked has gone.
    Forget = 6,
}

/// A frame on its way.
pub(crate) type Frame = (Kind, Bytes);

impl Kind {
    fn read(byte: u8) -> Option<Self> {
        [Self::Raft, Self::Word, Self::Hello, Self::Call, Self::Reply, Self::Forget]
            .into_iter()
            .find(|kind| *kind as u8 == byte)
    }
}

/// Appends a frame.
pub(crate) fn put(out: &mut Vec<u8>, (kind, bytes): &Frame) {
    out.put_u32_le(u32::try_from(bytes.len()).unwrap_or(u32::MAX));
    out.put_u8(*kind as u8);
    out.put_slice(bytes);
}

/// Sets a connection up: what is written goes at once, and a cut of the network ends it soon, so that another one takes its
/// place. Left alone, the system would try again ever more seldom, for minutes after the cut was mended.
pub(crate) fn prepare(stream: &TcpStream) -> io::Result<()> {
    stream.set_nodelay(true)?;
    setsockopt(stream, sockopt::KeepAlive, &true)?;
    setsockopt(stream, sockopt::TcpKeepIdle, &SILENCE)?;
    setsockopt(stream, sockopt::TcpKeepInterval, &1)?;
    setsockopt(stream, sockopt::TcpUserTimeout, &(2 * SILENCE * 1_000))?;
    Ok(())
}

/// A number with what belongs to it.
pub(crate) fn numbered<T: Serialize>(number: u64, value: &T) -> Bytes {
    let mut out = number.to_le_bytes().to_vec();
    entry::encode(value, &mut out);
    out.into()
}

/// The number at the beginning, and the rest.
pub(crate) fn number(bytes: &[u8]) -> Option<(u64, &[u8])> {
    let (number, rest) = bytes.split_first_chunk()?;
    Some((u64::from_le_bytes(*number), rest))
}

/// The next frame. One of a kind that this version does not know is passed over.
pub(crate) async fn next<S: AsyncRead + Unpin>(stream: &mut S) -> io::Result<Frame> {
    loop {
        let length = stream.read_u32_le().await? as usize;
        if length > FRAME_MAX {
            return Err(io::Error::other(format!("a frame of {length} bytes")));
        }
        let kind = Kind::read(stream.read_u8().await?);
        // The buffer grows with what comes, not with what is announced.
        let mut frame = Vec::with_capacity(length.min(64 << 10));
        (&mut *stream).take(length as u64).read_to_end(&mut frame).await?;
        if frame.len() < length {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        if let Some(kind) = kind {
            return Ok((kind, frame.into()));
        }
    }
}

/// What is said first.
fn opening(version: u8, said: &[u8]) -> Vec<u8> {
    let mut out = [&MAGIC[..], &[version]].concat();
    out.put_u32_le(u32::try_from(said.len()).unwrap_or(u32::MAX));
    out.extend(said);
    out
}

/// Tells the other side why it is not heard.
pub(super) async fn refuse<S: AsyncRead + AsyncWrite + Unpin>(stream: &mut S, why: &str) {
    let exchange = async {
        stream.write_all(&opening(REFUSAL, why.as_bytes())).await?;
        stream.shutdown().await?;
        // Its greeting is on the way: unheard, it would cut off the answer.
        tokio::io::copy(&mut stream.take(GREETING_MAX as u64), &mut tokio::io::sink()).await
    };
    // It may have gone.
    let _ = timeout(FAREWELL, exchange).await;
}

/// Tells the other side who this is, and hears who it is.
pub(crate) async fn greet<S>(stream: &mut S, own: &Hello) -> io::Result<Hello>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let exchange = async {
        let mut said = Vec::new();
        entry::encode(own, &mut said);
        stream.write_all(&opening(VERSION, &said)).await?;
        stream.flush().await?;
        let mut head = [0; 12];
        stream.read_exact(&mut head).await?;
        let [magic @ .., version, a, b, c, d] = head;
        if magic != MAGIC {
            return Err(io::Error::other("what answers there is no server of this kind"));
        }
        if ![VERSION, REFUSAL].contains(&version) {
            let text =
                format!("it speaks version {version} of the servers' protocol, not {VERSION}");
            return Err(io::Error::other(text));
        }
        let length = u32::from_le_bytes([a, b, c, d]) as usize;
        if length > GREETING_MAX {
            return Err(io::Error::other(format!("a greeting of {length} bytes")));
        }
        let mut heard = vec![0; length];
        stream.read_exact(&mut heard).await?;
        if version == REFUSAL {
            return Err(refused(&shown(&String::from_utf8_lossy(&heard), "")));
        }
        entry::decode(&heard).map_err(io::Error::other)
    };
    timeout(PATIENCE, exchange).await?
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "a test may stop at what must not happen")]
mod tests {
    use super::*;

    fn hello(id: ServerId) -> Hello {
        Hello { id, name: "a".into(), node_id: "b".into(), cluster: Some(7), expect: 3 }
    }

    #[tokio::test]
    async fn both_sides_learn_who_speaks_and_pass_over_what_they_do_not_know() {
        let (mut one, mut other) = tokio::io::duplex(1 << 16);
        let (own, its) = (hello(1), hello(2));
        let (heard, said) = tokio::join!(greet(&mut one, &own), greet(&mut other, &its));
        assert_eq!((heard.unwrap(), said.unwrap()), (its, own));
        let mut out = vec![2, 0, 0, 0, 99, 1, 2];
        put(&mut out, &(Kind::Word, Bytes::from_static(b"word")));
        one.write_all(&out).await.unwrap();
        assert_eq!(next(&mut other).await.unwrap(), (Kind::Word, Bytes::from_static(b"word")));
    }

    #[tokio::test]
    async fn who_is_refused_hears_why() {
        let (mut one, mut other) = tokio::io::duplex(1 << 16);
        let own = hello(1);
        let (heard, ()) = tokio::join!(greet(&mut one, &own), refuse(&mut other, "no\nTLS"));
        assert_eq!(crate::tls::refusal(&heard.unwrap_err()).unwrap(), "no\\nTLS");
    }

    #[tokio::test]
    async fn strangers_and_endless_frames_are_refused() {
        let mut wrong = Vec::from(MAGIC);
        wrong.extend([VERSION + 1, 0, 0, 0, 0]);
        for (said, why) in [
            (b"GET / HTTP/1.1\r\n\r\n".to_vec(), "no server of this kind"),
            (wrong, "version 2 of the servers' protocol"),
            ([&MAGIC[..], &[VERSION], &[0xff; 4]].concat(), "a greeting of"),
        ] {
            let (mut one, mut other) = tokio::io::duplex(1 << 16);
            other.write_all(&said).await.unwrap();
            let error = greet(&mut one, &hello(1)).await.unwrap_err().to_string();
            assert!(error.contains(why), "{error}");
        }
        let mut endless = &[0xff, 0xff, 0xff, 0xff, 1][..];
        assert!(next(&mut endless).await.unwrap_err().to_string().contains("a frame of"));
        let mut torn = &[9, 0, 0, 0, 1, 2][..];
        assert_eq!(next(&mut torn).await.unwrap_err().kind(), io::ErrorKind::UnexpectedEof);
    }
}
