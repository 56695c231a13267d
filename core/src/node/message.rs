//! Messages from one application to another: docs/protocol.md, "Application messages".

use bytes::Bytes;

use super::{Node, Turn};
use crate::config::Config;
use crate::io::{Cx, Message, StreamId};
use crate::layer::{Send, UserSend};
use crate::msg::swim::Ack;
use crate::note::Note;
use crate::pool::NodeId;
use crate::stats::DropReason;
use crate::time::SECOND;
use crate::wire::swim::encode_ack;

/// The largest payload.
pub const MESSAGE_BYTES_MAX: usize = 4 << 20;
/// The most payloads on one stream.
pub(super) const PAYLOADS_MAX: usize = 1_024;
/// The sequence numbers of the acks with which a receiver says whether its application has room.
pub(super) const READY: u32 = 0;
pub(super) const BUSY: u32 = 1;
/// Nothing tells the sender of a datagram that a queue on its way is full. So datagrams get only this burst and this rate, which
/// ordinary buffers and lines carry, and further messages take a stream.
const DATAGRAM_BURST_BYTES: u64 = 48 << 10;
const DATAGRAM_BYTES_PER_SECOND: u64 = 128 << 10;
/// What a datagram counts for besides its payload.
pub(super) const DATAGRAM_OVERHEAD: usize = 128;
/// Far above Serf's own type numbers.
pub(super) const TYPE: u8 = 0x55;
/// Several payloads, each after its length. It has its own type because applications of 0.1.4 expect only short ones.
pub(super) const BULK_TYPE: u8 = 0x56;

/// Whether an application message of `len` bytes may go in a datagram. Members of 0.1.4 expect at most 1,024.
#[must_use]
pub fn fits_datagram(config: &Config, from: &str, to: &str, len: usize) -> bool {
    len <= config.message_bytes_max(from, to).min(1_024)
}

/// `None`: a name is longer than that of any member that can receive it.
pub(super) fn head(kind: u8, from: &str, to: &str) -> Option<Vec<u8>> {
    let mut head = vec![kind];
    for name in [from, to] {
        head.push(u8::try_from(name.len()).ok()?);
        head.extend_from_slice(name.as_bytes());
    }
    Some(head)
}

impl Node {
    /// Sends one datagram to a member, if that is known. It changes no state but that of the nonces.
    #[doc(hidden)]
    pub fn send_to_member(&mut self, to: &str, payload: &[u8], cx: &mut Cx<'_>) {
        let Some(node) = cx.pool.find(to).filter(|_| !self.shut_down) else { return };
        let mut scratch = cx.out.take_scratch();
        let turn = &mut Turn { pool: cx.pool, out: cx.out, scratch: &mut scratch };
        self.send_datagram(node, payload, turn);
        cx.out.return_scratch(scratch);
    }

    pub(super) fn send_datagram(&mut self, node: NodeId, payload: &[u8], turn: &mut Turn<'_>) {
        let head = head(TYPE, turn.pool.name(self.id()), turn.pool.name(node));
        let Some((record, mut message)) = self.swim.record(node).zip(head) else { return };
        message.extend_from_slice(payload);
        let to = turn.pool.profile(record.profile).socket_addr();
        let send = UserSend { to, member: Some(record.profile), message: message.into() };
        self.send(Send::User(Box::new(send)), turn);
    }

    pub(crate) fn send_application_message(&mut self, to: &str, payload: Bytes, cx: &mut Cx<'_>) {
        let node = cx.pool.find(to).filter(|it| !self.shut_down && self.swim.record(*it).is_some());
        let Some(node) = node else {
            return cx.out.note(|| Note::MessagesGivenUp {
                to: to.into(),
                count: 1,
                failure: None,
            });
        };
        let is_short = fits_datagram(&self.config, cx.pool.name(self.id()), to, payload.len());
        let is_held = self.streams.bulk.as_ref().is_some_and(|it| it.holds_back_datagrams(node));
        if is_short && !is_held && self.admit_datagram(payload.len(), cx.now.as_nanos()) {
            self.send_to_member(to, &payload, cx);
        } else {
            self.with_turn(cx, |this, turn| this.send_bulk(node, payload, is_short, turn));
        }
    }

    /// Charges a datagram to the burst, unless that is used up.
    fn admit_datagram(&mut self, len: usize, now: u64) -> bool {
        let time = |bytes: u64| bytes * SECOND / DATAGRAM_BYTES_PER_SECOND;
        let paid_at =
            self.streams.datagrams_paid_at.max(now) + time((len + DATAGRAM_OVERHEAD) as u64);
        let is_admitted = paid_at - now <= time(DATAGRAM_BURST_BYTES);
        if is_admitted {
            self.streams.datagrams_paid_at = paid_at;
        }
        is_admitted
    }

    pub(crate) fn flush(&mut self, begins: bool) -> (usize, bool) {
        let left = self.serf.flush_events(begins)
            + self.streams.bulk.as_mut().map_or(0, |it| it.flush(begins));
        (left, left > 0 && self.swim.has_peers())
    }

    /// Messages have arrived on a stream. Returns false if the stream must be reset: its sender takes an orderly end for a receipt.
    pub(super) fn on_batch(&mut self, id: StreamId, body: &[u8], turn: &mut Turn<'_>) -> bool {
        let (mut payloads, is_busy) = (body, turn.out.is_application_busy);
        match take_name(&mut payloads).zip(take_name(&mut payloads)) {
            Some((from, to))
                if to == turn.pool.name(self.id()) && (is_busy || payloads.is_empty()) =>
            {
                if !payloads.is_empty() {
                    turn.out.note(|| Note::MessagesRefused { from: from.into() });
                }
                turn.scratch.message.clear();
                let ack = Ack { seq_no: if is_busy { BUSY } else { READY }, payload: None };
                encode_ack(&ack, &mut turn.scratch.message);
                self.send_message(id, false, turn);
                true
            }
            names => {
                let is_mine = names.is_some_and(|(_, to)| to == turn.pool.name(self.id()));
                self.on_application_message(BULK_TYPE, body, turn);
                is_mine
            }
        }
    }

    pub(super) fn on_application_message(
        &mut self,
        kind: u8,
        mut body: &[u8],
        turn: &mut Turn<'_>,
    ) {
        match take_name(&mut body).zip(take_name(&mut body)) {
            Some((from, to)) if to == turn.pool.name(self.id()) => {
                let whole = (kind == TYPE).then(|| core::mem::take(&mut body));
                let parts = core::iter::from_fn(|| take_payload(&mut body)).take(PAYLOADS_MAX);
                for payload in whole.into_iter().chain(parts) {
                    turn.out.message(Message { from: from.into(), payload: payload.into() });
                }
                if !body.is_empty() {
                    self.stats.drop(DropReason::Decode);
                }
            }
            // This node has the address of a former member.
            Some(_) => self.stats.drop(DropReason::WrongName),
            None => self.stats.drop(DropReason::Decode),
        }
    }
}

fn take_payload<'a>(bytes: &mut &'a [u8]) -> Option<&'a [u8]> {
    let (len, rest) = bytes.split_first_chunk()?;
    let len =
        usize::try_from(u32::from_be_bytes(*len)).ok().filter(|it| *it <= MESSAGE_BYTES_MAX)?;
    let payload;
    (payload, *bytes) = rest.split_at_checked(len)?;
    Some(payload)
}

fn take_name<'a>(bytes: &mut &'a [u8]) -> Option<&'a str> {
    let len = usize::from(*bytes.split_off_first()?);
    str::from_utf8(bytes.split_off(..len)?).ok()
}
