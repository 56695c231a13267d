//! docs/protocol.md, "Application messages": datagrams, and all that a node gives its application.

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;

use bytes::Bytes;
use uwasa_core::internal::frames::{Frame, Framing, LONG, SHORT, Welcome, cost};
use uwasa_core::io::StreamId;
use uwasa_core::pool::NodeId;
use uwasa_core::time::MILLISECOND;
use uwasa_core::trace::MemberStatus;
use uwasa_core::wire::stream::StreamMessage;
use uwasa_core::wire::swim::{decode_ack, decode_user_header};
use uwasa_sim_scenario::Nanos;

use super::Verdict;
use super::process::{Duty, Process};
use super::step::{Cause, Effect, Step};
use super::table::Table;
use super::transfers::Transfers;
use super::wire::Codec;

/// A user message of the type 85.
const HEAD: [u8; 2] = [8, 85];
/// The type of a greeting.
const STREAM_TYPE: u8 = 86;
/// The sequence number of the ack that tells a sender to come back.
const BUSY: u32 = 1;
/// A node looks this often whether its application has room.
const ROOM_INTERVAL: Nanos = 20 * MILLISECOND;

fn encode(from: &str, to: &str, payload: &[u8]) -> Vec<u8> {
    let len = |name: &str| u8::try_from(name.len()).unwrap_or(u8::MAX);
    let [from, to] = [from, to].map(|it| [&[len(it)], it.as_bytes()].concat());
    [&HEAD[..], &from, &to, payload].concat()
}

fn receiver(message: &[u8]) -> Option<&[u8]> {
    let (len, rest) = message.strip_prefix(&HEAD)?.split_first()?;
    let (from, rest) = rest.split_at_checked(usize::from(*len))?;
    let (len, rest) = str::from_utf8(from).ok().and(rest.split_first())?;
    rest.get(..usize::from(*len))
}

/// Explains the datagram with this message, if there is one, and returns its address.
pub(super) fn take_sent(to: &str, payload: &[u8], step: &mut Step<'_>) -> Option<SocketAddr> {
    let me = step.name(step.node.id());
    let open = step.outputs.datagrams.iter_mut().filter(|it| it.explained == 0);
    let mut open = open.filter(|it| it.messages[0].starts_with(&HEAD));
    let sent = open.find(|it| it.messages[0] == encode(me, to, payload))?;
    sent.explained = 1;
    Some(sent.to)
}

/// The application gets the messages of a datagram that name this node, and no others.
pub(super) fn check_received(messages: &[Bytes], step: &Step<'_>) -> Verdict {
    let me = step.name(step.node.id());
    let expected = messages.iter().filter(|it| receiver(it) == Some(me.as_bytes()));
    let found = step.outputs.messages.iter().map(|(from, payload)| encode(from, me, payload));
    ensure!(
        expected.cloned().eq(found),
        "gives its application other messages than were sent to it"
    );
    Ok(())
}

/// The names of sender and receiver, if the message is a greeting.
pub(super) fn decode_greeting(message: &StreamMessage) -> Option<[&str; 2]> {
    let mut rest = decode_user_header(message.body()).ok()?.1.strip_prefix(&[STREAM_TYPE])?;
    let mut name = || {
        let len = *rest.split_off_first()?;
        str::from_utf8(rest.split_off(..usize::from(len))?).ok()
    };
    let names = [name()?, name()?];
    rest.is_empty().then_some(names)
}

/// A node that does not welcome a greeting tells the sender to come back, or resets the stream if the greeting names another node.
pub(super) fn check_unwelcomed(
    id: StreamId,
    message: &StreamMessage,
    reply: Option<&StreamMessage>,
    step: &Step<'_>,
) -> Verdict {
    let Some([_, to]) = decode_greeting(message) else { return Ok(()) };
    let is_mine = to == step.name(step.node.id());
    ensure!(
        is_mine == step.has(&|it| matches!(it, Effect::Finish(it) if *it == id)),
        "does not finish exactly the streams whose greetings name it"
    );
    let seq_no = reply.and_then(|it| Some(decode_ack(it.body()).ok()?.seq_no));
    ensure!(seq_no == is_mine.then_some(BUSY), "does not answer a greeting as it should");
    ensure!(step.outputs.messages.is_empty(), "gives its application messages for a greeting");
    Ok(())
}

/// The message that this frame completes. `partial` is the long message so far, with its full length.
pub(super) fn assemble(frame: &Frame<'_>, partial: &mut (Vec<u8>, usize)) -> Option<Vec<u8>> {
    match *frame {
        Frame::Short(payload) => return Some(payload.into()),
        Frame::Begin { len, bytes } => *partial = (bytes.into(), len as usize),
        Frame::More(bytes) => partial.0.extend_from_slice(bytes),
        Frame::From(_) | Frame::Want { .. } | Frame::Grant(_) => return None,
    }
    (partial.0.len() == partial.1).then(|| std::mem::take(partial).0)
}

/// A connection that a peer has opened.
struct Inflow {
    from: String,
    sent: Framing,
    received: Framing,
    partial: (Vec<u8>, usize),
    taken: [u64; 2],
}

#[derive(Default)]
pub(super) struct Inbox {
    open: BTreeMap<StreamId, Inflow>,
    /// The messages of the node to itself.
    own: VecDeque<Vec<u8>>,
}

impl Inbox {
    pub(super) fn len(&self) -> usize {
        self.open.len()
    }

    pub(super) fn on_closed(&mut self, id: StreamId) {
        self.open.remove(&id);
    }

    /// A stream ends after its message, unless that is a greeting which the node welcomes. Returns whether it does.
    pub(super) fn follow_welcome(
        &mut self,
        id: StreamId,
        message: Option<&StreamMessage>,
        reply: Option<&StreamMessage>,
        step: &Step<'_>,
    ) -> Verdict<bool> {
        if step.has(&|it| matches!(it, Effect::Finish(it) | Effect::Reset(it) if *it == id)) {
            return Ok(false);
        }
        let me = step.name(step.node.id());
        let greeting = message.and_then(decode_greeting).filter(|it| it[1] == me);
        let welcome = reply.and_then(|it| Welcome::decode(decode_ack(it.body()).ok()?.payload?));
        let inflow = greeting.zip(welcome).map(|([from, _], Welcome { token, .. })| Inflow {
            from: from.into(),
            sent: Framing::of_receiver(token),
            received: Framing::of_sender(token),
            partial: Default::default(),
            taken: [0; 2],
        });
        ensure!(inflow.is_some(), "keeps a stream open after its message");
        self.open.extend(inflow.map(|it| (id, it)));
        Ok(true)
    }

    pub(super) fn on_data(
        &mut self,
        id: StreamId,
        mut bytes: &[u8],
        codec: &Codec,
        step: &Step<'_>,
    ) -> Verdict {
        let Some(Inflow { from, received, partial, taken, .. }) = self.open.get_mut(&id) else {
            return Ok(());
        };
        let (mut expected, mut buffer) = (Vec::new(), Vec::new());
        while let Some(frame) =
            codec.read_frame(received, &mut bytes, &mut buffer, false, step.config)
        {
            let Some(payload) = assemble(&frame, partial) else { continue };
            taken[if let Frame::Short(_) = frame { SHORT } else { LONG }] += cost(payload.len());
            expected.push((from.clone(), payload));
        }
        ensure!(
            step.outputs.messages == expected,
            "gives its application other messages than a connection has brought"
        );
        Ok(())
    }

    pub(super) fn duties(&self, duty: &mut Duty, step: &Step<'_>) {
        if !self.own.is_empty() {
            duty.add(step.now + ROOM_INTERVAL, "deliver its messages to itself");
        }
    }
}

/// The part of a process that follows its application messages, with what that part reads.
pub(super) struct Messaging<'a> {
    me: NodeId,
    codec: &'a Codec,
    inbox: &'a mut Inbox,
    pub(super) table: &'a Table,
    pub(super) transfers: &'a mut Transfers,
}

impl Process {
    pub(super) fn messaging(&mut self) -> Messaging<'_> {
        let (inbox, transfers) = (&mut self.streams.inbox, &mut self.streams.transfers);
        Messaging { me: self.me, codec: &self.codec, inbox, table: &self.table, transfers }
    }
}

impl Messaging<'_> {
    /// Takes the node's messages to itself and its delayed datagrams from the outputs, and notes the senders that are not alive.
    pub(super) fn note_messages(&mut self, cause: &Cause, step: &mut Step<'_>) {
        if matches!(cause, Cause::Timeout | Cause::Data(..)) {
            let (me, own) = (step.name(self.me), &mut self.inbox.own);
            step.outputs.messages.retain(|(from, payload)| {
                let is_own = from == me && own.front() == Some(payload);
                own.drain(..usize::from(is_own));
                !is_own
            });
        }
        for (from, _) in &step.outputs.messages {
            if self.status_of(from, step) != Some(MemberStatus::Alive) {
                self.transfers.strangers.insert(from.clone());
            }
        }
        if step.is_timeout {
            self.transfers.follow_datagrams(step);
        }
    }

    /// The application has sent a message that must leave in a datagram, if its receiver is listed.
    pub(super) fn on_own_datagram(&self, to: &str, payload: &[u8], step: &mut Step<'_>) -> Verdict {
        let is_right = match take_sent(to, payload, step) {
            Some(addr) => self.is_route(to, addr, step),
            None => self.status_of(to, step).is_none(),
        };
        ensure!(is_right, "does not send its application's message to {to} as it should");
        Ok(())
    }

    /// The application has sent a message that the node may queue.
    pub(super) fn on_send(&mut self, to: String, payload: Vec<u8>, step: &mut Step<'_>) -> Verdict {
        ensure!(step.outputs.messages.is_empty(), "delivers a message while its application sends");
        if to == step.name(self.me) {
            self.inbox.own.push_back(payload);
        } else if let Some(addr) = take_sent(&to, &payload, step) {
            ensure!(self.is_route(&to, addr, step), "sends a message for {to} to {addr}");
        } else {
            self.transfers.accept(to, payload, step.now);
        }
        Ok(())
    }

    /// Only the connections for messages send without an input that asks for it. A receipt names what the application has got.
    pub(super) fn follow_frames(
        &mut self,
        id: StreamId,
        mut bytes: &[u8],
        step: &Step<'_>,
    ) -> Verdict {
        if self.transfers.has(id) {
            return self.transfers.check_sent(id, bytes, self.codec, step);
        }
        let mut buffer = Vec::new();
        let is_receipt = self.inbox.open.get_mut(&id).map(|it| {
            let frame =
                self.codec.read_frame(&mut it.sent, &mut bytes, &mut buffer, true, step.config);
            matches!(frame, Some(Frame::Grant(grant)) if grant.taken == it.taken)
        });
        ensure!(is_receipt.is_some(), "sends on a stream without a reason");
        ensure!(is_receipt == Some(true), "confirms other messages than its application has got");
        Ok(())
    }
}
