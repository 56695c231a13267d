//! Stream sessions: stream pings, push/pull both ways, user messages.
//!
//! A stream carries one request and at most one reply. A stream that we dialed is forgotten with our `Finish`; one that a
//! peer opened is kept until the peer has finished too, or its deadline, so that pending replies stay bounded.

use core::net::SocketAddr;

use super::large_worlds::states::Expanded;
use super::message::STREAM_TYPE;
use super::sessions::{Role, Sender, Session};
use super::{Node, Turn, packet_rules};
use crate::base::time::Instant;
use crate::base::timers::TimerKind;
use crate::command::JoinFailure;
use crate::io::{OpId, Scratch, StreamAction, StreamFailure, StreamId, StreamInput};
use crate::msg::swim::{Ack, ErrorReply, MessageType, Ping};
use crate::note::{Note, Purpose, StreamPing};
use crate::pool::{NodeId, Pool, ProfileId};
use crate::stats::{DropReason, bump_by};
use crate::wire::stream::{
    StreamError, StreamMessage, abridged_len, encode_stream_cached, goes_plain,
};
use crate::wire::swim;

/// Push/pulls that are answered at once; a further one is closed without a reply. docs/protocol.md, "Limits".
const PUSH_PULLS_MAX: usize = 127;
/// Bytes of incomplete messages kept over all streams that peers opened.
const BUFFERED_BYTES_MAX: usize = 256 * 1_024 * 1_024;

impl Node {
    pub(super) fn dial_ping(
        &mut self,
        target: ProfileId,
        seq_no: u32,
        deadline: Instant,
        turn: &mut Turn<'_>,
    ) {
        let to = turn.pool.profile(target).socket_addr();
        self.dial(Role::Ping { target, seq_no }, to, deadline, turn);
    }

    pub(super) fn dial_push_pull(&mut self, to: ProfileId, turn: &mut Turn<'_>) {
        let to = turn.pool.profile(to).socket_addr();
        let deadline = self.now + self.config.tcp_timeout;
        self.dial(Role::PushPull, to, deadline, turn);
    }

    pub(super) fn dial_join(
        &mut self,
        op: OpId,
        place: usize,
        to: SocketAddr,
        turn: &mut Turn<'_>,
    ) {
        if self.joins.ignores_old_events() {
            let (serf, _, mut cx) = self.serf(turn);
            serf.expect_state(&mut cx);
        }
        let deadline = self.now + self.config.tcp_timeout;
        self.dial(Role::Join { op, place }, to, deadline, turn);
    }

    pub(super) fn dial_reconnect(&mut self, to: SocketAddr, turn: &mut Turn<'_>) {
        let deadline = self.now + self.config.tcp_timeout;
        self.dial(Role::Reconnect, to, deadline, turn);
    }

    pub(super) fn dial_rejoin(&mut self, to: SocketAddr, turn: &mut Turn<'_>) {
        let deadline = self.now + self.config.tcp_timeout;
        self.dial(Role::Rejoin { to }, to, deadline, turn);
    }

    pub(super) fn dial(
        &mut self,
        role: Role,
        to: SocketAddr,
        deadline: Instant,
        turn: &mut Turn<'_>,
    ) {
        self.streams.dialed += 1;
        let id = StreamId(self.streams.dialed * 2);
        self.open(id, Session::new(role, deadline));
        turn.out.stream(id, &StreamAction::Dial { to });
    }

    fn open(&mut self, id: StreamId, session: Session) {
        self.timers.add(session.deadline, TimerKind::Stream(id));
        self.streams.sessions.insert(id, session);
    }

    /// Ends a session here. What the stream itself needs (finish or reset) is the caller's business.
    pub(super) fn close(&mut self, id: StreamId) -> Option<Role> {
        let session = self.streams.sessions.remove(&id)?;
        self.timers.cancel(session.deadline, TimerKind::Stream(id));
        self.streams.buffered -= session.reader.buffered();
        Some(session.role)
    }

    pub(super) fn on_stream(&mut self, id: StreamId, event: StreamInput<'_>, turn: &mut Turn<'_>) {
        if self.messages().owns(id) {
            return self.on_message_stream(id, &event, turn);
        }
        match event {
            StreamInput::Accepted { from: _ } => self.on_accepted(id, turn),
            StreamInput::Connected => self.on_connected(id, turn),
            StreamInput::Data(bytes) => {
                let full = turn.scratch.sampler.as_ref().and_then(|_| abridged_len(bytes));
                bump_by(&mut self.stats.stream_bytes_in, full.unwrap_or(bytes.len()));
                self.on_data(id, bytes, turn);
            }
            StreamInput::Finished => {
                self.note_broken(id, JoinFailure::Closed, None, turn);
                let Some(role) = self.close(id) else { return };
                if !matches!(role, Role::Closing { .. }) {
                    // It ended before its message was complete.
                    turn.out.stream(id, &StreamAction::Reset);
                    self.on_session_failed(role, JoinFailure::Closed, turn);
                }
            }
            StreamInput::Failed(failure) => {
                self.note_broken(id, JoinFailure::Stream(failure), None, turn);
                if let Some(role) = self.close(id) {
                    self.on_session_failed(role, JoinFailure::Stream(failure), turn);
                }
            }
        }
    }

    /// Tells those who listen that a session ends before its time. To be called before it is closed.
    fn note_broken(
        &self,
        id: StreamId,
        failure: JoinFailure,
        reason: Option<DropReason>,
        turn: &mut Turn<'_>,
    ) {
        let Some(session) = self.streams.sessions.get(&id) else { return };
        let Some(purpose) = session.role.purpose() else { return };
        let number = session.reader.number();
        if let Some(node) = pinged(session.role, turn) {
            let outcome = ping_outcome(&failure, reason, session.is_connected);
            turn.out.note(|| Note::StreamPinged { node, outcome });
        }
        // Attempts to find an absent member are expected to fail.
        if !matches!(session.role, Role::Seek { .. } | Role::Seed { .. } | Role::Recall { .. }) {
            turn.out.note(|| Note::Broken { stream: id, purpose, number, failure });
        }
    }

    /// A session's deadline passed.
    pub(super) fn on_stream_timeout(&mut self, id: StreamId, turn: &mut Turn<'_>) {
        self.note_broken(id, JoinFailure::TimedOut, None, turn);
        if let Some(role) = self.close(id) {
            turn.out.stream(id, &StreamAction::Reset);
            self.on_session_failed(role, JoinFailure::TimedOut, turn);
        }
    }

    fn on_accepted(&mut self, id: StreamId, turn: &mut Turn<'_>) {
        let known = self.streams.sessions.contains_key(&id);
        if known || self.streams.inbound_len() >= self.config.streams_max {
            self.stats.drop(DropReason::StreamsFull);
            turn.out.stream(id, &StreamAction::Reset);
            return;
        }
        let deadline = self.now + self.config.tcp_timeout;
        self.open(id, Session::new(Role::Inbound, deadline));
    }

    fn on_connected(&mut self, id: StreamId, turn: &mut Turn<'_>) {
        let Some(session) = self.streams.sessions.get_mut(&id) else { return };
        session.is_connected = true;
        let role = session.role;
        match role {
            Role::Ping { target, seq_no } => {
                let name = turn.pool.name(turn.pool.profile(target).node);
                self.encode_stream_ping(name, seq_no, turn.pool, &mut turn.scratch.message);
                self.send_message(id, true, turn);
            }
            Role::Seek { .. } | Role::Seed { .. } | Role::Recall { .. } => {
                self.renew_deadline(id);
                let (name, seq_no) = self.asked_for(role, turn.pool);
                self.encode_stream_ping(name, seq_no, turn.pool, &mut turn.scratch.message);
                self.send_message(id, true, turn);
            }
            Role::PushPull
            | Role::Join { .. }
            | Role::Reconnect
            | Role::Heal { .. }
            | Role::Rejoin { .. } => {
                let purpose = if role.is_join() { Purpose::Join } else { Purpose::PushPull };
                turn.out.note(|| Note::Syncing { stream: id, purpose });
                self.renew_deadline(id);
                self.send_state(id, true, role.is_join(), turn);
            }
            Role::Inbound | Role::Closing { .. } => {}
        }
    }

    fn encode_stream_ping(&self, node: &str, seq_no: u32, pool: &Pool, message: &mut Vec<u8>) {
        message.clear();
        swim::encode_ping(&Ping { seq_no, node, source: self.source(pool) }, message);
    }

    fn renew_deadline(&mut self, id: StreamId) {
        let deadline = self.now + self.config.tcp_timeout;
        if let Some(session) = self.streams.sessions.get_mut(&id) {
            self.timers.cancel(session.deadline, TimerKind::Stream(id));
            session.deadline = deadline;
            self.timers.add(deadline, TimerKind::Stream(id));
        }
    }

    /// Wraps and sends what is in the message buffer.
    pub(super) fn send_message(&mut self, id: StreamId, initiator: bool, turn: &mut Turn<'_>) {
        let rules = packet_rules(&self.config, &self.sealer);
        let Scratch { message, cache, .. } = &mut *turn.scratch;
        let nonces = self.nonces.as_deref_mut().unwrap_or(&mut self.rng);
        let sent = turn.out.stream_send(id, |out| {
            encode_stream_cached(message, &rules, initiator, cache, nonces, out);
        });
        bump_by(&mut self.stats.stream_bytes_out, sent);
    }

    /// Sends the own state with its wire bytes.
    pub(super) fn send_full_state(
        &mut self,
        id: StreamId,
        initiator: bool,
        join: bool,
        turn: &mut Turn<'_>,
    ) {
        if goes_plain(&self.rules(), initiator) {
            let Scratch { user_state, cache, tables, .. } = &mut *turn.scratch;
            let shared = cache.is_shared().then_some(tables);
            let sent = turn.out.stream_send(id, |out| {
                self.encode_state(join, turn.pool, user_state, shared, out);
            });
            bump_by(&mut self.stats.stream_bytes_out, sent);
            return;
        }
        let Scratch { user_state, message, cache, tables, .. } = &mut *turn.scratch;
        message.clear();
        let shared = cache.is_shared().then_some(tables);
        self.encode_state(join, turn.pool, user_state, shared, message);
        self.send_message(id, initiator, turn);
    }

    fn on_data(&mut self, id: StreamId, bytes: &[u8], turn: &mut Turn<'_>) {
        let Some(session) = self.streams.sessions.get(&id) else { return };
        if matches!(session.role, Role::Closing { .. }) {
            // Bytes after the message are ignored.
            return;
        }
        let before = session.reader.buffered();
        if turn.scratch.sampler.is_some() && before == 0 {
            let is_request = matches!(session.role, Role::Inbound);
            match self.read_abridged(bytes, is_request, &turn.scratch.baseline, turn.pool) {
                Some(Expanded::Message(it)) => return self.on_stream_message(id, &it, turn),
                Some(Expanded::Wire(bytes)) => return self.on_data(id, &bytes, turn),
                None => {}
            }
        }
        let Some(session) = self.streams.sessions.get_mut(&id) else { return };
        let rules = packet_rules(&self.config, &self.sealer);
        let read = session.reader.push_cached(bytes, &rules, &mut turn.scratch.cache);
        self.streams.buffered += session.reader.buffered();
        self.streams.buffered -= before;
        let read = match read.transpose() {
            None if self.streams.buffered > BUFFERED_BYTES_MAX => {
                let (reason, text) = (DropReason::StreamsFull, "too many unfinished messages");
                Err(StreamError { reason, text, reply: false })
            }
            None => return,
            Some(read) => read,
        };
        match read {
            Ok(message) => self.on_stream_message(id, &message, turn),
            Err(error) => self.on_stream_error(id, error, turn),
        }
    }

    fn on_stream_error(&mut self, id: StreamId, error: StreamError, turn: &mut Turn<'_>) {
        self.stats.drop(error.reason);
        self.note_broken(id, JoinFailure::Unreadable(error.text), Some(error.reason), turn);
        let Some(role) = self.close(id) else { return };
        if error.reply {
            turn.scratch.message.clear();
            let reply = ErrorReply { error: error.text };
            swim::encode_error_reply(&reply, &mut turn.scratch.message);
            self.send_message(id, false, turn);
            self.finish_reply(id, false, turn);
        } else {
            turn.out.stream(id, &StreamAction::Reset);
        }
        self.on_session_failed(role, JoinFailure::Unreadable(error.text), turn);
    }

    fn on_stream_message(&mut self, id: StreamId, message: &StreamMessage, turn: &mut Turn<'_>) {
        let Some(role) = self.close(id) else { return };
        let crowded = self.streams.push_pulls_len() >= PUSH_PULLS_MAX;
        let accepted = match (role, message.kind()) {
            (Role::Inbound, MessageType::PushPull) if crowded => {
                self.stats.drop(DropReason::StreamsFull);
                false
            }
            (Role::Inbound, MessageType::Ping) => self.on_stream_ping(id, message.body(), turn),
            (Role::Inbound, MessageType::PushPull) => {
                self.on_push_pull_request(id, message.body(), turn)
            }
            (Role::Inbound, MessageType::User) => self.on_stream_user(id, message.body(), turn),
            (Role::Ping { seq_no, .. }, MessageType::Ack) => {
                self.on_stream_ack(seq_no, message.body())
            }
            (Role::Seek { .. } | Role::Seed { .. } | Role::Recall { .. }, MessageType::Ack) => {
                swim::decode_ack(message.body()).is_ok()
            }
            (_, MessageType::PushPull) if role.offers_state() => {
                let sender = Sender { may_be_own: self.joins_itself(role, turn.pool) };
                self.on_push_pull_reply(role.is_join(), sender, message.body(), turn)
            }
            _ if role.offers_state() => {
                // An error reply, mostly: the peer cannot read us, or refuses us.
                self.push_pull_ended(true, role.is_join(), false, turn);
                false
            }
            _ => {
                self.stats.drop(DropReason::MessageType);
                false
            }
        };
        // What the message changed is told before the stream ends or a join is reported done.
        self.carry_out(turn);
        match (accepted, role) {
            (true, Role::Inbound) if self.messages().owns(id) => {}
            (true, Role::Inbound) => {
                self.finish_reply(id, message.kind() == MessageType::PushPull, turn);
            }
            (true, _) => turn.out.stream(id, &StreamAction::Finish),
            (false, _) => turn.out.stream(id, &StreamAction::Reset),
        }
        self.on_session_ended(id, role, message, accepted, turn);
    }

    /// Reports a session whose message was handled, and starts what follows it.
    fn on_session_ended(
        &mut self,
        id: StreamId,
        role: Role,
        message: &StreamMessage,
        accepted: bool,
        turn: &mut Turn<'_>,
    ) {
        if let Some(node) = pinged(role, turn) {
            // An error reply says that the peer could not decrypt the ping.
            let outcome = match (accepted, message.kind()) {
                (true, _) => StreamPing::Acked,
                (false, MessageType::Err) => StreamPing::WrongKey,
                (false, _) => StreamPing::Closed,
            };
            turn.out.note(|| Note::StreamPinged { node, outcome });
        }
        match role.purpose() {
            Some(purpose) if !accepted => turn.out.note(|| {
                let (number, failure) = (Some(message.kind() as u8), self.join_failure(message));
                Note::Broken { stream: id, purpose, number, failure }
            }),
            Some(Purpose::PushPull | Purpose::Join) => {
                turn.out.note(|| Note::Synced { stream: id });
            }
            _ => {}
        }
        match role {
            Role::Join { op, place } => {
                let failure = (!accepted).then(|| self.join_failure(message));
                self.on_seed_done(op, place, failure, turn);
            }
            Role::Rejoin { to } => self.on_rejoin_done(to, accepted, turn),
            Role::PushPull => self.rearm_push_pull(turn),
            Role::Seek { node } if accepted => self.on_found(node, message.body(), turn),
            Role::Seed { op, to } => {
                self.on_seed_pinged(op, to, accepted.then(|| message.body()), turn);
            }
            Role::Recall { to } => self.on_recalled(to, accepted.then(|| message.body()), turn),
            Role::Heal { node } if accepted => self.join_if_absent(node, Role::Reconnect, turn),
            Role::Reconnect => self.rearm_reconnect(turn),
            Role::Ping { .. }
            | Role::Seek { .. }
            | Role::Heal { .. }
            | Role::Inbound
            | Role::Closing { .. } => {}
        }
    }

    /// Ends our direction of a stream that a peer opened, and waits for the peer to end its own.
    fn finish_reply(&mut self, id: StreamId, push_pull: bool, turn: &mut Turn<'_>) {
        turn.out.stream(id, &StreamAction::Finish);
        let deadline = self.now + self.config.tcp_timeout;
        self.open(id, Session::new(Role::Closing { push_pull }, deadline));
    }

    fn on_session_failed(&mut self, role: Role, failure: JoinFailure, turn: &mut Turn<'_>) {
        match role {
            // The host runs, but its agent does not. If Serf restarts there, it would take earlier messages for new ones.
            Role::Ping { target, .. }
                if failure == JoinFailure::Stream(StreamFailure::Refused)
                    && turn.pool.profile(target).node != self.swim.me() =>
            {
                self.serf.note_join(self.now);
            }
            // The probe's own window decides about the member.
            Role::Ping { .. } | Role::Seek { .. } | Role::Inbound | Role::Closing { .. } => {}
            Role::PushPull => {
                self.push_pull_ended(true, false, false, turn);
                self.rearm_push_pull(turn);
            }
            Role::Join { op, place } => {
                self.push_pull_ended(true, true, false, turn);
                self.on_seed_done(op, place, Some(failure), turn);
            }
            Role::Seed { op, to } => self.on_seed_pinged(op, to, None, turn),
            Role::Recall { to } => self.on_recalled(to, None, turn),
            Role::Heal { .. } => self.push_pull_ended(true, true, false, turn),
            Role::Reconnect => {
                self.push_pull_ended(true, true, false, turn);
                self.rearm_reconnect(turn);
            }
            Role::Rejoin { to } => {
                self.push_pull_ended(true, true, false, turn);
                self.on_rejoin_done(to, false, turn);
            }
        }
    }

    fn rearm_push_pull(&mut self, turn: &mut Turn<'_>) {
        let (swim, mut cx) = self.swim(turn);
        swim.schedule_push_pull(&mut cx);
    }

    fn rearm_reconnect(&mut self, turn: &mut Turn<'_>) {
        let (serf, _, mut cx) = self.serf(turn);
        serf.on_reconnect_ended(&mut cx);
    }

    fn on_stream_ping(&mut self, id: StreamId, body: &[u8], turn: &mut Turn<'_>) -> bool {
        let Ok(ping) = swim::decode_ping(body) else {
            self.stats.drop(DropReason::Decode);
            return false;
        };
        if !self.is_me(ping.node, turn) {
            turn.out.note(|| Note::Misdirected { name: ping.node.into() });
            self.stats.drop(DropReason::WrongName);
            return false;
        }
        if self.swim.is_silent_towards(&ping.source, turn.pool) {
            return false;
        }
        turn.scratch.message.clear();
        let message = &mut turn.scratch.message;
        match self.standing_for(&ping, turn.pool) {
            Some(standing) => standing.encode_ack(message),
            None => swim::encode_ack(&Ack { seq_no: ping.seq_no, payload: None }, message),
        }
        self.send_message(id, false, turn);
        true
    }

    fn on_stream_ack(&mut self, seq_no: u32, body: &[u8]) -> bool {
        match swim::decode_ack(body) {
            Ok(ack) if ack.seq_no == seq_no => {
                self.swim.on_stream_ack(seq_no);
                true
            }
            Ok(_) => {
                self.stats.drop(DropReason::UnknownSeqNo);
                false
            }
            Err(_) => {
                self.stats.drop(DropReason::Decode);
                false
            }
        }
    }

    fn on_stream_user(&mut self, id: StreamId, body: &[u8], turn: &mut Turn<'_>) -> bool {
        let Ok((_, message)) = swim::decode_user_header(body) else {
            self.stats.drop(DropReason::Decode);
            return false;
        };
        if let ([STREAM_TYPE, body @ ..], true) = (message, turn.out.accepts_messages()) {
            return self.on_greeting(id, body, turn);
        }
        if !message.is_empty() {
            self.on_user_message(None, message, turn);
        }
        true
    }

    fn on_push_pull_request(&mut self, id: StreamId, body: &[u8], turn: &mut Turn<'_>) -> bool {
        let Ok(state) = swim::framed_push_pull(body) else {
            self.stats.drop(DropReason::Decode);
            return false;
        };
        // Answered before merging: a joining node does not find itself in the first reply.
        let join = state.header.join;
        self.send_state(id, false, join, turn);
        let may_be_own =
            self.streams.sessions.values().any(|it| self.joins_itself(it.role, turn.pool));
        let merged = self.merge(join, Sender { may_be_own }, &state, turn);
        if merged && !self.joins.ignores_old_events() {
            self.settle_in(turn);
        }
        if merged && join {
            self.swim.hold_eager_round();
        }
        self.push_pull_ended(false, join, merged, turn);
        true
    }

    fn on_push_pull_reply(
        &mut self,
        join: bool,
        sender: Sender,
        body: &[u8],
        turn: &mut Turn<'_>,
    ) -> bool {
        let merged = match swim::framed_push_pull(body) {
            Ok(state) => self.merge(join, sender, &state, turn),
            Err(_) => {
                self.stats.drop(DropReason::Decode);
                false
            }
        };
        if merged {
            self.settle_in(turn);
        }
        self.push_pull_ended(true, join, merged, turn);
        merged
    }

    /// A state was merged: this node knows now which user events are old.
    fn settle_in(&mut self, turn: &mut Turn<'_>) {
        let (serf, swim, mut cx) = self.serf(turn);
        serf.settle_in(swim, &mut cx);
    }

    /// What a reply that did not lead to a merge says about the seed.
    fn join_failure(&self, message: &StreamMessage) -> JoinFailure {
        let why = if message.kind() == MessageType::Err {
            swim::decode_error_reply(message.body()).ok().map(|reply| reply.error.into())
        } else {
            let state = swim::framed_push_pull(message.body()).ok();
            state.and_then(|state| self.refusal(true, &state)).map(Into::into)
        };
        why.map_or(JoinFailure::Incompatible, JoinFailure::Refused)
    }
}

/// The member that a session pings.
fn pinged(role: Role, turn: &Turn<'_>) -> Option<NodeId> {
    if let Role::Ping { target, .. } = role {
        return Some(turn.pool.profile(target).node);
    }
    if let Role::Seek { node } = role { Some(node) } else { None }
}

fn ping_outcome(
    failure: &JoinFailure,
    reason: Option<DropReason>,
    is_connected: bool,
) -> StreamPing {
    match failure {
        JoinFailure::Stream(StreamFailure::Refused) => StreamPing::Refused,
        _ if !is_connected => StreamPing::Unreachable,
        JoinFailure::TimedOut => StreamPing::Silent,
        JoinFailure::Stream(StreamFailure::Unreachable) => StreamPing::Unreachable,
        _ if reason == Some(DropReason::Decrypt) => StreamPing::WrongKey,
        JoinFailure::Stream(StreamFailure::Reset)
        | JoinFailure::Closed
        | JoinFailure::Unreadable(_)
        | JoinFailure::Refused(_)
        | JoinFailure::Incompatible => StreamPing::Closed,
    }
}
