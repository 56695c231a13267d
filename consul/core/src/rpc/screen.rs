//! What a server does with a frame of a client agent or of another datacenter before it decodes it.

use rmpv::ValueRef;

use super::RpcResponse;
use super::message::{CALL, CANCEL, PAUSE, PING};
use crate::acl::{ANONYMOUS_SECRET, Authorizer, Denied, Resource, Secret};
use crate::egress::Refusal;
use crate::headroom::{Headroom, UPLOAD_BYTES};
use crate::{api, footprint};

/// How an agent's call with an API request goes on after the header of its map.
const API_PREFIX: &[u8] = b"\xa4what\x81\xa3Api";

/// The limits of one link.
#[derive(Clone, Copy, Debug)]
pub struct Screen {
    /// The longest call that is decoded whoever makes it.
    call_bytes_max: usize,
}

/// The verdict on a frame.
#[derive(Debug)]
pub enum Screened {
    /// It may be decoded.
    Decode,
    /// Only servers have a reason to send it.
    Skip,
    /// The call with this number gets this response.
    Refuse(u64, Box<RpcResponse>),
    /// The call with this number may be decoded if its caller is authorized.
    Authorize(u64, LargeCall),
}

/// A part of a backup, or a service with very many checks.
#[derive(Debug)]
pub struct LargeCall {
    /// The caller's token. It is never empty, so the server's default token is not used.
    pub token: Secret,
    is_backup: bool,
}

impl LargeCall {
    /// Judges its caller. The decoded call is judged again.
    ///
    /// # Errors
    /// It may make no such call.
    pub fn authorize(&self, caller: &Authorizer) -> Result<(), Denied> {
        if self.is_backup {
            caller.require(Resource::Acl.write(""))
        } else {
            caller.require_writer()
        }
    }

    fn of(mut value: &[u8]) -> Option<Self> {
        let call = rmpv::decode::read_value_ref(&mut value).ok()?;
        let what = field(&call, "what")?;
        let is_among = |names: &[&str]| names.iter().any(|name| field(what, name).is_some());
        let is_backup = is_among(&["Backup", "RemoteBackup"])
            || field(what, "Tell").is_some_and(|change| field(change, "Restore").is_some());
        let token = field(&call, "caller").and_then(|caller| text(field(caller, "Token")?));
        let token = token.filter(|token| !token.is_empty()).unwrap_or(ANONYMOUS_SECRET);
        (is_backup || is_among(&["Tell", "Sync"])).then(|| Self { token: token.into(), is_backup })
    }
}

fn text<'a>(value: &'a ValueRef<'_>) -> Option<&'a str> {
    if let ValueRef::String(text) = value { text.as_str() } else { None }
}

fn field<'a>(map: &'a ValueRef<'a>, name: &str) -> Option<&'a ValueRef<'a>> {
    let ValueRef::Map(fields) = map else { return None };
    fields.iter().find(|(key, _)| text(key) == Some(name)).map(|(_, value)| value)
}

impl Screen {
    /// A call may be longer than the HTTP body that it was parsed from.
    pub(crate) const fn new(body_max: usize) -> Self {
        Self { call_bytes_max: body_max.saturating_mul(2) }
    }

    /// Judges a frame by its kind and payload.
    #[must_use]
    pub fn judge(self, kind: u8, payload: &[u8]) -> Screened {
        let (number, value) = match (kind, payload.split_first_chunk()) {
            (CALL, Some((number, [_format, value @ ..]))) => (u64::from_le_bytes(*number), value),
            (CALL | CANCEL | PING | PAUSE, _) => return Screened::Decode,
            _ => return Screened::Skip,
        };
        let (bytes, limit) = (value.len(), self.call_bytes_max);
        let why = match footprint::check_msgpack(value) {
            Ok(()) if bytes <= limit => return Screened::Decode,
            Ok(()) => match LargeCall::of(value) {
                Some(call) => return Screened::Authorize(number, call),
                None => format!(
                    "the request of {bytes} bytes is larger than the server's limit of {limit} bytes. See limits.kv_max_value_size"
                ),
            },
            Err(error) => error.to_string(),
        };
        let response = if value.get(1..).is_some_and(|rest| rest.starts_with(API_PREFIX)) {
            RpcResponse::Api(api::Error::TooLarge(why).into())
        } else {
            RpcResponse::Done(Err(why))
        };
        Screened::Refuse(number, Box::new(response))
    }

    /// Refuses a large request of the API while the memory is nearly exhausted. It holds for the calls of servers too, which forward
    /// such requests to the leader. Restores and anti-entropy limit their own calls in flight.
    #[must_use]
    pub fn refuse_without_memory(kind: u8, payload: &[u8], headroom: Headroom) -> Option<Screened> {
        if kind != CALL || payload.len() < UPLOAD_BYTES {
            return None;
        }
        let (number, [_format, _map, fields @ ..]) = payload.split_first_chunk()? else {
            return None;
        };
        if !fields.starts_with(API_PREFIX) || headroom.admit_upload().is_ok() {
            return None;
        }
        let response = RpcResponse::refusal(Refusal::NoMemoryForBody);
        Some(Screened::Refuse(u64::from_le_bytes(*number), Box::new(response)))
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::acl::DefaultPolicy;
    use crate::acl::tests::caller;
    use crate::entry::Change;
    use crate::rpc::{Message, RpcRequest};

    fn judge(message: &Message) -> Screened {
        let mut frame = Vec::new();
        message.encode(&mut frame);
        Screen::new(1 << 18).judge(frame[4], &frame[Message::HEADER_BYTES..])
    }

    fn call(request: RpcRequest, token: &str) -> Screened {
        judge(&Message::Call(7, RpcRequest::with_token(request, &token.into()), false))
    }

    #[test]
    fn a_frame_that_would_decode_into_many_times_its_size_is_not_decoded() {
        let nodes = |name: &str, count| call(RpcRequest::Nodes(vec![name.to_owned(); count]), "");
        assert!(matches!(nodes("node-1", 10_000), Screened::Decode));
        assert!(matches!(nodes("", 400_000), Screened::Refuse(7, _)));
        assert!(matches!(nodes(&"a".repeat(1 << 20), 1), Screened::Refuse(7, _)));
        assert!(matches!(judge(&Message::Reply(7, RpcResponse::NotLeader)), Screened::Skip));
        assert!(matches!(Screen::new(1 << 18).judge(CALL, &[0x91; 5_000]), Screened::Refuse(..)));
    }

    #[test]
    fn an_api_request_is_refused_with_a_reply_of_the_api() {
        let mut request = api::Request::new(api::Operation::Changes);
        request.translate_for = "a".repeat(1 << 20);
        let Screened::Refuse(_, response) = call(RpcRequest::Api(request), "t") else { panic!() };
        assert!(matches!(response.into_reply().unwrap().result, Err(api::Error::TooLarge(_))));
    }

    #[test]
    fn a_server_without_memory_refuses_only_large_requests_of_the_api() {
        let screened = |request, headroom| {
            let mut frame = Vec::new();
            let call = RpcRequest::with_token(request, &"t".into());
            Message::Call(7, call, false).encode(&mut frame);
            Screen::refuse_without_memory(frame[4], &frame[Message::HEADER_BYTES..], headroom)
        };
        let of_size = |bytes| {
            let mut request = api::Request::new(api::Operation::Changes);
            request.translate_for = "a".repeat(bytes);
            RpcRequest::Api(request)
        };
        let full = crate::headroom::tests::nearly_full();
        let Some(Screened::Refuse(7, response)) = screened(of_size(100_000), full) else {
            panic!()
        };
        assert!(matches!(response.into_reply().unwrap().result, Err(api::Error::Busy(_))));
        assert!(screened(of_size(100_000), Headroom::UNLIMITED).is_none());
        assert!(screened(of_size(1_000), full).is_none());
        let restore = RpcRequest::Apply(Change::Restore(Bytes::from(vec![0; 100_000])));
        assert!(screened(restore, full).is_none());
    }

    #[test]
    fn a_large_restore_is_authorized_before_it_is_decoded() {
        for (sent, judged) in [("", ANONYMOUS_SECRET), ("t", "t")] {
            let restore = RpcRequest::Apply(Change::Restore(Bytes::from(vec![0; 1 << 20])));
            let Screened::Authorize(7, large) = call(restore, sent) else { panic!() };
            assert_eq!(large.token.expose(), judged);
            assert!(large.authorize(&caller(&[], DefaultPolicy::Allow)).is_err());
            assert!(large.authorize(&caller(&["acl = \"write\""], DefaultPolicy::Deny)).is_ok());
        }
    }
}
