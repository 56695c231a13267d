//! Which hosts the cluster is bound to serve: the condition of all liveness properties.
//!
//! A *stable quorum* is a majority of the voters that are healthy, reach each other in both directions, and see each other
//! alive in gossip. Every other server must be connected to all of them or to none. Raft promises nothing under partial
//! cuts, or while a slow server can stay the leader.

use uwasa_core::pool::NodeId;
use uwasa_core::trace::MemberStatus;

use super::truth::Truth;
use crate::check::Stage;
use crate::engine::fact::HostState;
use crate::scenario::{Latency, Nanos, NodeIndex};

/// A compare-and-set takes twelve messages and two fsyncs in a row. Each may take this part of the shortest timeout.
const STEPS: u64 = 20;
/// The highest loss of a working link, in millionths.
const LOSS_MAX: u32 = 10_000;

/// Updates since when each host has been served, and what the leader's gossip says of it.
pub(crate) fn assess(truth: &mut Truth, at: Nanos, stage: Stage<'_>) {
    let current = truth.servers().filter(|(node, _)| truth.is_current(*node));
    let highest = current.map(|(_, host)| host.applied).max().unwrap_or(0);
    truth.membership.settle(highest);
    let survey = Survey { truth, stage, step_max: step_max(truth) };
    let quorum = survey.quorum();
    let leader = truth.leader.map(|(node, _)| node).filter(|node| quorum.contains(node));
    let of_host =
        |node| (survey.is_served(node, &quorum), leader.and_then(|it| survey.status(it, node)));
    let hosts: Vec<_> = stage.phase.members().map(of_host).collect();
    let are_responsive = truth.servers().all(|(_, host)| {
        let is_stopped = matches!(host.state, HostState::Paused | HostState::Blocked);
        !host.is_server
            || !(is_stopped || host.disk_hangs || host.disk_full || at < host.slow_sync_until)
    });
    truth.are_servers_responsive = are_responsive;
    for (host, (is_served, gossip)) in truth.hosts.iter_mut().zip(hosts) {
        host.served_since = is_served.then(|| host.served_since.unwrap_or(at));
        host.gossip = gossip;
    }
}

fn step_max(truth: &Truth) -> Nanos {
    let plan = &truth.plan;
    let timeouts = plan.clients.iter().map(|it| it.timeout);
    timeouts.chain(plan.lookups.iter().map(|it| it.timeout)).fold(plan.election, Nanos::min) / STEPS
}

/// A time that at least half of all draws stay within.
const fn typical(latency: &Latency) -> Nanos {
    match latency {
        Latency::Constant(time)
        | Latency::Uniform { high: time, .. }
        | Latency::LogNormal { median: time, .. } => *time,
    }
}

struct Survey<'a> {
    truth: &'a Truth,
    stage: Stage<'a>,
    step_max: Nanos,
}

impl Survey<'_> {
    /// The servers of the stable quorum; empty if there is none.
    fn quorum(&self) -> Vec<NodeIndex> {
        let truth = self.truth;
        let is_fast = self.stage.scene.scenario.network.bandwidth == 0
            && typical(&truth.plan.sync) <= self.step_max;
        if !is_fast || !truth.has_one_history() {
            return Vec::new();
        }
        let servers = truth.servers().filter(|(_, host)| host.is_server);
        let servers: Vec<NodeIndex> = servers.map(|(node, _)| node).collect();
        if self.can_bootstrap(&servers) {
            return servers;
        }
        let can_vote = |node: &NodeIndex| {
            let host = truth.host(*node);
            host.has_replica && host.applied >= host.lost_until && self.is_sound(*node)
        };
        let sound: Vec<NodeIndex> = servers.iter().copied().filter(can_vote).collect();
        let around = |one: &NodeIndex| -> Vec<NodeIndex> {
            sound.iter().copied().filter(|other| self.are_linked(*one, *other)).collect()
        };
        let is_stable = |group: &Vec<NodeIndex>| {
            let applied = group.iter().map(|node| truth.host(*node).applied).min().unwrap_or(0);
            truth.membership.is_quorum(group, applied)
                && self.is_clique(group)
                && servers.iter().all(|it| group.contains(it) || self.is_harmless(*it, group))
        };
        sound.iter().map(around).find(is_stable).unwrap_or_default()
    }

    /// Whether these servers must form a cluster. One that was replaced during the bootstrap can block it for good.
    fn can_bootstrap(&self, servers: &[NodeIndex]) -> bool {
        let truth = self.truth;
        let is_empty = |node: &NodeIndex| {
            let host = truth.host(*node);
            host.cluster.is_none()
                && host.wiped_at == truth.host(0).wiped_at
                && self.is_sound(*node)
        };
        servers.len() >= truth.plan.bootstrap_expect as usize
            && servers.iter().all(is_empty)
            && self.is_clique(servers)
    }

    fn is_clique(&self, group: &[NodeIndex]) -> bool {
        let is_known = |one, other| self.is_reached(one, other) && self.sees_alive(one, other);
        group.iter().all(|one| group.iter().all(|other| is_known(*one, *other)))
    }

    /// Whether a server outside the quorum is stopped, cut off from all of it, or healthy and connected to all of it.
    fn is_harmless(&self, node: NodeIndex, quorum: &[NodeIndex]) -> bool {
        let host = self.truth.host(node);
        (host.state != HostState::Up && host.open_faults == 0)
            || quorum.iter().all(|other| self.are_cut(node, *other))
            || (self.is_healthy(node) && quorum.iter().all(|other| self.are_linked(node, *other)))
    }

    fn is_served(&self, node: NodeIndex, quorum: &[NodeIndex]) -> bool {
        if self.truth.host(node).is_server {
            return quorum.contains(&node);
        }
        let is_usable = |(server, host): (NodeIndex, &super::truth::Host)| {
            if quorum.contains(&server) {
                self.are_linked(node, server) && self.sees_alive(node, server)
            } else {
                !host.is_server || self.are_linked(node, server) || self.are_cut(node, server)
            }
        };
        !quorum.is_empty() && self.is_healthy(node) && self.truth.servers().all(is_usable)
    }

    fn is_healthy(&self, node: NodeIndex) -> bool {
        let host = self.truth.host(node);
        host.state == HostState::Up
            && host.open_faults == 0
            && self.stage.phase.is_live(node)
            && self.stage.scene.fabric.presence(node).takes_input()
    }

    /// Healthy, with a disk that works.
    fn is_sound(&self, node: NodeIndex) -> bool {
        let host = self.truth.host(node);
        self.is_healthy(node) && !host.disk_hangs && !host.disk_full
    }

    fn is_reached(&self, from: NodeIndex, to: NodeIndex) -> bool {
        let topology = &self.stage.scene.fabric.topology;
        let link = topology.link(from, to);
        from == to
            || (!topology.is_stream_blocked(from, to)
                && !topology.is_blocked(from, to)
                && topology.hazards(from, to).is_none()
                && link.loss_ppm <= LOSS_MAX
                && typical(&link.latency).saturating_add(link.jitter) <= self.step_max)
    }

    fn are_linked(&self, one: NodeIndex, other: NodeIndex) -> bool {
        self.is_reached(one, other) && self.is_reached(other, one)
    }

    /// TCP needs both directions, so a cut of one is enough.
    fn are_cut(&self, one: NodeIndex, other: NodeIndex) -> bool {
        let topology = &self.stage.scene.fabric.topology;
        topology.is_stream_blocked(one, other) || topology.is_stream_blocked(other, one)
    }

    fn sees_alive(&self, observer: NodeIndex, subject: NodeIndex) -> bool {
        self.status(observer, subject) == Some(MemberStatus::Alive)
    }

    /// The status of a member in another's gossip; `None` if it is unknown, or known at another address.
    fn status(&self, observer: NodeIndex, subject: NodeIndex) -> Option<MemberStatus> {
        let world = self.stage.scene;
        let member =
            world.nodes[observer as usize].as_ref()?.member(NodeId(subject), world.pool)?;
        let topology = &world.fabric.topology;
        let addr = member.profile.socket_addr();
        (addr == topology.advertise(subject) && addr == topology.addr(subject))
            .then_some(member.status)
    }
}
