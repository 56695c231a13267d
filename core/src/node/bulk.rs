//! Sends the application messages that need a stream: docs/protocol.md, "Application messages".
//!
//! A member gets one stream at a time. A message stays in its queue until the receiver has taken it, or until it is given up with a
//! note. The caller bounds what waits: it sees each payload dropped.

mod queue;

use core::time::Duration;
use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;

use super::message::{BULK_TYPE, BUSY, DATAGRAM_OVERHEAD, READY, head};
use super::sessions::Role;
use super::{Node, Turn, packet_rules};
use crate::command::JoinFailure;
use crate::io::{Cx, StreamAction, StreamId};
use crate::msg::swim::{MessageType, UserHeader};
use crate::note::Note;
use crate::pool::NodeId;
use crate::stats::bump_by;
use crate::timers::TimerKind;
use crate::trace::MemberStatus;
use crate::wire::packet::PacketRules;
use crate::wire::stream::{StreamMessage, encode_stream};
use crate::wire::swim::{decode_ack, encode_user_header};
use queue::{Item, Queue, Receiver, Stage};

/// Leaves descriptors for probes and push/pulls.
const STREAMS_MAX: u32 = 64;
/// Streams share the line, so each further group of this many gives all of them another `tcp_timeout` to make progress.
const STREAMS_PER_TIMEOUT: u32 = 8;
/// The pauses between so many attempts double, and add up to almost `tcp_timeout`.
const ATTEMPTS_MAX: u32 = 5;
/// How often a busy receiver is asked again.
const BUSY_PAUSE: Duration = Duration::from_millis(100);
/// Short messages gather for this long between two streams. A stream for each of them would use up the local ports.
const SHORT_PAUSE: Duration = Duration::from_millis(20);
/// The datagrams that a mute receiver gets between two such pauses.
const MUTE_BYTES: usize = 16 << 10;

/// How a stream with messages has ended.
#[derive(Debug)]
pub(super) enum Ending {
    /// The receiver has finished without an answer, so it has taken the messages.
    Finished,
    Ready,
    Busy,
    Failed(JoinFailure),
}

#[derive(Debug, Default)]
pub(super) struct Bulk {
    queues: BTreeMap<NodeId, Queue>,
    /// The queues that wait for a stream, in turn.
    waiting: VecDeque<NodeId>,
    /// The queues that rest, by the ids of their timers.
    resting: BTreeMap<StreamId, NodeId>,
    /// The number of open streams.
    open: u32,
    /// The number that the next message gets.
    next: u64,
    /// The messages below this number precede the last flush.
    flushed_below: u64,
}

impl Bulk {
    pub(super) fn hold_names(&self, held: &mut Vec<NodeId>) {
        held.extend(self.queues.keys());
    }

    pub(super) fn flush(&mut self, begins: bool) -> usize {
        if begins {
            self.flushed_below = self.next;
        }
        let left = |queue: &Queue| queue.items.partition_point(|it| it.number < self.flushed_below);
        self.queues.values().map(left).sum()
    }

    pub(super) fn holds_back_datagrams(&self, node: NodeId) -> bool {
        self.queues.get(&node).is_some_and(Queue::holds_back_datagrams)
    }

    fn line_up(&mut self, node: NodeId) {
        self.queues.entry(node).or_default().stage = Stage::Waiting;
        self.waiting.push_back(node);
    }
}

impl Node {
    pub(super) fn send_bulk(
        &mut self,
        node: NodeId,
        payload: Bytes,
        is_short: bool,
        turn: &mut Turn<'_>,
    ) {
        let bulk = self.streams.bulk.get_or_insert_default();
        if !bulk.queues.contains_key(&node) {
            bulk.line_up(node);
        }
        let queue = bulk.queues.entry(node).or_default();
        queue.items.push_back(Item { number: bulk.next, payload, is_short });
        bulk.next += 1;
        // A member that is back at another address must not wait for the attempts at its old one.
        let addr = self.swim.record(node).map(|it| turn.pool.profile(it.profile).socket_addr());
        match queue.stage {
            Stage::Open(id) if queue.addr != addr => {
                bulk.open -= 1;
                bulk.line_up(node);
                self.close(id);
                turn.out.stream(id, &StreamAction::Reset);
            }
            Stage::Resting(id, until) if queue.addr != addr => {
                bulk.resting.remove(&id);
                bulk.line_up(node);
                self.timers.cancel(until, TimerKind::Stream(id));
            }
            Stage::Waiting | Stage::Open(_) | Stage::Resting(..) => {}
        }
        self.dial_bulk(turn);
    }

    fn dial_bulk(&mut self, turn: &mut Turn<'_>) {
        while let Some(bulk) = &mut self.streams.bulk
            && bulk.open < STREAMS_MAX
            && let Some(node) = bulk.waiting.pop_front()
        {
            let queue = bulk.queues.entry(node).or_default();
            let Some(record) = self.swim.record(node).filter(|_| !queue.items.is_empty()) else {
                note_given_up(node, queue.items.len(), None, turn);
                bulk.queues.remove(&node);
                continue;
            };
            let to = turn.pool.profile(record.profile).socket_addr();
            if queue.addr.replace(to) != Some(to) {
                (queue.receiver, queue.failures) = (Receiver::Unknown, 0);
            }
            let (mut datagrams, mut bytes) = (Vec::new(), 0);
            while bytes < MUTE_BYTES
                && let Some(payload) = queue.pop_datagram()
            {
                bytes += payload.len() + DATAGRAM_OVERHEAD;
                datagrams.push(payload);
            }
            if datagrams.is_empty() {
                if queue.failures <= 1 {
                    queue.tried_below = bulk.next;
                }
                bulk.open += 1;
                (queue.stage, queue.sent) = (Stage::Open(StreamId(2 * self.streams.dialed + 2)), 0);
                self.dial(Role::Bulk { node }, to, self.now + self.config.tcp_timeout, turn);
            } else {
                datagrams.iter().for_each(|it| self.send_datagram(node, it, turn));
                self.rest(node, SHORT_PAUSE);
            }
        }
        self.streams.bulk.take_if(|it| it.queues.is_empty());
    }

    /// Lets a queue wait before its next stream, without holding up the others.
    fn rest(&mut self, node: NodeId, pause: Duration) {
        let Some(bulk) = &mut self.streams.bulk else { return };
        self.streams.dialed += 1;
        let (id, until) = (StreamId(2 * self.streams.dialed), self.now + pause);
        bulk.queues.entry(node).or_default().stage = Stage::Resting(id, until);
        bulk.resting.insert(id, node);
        self.timers.add(until, TimerKind::Stream(id));
    }

    /// A timer that belongs to no session has fired.
    pub(super) fn end_rest(&mut self, id: StreamId, turn: &mut Turn<'_>) {
        if let Some(bulk) = &mut self.streams.bulk
            && let Some(node) = bulk.resting.remove(&id)
        {
            bulk.line_up(node);
            self.dial_bulk(turn);
        }
    }

    /// The member to which this node sends messages on that stream.
    pub(crate) fn transfer_to(&self, id: StreamId) -> Option<NodeId> {
        self.streams.bulk.as_ref()?;
        if let Role::Bulk { node } = self.streams.sessions.get(&id)?.role {
            Some(node)
        } else {
            None
        }
    }

    pub(crate) fn transfer_progressed(&mut self, id: StreamId, cx: &Cx<'_>) {
        if self.transfer_to(id).is_some() {
            self.now = self.now.max(cx.now);
            self.renew_transfer(id);
        }
    }

    fn renew_transfer(&mut self, id: StreamId) {
        let groups =
            self.streams.bulk.as_ref().map_or(1, |it| it.open.div_ceil(STREAMS_PER_TIMEOUT));
        self.set_deadline(id, self.now + self.config.tcp_timeout.saturating_mul(groups));
    }

    /// The stream is connected. Its session lasts until the peer has answered or finished.
    pub(super) fn write_bulk(&mut self, id: StreamId, node: NodeId, turn: &mut Turn<'_>) {
        self.renew_transfer(id);
        let head = head(BULK_TYPE, turn.pool.name(self.id()), turn.pool.name(node));
        let queue = self.streams.bulk.as_mut().and_then(|it| it.queues.get_mut(&node));
        let Some((head, queue)) = head.zip(queue) else { return };
        queue.sent = queue.batch_len();
        let payloads = queue.items.iter().take(queue.sent).map(|it| &it.payload);
        let len = head.len() + payloads.clone().map(|it| 4 + it.len()).sum::<usize>();
        let count = |len: usize| u32::try_from(len).expect("a message has a few megabytes");
        let mut message = Vec::new();
        encode_user_header(&UserHeader { user_bytes: count(len) }, &mut message);
        message.reserve_exact(len);
        message.extend_from_slice(&head);
        for payload in payloads {
            message.extend_from_slice(&count(payload.len()).to_be_bytes());
            message.extend_from_slice(payload);
        }
        // LZW of megabytes would delay probes.
        let rules = PacketRules { compression: false, ..packet_rules(&self.config, &self.sealer) };
        let nonces = self.nonces.as_deref_mut().unwrap_or(&mut self.rng);
        let sent =
            turn.out.stream_send(id, |out| encode_stream(&message, &rules, true, nonces, out));
        bump_by(&mut self.stats.stream_bytes_out, sent);
        turn.out.stream(id, &StreamAction::Finish);
    }

    /// What a receiver's reply means.
    pub(super) fn ending_of(&self, reply: &StreamMessage) -> Ending {
        let ack = decode_ack(reply.body()).ok().filter(|_| reply.kind() == MessageType::Ack);
        match ack.map(|it| it.seq_no) {
            Some(READY) => Ending::Ready,
            Some(BUSY) => Ending::Busy,
            _ => Ending::Failed(self.join_failure(reply)),
        }
    }

    pub(super) fn end_bulk(&mut self, node: NodeId, ending: Ending, turn: &mut Turn<'_>) {
        let is_alive = self.member_status(node) == Some(MemberStatus::Alive);
        let Some(bulk) = &mut self.streams.bulk else { return };
        let Some(queue) = bulk.queues.get_mut(&node) else { return };
        bulk.open -= 1;
        let failures = core::mem::take(&mut queue.failures) + 1;
        let mut pause = None;
        match ending {
            Ending::Finished if queue.sent == 0 => queue.receiver = Receiver::Mute,
            Ending::Finished => {
                let were_short = queue.items.drain(..queue.sent).all(|it| it.is_short);
                pause =
                    (were_short && queue.batch_len() == queue.items.len()).then_some(SHORT_PAUSE);
            }
            Ending::Ready => queue.receiver = Receiver::Ready,
            Ending::Busy => (queue.receiver, pause) = (Receiver::Busy, Some(BUSY_PAUSE)),
            Ending::Failed(failure) if is_alive && failures < ATTEMPTS_MAX => {
                // A process of another release may answer next.
                (queue.receiver, queue.failures) = (Receiver::Unknown, failures);
                pause = Some(self.config.tcp_timeout / (1 << (ATTEMPTS_MAX - failures)));
                if failures == 1 {
                    let to = turn.pool.name(node);
                    turn.out.note(|| Note::MessagesDelayed { to: to.into(), failure });
                }
            }
            Ending::Failed(failure) => {
                note_given_up(node, queue.give_up(is_alive), Some(failure), turn);
            }
        }
        match pause {
            Some(pause) => self.rest(node, pause),
            None => bulk.line_up(node),
        }
        self.dial_bulk(turn);
    }

    /// The node stops.
    pub(super) fn abandon_bulk(&mut self, turn: &mut Turn<'_>) {
        for (node, queue) in self.streams.bulk.take().into_iter().flat_map(|it| it.queues) {
            note_given_up(node, queue.items.len(), None, turn);
        }
    }
}

fn note_given_up(node: NodeId, count: usize, failure: Option<JoinFailure>, turn: &mut Turn<'_>) {
    if count > 0 {
        let to = turn.pool.name(node);
        turn.out.note(|| Note::MessagesGivenUp { to: to.into(), count, failure });
    }
}
