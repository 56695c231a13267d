//! Executes the application's commands.

use core::net::SocketAddr;
use std::collections::BTreeMap;

use super::healing::SeedCheck;
use super::{Node, Turn};
use crate::base::time::{Instant, MILLISECOND};
use crate::base::timers::TimerKind;
use crate::command::{Command, JoinFailure, OpError, Reply};
use crate::io::OpId;
use crate::serf::Life;

/// How long a seed is waited for before the next one is tried beside it: a silent seed takes `tcp_timeout`, and there may
/// be many of them.
const NEXT_SEED_AFTER: u64 = 100 * MILLISECOND;
/// Seeds of one join that are waited for at the same time.
const SEEDS_AT_ONCE: usize = 64;

/// Joins under way.
#[derive(Debug, Default)]
pub(crate) struct Joins {
    pub(super) asked: BTreeMap<OpId, Join>,
    /// Joins that wait for the standing of their seeds.
    pub(super) checks: BTreeMap<OpId, SeedCheck>,
}

#[derive(Debug, Default)]
pub(super) struct Join {
    seeds: Vec<SocketAddr>,
    /// How many of them were tried.
    tried: usize,
    /// How many of those have not ended.
    under_way: usize,
    /// When the next seed is tried even if none has ended.
    next_at: Instant,
    /// By the seed's place in the list.
    failures: BTreeMap<usize, JoinFailure>,
    contacted: u32,
    replay_events: bool,
}

impl Join {
    pub(super) fn new(seeds: Vec<SocketAddr>, replay_events: bool) -> Self {
        Self { seeds, replay_events, ..Self::default() }
    }

    pub(super) fn seed(&self, place: usize) -> Option<SocketAddr> {
        self.seeds.get(place).copied()
    }
}

impl Joins {
    /// Whether a join under way does not want old user events.
    pub(super) fn ignores_old_events(&self) -> bool {
        self.asked.values().any(|join| !join.replay_events)
    }
}

impl Node {
    pub(super) fn on_command(&mut self, op: OpId, command: Command, turn: &mut Turn<'_>) {
        if let Command::Join { seeds, replay_events } = command {
            let (serf, swim, mut cx) = self.serf(turn);
            serf.assume_seed_list(&seeds, swim, &cx);
            if replay_events && serf.life == Life::Alive && !seeds.is_empty() {
                serf.replay_withheld(&mut cx);
            }
            self.join(op, seeds, replay_events, turn);
            return;
        }
        let (serf, swim, mut cx) = self.serf(turn);
        let cx = &mut cx;
        match command {
            Command::Join { .. } => unreachable!("handled above"),
            Command::Leave => serf.leave(op, swim, cx),
            Command::ForceLeave { name, prune } => serf.force_leave(op, &name, prune, swim, cx),
            Command::SetTags(tags) => serf.set_tags(op, &tags, swim, cx),
            Command::UserEvent { name, payload, coalesce } => {
                serf.user_event(op, name, payload, coalesce, swim, cx);
            }
            Command::Query(params) => serf.query(op, params, swim, cx),
            Command::Respond { query, payload } => serf.respond(op, query, &payload, swim, cx),
            Command::Keys { op: key_op, relay_factor } => {
                serf.keys(op, &key_op, relay_factor, swim, cx);
            }
            Command::KeyringStored { query, error } => {
                serf.keyring_stored(op, query, error.as_deref(), swim, cx);
            }
        }
    }

    pub(super) fn join(
        &mut self,
        op: OpId,
        seeds: Vec<SocketAddr>,
        replay_events: bool,
        turn: &mut Turn<'_>,
    ) {
        if self.serf.life != Life::Alive {
            turn.out.done(op, Err(OpError::NotAlive));
            return;
        }
        if seeds.is_empty() {
            turn.out.done(op, Err(OpError::NoSeeds));
            return;
        }
        self.joins.asked.insert(op, Join::new(seeds, replay_events));
        self.try_next_seed(op, turn);
    }

    /// One seed of a join answered, or did not.
    pub(super) fn on_seed_done(
        &mut self,
        op: OpId,
        place: usize,
        failure: Option<JoinFailure>,
        turn: &mut Turn<'_>,
    ) {
        let Some(join) = self.joins.asked.get_mut(&op) else { return };
        join.under_way -= 1;
        match failure {
            Some(failure) => drop(join.failures.insert(place, failure)),
            None => join.contacted += 1,
        }
        self.timers.cancel(join.next_at, TimerKind::Broadcast(op));
        self.try_next_seed(op, turn);
    }

    /// A seed of a join has ended, or was silent for a while: it is the next one's turn.
    pub(super) fn try_next_seed(&mut self, op: OpId, turn: &mut Turn<'_>) {
        let Some(join) = self.joins.asked.get_mut(&op) else { return };
        if self.serf.life != Life::Alive {
            self.joins.asked.remove(&op);
            turn.out.done(op, Err(OpError::NotAlive));
        } else if let Some(&seed) = join.seeds.get(join.tried) {
            if join.under_way == SEEDS_AT_ONCE {
                return;
            }
            let place = join.tried;
            join.tried += 1;
            join.under_way += 1;
            join.next_at = self.now.plus_nanos(NEXT_SEED_AFTER);
            if join.tried < join.seeds.len() {
                self.timers.add(join.next_at, TimerKind::Broadcast(op));
            }
            self.dial_join(op, place, seed, turn);
        } else if join.under_way == 0 {
            self.end_join(op, turn);
        }
    }

    /// Every seed has ended.
    fn end_join(&mut self, op: OpId, turn: &mut Turn<'_>) {
        let Some(Join { seeds, failures, contacted, .. }) = self.joins.asked.remove(&op) else {
            return;
        };
        if contacted == 0 {
            let failures = seeds.into_iter().zip(failures.into_values()).collect();
            turn.out.done(op, Err(OpError::JoinFailed { failures }));
            return;
        }
        let (serf, swim, mut cx) = self.serf(turn);
        serf.announce_join(swim, &mut cx);
        self.carry_out(turn);
        turn.out.done(op, Ok(Reply::Joined { contacted }));
    }

    /// The node stops: joins under way are answered.
    pub(super) fn abort_joins(&mut self, turn: &mut Turn<'_>) {
        let Joins { asked, checks } = core::mem::take(&mut self.joins);
        for op in asked.into_keys().chain(checks.into_keys()) {
            turn.out.done(op, Err(OpError::ShutDown));
        }
    }
}
