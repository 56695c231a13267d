//! The one part of a response that can be large, and frames that do not copy it.

use bytes::{BufMut as _, Bytes};

use super::{Message, RpcResponse};
use crate::api::{self, Body};

/// MessagePack's marker of bytes with a 32-bit length.
const BIN32: u8 = 0xc6;

impl RpcResponse {
    /// Its body, if that grows with the state.
    pub fn body_mut(&mut self) -> Option<&mut Bytes> {
        match self {
            Self::Api(api::Reply {
                result: Ok(Body::Json(body) | Body::Value(body) | Body::RolledBack(body)),
                ..
            })
            | Self::Nodes(body) => Some(body),
            Self::Delta(reply) => Some(&mut reply.patches),
            _ => None,
        }
    }

    /// Whether it is the next step of a subscription.
    #[must_use]
    pub const fn is_delta(&self) -> bool {
        matches!(self, Self::Delta(_))
    }

    /// Whether it waits in the backlog of its link. The rows that anti-entropy fetches do not: health updates wait for them.
    pub fn is_large(&mut self) -> bool {
        !matches!(self, Self::Nodes(_))
            && self.body_mut().is_some_and(|it| it.len() > api::QUICK_BYTES)
    }

    /// The error that takes the place of a response which cannot be rendered or sent.
    #[must_use]
    pub fn refusal(error: impl Into<api::Error>) -> Self {
        Self::Api(error.into().into())
    }

    /// The frame of [`Message::Reply`]: what precedes the body, the body, and what follows it.
    #[must_use]
    pub fn into_frame(mut self, number: u64) -> [Bytes; 3] {
        let body = self.body_mut().map(std::mem::take).unwrap_or_default();
        // The frames with two different bodies of one byte differ only where the body stands.
        let [mut head, other] = [b"0", b"1"].map(|placeholder| {
            let (mut response, mut frame) = (self.clone(), Vec::new());
            if let Some(body) = response.body_mut() {
                *body = Bytes::from_static(placeholder);
            }
            Message::Reply(number, response).encode(&mut frame);
            frame
        });
        let Some(at) = head.iter().zip(&other).position(|(one, other)| one != other) else {
            return [head.into(), body, Bytes::new()];
        };
        let (tail, short) =
            (head.split_off(at + 1), |length: usize| u32::try_from(length).unwrap_or(u32::MAX));
        // Without the placeholder's marker and length.
        head.truncate(at - 2);
        head.put_u8(BIN32);
        head.put_u32(short(body.len()));
        let length = short(head.len() + body.len() + tail.len() - Message::HEADER_BYTES);
        head[..4].copy_from_slice(&length.to_le_bytes());
        [head.into(), body, tail.into()]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_frame_in_parts_equals_the_whole_one() {
        let body = Bytes::from(vec![7; 70_000]);
        for response in [
            RpcResponse::Api(api::Reply { is_filtered: true, ..Body::Json(body.clone()).into() }),
            RpcResponse::Nodes(body),
            RpcResponse::NotLeader,
        ] {
            let mut whole = Vec::new();
            Message::Reply(9, response.clone()).encode(&mut whole);
            assert!(response.into_frame(9).concat() == whole);
        }
    }
}
