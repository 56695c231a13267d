//! How a process joins by the start plan, and joins again as the agents do.

use std::net::SocketAddr;
use std::time::Duration;

use uwasa_core::command::Command;
use uwasa_core::io::{Cx, OpId};
use uwasa_core::node::Node;
use uwasa_core::pool::NodeId;
use uwasa_core::retry::{Check, JoinRetry};
use uwasa_core::time::duration_nanos;
use uwasa_core::trace::{MemberState, MemberStatus};
use uwasa_core::why::Source;
use uwasa_server_types::JoinSchedule;
use uwasa_sim_scenario::{JoinPlan, Nanos, NodeIndex, Start};

use super::World;
use super::workload::{Operation, OperationKind};
use crate::fact::{Arrived, Fact};
use crate::net::{EngineEvent, Power};

/// A node that restarts in a world without a start plan joins this many nodes of those that are up.
const REJOIN_LIMIT: u32 = 3;
/// And tries again after this long if nobody answered.
const REJOIN_RETRY: Nanos = 5_000_000_000;

/// The join schedule of a process with `heal_partitions`. Without that rule it repeats only its first join, as Serf does.
#[derive(Debug)]
pub(crate) struct Joiner {
    schedule: Schedule,
    has_joined: bool,
    /// Its node was given the seeds.
    knows_seeds: bool,
    /// With `joins_any_seed`: the seeds that are not members and are being joined.
    strangers: Option<Vec<SocketAddr>>,
}

#[derive(Debug)]
enum Schedule {
    Serf(JoinRetry),
    Consul(JoinSchedule),
}

impl World<'_> {
    /// Starts a process. It rejoins whom it remembers, which is looked after; or it joins by the start plan.
    pub(crate) fn bring_up(&mut self, node: NodeIndex) {
        let rejoins = self.start_node(node);
        if self.scenario.is_stranger(node) {
            if self.scenario.seed_of_peer(node).is_some() {
                self.plan_join(node);
            }
            return;
        }
        self.hosts[node as usize].joiner = self.new_joiner(node);
        if !rejoins {
            self.plan_join(node);
            return;
        }
        let (retry, life) = (self.retry_pause(), self.fabric.presence(node).life);
        if retry > 0 {
            self.fabric.queue.push(self.fabric.now + retry, EngineEvent::Lonely { node, life });
        }
    }

    /// Plans the join of a node that was just started.
    pub(crate) fn plan_join(&mut self, node: NodeIndex) {
        let wait = match &self.scenario.start {
            Start::Warm => 0,
            Start::Cold { join_after, .. } => *join_after,
        };
        let life = self.fabric.presence(node).life;
        self.fabric.queue.push(self.fabric.now + wait, EngineEvent::Join { node, life });
    }

    /// A node joins by the start plan.
    pub(crate) fn on_join(&mut self, node: NodeIndex, life: u32) {
        let presence = self.fabric.presence(node);
        if presence.life != life || !presence.is_up() {
            return;
        }
        let seeds = self.planned_seeds(node);
        if seeds.is_empty() {
            self.on_join_done(node, life, false);
        } else {
            self.issue_join(node, seeds, OperationKind::Join);
        }
    }

    fn planned_seeds(&mut self, node: NodeIndex) -> Vec<SocketAddr> {
        let scenario = self.scenario;
        if let Some(seed) = scenario.seed_of_peer(node) {
            return self.addrs(node, &[seed]);
        }
        let limit = match &scenario.start {
            Start::Cold { join: JoinPlan::Seeds(seeds), .. } => return self.addrs(node, seeds),
            Start::Cold { join: JoinPlan::Discovered { limit }, .. } => *limit,
            Start::Warm => REJOIN_LIMIT,
        };
        let mut found: Vec<_> = (0..self.node_count())
            .filter(|&other| other != node && !self.scenario.is_stranger(other))
            .filter(|&other| self.fabric.presence(other).power == Power::Up)
            .filter(|&other| !self.fabric.topology.is_blocked(other, node))
            .collect();
        // The first `limit` of a shuffle, without shuffling the rest.
        let kept = found.len().min(limit as usize);
        for index in 0..kept {
            let other = index + self.workload_rng.index(found.len() - index);
            found.swap(index, other);
        }
        found.truncate(kept);
        self.addrs(node, &found)
    }

    /// The real addresses of `nodes`: a seed list names what works, whatever its members announce.
    pub(super) fn addrs(&self, node: NodeIndex, nodes: &[NodeIndex]) -> Vec<SocketAddr> {
        let others = nodes.iter().filter(|&&other| other != node);
        others.map(|&other| self.fabric.topology.addr(other)).collect()
    }

    pub(super) fn issue_join(
        &mut self,
        node: NodeIndex,
        seeds: Vec<SocketAddr>,
        kind: OperationKind,
    ) {
        self.issue(node, kind, Command::Join { seeds, replay_events: false });
    }

    fn retry_pause(&self) -> Nanos {
        match &self.scenario.start {
            Start::Warm => REJOIN_RETRY,
            Start::Cold { retry, .. } => *retry,
        }
    }

    /// A join by the start plan has ended, or there was no seed for it.
    pub(super) fn on_join_done(&mut self, node: NodeIndex, life: u32, is_answered: bool) {
        self.application.iter_mut().for_each(|it| it.on_join_done(node));
        let (now, is_lost) = (self.local_now(node), self.is_lost(node));
        let Some(joiner) = &mut self.hosts[node as usize].joiner else {
            if !is_answered && self.retry_pause() > 0 {
                self.fabric
                    .queue
                    .push(self.fabric.now + self.retry_pause(), EngineEvent::Join { node, life });
            }
            return;
        };
        joiner.has_joined |= is_answered;
        let pause = match &mut joiner.schedule {
            Schedule::Serf(retry) if joiner.has_joined => {
                if let Some(strangers) = joiner.strangers.take() {
                    retry.strangers_tried(now, strangers, is_answered);
                }
                Some(retry.after_check(is_lost))
            }
            Schedule::Serf(retry) => retry.after_failure(),
            Schedule::Consul(schedule) if joiner.has_joined => Some(schedule.after_check(is_lost)),
            Schedule::Consul(schedule) => schedule.after_failure(Duration::ZERO),
        };
        let next = match (joiner.has_joined, &self.scenario.start) {
            (false, _) => EngineEvent::Join { node, life },
            (true, Start::Cold { .. }) => EngineEvent::Lonely { node, life },
            // Its processes have no configured seeds to come back to.
            (true, Start::Warm) => return,
        };
        if let Some(pause) = pause {
            self.fabric.queue.push(self.fabric.now + duration_nanos(pause), next);
        }
    }

    /// The check of a process that has joined, or was to rejoin from its snapshot.
    pub(crate) fn on_lonely(&mut self, node: NodeIndex, life: u32) {
        if self.fabric.presence(node).life != life || self.nodes[node as usize].is_none() {
            return;
        }
        let (now, is_lost, strangers) =
            (self.local_now(node), self.is_lost(node), self.strangers(node));
        let Some(joiner) = &mut self.hosts[node as usize].joiner else {
            let has_peer = |state: &Node| {
                let is_alive = |id| {
                    id != state.id()
                        && state.member_state(id).is_some_and(|it| it <= MemberState::Suspect)
                };
                (0..self.scenario.members_len()).map(NodeId).any(is_alive)
            };
            if !self.nodes[node as usize].as_ref().is_some_and(has_peer) {
                self.on_join(node, life);
            }
            return;
        };
        joiner.has_joined |= !is_lost;
        if let Schedule::Serf(retry) = &mut joiner.schedule
            && joiner.has_joined
            && !self.joins_any_seed
            && let Start::Cold { join: JoinPlan::Seeds(seeds), .. } = &self.scenario.start
        {
            let is_due = retry.check(now, is_lost) != Check::Idle;
            if (!std::mem::replace(&mut joiner.knows_seeds, true) || is_due)
                && self.fabric.presence(node).takes_input()
            {
                self.rejoin_seeds(node, life, seeds);
            } else {
                self.on_join_done(node, life, true);
            }
        } else if let Schedule::Serf(retry) = &mut joiner.schedule
            && retry.check(now, is_lost) == Check::FindStrangers
            && retry.wants_strangers(now, &strangers)
        {
            joiner.strangers = Some(strangers.clone());
            self.issue_join(node, strangers, OperationKind::Join);
        } else if is_lost {
            self.on_join(node, life);
        } else {
            self.on_join_done(node, life, true);
        }
    }

    fn rejoin_seeds(&mut self, node: NodeIndex, life: u32, seeds: &[NodeIndex]) {
        let (op, seeds, now) = (self.next_operation, self.addrs(node, seeds), self.local_now(node));
        self.next_operation += 1;
        self.operations
            .insert(op, Operation { node, life, kind: OperationKind::Join, command: None });
        self.emit(node, &Fact::Input(Arrived::Command { op }));
        if let Some(state) = &mut self.nodes[node as usize] {
            state.rejoin_seeds(
                OpId(op),
                &seeds,
                false,
                &mut Cx { now, pool: &mut self.pool, out: &mut self.outbox },
            );
            self.after_input(node, Source::Own);
        }
    }

    fn new_joiner(&self, node: NodeIndex) -> Option<Box<Joiner>> {
        let rules = self.scenario.config.rules_of(&self.scenario.nodes[node as usize].name);
        let interval = Duration::from_nanos(self.retry_pause());
        let schedule = if self.application.is_some() || self.changed_views.is_some() {
            Schedule::Consul(JoinSchedule::new(interval, 0))
        } else {
            Schedule::Serf(JoinRetry::new(interval, 0))
        };
        (rules.heal_partitions && !interval.is_zero()).then(|| {
            Box::new(Joiner { schedule, has_joined: false, knows_seeds: false, strangers: None })
        })
    }

    /// Whether a process that has not left sees no other member alive.
    fn is_lost(&self, node: NodeIndex) -> bool {
        self.nodes[node as usize].as_ref().is_some_and(|state| {
            state.alive_len() <= 1 && state.member_status(state.id()) == Some(MemberStatus::Alive)
        })
    }

    /// The configured seeds of `node` at whose address it has no member, or one that has left.
    fn strangers(&self, node: NodeIndex) -> Vec<SocketAddr> {
        let (Start::Cold { join: JoinPlan::Seeds(seeds), .. }, Some(state)) =
            (&self.scenario.start, &self.nodes[node as usize])
        else {
            return Vec::new();
        };
        let is_at = |seed: NodeIndex| {
            let member = self
                .pool
                .find(self.scenario.protocol_name(seed))
                .and_then(|id| state.member(id, &self.pool));
            member.is_some_and(|it| {
                it.status != MemberStatus::Left
                    && it.profile.socket_addr() == self.fabric.topology.addr(seed)
            })
        };
        self.addrs(node, &seeds.iter().copied().filter(|seed| !is_at(*seed)).collect::<Vec<_>>())
    }
}
