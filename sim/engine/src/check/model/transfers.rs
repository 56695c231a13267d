//! docs/protocol.md, "Application messages": those that are too long for a datagram.

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;

use uwasa_core::io::StreamId;
use uwasa_core::msg::swim::MessageType;
use uwasa_core::pool::NodeId;
use uwasa_core::time::{MILLISECOND, duration_nanos};
use uwasa_core::trace::MemberStatus;
use uwasa_core::wire::stream::StreamMessage;
use uwasa_core::wire::swim::{decode_ack, decode_user_header};
use uwasa_sim_scenario::Nanos;

use super::Verdict;
use super::process::{Duty, Process};
use super::step::{Effect, Step};

const TYPE: u8 = 86;
const STREAMS_MAX: usize = 64;
const ATTEMPTS: u32 = 5;
const BUSY_PAUSE: Nanos = 100 * MILLISECOND;

#[derive(Default)]
struct Queue {
    payloads: VecDeque<Vec<u8>>,
    /// The attempts that have failed in a row.
    failures: u32,
    /// The receiver has answered that it has no room.
    is_busy: bool,
    /// When the queue began, or its last stream ended.
    idle_from: Nanos,
}

#[derive(Default)]
pub(super) struct Transfers {
    queues: BTreeMap<NodeId, Queue>,
    /// The receiver of each stream, and the number of payloads on it.
    open: BTreeMap<StreamId, (NodeId, usize)>,
}

/// The names of sender and receiver, and the payloads.
type Batch<'a> = ([&'a [u8]; 2], Vec<&'a [u8]>);

fn decode(message: &StreamMessage) -> Option<Batch<'_>> {
    let mut rest = decode_user_header(message.body()).ok()?.1.strip_prefix(&[TYPE])?;
    let mut name = || {
        let len = *rest.split_off_first()?;
        rest.split_off(..usize::from(len))
    };
    let (names, mut payloads) = ([name()?, name()?], Vec::new());
    while let Some((len, tail)) = rest.split_first_chunk() {
        rest = tail;
        payloads.push(rest.split_off(..u32::from_be_bytes(*len) as usize)?);
    }
    Some((names, payloads))
}

impl Transfers {
    pub(super) fn has(&self, id: StreamId) -> bool {
        self.open.contains_key(&id)
    }

    pub(super) fn accept(&mut self, to: NodeId, payload: Vec<u8>, now: Nanos) {
        let queue =
            self.queues.entry(to).or_insert_with(|| Queue { idle_from: now, ..Queue::default() });
        queue.payloads.push_back(payload);
    }

    /// A stream carries the oldest messages, or may be empty while their receiver is busy.
    pub(super) fn check_sent(
        &mut self,
        id: StreamId,
        sent: Option<&StreamMessage>,
        step: &Step<'_>,
    ) -> Verdict {
        let Some((to, count)) = self.open.get_mut(&id) else { return Ok(()) };
        let (queue, name) = (self.queues.entry(*to).or_default(), step.name(*to));
        let (names, payloads) = sent.and_then(decode).unwrap_or_default();
        ensure!(
            names == [step.name(step.node.id()), name].map(str::as_bytes)
                && (queue.is_busy || !payloads.is_empty())
                && queue.payloads.iter().take(payloads.len()).eq(&payloads),
            "does not send {name} the oldest messages that wait for it"
        );
        *count = payloads.len();
        Ok(())
    }

    fn end(&mut self, id: StreamId, now: Nanos) -> Option<&mut Queue> {
        let queue = self.queues.get_mut(&self.open.remove(&id)?.0)?;
        queue.idle_from = now;
        Some(queue)
    }

    pub(super) fn on_finished(&mut self, id: StreamId, now: Nanos) {
        let Some((to, count)) = self.open.remove(&id) else { return };
        let queue = self.queues.entry(to).or_default();
        queue.payloads.drain(..count.min(queue.payloads.len()));
        (queue.failures, queue.is_busy, queue.idle_from) = (0, false, now);
        self.queues.retain(|_, it| !it.payloads.is_empty());
    }

    pub(super) fn on_reply(&mut self, id: StreamId, reply: Option<&StreamMessage>, now: Nanos) {
        let ack = reply.filter(|it| it.kind() == MessageType::Ack);
        if let Some(ack) = ack.and_then(|it| decode_ack(it.body()).ok())
            && let Some(queue) = self.end(id, now)
        {
            (queue.failures, queue.is_busy) = (0, ack.seq_no == 1);
        }
    }

    /// The stream has ended without a receipt or an answer.
    pub(super) fn on_closed(&mut self, id: StreamId, now: Nanos) {
        if let Some(queue) = self.end(id, now) {
            (queue.failures, queue.is_busy) = (queue.failures + 1, false);
        }
    }

    pub(super) fn duties(&self, duty: &mut Duty, step: &Step<'_>) {
        let pause = (duration_nanos(step.config.tcp_timeout) / 2).max(BUSY_PAUSE);
        for (to, queue) in self.queues.iter().filter(|_| self.open.len() < STREAMS_MAX) {
            if self.open.values().all(|it| it.0 != *to) {
                duty.add(queue.idle_from + pause, "send its application's messages");
            }
        }
    }
}

impl Process {
    pub(super) fn on_transfer_dial(
        &mut self,
        id: StreamId,
        member: NodeId,
        to: SocketAddr,
        step: &Step<'_>,
    ) -> Verdict {
        let (Transfers { queues, open }, name) = (&mut self.streams.transfers, step.name(member));
        ensure!(
            queues.contains_key(&member)
                && self.table.get(member).is_some_and(|it| it.addr() == to),
            "dials {to} for {name}, although no message waits for a member there"
        );
        ensure!(open.values().all(|it| it.0 != member), "has two streams of messages to {name}");
        open.insert(id, (member, 0));
        Ok(())
    }

    /// A node gives up messages only after its last attempt, or when their receiver is no longer listed.
    pub(super) fn check_given_up(&mut self, step: &Step<'_>) -> Verdict {
        let queues = &mut self.streams.transfers.queues;
        for (name, count, has_failed) in &step.outputs.given_up {
            let Some(id) = step.pool.find(name) else { continue };
            let status = self.table.get(id).and_then(|it| it.status);
            if !has_failed {
                queues.retain(|it, _| *it != id || status.is_some());
                continue;
            }
            let queue = queues.entry(id).or_default();
            let attempts = if status == Some(MemberStatus::Alive) { ATTEMPTS } else { 1 };
            ensure!(
                queue.failures >= attempts && *count <= queue.payloads.len(),
                "gives up {count} messages to {name} after {} failed attempts",
                queue.failures
            );
            queue.payloads.drain(..*count);
            queue.failures = 0;
            queues.retain(|_, it| !it.payloads.is_empty());
        }
        Ok(())
    }
}

/// A node finishes a stream without an answer only if its application has got all messages.
pub(super) fn check_received(
    id: StreamId,
    message: &StreamMessage,
    reply: Option<&StreamMessage>,
    step: &Step<'_>,
) -> Verdict {
    let Some(([from, to], payloads)) = decode(message) else { return Ok(()) };
    let is_mine = to == step.name(step.node.id()).as_bytes();
    ensure!(
        is_mine == step.has(&|it| matches!(it, Effect::Finish(it) if *it == id)),
        "does not finish exactly the streams whose messages name it"
    );
    let expected = payloads.iter().filter(|_| is_mine && reply.is_none()).map(|it| (from, *it));
    ensure!(
        step.outputs.messages.iter().map(|(from, it)| (from.as_bytes(), &it[..])).eq(expected),
        "gives its application other messages than a stream has brought"
    );
    Ok(())
}
