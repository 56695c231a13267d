//! Commands, and when they complete: docs/protocol.md, "Joining", "Leave" and "Forced leave".

use std::collections::BTreeMap;
use std::net::SocketAddr;

use bytes::Bytes;
use uwasa_core::command::{Command, OpError, Reply};
use uwasa_core::event::UserEvent;
use uwasa_core::pool::Profile;
use uwasa_core::tags::Tags;
use uwasa_core::time::{MILLISECOND, duration_nanos};
use uwasa_core::wire::tags;
use uwasa_sim_scenario::Nanos;

use super::process::{Duty, Process};
use super::step::Step;
use super::{Stop, Verdict};

/// How long a seed is waited for before the next one is tried, and how many are tried at once.
const NEXT_SEED_AFTER: Nanos = 100 * MILLISECOND;
const SEEDS_AT_ONCE: usize = 64;
const UNSURE: Stop = Stop::Undecided("a leave while the transmit limit changes");

#[derive(Default)]
enum Life {
    #[default]
    Alive,
    /// Each step of a leave ends at a time; the first two also when their message has been sent.
    Intent(Option<Bytes>, Nanos),
    Departure(Option<Bytes>, Nanos),
    Propagation(Nanos),
    Left,
}

#[derive(Default)]
struct Join {
    /// Those that have not been dialed, last first.
    seeds: Vec<SocketAddr>,
    all: Vec<SocketAddr>,
    /// It has too many seeds to try them at a steady pace, or its dials cannot be told from others.
    is_loose: bool,
    dialed_at: Option<Nanos>,
    replays: bool,
    /// The joins of any origin that have been answered meanwhile.
    merges: u32,
}

/// The pings before a node joins its seeds again.
struct SeedCheck {
    /// Those that are yet to be dialed, and how many have not ended.
    undialed: Vec<SocketAddr>,
    open: usize,
    trusted: Vec<SocketAddr>,
}

/// A command that waits until its message has been sent.
struct Wait {
    op: u64,
    message: Bytes,
    deadline: Nanos,
}

#[derive(Default)]
pub(super) struct Commands {
    life: Life,
    leave: u64,
    /// The earliest time of the departure, and whether the node only waits for that.
    depart_from: Nanos,
    is_pausing: bool,
    /// The first step of the leave, if it has ended in this call.
    intent: Option<(Option<Bytes>, Nanos)>,
    joins: BTreeMap<u64, Join>,
    checks: BTreeMap<u64, SeedCheck>,
    waits: Vec<Wait>,
}

impl Commands {
    pub(super) const fn is_alive(&self) -> bool {
        matches!(self.life, Life::Alive)
    }

    pub(super) const fn has_left(&self) -> bool {
        matches!(self.life, Life::Left)
    }

    pub(super) fn is_joining(&self, op: u64) -> bool {
        self.joins.contains_key(&op)
    }

    /// Whether a join is under way, or one without replay.
    pub(super) fn has_join(&self, without_replay: bool) -> bool {
        self.joins.values().any(|it| !(without_replay && it.replays))
    }

    /// The check of seeds that is to ping this address.
    pub(super) fn take_seed(&mut self, to: SocketAddr) -> Option<u64> {
        let (op, check) = self.checks.iter_mut().find(|it| it.1.undialed.contains(&to))?;
        check.undialed.retain(|it| *it != to);
        Some(*op)
    }

    /// Returns whether the address is the next seed of a join.
    pub(super) fn on_dial(&mut self, to: SocketAddr, now: Nanos) -> bool {
        let is_next = |it: &&mut Join| it.seeds.last() == Some(&to);
        let mut joins = Vec::from_iter(self.joins.values_mut().filter(is_next));
        if joins.iter().any(|it| it.dialed_at.is_none()) {
            joins.retain(|it| it.dialed_at.is_none());
        }
        let is_shared = joins.len() > 1;
        joins.iter_mut().for_each(|it| it.is_loose |= is_shared);
        let Some(join) = joins.first_mut() else { return false };
        join.seeds.pop();
        join.dialed_at = Some(now);
        true
    }

    /// The node has dialed a seed of a join out of turn, so for another reason, and the model may have confused two such dials.
    /// Returns whether it is such a seed.
    pub(super) fn on_other_dial(&mut self, to: SocketAddr) -> bool {
        self.joins.values_mut().for_each(|it| it.is_loose |= it.all.contains(&to));
        self.joins.values().any(|it| it.all.contains(&to))
    }

    pub(super) fn on_join_answered(&mut self) {
        self.joins.values_mut().for_each(|it| it.merges += 1);
    }

    /// `streams_end`: when the last stream has timed out.
    pub(super) fn duties(&self, duty: &mut Duty, streams_end: Nanos) {
        if let Life::Intent(_, at) | Life::Departure(_, at) | Life::Propagation(at) = self.life {
            duty.add(at, "take the next step of its leave");
        }
        self.waits.iter().for_each(|it| duty.add(it.deadline, "complete a command"));
        for join in self.joins.values() {
            if join.seeds.is_empty() || join.is_loose {
                duty.add(streams_end + NEXT_SEED_AFTER, "complete a join");
            } else {
                duty.add(join.dialed_at.unwrap_or(0) + NEXT_SEED_AFTER, "try its next seed");
            }
        }
    }
}

fn expect(op: u64, expected: &Result<Reply, OpError>, step: &mut Step<'_>) -> Verdict {
    let result = step.take_done(op);
    ensure!(
        result.as_ref() == Some(expected),
        "answers a command with {result:?} instead of {expected:?}"
    );
    Ok(())
}

impl Process {
    pub(super) fn on_command(&mut self, op: u64, command: Command, step: &mut Step<'_>) -> Verdict {
        match command {
            Command::Join { .. } | Command::ForceLeave { .. } | Command::SetTags(_)
                if !self.commands.is_alive() =>
            {
                expect(op, &Err(OpError::NotAlive), step)
            }
            Command::Join { seeds, .. } if seeds.is_empty() => {
                expect(op, &Err(OpError::NoSeeds), step)
            }
            Command::Join { mut seeds, replay_events } => {
                seeds.reverse();
                let join = Join {
                    is_loose: seeds.len() > SEEDS_AT_ONCE,
                    all: seeds.clone(),
                    seeds,
                    replays: replay_events,
                    ..Join::default()
                };
                self.commands.joins.insert(op, join);
                Ok(())
            }
            Command::Leave => self.leave(op, step),
            Command::ForceLeave { name, prune } => {
                let message = self.announce_leave(&name, prune, step)?;
                self.wait(op, message, Reply::LeaveForced, step)
            }
            Command::SetTags(tags) => self.set_tags(op, &tags, step),
            Command::UserEvent { name, payload, coalesce } => {
                self.on_event_command(op, UserEvent { ltime: 0, name, payload, coalesce }, step)
            }
            Command::Query(params) => self.ask(Some(op), &params, None, step).map(drop),
            Command::Respond { query, payload } => self.respond(op, query, &payload, step),
            Command::Keys { op: operation, relay_factor } => {
                self.on_key_command(op, operation, relay_factor, step)
            }
            Command::KeyringStored { query, error } => {
                self.on_keyring_stored(op, query, error.is_some(), step)
            }
        }
    }

    pub(super) fn on_rejoin_seeds(
        &mut self,
        op: u64,
        listed: &[SocketAddr],
        step: &mut Step<'_>,
    ) -> Verdict {
        let undialed = self.vacant_seeds(listed, step.now);
        ensure!(
            step.outputs.dials == undialed,
            "asks the seeds {:?} for their standing instead of {undialed:?}",
            step.outputs.dials
        );
        if undialed.is_empty() {
            return expect(op, &Err(OpError::NoSeeds), step);
        }
        let check = SeedCheck { open: undialed.len(), undialed, trusted: Vec::new() };
        self.commands.checks.insert(op, check);
        Ok(())
    }

    /// The ping of a seed has ended. `trusted`: its address, if it is to be joined.
    pub(super) fn end_seed_ping(
        &mut self,
        op: u64,
        trusted: Option<SocketAddr>,
        step: &mut Step<'_>,
    ) -> Verdict {
        let mut check = self.commands.checks.remove(&op).expect("it is under way");
        check.trusted.extend(trusted);
        check.open -= 1;
        if check.open > 0 {
            self.commands.checks.insert(op, check);
            return Ok(());
        }
        let skips_none = !self.arrival.is_new() && step.rules.catch_up_events;
        let replay_events = self.driver.replays || skips_none;
        self.on_command(op, Command::Join { seeds: check.trusted, replay_events }, step)
    }

    pub(super) fn end_join(
        &mut self,
        op: u64,
        result: &Result<Reply, OpError>,
        step: &Step<'_>,
    ) -> Verdict {
        let join = self.commands.joins.remove(&op).expect("it is under way");
        let is_over = join.is_loose || join.seeds.is_empty();
        ensure!(is_over || !self.commands.is_alive(), "ends a join before it has tried all seeds");
        let Ok(Reply::Joined { contacted }) = result else { return Ok(()) };
        ensure!(
            (1..=join.merges).contains(contacted),
            "reports {contacted} seeds as joined, of {} that answered",
            join.merges
        );
        self.announce_join(step)
    }

    fn set_tags(&mut self, op: u64, tags: &Tags, step: &mut Step<'_>) -> Verdict {
        let Ok(meta) = tags::encode(tags, step.config.serf_protocol_version) else {
            ensure!(
                matches!(step.take_done(op), Some(Err(OpError::TagsTooLarge { .. }))),
                "accepts tags that are too large"
            );
            return Ok(());
        };
        let own = self.own();
        self.accept_alive(
            Profile { meta, ..own.profile.clone() },
            own.incarnation.saturating_add(1),
            step,
        )?;
        self.wait(
            op,
            self.queues.fact_about(self.me).filter(|_| self.has_peers()),
            Reply::TagsSet,
            step,
        )
    }

    fn wait(
        &mut self,
        op: u64,
        message: Option<Bytes>,
        reply: Reply,
        step: &mut Step<'_>,
    ) -> Verdict {
        let Some(message) = message else { return expect(op, &Ok(reply), step) };
        self.commands.waits.push(Wait {
            op,
            message,
            deadline: step.now + duration_nanos(step.config.broadcast_timeout),
        });
        Ok(())
    }

    fn leave(&mut self, op: u64, step: &mut Step<'_>) -> Verdict {
        match self.commands.life {
            Life::Alive => {}
            Life::Left => return expect(op, &Ok(Reply::Left), step),
            _ => return expect(op, &Err(OpError::LeaveInProgress), step),
        }
        self.pipeline.record_leave();
        self.contest.take_if(|_| step.rules.name_conflict_looks);
        (self.commands.life, self.commands.leave) = (Life::Intent(None, step.now), op);
        if let Some(message) = self.announce_leave(step.name(self.me), false, step)? {
            self.commands.life = Life::Intent(
                Some(message),
                step.now + duration_nanos(step.config.broadcast_timeout),
            );
            let pause = step.config.gossip_interval.min(step.config.broadcast_timeout);
            self.commands.depart_from =
                if step.rules.pace_leaves { step.now + duration_nanos(pause) } else { 0 };
            self.queues.is_urgent = step.rules.leaves_at_once;
        }
        Ok(())
    }

    pub(super) fn depart(&mut self, step: &Step<'_>) -> Verdict {
        let Life::Intent(message, deadline) = std::mem::take(&mut self.commands.life) else {
            return Err(Stop::broken("declares itself dead without being asked to leave".into()));
        };
        ensure!(step.now >= self.commands.depart_from, "departs right after its leave intent");
        self.accept_dead(self.me, self.own().incarnation, step.name(self.me), step);
        let departure = self.queues.fact_about(self.me).filter(|_| self.has_peers());
        self.commands.life =
            Life::Departure(departure, step.now + duration_nanos(step.config.broadcast_timeout));
        self.commands.intent = Some((message, deadline));
        Ok(())
    }

    /// Whether a step of the leave is over.
    fn is_over(&self, message: Option<&Bytes>, deadline: Nanos, step: &Step<'_>) -> Verdict<bool> {
        let is_queued = message.map_or(Some(false), |it| self.queues.is_queued(it));
        if step.is_timeout && deadline <= step.now {
            Ok(true)
        } else {
            is_queued.map(|it| !it).ok_or(UNSURE)
        }
    }

    /// Checks the commands that wait, once the transmissions of the call are counted.
    pub(super) fn check_waits(&mut self, step: &mut Step<'_>) -> Verdict {
        for wait in std::mem::take(&mut self.commands.waits) {
            let (is_queued, result) =
                (self.queues.is_queued(&wait.message), step.take_done(wait.op));
            let is_right = match result {
                None => is_queued != Some(false),
                Some(Ok(_)) => is_queued != Some(true),
                Some(Err(_)) => step.now >= wait.deadline,
            };
            ensure!(
                is_right,
                "answers with {result:?} a command that waits until its message has been sent"
            );
            self.commands.waits.extend(result.is_none().then_some(wait));
        }
        if let Some((message, deadline)) = self.commands.intent.take() {
            ensure!(
                self.is_over(message.as_ref(), deadline, step)?,
                "departs before its leave intent has been sent"
            );
        }
        match &self.commands.life {
            Life::Intent(message, at)
                if !self.commands.is_pausing && self.is_over(message.as_ref(), *at, step)? =>
            {
                ensure!(
                    step.now < self.commands.depart_from,
                    "does not depart after its leave intent"
                );
                self.commands.life = Life::Intent(None, self.commands.depart_from);
                self.commands.is_pausing = true;
            }
            Life::Departure(message, at) if self.is_over(message.as_ref(), *at, step)? => {
                self.commands.life =
                    Life::Propagation(step.now + duration_nanos(step.config.leave_propagate_delay));
            }
            _ => {}
        }
        if matches!(self.commands.life, Life::Propagation(at) if step.is_timeout && at <= step.now)
        {
            self.commands.life = Life::Left;
            return expect(self.commands.leave, &Ok(Reply::Left), step);
        }
        Ok(())
    }
}
