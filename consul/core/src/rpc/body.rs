//! The one part of a response that can be large, and frames that do not copy it.

use bytes::{BufMut as _, Bytes};

use super::{Message, RpcResponse};
use crate::api::{self, Body};
use crate::entry::{self, EncodingError};
use crate::headroom::UNCHECKED_MIN;

/// MessagePack's marker of bytes with a 32-bit length.
const BIN32: u8 = 0xc6;
/// A body begins within so many bytes of its reply. Only names and a few numbers precede it.
const HEAD_BYTES_MAX: usize = 160;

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

    /// Decodes a reply. A large body stays in `payload`, because there may be no memory for a copy.
    pub(super) fn decode(payload: &Bytes) -> Result<Self, EncodingError> {
        if payload.len() > UNCHECKED_MIN {
            // A number before the body may have the byte of the marker too.
            let mut markers = (0..HEAD_BYTES_MAX).filter(|at| payload[*at] == BIN32);
            if let Some(response) = markers.find_map(|at| Self::decode_around_body(payload, at)) {
                return Ok(response);
            }
        }
        entry::decode(payload)
    }

    /// `None`: the marker at this position is not that of the body.
    fn decode_around_body(payload: &Bytes, at: usize) -> Option<Self> {
        let (length, rest) = payload[at + 1..].split_first_chunk()?;
        let (body, tail) = rest.split_at_checked(u32::from_be_bytes(*length) as usize)?;
        if tail.len() > body.len() {
            return None;
        }
        let with_placeholder = [&payload[..=at], &1_u32.to_be_bytes(), b"?", tail].concat();
        let mut response: Self = entry::decode(&with_placeholder).ok()?;
        *response.body_mut().filter(|it| **it == b"?"[..])? = payload.slice_ref(body);
        Some(response)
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
    fn a_large_body_is_not_copied_out_of_its_frame() {
        let (body, mut payload) = (Body::Json(vec![BIN32; UNCHECKED_MIN].into()), Vec::new());
        let read = Some((u64::from(BIN32), api::QueryMeta::LEADER));
        let reply = api::Reply { result: Ok(body), read, is_filtered: true };
        entry::encode(&RpcResponse::Api(reply.clone()), &mut payload);
        let payload = Bytes::from(payload);
        let mut decoded = RpcResponse::decode(&payload).unwrap();
        assert!(payload.as_ptr_range().contains(&decoded.body_mut().unwrap().as_ptr()));
        assert!(decoded.into_reply() == Some(reply));
    }

    #[test]
    fn a_large_snapshot_is_not_copied_although_a_number_before_it_looks_like_its_marker() {
        let patches = Bytes::from(vec![BIN32; 2 * UNCHECKED_MIN]);
        let source = u64::from_be_bytes([BIN32, 0, 0x1f, 0, 0, BIN32, 0, 0]);
        let empty = (crate::store::Store::default(), api::QueryMeta::LEADER);
        let mut reply = api::DeltaReply::whole(source, empty, Vec::new(), None);
        reply.patches = patches.clone();
        reply.checksum = Some(7);
        let mut payload = Vec::new();
        entry::encode(&RpcResponse::Delta(Box::new(reply)), &mut payload);
        let payload = Bytes::from(payload);
        let Ok(RpcResponse::Delta(decoded)) = RpcResponse::decode(&payload) else { panic!() };
        assert!(payload.as_ptr_range().contains(&decoded.patches.as_ptr()));
        assert!(decoded.patches == patches);
        assert_eq!((decoded.source, decoded.checksum), (source, Some(7)));
    }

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
