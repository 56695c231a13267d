//! Shares the application's room among the senders, of which this node itself is one.
//!
//! Each grant reserves room for whole messages, so whatever arrives can be delivered. Senders that find no room wait in one line.
//!
//! - A grant is *open* until the bytes that it allows have arrived. The receiver is *busy* while its application's unread messages and
//!   its open grants add up to 56 MiB. The Want frames of all senders then wait in one queue, and are granted in order.
//! - Long messages also wait while their open grants have reached 44 MiB, which leaves room for short ones. Up to 10 MiB of those grants
//!   do not count if their senders have been silent for a fortieth of `tcp_timeout`.
//! - A receiver that is not busy grants each lane 32 KiB beyond what was asked, so that small messages need no round trip first.
//! - The receiver confirms a message within 5 ms. While it expects more, it repeats its grant every twentieth of `tcp_timeout`.
//! - The receiver resets a connection that has been silent for twice `tcp_timeout`, unless the sender waits for a grant. While Want
//!   frames wait, a tenth of `tcp_timeout` is enough if the sender holds a grant and is listed as failed or left.
//!
//! A receiver with more than 256 connections, or half of `streams_max`, closes those that have been idle longest, and grants only what is
//! asked. With three quarters of `streams_max`, it closes one that has delivered a message for each new sender. If there is none, it
//! answers the greeting without a welcome.

use core::time::Duration;
use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;

use super::env::{BUSY, Env, RECEIVER_ROOM, TICK, TURN_BYTES, note_given_up};
use super::inflow::Inflow;
use crate::base::time::Instant;
use crate::io::{StreamAction, StreamId, StreamInput};
use crate::note::Note;
use crate::trace::MemberStatus;
use crate::wire::frames::{LONG, SHORT, Welcome, cost};

/// Each lane is granted this much that its sender has not asked for, so that a small message needs no round trip first.
const SPARE: u64 = 32 << 10;
/// Long messages on their way reserve at most about this much, so that they leave room for short ones.
const LONG_RESERVED_MAX: u64 = 44 << 20;
/// The grants of senders that have fallen silent count against that limit only beyond this much. Those senders may be dead.
const STALLED_MAX: u64 = 10 << 20;
/// Above this number of connections, idle ones are closed and nothing is granted in advance.
const LASTING_MAX: usize = 256;
/// How often the application's backlog is looked at while senders wait.
const ROOM_INTERVAL: Duration = Duration::from_millis(20);
/// A message to this node itself waits for this long, so that time passes in an endless exchange on a virtual clock.
const OWN_DELAY: Duration = Duration::from_micros(100);

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Waiter {
    Lane(StreamId, usize),
    /// The messages of this node to itself.
    Own,
}

#[derive(Debug, Default)]
struct Own {
    payloads: VecDeque<Bytes>,
    /// When the first of them was queued, until they have joined the line.
    since: Option<Instant>,
    /// How many of them precede the last flush.
    flushed: usize,
}

#[derive(Debug, Default)]
pub(super) struct Receiver {
    connections: BTreeMap<StreamId, Inflow>,
    line: VecDeque<Waiter>,
    /// The sums over all connections, for each lane.
    reserved: [u64; 2],
    /// The part of `reserved[LONG]` whose senders were silent when the timer last ran.
    stalled: u64,
    own: Own,
}

impl Receiver {
    pub(super) fn has(&self, id: StreamId) -> bool {
        self.connections.contains_key(&id)
    }

    pub(super) fn connections_len(&self) -> usize {
        self.connections.len()
    }

    fn has_room(&self, env: &Env<'_>) -> bool {
        env.out.message_backlog() + self.reserved[SHORT] + self.reserved[LONG] < RECEIVER_ROOM
    }

    fn may_grant(&self, lane: usize, bytes: u64, env: &Env<'_>) -> bool {
        let fits = self.reserved[LONG] < LONG_RESERVED_MAX
            || self.reserved[LONG] + bytes <= LONG_RESERVED_MAX + self.stalled.min(STALLED_MAX);
        self.has_room(env) && (lane == SHORT || fits)
    }

    /// Idle connections get at most half of `streams_max`.
    fn is_crowded(&self, env: &Env<'_>) -> bool {
        self.connections.len() > LASTING_MAX.min(env.config.streams_max / 2)
    }

    /// A sender has greeted this node on a new stream. A quarter of `streams_max` is always left for pings and push/pulls, so the
    /// sender may have to take the place of another, or be told to come back.
    pub(super) fn welcome(&mut self, id: StreamId, from: &str, env: &mut Env<'_>) {
        if self.connections.len() >= env.config.streams_max - env.config.streams_max / 4 {
            let served = self.connections.iter().filter(|it| it.1.has_had_its_turn());
            let Some((&other, _)) = served.min_by_key(|it| it.1.expects_more()) else {
                return env.send_ack(id, BUSY, None);
            };
            self.close(other, Some(StreamAction::Reset), env);
        }
        let mut token = [0; 8];
        env.nonces.fill(&mut token);
        self.connections.insert(id, Inflow::new(from, token, env.now));
        self.close_surplus(env);
        self.serve(env);
        self.top_up(id, env);
        let grant = self.connections[&id].grant(!self.has_room(env));
        env.send_ack(id, 0, Some(&Welcome { token, grant }.encode()));
        env.wake_by(env.now + env.config.tcp_timeout);
    }

    /// Closes the connections that have been idle longest, while there are too many. Their senders dial again when they need to.
    fn close_surplus(&mut self, env: &mut Env<'_>) {
        while self.is_crowded(env) {
            let is_idle = |it: &Inflow| it.has_had_its_turn() && !it.expects_more();
            let idle = self.connections.iter().filter(|it| is_idle(it.1));
            let Some((&id, _)) = idle.min_by_key(|it| it.1.heard_at) else { return };
            self.close(id, Some(StreamAction::Reset), env);
        }
    }

    fn close(&mut self, id: StreamId, action: Option<StreamAction<'_>>, env: &mut Env<'_>) {
        let Some(inflow) = self.connections.remove(&id) else { return };
        for lane in [SHORT, LONG] {
            self.reserved[lane] -= inflow.lanes[lane].reserved();
        }
        self.line.retain(|it| !matches!(it, Waiter::Lane(waiter, _) if *waiter == id));
        action.iter().for_each(|it| env.out.stream(id, it));
    }

    pub(super) fn on_stream(&mut self, id: StreamId, event: &StreamInput<'_>, env: &mut Env<'_>) {
        match event {
            StreamInput::Data(bytes) => self.on_data(id, bytes, env),
            StreamInput::Finished => self.close(id, Some(StreamAction::Reset), env),
            StreamInput::Failed(_) => self.close(id, None, env),
            StreamInput::Accepted { .. } | StreamInput::Connected => {}
        }
    }

    fn on_data(&mut self, id: StreamId, bytes: &[u8], env: &mut Env<'_>) {
        let Some(inflow) = self.connections.get_mut(&id) else { return };
        let before = inflow.lanes;
        let result = inflow.on_data(bytes, env);
        let mut has_lined_up = false;
        for lane in [SHORT, LONG] {
            self.reserved[lane] -= inflow.lanes[lane].taken - before[lane].taken;
            if inflow.lanes[lane].waits() && !before[lane].waits() {
                self.line.push_back(Waiter::Lane(id, lane));
                has_lined_up = true;
            }
        }
        // The receipts of a few milliseconds share one frame.
        env.wake_by(env.now + if inflow.owes_receipt { TICK } else { env.turn_time() / 2 });
        if let Err(reason) = result {
            env.stats.drop(reason);
            return self.close(id, Some(StreamAction::Reset), env);
        }
        self.serve(env);
        let inflow = &self.connections[&id];
        let must_wait =
            has_lined_up && inflow.lanes.iter().any(|it| it.waits()) && !self.has_room(env);
        if must_wait {
            env.out.note(|| Note::MessagesRefused { from: inflow.from.clone() });
        }
        if self.top_up(id, env) || must_wait {
            self.answer(id, env);
        }
    }

    fn answer(&mut self, id: StreamId, env: &mut Env<'_>) {
        let is_busy = !self.has_room(env);
        self.connections.get_mut(&id).into_iter().for_each(|it| it.answer(id, is_busy, env));
    }

    /// Renews the spare grants of a connection that are half used. Returns whether there were any.
    fn top_up(&mut self, id: StreamId, env: &Env<'_>) -> bool {
        let mut has_granted = false;
        for lane in [SHORT, LONG] {
            let credit = self.connections[&id].lanes[lane];
            let used = credit.taken.max(credit.wanted);
            if !credit.waits()
                && credit.limit - used < SPARE / 2
                && !self.is_crowded(env)
                && self.may_grant(lane, SPARE, env)
            {
                self.raise(id, lane, used + SPARE);
                has_granted = true;
            }
        }
        has_granted
    }

    fn raise(&mut self, id: StreamId, lane: usize, limit: u64) {
        let Some(inflow) = self.connections.get_mut(&id) else { return };
        self.reserved[lane] += limit - inflow.lanes[lane].limit;
        inflow.lanes[lane].limit = limit;
    }

    /// Gives those in the line their turns, for as long as there is room.
    fn serve(&mut self, env: &mut Env<'_>) {
        let mut place = 0;
        while let Some(&waiter) = self.line.get(place).filter(|_| self.has_room(env)) {
            match waiter {
                Waiter::Lane(id, lane) => {
                    let credit = self.connections[&id].lanes[lane];
                    if !self.may_grant(lane, credit.wanted - credit.limit, env) {
                        place += 1;
                        continue;
                    }
                    self.line.remove(place);
                    self.raise(id, lane, credit.wanted);
                    self.connections.entry(id).and_modify(|it| it.heard_at = env.now);
                    self.top_up(id, env);
                    self.answer(id, env);
                }
                Waiter::Own => {
                    self.line.remove(place);
                    self.deliver_own(env);
                }
            }
        }
        if !self.line.is_empty() {
            env.wake_by(env.now + ROOM_INTERVAL);
        }
    }

    /// Senders that have died with a grant must not hold up those that wait.
    fn pass_over_silent(&mut self, env: &mut Env<'_>) {
        self.stalled = 0;
        if self.line.is_empty() {
            return;
        }
        let mut gone = Vec::new();
        for (&id, inflow) in &self.connections {
            if inflow.heard_at + env.turn_time() / 4 > env.now || !inflow.expects_more() {
                continue;
            }
            let record = env.pool.find(&inflow.from).and_then(|it| env.swim.record(it));
            // A live sender that gossip takes for dead dials again. Its attempts would run out if they were cut short at once.
            if record.is_some_and(|it| it.status != MemberStatus::Alive)
                && inflow.heard_at + env.turn_time() <= env.now
                && inflow.lanes[LONG].reserved() > SPARE
            {
                gone.push(id);
            } else {
                self.stalled += inflow.lanes[LONG].reserved();
            }
        }
        gone.into_iter().for_each(|id| self.close(id, Some(StreamAction::Reset), env));
    }

    pub(super) fn on_timer(&mut self, env: &mut Env<'_>) {
        self.pass_over_silent(env);
        self.offer_own(env);
        let (is_busy, mut silent) = (!self.has_room(env), Vec::new());
        for (&id, inflow) in &mut self.connections {
            // A sender that waits, or whose message takes long, must be able to tell that this node is still there.
            let keepalive = env.turn_time() / 2;
            if inflow.owes_receipt
                || inflow.expects_more() && env.is_due(inflow.answered_at + keepalive)
            {
                inflow.answer(id, is_busy, env);
                if inflow.expects_more() {
                    env.wake_by(env.now + keepalive.max(TICK));
                }
            }
            // The sender closes an idle connection after half of this time.
            let waits = inflow.lanes.iter().any(|it| it.waits());
            if !waits && env.is_due(inflow.heard_at + 2 * env.config.tcp_timeout) {
                silent.push(id);
            }
        }
        silent.into_iter().for_each(|id| self.close(id, Some(StreamAction::Reset), env));
        self.close_surplus(env);
    }

    /// The last receipts keep the senders from repeating messages that the application has got.
    pub(super) fn stop(&mut self, env: &mut Env<'_>) {
        for (&id, inflow) in self.connections.iter_mut().filter(|it| it.1.owes_receipt) {
            inflow.answer(id, true, env);
        }
        note_given_up(env.me(), self.own.payloads.len(), None, env.out);
    }

    pub(super) fn queue_own(&mut self, payload: Bytes, env: &mut Env<'_>) {
        if self.own.payloads.is_empty() {
            self.own.since = Some(env.now);
            env.wake_by(env.now + OWN_DELAY);
        }
        self.own.payloads.push_back(payload);
    }

    /// Whether messages to this node itself wait to join the line.
    pub(super) const fn has_own(&self) -> bool {
        self.own.since.is_some()
    }

    /// Lets the messages to this node itself join the line, if any time has passed since the first was queued.
    pub(super) fn offer_own(&mut self, env: &mut Env<'_>) {
        if self.own.since.take_if(|it| *it < env.now).is_some() {
            self.line.push_back(Waiter::Own);
        } else if self.has_own() {
            env.wake_by(env.now + OWN_DELAY);
        }
        self.serve(env);
    }

    fn deliver_own(&mut self, env: &mut Env<'_>) {
        let mut delivered = 0;
        while let Some(payload) = self.own.payloads.front() {
            if delivered > 0 && delivered + cost(payload.len()) > TURN_BYTES {
                return self.line.push_back(Waiter::Own);
            }
            delivered += cost(payload.len());
            env.deliver(env.me(), None, payload.to_vec());
            self.own.payloads.pop_front();
            self.own.flushed = self.own.flushed.saturating_sub(1);
        }
        self.own = Own::default();
    }

    pub(super) fn flush_own(&mut self, begins: bool) -> usize {
        if begins {
            self.own.flushed = self.own.payloads.len();
        }
        self.own.flushed
    }
}
