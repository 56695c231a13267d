//! Drives the joins of each process. The agents' own state machines decide: [`JoinLoop`] for `serf`, [`PoolJoins`] for `consul`.

mod any_seed;

use std::net::SocketAddr;
use std::time::Duration;

use uwasa_consul_types::{Contact, JoinSchedule, JoinStatus, PoolJoins};
use uwasa_core::command::Command;
use uwasa_core::io::{Control, OpId};
use uwasa_core::pool::NodeId;
use uwasa_core::retry::{JoinLoop, JoinRetry, Step};
use uwasa_core::time::{Instant, duration_nanos};
use uwasa_core::trace::{MemberState, MemberStatus};
use uwasa_core::why::Source;
use uwasa_sim_scenario::{JoinPlan, Nanos, NodeIndex, Start};

use super::World;
use super::workload::{Operation, OperationKind};
use crate::fact::{Arrived, Fact};
use crate::net::{EngineEvent, Power};
use crate::observer::{Io, JoinStep};
use any_seed::AnySeed;

/// A node that restarts in a world without a start plan joins this many nodes of those that are up.
const REJOIN_LIMIT: u32 = 3;
/// And tries again after this long if nobody answered.
const REJOIN_RETRY: Nanos = 5_000_000_000;

/// The joins of one process. A process under Serf's rules has none: it repeats only its first join.
#[derive(Debug)]
pub(crate) struct Joiner {
    policy: Policy,
    started: Instant,
    any_seed: AnySeed,
}

#[derive(Debug)]
enum Policy {
    Serf(JoinLoop),
    Consul(PoolJoins),
}

impl World<'_> {
    /// Starts a process, which joins by the start plan.
    pub(crate) fn bring_up(&mut self, node: NodeIndex) {
        let remembers = self.start_node(node);
        if self.scenario.is_stranger(node) {
            if self.scenario.seed_of_peer(node).is_some() {
                self.plan_join(node);
            }
            return;
        }
        if self.scenario.script.unseeded.contains(&node) {
            return;
        }
        // After a warm start no seeds are configured, so the snapshot comes first.
        let waits = remembers && matches!(self.scenario.start, Start::Warm);
        self.hosts[node as usize].joiner = self.new_joiner(node);
        let (retry, life) = (self.retry_pause(), self.fabric.presence(node).life);
        if !waits {
            self.plan_join(node);
        } else if retry > 0 {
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

    /// The pause before a step has ended.
    pub(crate) fn on_join(&mut self, node: NodeIndex, life: u32) {
        let presence = self.fabric.presence(node);
        if presence.life != life || !presence.is_up() {
            return;
        }
        if self.hosts[node as usize].joiner.is_some() {
            self.take_step(node, life, false);
        } else {
            self.join_planned(node, life);
        }
    }

    /// A process has had time to rejoin from its snapshot.
    pub(crate) fn on_lonely(&mut self, node: NodeIndex, life: u32) {
        let Some(state) = self.node(node).filter(|_| self.fabric.presence(node).life == life)
        else {
            return;
        };
        let is_due = match self.hosts[node as usize].joiner {
            Some(_) => self.is_alone(node),
            None => !(0..self.scenario.members_len()).map(NodeId).any(|id| {
                id != state.id()
                    && state.member_state(id).is_some_and(|it| it <= MemberState::Suspect)
            }),
        };
        if is_due {
            self.on_join(node, life);
        } else {
            self.application.iter_mut().for_each(|it| it.on_join_done(node));
        }
    }

    /// An attempt has ended, or there was no seed for it.
    pub(super) fn on_join_done(&mut self, node: NodeIndex, life: u32, is_answered: bool) {
        self.application.iter_mut().for_each(|it| it.on_join_done(node));
        if self.hosts[node as usize].joiner.is_some() {
            self.take_step(node, life, is_answered);
        } else if !is_answered && self.retry_pause() > 0 {
            let at = self.fabric.now + self.retry_pause();
            self.fabric.queue.push(at, EngineEvent::Join { node, life });
        }
    }

    fn take_step(&mut self, node: NodeIndex, life: u32, is_answered: bool) {
        let (now, is_alone, contact) =
            (self.local_now(node), self.is_alone(node), self.contact(node));
        let Some(joiner) = &mut self.hosts[node as usize].joiner else { return };
        joiner.any_seed.on_step(now, is_answered);
        let (step, has_joined) = match &mut joiner.policy {
            Policy::Serf(it) => (it.next(now, is_alone, is_answered), it.has_joined()),
            Policy::Consul(it) => {
                let elapsed = now - joiner.started;
                (it.next(JoinStatus { elapsed, is_alone, contact, is_answered }), it.has_joined())
            }
        };
        if matches!(joiner.policy, Policy::Serf(_)) {
            let (now, interval) = (now.as_nanos(), self.retry_pause());
            let it = JoinStep { now, interval, is_alone, is_answered, step };
            self.observers.emit_io(node, Io::JoinStep(it), view!(self));
        }
        if has_joined {
            // An agent that has company makes no attempt.
            self.application.iter_mut().for_each(|it| it.on_join_done(node));
        }
        match step {
            // There are no configured seeds to come back to.
            _ if has_joined && matches!(self.scenario.start, Start::Warm) => {}
            Step::Join => self.join_planned(node, life),
            Step::Rejoin => self.rejoin(node, life, is_alone),
            Step::Wait(pause) => {
                let at = self.fabric.now + duration_nanos(pause);
                self.fabric.queue.push(at, EngineEvent::Join { node, life });
            }
            Step::GiveUp => unreachable!("scenarios have no limit of attempts"),
        }
    }

    fn join_planned(&mut self, node: NodeIndex, life: u32) {
        let seeds = self.planned_seeds(node);
        if seeds.is_empty() {
            self.on_join_done(node, life, false);
        } else {
            self.issue_join(node, seeds, OperationKind::Join);
        }
    }

    fn rejoin(&mut self, node: NodeIndex, life: u32, is_alone: bool) {
        match &self.scenario.start {
            Start::Cold { join: JoinPlan::Seeds(seeds), .. } if !self.scenario.joins_any_seed => {
                if self.fabric.presence(node).takes_input() {
                    self.rejoin_seeds(node, life, seeds);
                } else {
                    self.on_join_done(node, life, true);
                }
            }
            _ if is_alone || self.runs_consul() => self.join_planned(node, life),
            Start::Warm | Start::Cold { .. } => self.join_strangers(node, life),
        }
    }

    fn rejoin_seeds(&mut self, node: NodeIndex, life: u32, seeds: &[NodeIndex]) {
        let (op, seeds, now) =
            (self.next_operation, self.seed_list(node, seeds), self.local_now(node));
        self.next_operation += 1;
        self.operations
            .insert(op, Operation { node, life, kind: OperationKind::Join, command: None });
        self.emit(node, &Fact::Input(Arrived::Command { op }));
        let replays = self.driver_of(node).replays;
        let io = Io::RejoinSeeds { now: now.as_nanos(), op, seeds: &seeds, replays };
        self.observers.emit_io(node, io, view!(self));
        if self.tell(node, Control::RejoinSeeds { op: OpId(op), seeds: &seeds, replay: replays }) {
            self.after_input(node, Source::Own);
        }
    }

    fn planned_seeds(&mut self, node: NodeIndex) -> Vec<SocketAddr> {
        let scenario = self.scenario;
        if let Some(seed) = scenario.seed_of_peer(node) {
            return self.addrs(node, &[seed]);
        }
        let limit = match &scenario.start {
            Start::Cold { join: JoinPlan::Seeds(seeds), .. } => return self.seed_list(node, seeds),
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

    /// With `buggify_driver` a seed also dials itself, as an agent does.
    fn seed_list(&self, node: NodeIndex, seeds: &[NodeIndex]) -> Vec<SocketAddr> {
        let lists_itself =
            self.buggify_driver.is_some() && self.hosts[node as usize].joiner.is_some();
        let seeds = self.scenario.script.seeds_at(seeds, self.fabric.now);
        self.addrs(if lists_itself { NodeIndex::MAX } else { node }, seeds)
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
        let replay_events = self.buggifies(30) || self.driver_of(node).replays;
        self.issue(node, kind, Command::Join { seeds, replay_events });
    }

    fn retry_pause(&self) -> Nanos {
        match &self.scenario.start {
            Start::Warm => REJOIN_RETRY,
            Start::Cold { retry, .. } => *retry,
        }
    }

    const fn runs_consul(&self) -> bool {
        self.application.is_some() || self.changed_views.is_some()
    }

    fn new_joiner(&self, node: NodeIndex) -> Option<Box<Joiner>> {
        let rules = self.scenario.config.rules_of(&self.scenario.nodes[node as usize].name);
        let interval = Duration::from_nanos(self.retry_pause());
        let policy = if self.runs_consul() {
            let is_wan = self.application.is_none();
            Policy::Consul(PoolJoins::new(JoinSchedule::new(interval, 0), is_wan, false))
        } else {
            Policy::Serf(JoinLoop::new(JoinRetry::new(interval, 0), false))
        };
        let has_seeds = matches!(self.scenario.start, Start::Cold { .. });
        let is_uwasa = rules.heal_partitions || has_seeds && !rules.is_serf();
        (is_uwasa && !interval.is_zero()).then(|| {
            Box::new(Joiner { policy, started: self.local_now(node), any_seed: AnySeed::default() })
        })
    }

    /// Whether a process that has not left sees no other member alive.
    fn is_alone(&self, node: NodeIndex) -> bool {
        self.node(node).is_some_and(|state| {
            state.alive_len() <= 1 && state.member_status(state.id()) == Some(MemberStatus::Alive)
        })
    }

    /// The contact of a `consul` agent with the servers, or in the WAN pool with the other datacenters.
    fn contact(&self, node: NodeIndex) -> Contact {
        let Some(state) = self.node(node).filter(|_| self.live.contains(node)) else {
            return Contact::Full;
        };
        if let Some(application) = &self.application {
            return application.contact(node, self.local_now(node));
        }
        // The regions of the WAN pool are the datacenters.
        let region = self.scenario.nodes[node as usize].region;
        let mut abroad = (0..).zip(self.scenario.members()).filter(|(_, it)| it.region != region);
        let is_alive = |(other, _)| state.member_status(NodeId(other)) == Some(MemberStatus::Alive);
        if !self.runs_consul() || abroad.any(is_alive) { Contact::Full } else { Contact::Lost }
    }
}
