//! The frames that follow the greetings: a 32-bit little-endian length, a kind byte and the payload.

use std::sync::Arc;

use bytes::{Buf as _, BufMut as _, Bytes};
use serde::{Deserialize, Serialize};

use super::{Credential, Hello, Invalidation, RpcRequest, RpcResponse};
use crate::doctor::Report;
use crate::entry::{self, EncodingError};
use crate::headroom::NoMemory;
use crate::replica::bootstrap::BootstrapMessage;

const RAFT: u8 = 1;
const BOOTSTRAP: u8 = 2;
const HELLO: u8 = 3;
pub(super) const CALL: u8 = 4;
const REPLY: u8 = 5;
pub(super) const CANCEL: u8 = 6;
const LEADERLESS: u8 = 7;
pub(super) const PING: u8 = 8;
const PONG: u8 = 9;
const INVALIDATE: u8 = 10;
pub(super) const PAUSE: u8 = 12;
const PROGRESS: u8 = 13;
const OBSTACLE: u8 = 14;
const REPORT: u8 = 15;

/// The estimated size of an encoded value, apart from its body.
const VALUE_BYTES: usize = 128;

/// A frame.
#[derive(Clone, Debug)]
#[expect(clippy::large_enum_variant, reason = "a box around the greeting would save little")]
pub enum Message {
    /// A Raft message, a snapshot chunk or its acknowledgement.
    Raft(Bytes),
    /// A bootstrap message.
    Bootstrap(BootstrapMessage),
    /// An updated greeting.
    Hello(Hello),
    /// An RPC with its call number. The flag is set by a server that forwards the call to its leader; the receiver must
    /// not forward it again.
    Call(u64, Arc<RpcRequest>, bool),
    /// The response to the call with this number.
    Reply(u64, RpcResponse),
    /// Cancels the call with this number.
    Cancel(u64),
    /// To a client: whether the server is cut off from any leader.
    Leaderless(bool),
    /// The heartbeat of a link to another datacenter, with the sender's time.
    Ping(u64),
    /// The answer to the ping with this time; with 0, a sign of life while a long frame arrives.
    Pong(u64),
    /// To an agent that caches tokens: some have changed.
    Invalidate(Invalidation),
    /// To the driver of a server: whether to hold back large replies, because the caller has no memory for them.
    Pause(bool),
    /// Qualifies the pong that follows it.
    Progress(Box<Progress>),
    /// From a server without a leader: why its handshake with another server fails.
    Obstacle(String),
    /// To a server that has dialled this one: the report of `consul doctor`.
    Report(Arc<Report>),
}

/// A server's report on the followed subscriptions that have reached it before a ping. It has compared each with its state, and
/// confirms all that it does not list. A report that would be empty is not sent.
#[derive(Clone, PartialEq, Eq, Default, Debug, Serialize, Deserialize)]
pub struct Progress {
    /// The age in milliseconds of the server's state, and of what it knows of subscriptions to other datacenters.
    pub(crate) lag: [u64; 2],
    /// The calls that were answered since the last report. Their replies may still be on the way.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) answered: Vec<u64>,
    /// The open calls whose rows or rules may be outdated.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) unconfirmed: Vec<u64>,
}

#[derive(Serialize, Deserialize)]
struct Call<Request> {
    #[serde(rename = "what")]
    request: Request,
    #[serde(rename = "is_last")]
    is_forwarded: bool,
    /// Servers without ACLs skip this field.
    #[serde(default, skip_serializing_if = "Credential::is_none")]
    caller: Credential,
}

impl Message {
    /// The length of a frame's header.
    pub const HEADER_BYTES: usize = 5;

    /// If a frame with this kind and this start of its payload is a reply: the payload of an error in its place.
    #[must_use]
    pub fn refused_reply(kind: u8, start: &[u8], refusal: NoMemory) -> Option<Bytes> {
        let mut payload = start.get(..size_of::<u64>()).filter(|_| kind == REPLY)?.to_vec();
        entry::encode(&RpcResponse::refusal(refusal), &mut payload);
        Some(payload.into())
    }

    /// Appends the frame.
    pub fn encode(&self, out: &mut Vec<u8>) {
        let start = out.len();
        out.put_bytes(0, Self::HEADER_BYTES);
        let kind = self.encode_payload(out);
        let length = u32::try_from(out.len() - start - Self::HEADER_BYTES).unwrap_or(u32::MAX);
        out[start..start + 4].copy_from_slice(&length.to_le_bytes());
        out[start + 4] = kind;
    }

    fn encode_payload(&self, out: &mut Vec<u8>) -> u8 {
        match self {
            Self::Raft(bytes) => {
                out.put_slice(bytes);
                RAFT
            }
            Self::Bootstrap(message) => {
                entry::encode(message, out);
                BOOTSTRAP
            }
            Self::Hello(hello) => {
                entry::encode(hello, out);
                HELLO
            }
            Self::Call(number, request, is_forwarded) => {
                out.put_u64_le(*number);
                let (caller, request) = Credential::split(request);
                entry::encode(
                    &Call { request: request.bare(), is_forwarded: *is_forwarded, caller },
                    out,
                );
                CALL
            }
            Self::Reply(number, response) => {
                out.put_u64_le(*number);
                entry::encode(response, out);
                REPLY
            }
            Self::Cancel(number) => {
                out.put_u64_le(*number);
                CANCEL
            }
            Self::Leaderless(is_leaderless) => {
                out.put_u8(u8::from(*is_leaderless));
                LEADERLESS
            }
            Self::Pause(is_paused) => {
                out.put_u8(u8::from(*is_paused));
                PAUSE
            }
            Self::Progress(progress) => {
                entry::encode(progress, out);
                PROGRESS
            }
            Self::Obstacle(why) => {
                out.put_slice(why.as_bytes());
                OBSTACLE
            }
            Self::Report(report) => {
                entry::encode(&**report, out);
                REPORT
            }
            Self::Ping(time) => {
                out.put_u64_le(*time);
                PING
            }
            Self::Pong(time) => {
                out.put_u64_le(*time);
                PONG
            }
            Self::Invalidate(invalidation) => {
                entry::encode(invalidation, out);
                INVALIDATE
            }
        }
    }

    /// Decodes a payload. `None`: the frame is to be skipped, as one of a later version is.
    ///
    /// # Errors
    /// A call or a response cannot be decoded. The connection must end, or its caller would wait forever.
    pub fn decode(kind: u8, mut payload: Bytes) -> Result<Option<Self>, EncodingError> {
        Ok(match kind {
            RAFT => Some(Self::Raft(payload)),
            BOOTSTRAP => entry::decode(&payload).ok().map(Self::Bootstrap),
            HELLO => entry::decode(&payload).ok().map(Self::Hello),
            PAUSE => Some(Self::Pause(*payload == [1])),
            LEADERLESS => Some(Self::Leaderless(*payload == [1])),
            OBSTACLE => Some(Self::Obstacle(String::from_utf8_lossy(&payload).into_owned())),
            REPORT => entry::decode(&payload).ok().map(|it| Self::Report(Arc::new(it))),
            PROGRESS => Some(Self::Progress(entry::decode(&payload)?)),
            INVALIDATE => Some(Self::Invalidate(entry::decode(&payload)?)),
            _ => match (kind, payload.try_get_u64_le()) {
                (CALL, Ok(number)) => {
                    let Call { request, is_forwarded, caller } = entry::decode(&payload)?;
                    Some(Self::Call(number, caller.wrap(Arc::new(request)), is_forwarded))
                }
                (REPLY, Ok(number)) => Some(Self::Reply(number, RpcResponse::decode(&payload)?)),
                (CANCEL, Ok(number)) => Some(Self::Cancel(number)),
                (PING, Ok(time)) => Some(Self::Ping(time)),
                (PONG, Ok(time)) => Some(Self::Pong(time)),
                _ => None,
            },
        })
    }

    /// An estimate of the frame's size that needs no encoding.
    #[must_use]
    pub fn size(&self) -> usize {
        Self::HEADER_BYTES
            + match self {
                Self::Raft(bytes) => bytes.len(),
                Self::Bootstrap(_) | Self::Hello(_) | Self::Invalidate(_) | Self::Report(_) => {
                    VALUE_BYTES
                }
                Self::Call(_, request, _) => VALUE_BYTES + request.body_bytes(),
                Self::Reply(_, response) => VALUE_BYTES + response.body_bytes(),
                Self::Cancel(_) | Self::Ping(_) | Self::Pong(_) => 8,
                Self::Progress(it) => 8 * (2 + it.answered.len() + it.unconfirmed.len()),
                Self::Obstacle(why) => why.len(),
                Self::Leaderless(_) | Self::Pause(_) => 1,
            }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_message_survives_its_encoding_and_unknown_kinds_are_skipped() {
        for message in [
            Message::Raft(Bytes::from_static(b"append")),
            Message::Bootstrap(BootstrapMessage::Yes(7)),
            Message::Hello(Hello { id: 3, ..Hello::default() }),
            Message::Call(9, Arc::new(RpcRequest::Nodes(vec!["a".to_owned()])), true),
            Message::Reply(9, RpcResponse::NotLeader),
            Message::Cancel(9),
            Message::Leaderless(true),
            Message::Pause(true),
            Message::Obstacle("unknown CA".to_owned()),
            Message::Progress(Box::new(Progress {
                lag: [1, 2],
                answered: vec![3],
                unconfirmed: vec![4],
            })),
            Message::Report(Arc::new(Report { time: 7, ..Report::default() })),
            Message::Ping(5),
            Message::Pong(5),
            Message::Call(9, RpcRequest::with_token(RpcRequest::Datacenters, &"t".into()), false),
            Message::Invalidate(Invalidation::default()),
        ] {
            let mut out = vec![0xff];
            message.encode(&mut out);
            let mut frame = Bytes::from(out).slice(1..);
            let (length, kind) = (frame.get_u32_le(), frame.get_u8());
            assert_eq!(length as usize, frame.len());
            let read = Message::decode(kind, frame).unwrap().unwrap();
            assert_eq!(format!("{read:?}"), format!("{message:?}"));
        }
        assert!(Message::decode(99, Bytes::from_static(&[0; 9])).unwrap().is_none());
        assert!(Message::decode(CALL, Bytes::from_static(&[0; 9])).is_err());
    }

    #[test]
    fn the_first_format_of_frame_15_is_read_and_a_report_that_cannot_be_read_is_skipped() {
        let payload = b"\x01\x83\xa4time\x07\xa7reaches\x91\xa2s2\xa5later\xc3";
        let read = Message::decode(15, Bytes::from_static(payload)).unwrap();
        let sent = Report { time: 7, reaches: vec!["s2".to_owned()], ..Report::default() };
        assert!(matches!(read, Some(Message::Report(it)) if *it == sent));
        assert!(Message::decode(15, Bytes::from_static(b"\x01\xc1")).unwrap().is_none());
    }

    #[test]
    fn the_first_format_of_frame_13_is_read() {
        let payload = b"\x01\x83\xa3lag\x92\x01\x02\xa8answered\x91\x03\xabunconfirmed\x91\x04";
        let read = Message::decode(13, Bytes::from_static(payload)).unwrap();
        let sent = Progress { lag: [1, 2], answered: vec![3], unconfirmed: vec![4] };
        assert!(matches!(read, Some(Message::Progress(it)) if *it == sent));
    }
}
