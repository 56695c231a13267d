//! Gets each member's messages a connection, repeats failed attempts, and gives up.
//!
//! ```text
//! Idle -> Waiting -> Connected (Dialing -> Greeting -> Open) -> Idle
//!            ^           |
//!            +- Resting -+ after a failure
//! ```
//!
//! The connection begins with the sender's greeting and the receiver's welcome. For each member, the sender is in one of these states:
//!
//! | state | event | next state |
//! |---|---|---|
//! | idle | a message is queued | waiting |
//! | waiting | a slot is free: the node dials, and sends a greeting | greeting |
//! | greeting | the receiver answers with a welcome | open |
//! | open | the queue has been empty for `tcp_timeout`: the node resets the connection | idle |
//! | open | another member needs the slot, or the connection is closed after it has delivered a message | waiting, or idle if the queue is empty |
//! | greeting | the receiver has too many connections | resting, for 100 ms |
//! | greeting | the receiver gives another answer, or finishes the stream without one: a *failed attempt* | resting |
//! | greeting, open | the connection fails otherwise, or makes no progress for `tcp_timeout`: a *failed attempt* | resting |
//! | resting | 1/16, 1/8, 1/4 and 1/2 of `tcp_timeout` have passed after the first to fourth failed attempt | waiting |
//! | any | the member has a new address, joins again, or has a new value of the tag `_boot`: the count of attempts is cleared | waiting |
//!
//! In the last row, a connection to the same address stays if it has unconfirmed messages, because it may already lead to the new
//! process. It is replaced once it has been silent for a tenth of `tcp_timeout`, unless the receiver answers first.
//!
//! The node gives up after a failed attempt in these cases:
//!
//! - The attempt is the fifth in a row.
//! - The attempt is not the first, and the receiver has answered without a welcome. Agents answer so, because they take no messages.
//! - The member is not alive.
//!
//! It then drops the messages that were queued before a *cutoff*, and tries again for the newer ones. The cutoff is the start of the
//! second attempt, or of the first if there was only one. For example, a program sends ten messages at once to an unreachable member. The
//! first attempt begins with the first message, but all ten are queued before the second attempt, so they are dropped together. If the
//! member is alive, the short messages from before the cutoff leave in datagrams instead, at 4 KiB every 5 ms.

mod connection;
mod slots;

use core::net::SocketAddr;
use core::time::Duration;
use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;

use super::env::{DATAGRAM_OVERHEAD, Env, TICK, note_given_up};
use super::queue::{Item, Queue};
use crate::base::time::Instant;
use crate::command::JoinFailure;
use crate::io::{StreamAction, StreamFailure, StreamId, StreamInput};
use crate::note::Note;
use connection::{Connection, Ending};
use slots::{Pool, Slots, Ticket, reserve_interval};

/// The pauses between so many attempts double, and add up to almost `tcp_timeout`.
const ATTEMPTS_MAX: u32 = 5;
/// A member that answers without a welcome will not take messages later either, so its messages must not hold up their sender for
/// long. The second attempt is for a process that has only closed the connection because it was stopping.
const ATTEMPTS_WITHOUT_WELCOME: u32 = 2;
/// A receiver that has too many connections is greeted again after this time.
const BUSY_PAUSE: Duration = Duration::from_millis(100);
/// What a member gets in each tick, of the short messages that no connection can carry.
const DATAGRAM_BYTES_PER_TICK: usize = 4 << 10;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Stage {
    /// No message needs a connection.
    Idle,
    /// The member waits for a free slot.
    Waiting(Ticket),
    Connected(StreamId),
    /// The next attempt begins at this time.
    Resting(Instant),
}

#[derive(Debug)]
struct Peer {
    queue: Queue,
    stage: Stage,
    /// The address that the rest of this state is about.
    addr: SocketAddr,
    /// The process that it is about, if the member announces its restarts.
    boot: Option<Box<str>>,
    /// The attempts that have failed since the member last took a message.
    failures: u32,
    /// Only the messages below this number may be given up. They were waiting when the second of those attempts began, or the only
    /// one. The first would leave out most of a burst, because it begins with the burst's first message.
    tried_below: u64,
    /// Its last attempt has got no answer. One that was refused holds no slot for long, so it does not count.
    was_silent: bool,
    /// Its application is too far behind.
    is_busy: bool,
}

#[derive(Debug, Default)]
pub(super) struct Sender {
    peers: BTreeMap<Arc<str>, Peer>,
    slots: Slots,
    /// The number that the next message gets.
    next: u64,
    /// The messages below this number precede the last flush.
    flushed_below: u64,
    /// When the queues of datagrams were last served.
    datagrams_at: Option<Instant>,
}

impl Sender {
    pub(super) fn is_busy(&self, to: &str) -> bool {
        self.peers.get(to).is_some_and(|it| it.is_busy)
    }

    pub(super) fn member_of(&self, id: StreamId) -> Option<&str> {
        self.slots.connections.get(&id).map(|it| &*it.to)
    }

    pub(super) fn is_blocked(&self, id: StreamId) -> bool {
        self.slots.connections.get(&id).is_some_and(Connection::is_blocked)
    }

    pub(super) fn flush(&mut self, begins: bool) -> usize {
        if begins {
            self.flushed_below = self.next;
        }
        self.peers.values().map(|it| it.queue.len_below(self.flushed_below)).sum()
    }

    pub(super) fn send(
        &mut self,
        to: &str,
        addr: SocketAddr,
        lane: usize,
        payload: Bytes,
        env: &mut Env<'_>,
    ) {
        self.follow_address(to, env);
        let name = self.peers.get_key_value(to).map_or_else(|| to.into(), |it| Arc::clone(it.0));
        let new = || Peer::new(addr, env.boot_of(to), Queue::default());
        let peer = self.peers.entry(Arc::clone(&name)).or_insert_with(new);
        peer.queue.lanes[lane].push(Item { number: self.next, payload });
        self.next += 1;
        match peer.stage {
            Stage::Idle => {
                self.resume(&name, Duration::ZERO, env);
                self.fill_slots(env);
            }
            Stage::Connected(id) => self.pump(id, env),
            Stage::Waiting(_) | Stage::Resting(_) => {}
        }
    }

    /// Earlier attempts and connections say nothing about a member that `has_joined` again, or that has a new process.
    pub(super) fn on_member_event(&mut self, to: &str, has_joined: bool, env: &mut Env<'_>) {
        self.follow_address(to, env);
        let Some(peer) = self.peers.get_mut(to) else { return };
        let boot = env.boot_of(to);
        if !has_joined && boot == peer.boot {
            return;
        }
        // A new process can be faster than the gossip about it. To reset a connection that it is using would repeat messages.
        if let Stage::Connected(id) = peer.stage
            && let Some(connection) = self.slots.connections.get_mut(&id)
            && !connection.is_idle
            && !connection.is_silent(env)
        {
            (peer.boot, peer.failures, peer.was_silent) = (boot, 0, false);
            connection.may_be_stale = true;
            env.wake_by(connection.timeout(env).0);
        } else {
            self.begin_anew(to, env);
        }
    }

    fn follow_address(&mut self, to: &str, env: &mut Env<'_>) {
        let has_moved = |peer: &Peer| env.route_to(to).is_none_or(|it| it.addr != peer.addr);
        if self.peers.get(to).is_some_and(has_moved) {
            self.begin_anew(to, env);
        }
    }

    /// Forgets all about a member but its messages. Those are given up if it has no address any more.
    fn begin_anew(&mut self, to: &str, env: &mut Env<'_>) {
        let Some((name, Peer { queue, stage, .. })) = self.peers.remove_entry(to) else { return };
        match stage {
            Stage::Waiting(ticket) => self.slots.leave_line(ticket),
            Stage::Connected(id) => drop(self.slots.close(id, env)),
            Stage::Idle | Stage::Resting(_) => {}
        }
        if let Some(route) = env.route_to(to) {
            self.peers.insert(Arc::clone(&name), Peer::new(route.addr, env.boot_of(to), queue));
            self.resume(&name, Duration::ZERO, env);
        } else {
            note_given_up(to, queue.len_below(u64::MAX), None, env.out);
        }
        self.fill_slots(env);
    }

    /// Decides what follows for a member that has no connection.
    fn resume(&mut self, name: &Arc<str>, pause: Duration, env: &mut Env<'_>) {
        let Some(peer) = self.peers.get_mut(name) else { return };
        let has_datagrams = !peer.queue.datagrams.items().is_empty();
        if has_datagrams {
            env.wake_by(env.now + TICK);
        }
        if !pause.is_zero() {
            peer.stage = Stage::Resting(env.now + pause);
            env.wake_by(env.now + pause);
        } else if peer.queue.needs_connection() {
            let is_alive = env.route_to(name).is_some_and(|it| it.is_alive);
            let is_doubtful = !is_alive || peer.was_silent;
            let pool = if is_doubtful { Pool::Doubtful } else { Pool::Main };
            peer.stage = Stage::Waiting(self.slots.join_line(pool, name));
        } else if has_datagrams {
            peer.stage = Stage::Idle;
        } else {
            self.peers.remove(name);
        }
    }

    /// Dials for the members that wait, as far as slots are free or can be freed.
    fn fill_slots(&mut self, env: &mut Env<'_>) {
        for pool in [Pool::Main, Pool::Doubtful] {
            while self.slots.has_line(pool) {
                if let Some(name) = self.slots.admit(pool, env) {
                    self.dial(name, pool, env);
                } else if let Some(id) = self.slots.next_to_yield(pool, env) {
                    self.end(id, Ending::Yielded, env);
                } else {
                    env.wake_by(env.now + reserve_interval(env));
                    break;
                }
            }
        }
    }

    fn dial(&mut self, name: Arc<str>, pool: Pool, env: &mut Env<'_>) {
        let Some(peer) = self.peers.get_mut(&name) else { return };
        if peer.failures <= 1 {
            peer.tried_below = self.next;
        }
        *env.dialed += 1;
        let id = StreamId(2 * *env.dialed);
        peer.stage = Stage::Connected(id);
        self.slots.insert(id, Connection::new(name, pool, env.now));
        env.out.stream(id, &StreamAction::Dial { to: peer.addr });
        env.wake_by(env.now + env.config.tcp_timeout);
    }

    fn pump(&mut self, id: StreamId, env: &mut Env<'_>) {
        let Some(pool) = self.slots.connections.get(&id).map(|it| it.pool) else { return };
        let others_wait = self.slots.has_line(pool);
        if let Some(connection) = self.slots.connections.get_mut(&id)
            && let Some(peer) = self.peers.get(&connection.to)
        {
            connection.pump(id, &peer.queue, others_wait, env);
        }
    }

    pub(super) fn on_drained(&mut self, id: StreamId, env: &mut Env<'_>) {
        self.slots.connections.get_mut(&id).into_iter().for_each(|it| it.on_drained(env.now));
        self.pump(id, env);
    }

    pub(super) fn on_stream(&mut self, id: StreamId, event: &StreamInput<'_>, env: &mut Env<'_>) {
        let Some(connection) = self.slots.connections.get_mut(&id) else { return };
        let Some(peer) = self.peers.get_mut(&connection.to) else { return };
        let ending = connection.on_stream(id, event, &mut peer.queue, env);
        if let Some(outflow) = connection.outflow() {
            peer.is_busy = outflow.is_busy;
            // A receiver that makes its sender wait is no reason to give up either.
            if outflow.has_delivered() || outflow.is_busy {
                (peer.failures, peer.was_silent) = (0, false);
            }
        }
        match ending {
            Some(ending) => self.end(id, ending, env),
            None => self.pump(id, env),
        }
        self.fill_slots(env);
    }

    fn end(&mut self, id: StreamId, ending: Ending, env: &mut Env<'_>) {
        let Some(connection) = self.slots.close(id, env) else { return };
        let Some(peer) = self.peers.get_mut(&connection.to) else { return };
        let mut pause = Duration::ZERO;
        match ending {
            Ending::Yielded => peer.was_silent |= connection.is_silent(env),
            Ending::Busy => (peer.is_busy, peer.failures, pause) = (true, 0, BUSY_PAUSE),
            Ending::Stale => {}
            Ending::Failed(_) if !peer.queue.needs_connection() => {}
            // The receiver may close a connection that looks idle to it, and so does its restart. Only a new dial tells more.
            Ending::Failed(JoinFailure::Closed | JoinFailure::Stream(StreamFailure::Reset))
                if connection.outflow().is_some_and(|it| it.has_delivered()) => {}
            Ending::Failed(failure) => pause = peer.fail(&connection.to, failure, env),
        }
        self.resume(&connection.to, pause, env);
    }

    pub(super) fn on_timer(&mut self, env: &mut Env<'_>) {
        for id in Vec::from_iter(self.slots.connections.keys().copied()) {
            let (at, ending) = self.slots.connections[&id].timeout(env);
            if env.is_due(at) {
                self.end(id, ending, env);
            } else {
                self.pump(id, env);
            }
        }
        let mut rested = Vec::new();
        let is_tick = self.datagrams_at.is_none_or(|it| it + TICK <= env.now);
        self.datagrams_at = if is_tick { Some(env.now) } else { self.datagrams_at };
        for (name, peer) in &mut self.peers {
            peer.send_datagrams(name, if is_tick { DATAGRAM_BYTES_PER_TICK } else { 0 }, env);
            match peer.stage {
                Stage::Resting(until) if env.is_due(until) => rested.push(Arc::clone(name)),
                Stage::Idle => rested.push(Arc::clone(name)),
                Stage::Resting(_) | Stage::Waiting(_) | Stage::Connected(_) => {}
            }
        }
        for name in rested {
            if self.peers[&name].queue.len_below(u64::MAX) == 0 {
                self.peers.remove(&name);
            }
            self.resume(&name, Duration::ZERO, env);
        }
        self.fill_slots(env);
    }

    pub(super) fn stop(&self, env: &mut Env<'_>) {
        for (name, peer) in &self.peers {
            note_given_up(name, peer.queue.len_below(u64::MAX), None, env.out);
        }
    }
}

impl Peer {
    const fn new(addr: SocketAddr, boot: Option<Box<str>>, queue: Queue) -> Self {
        Self {
            queue,
            stage: Stage::Idle,
            addr,
            boot,
            failures: 0,
            tried_below: 0,
            was_silent: false,
            is_busy: false,
        }
    }

    /// Counts a failed attempt, and returns the pause before the next one.
    fn fail(&mut self, name: &str, failure: JoinFailure, env: &mut Env<'_>) -> Duration {
        (self.failures, self.is_busy) = (self.failures + 1, false);
        self.was_silent = matches!(
            failure,
            JoinFailure::TimedOut | JoinFailure::Stream(StreamFailure::Unreachable)
        );
        let is_alive = env.route_to(name).is_some_and(|it| it.is_alive);
        let attempts = if failure == JoinFailure::Incompatible {
            ATTEMPTS_WITHOUT_WELCOME
        } else {
            ATTEMPTS_MAX
        };
        if is_alive && self.failures < attempts {
            if self.failures == 1 {
                env.out.note(|| Note::MessagesDelayed { to: name.into(), failure });
            }
            return env.config.tcp_timeout / (1 << (ATTEMPTS_MAX - self.failures));
        }
        // Datagrams reach a member that is alive, or else it would have failed.
        if is_alive {
            self.queue.fall_back_to_datagrams(self.tried_below);
        }
        note_given_up(name, self.queue.give_up(self.tried_below), Some(failure), env.out);
        self.failures = 0;
        Duration::ZERO
    }

    fn send_datagrams(&mut self, name: &Arc<str>, mut bytes: usize, env: &mut Env<'_>) {
        while bytes > 0
            && let Some(item) = self.queue.datagrams.pop()
        {
            bytes = bytes.saturating_sub(item.payload.len() + DATAGRAM_OVERHEAD);
            env.datagrams.push((Arc::clone(name), item.payload));
        }
        if !self.queue.datagrams.items().is_empty() {
            env.wake_by(env.now + TICK);
        }
    }
}
