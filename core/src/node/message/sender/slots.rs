//! Bounds the connections that a node dials for messages, and lets members take turns when there are more of them than slots.
//!
//! Members that are probably dead have a pool of their own, in which they wait only for each other.
//!
//! A node has 256 slots for the connections that it dials. Members that are not alive, or whose last attempt has got no answer, share 64
//! of them. The other members share 192, in the order in which they began to wait. The last 16 of those go to the newest in the line
//! instead, one in each 160th of `tcp_timeout`, so that a later message need not wait until many dead members have been tried. While a
//! member waits for a slot, one of these connections of its group is closed:
//!
//! 1. the one that has been idle longest;
//! 2. one that has been open for a tenth of `tcp_timeout`, once the messages that it has begun are confirmed;
//! 3. in the group of 192 only, one that has been silent for a tenth of `tcp_timeout`.

use core::time::Duration;
use std::collections::BTreeMap;
use std::sync::Arc;

use super::connection::Connection;
pub(super) use super::connection::Pool;
use crate::base::time::Instant;
use crate::io::{StreamAction, StreamId};
use crate::node::message::env::{Env, TICK};

/// The slots of each [`Pool`].
const SLOTS: [usize; 2] = [192, 64];
/// So many slots of [`Pool::Main`] are handed out one by one, to the member that has joined the line last. Nobody knows yet which
/// members of a long line are dead, and a later message must not wait until all of them have been tried.
const RESERVE: u8 = 16;

/// At this pace the reserve lasts until the first silent member in it must yield.
pub(super) fn reserve_interval(env: &Env<'_>) -> Duration {
    (env.turn_time() / RESERVE.into()).max(TICK)
}

/// A place in the line of a pool.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Ticket(Pool, u64);

#[derive(Debug, Default)]
pub(super) struct Slots {
    pub(super) connections: BTreeMap<StreamId, Connection>,
    used: [usize; 2],
    lines: [BTreeMap<u64, Arc<str>>; 2],
    tickets: u64,
    /// When a slot of the reserve was last handed out.
    reserve_used_at: Option<Instant>,
}

impl Slots {
    pub(super) fn has_line(&self, pool: Pool) -> bool {
        !self.lines[pool as usize].is_empty()
    }

    pub(super) fn join_line(&mut self, pool: Pool, name: &Arc<str>) -> Ticket {
        self.tickets += 1;
        self.lines[pool as usize].insert(self.tickets, Arc::clone(name));
        Ticket(pool, self.tickets)
    }

    pub(super) fn leave_line(&mut self, Ticket(pool, number): Ticket) {
        self.lines[pool as usize].remove(&number);
    }

    /// Takes a member from the line, if a slot is free for it.
    pub(super) fn admit(&mut self, pool: Pool, env: &Env<'_>) -> Option<Arc<str>> {
        let free = SLOTS[pool as usize] - self.used[pool as usize];
        let line = &mut self.lines[pool as usize];
        if free > if pool == Pool::Main { RESERVE.into() } else { 0 } {
            return line.pop_first().map(|(_, name)| name);
        }
        let is_due = self.reserve_used_at.is_none_or(|it| it + reserve_interval(env) <= env.now);
        if free == 0 || !is_due {
            return None;
        }
        self.reserve_used_at = Some(env.now);
        line.pop_last().map(|(_, name)| name)
    }

    pub(super) fn insert(&mut self, id: StreamId, connection: Connection) {
        self.used[connection.pool as usize] += 1;
        self.connections.insert(id, connection);
    }

    /// A reset leaves no local port in `TIME_WAIT`, and loses nothing: a message stays queued until its receipt.
    pub(super) fn close(&mut self, id: StreamId, env: &mut Env<'_>) -> Option<Connection> {
        let connection = self.connections.remove(&id)?;
        self.used[connection.pool as usize] -= 1;
        env.out.stream(id, &StreamAction::Reset);
        Some(connection)
    }

    /// The connection that must give its slot to a member in the line. The doubtful ones get their whole timeout.
    pub(super) fn next_to_yield(&self, pool: Pool, env: &Env<'_>) -> Option<StreamId> {
        let yields = |it: &Connection| {
            it.is_idle
                || it.has_had_its_turn(env) && it.outflow().is_some_and(|it| !it.is_in_flight())
                || it.is_silent(env) && pool == Pool::Main
        };
        let candidates = self.connections.iter().filter(|(_, it)| it.pool == pool && yields(it));
        candidates.min_by_key(|(_, it)| (!it.is_idle, it.heard_at)).map(|(id, _)| *id)
    }
}
