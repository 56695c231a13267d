//! Which hosts the cluster is bound to serve: the condition of all liveness properties.
//!
//! A *stable quorum* is a majority of the voters that are healthy, have working links to each other in both directions, and see each
//! other alive in gossip. Empty servers that can bootstrap count as a quorum. These servers do not count:
//!
//! - a server with a stalled or full disk, or one that has not recovered from damage;
//! - a former server that has run as a client since then, until gossip has told the others of its new role.
//!
//! A host is *served* if all of these hold:
//!
//! - It is healthy, and has working links to a stable quorum. A working link has at most 1% loss, and a delay of at most a twentieth of
//!   the election timeout and of every client's `timeout`. The same limit applies to an fsync. The network has no limit on
//!   bandwidth.
//! - Every other server is stopped, cut off from the whole quorum, or healthy and linked to all of it. Raft promises nothing under
//!   partial cuts, or while a slow server can stay the leader.
//! - If it is a new server, all of the quorum have its `id` tag. In a calm under Uwasa's rules, `leadership` bounds that wait.
//! - With `auto_encrypt`, a client has a certificate that the servers accept. `certificates` bounds the time without one.
//!
//! `leadership`, `replication`, `membership`, `progress` and `blocking_queries` ask for less. They accept disks of any speed, and links
//! with up to 10% loss and a delay of a fifth of the election timeout, their queue included.
//!
//! A deadline restarts with each fault on its host, on a server or on their links. Except for `progress`, it also restarts with each new
//! leader.

use uwasa_core::pool::NodeId;
use uwasa_core::trace::MemberStatus;
use uwasa_core::wire::tags;
use uwasa_sim_engine::check::Stage;
use uwasa_sim_engine::fact::HostState;
use uwasa_sim_scenario::{Nanos, NodeIndex, Start};

use super::truth::{Truth, typical};

/// A compare-and-set takes twelve messages and two fsyncs in a row. Each may take this part of the shortest timeout.
const STEPS: u64 = 20;
/// The highest loss of a fast link, and of one that works at all, in millionths.
const LOSS_FAST: u32 = 10_000;
const LOSS_MAX: u32 = 100_000;
/// What a message takes on average where TCP must retransmit.
const LOSSY_STEP: Nanos = 100 * uwasa_core::time::MILLISECOND;
/// The delay of a link that works is at most this part of an election timeout.
const ELECTION_PART: u64 = 5;
/// A client takes its cluster for down when that has shown it no leader for this long.
const DOWN_AFTER: Nanos = 10 * uwasa_core::time::SECOND;

/// Updates since when each host has been served, and what the leader's gossip says of it.
pub(crate) fn assess(truth: &mut Truth, at: Nanos, stage: Stage<'_>) {
    let current = truth.servers().filter(|(node, _)| truth.is_current(*node));
    let highest = current.map(|(_, host)| host.applied).max().unwrap_or(0);
    truth.membership.settle(highest);
    let fast = Survey { truth, stage, step_max: step_max(truth), is_strict: true, is_ideal: false };
    let slow = Survey { step_max: truth.election_min / ELECTION_PART, is_strict: false, ..fast };
    let (fast_quorum, quorum) = (fast.quorum(), slow.quorum());
    let leader = truth.leader.map(|(node, _)| node).filter(|node| quorum.contains(node));
    let of_host = |node| {
        let is_served = fast.is_served(node, &fast_quorum);
        let is_reached = is_served || slow.is_served(node, &quorum);
        let states = [is_served, is_reached, slow.can_follow(node, &quorum)];
        let lacks_leader = leader.is_some_and(|it| slow.status(node, it).is_none());
        (states, [slow.is_misled(node), lacks_leader], leader.and_then(|it| slow.status(it, node)))
    };
    let hosts: Vec<_> = stage.phase.members().map(of_host).collect();
    let (ideal, mut ideal_quorum) = (Survey { is_ideal: true, ..slow }, None);
    let is_stranded = |node: &NodeIndex| {
        let [_, is_reached, can_follow] = hosts[*node as usize].0;
        if truth.host(*node).is_rewound {
            return truth.servers().all(|(node, it)| !it.is_server || slow.is_sound(node));
        }
        !is_reached && {
            let quorum = ideal_quorum.get_or_insert_with(|| ideal.quorum());
            ideal.is_served(*node, quorum) || !can_follow && ideal.can_follow(*node, quorum)
        }
    };
    let stranded = Vec::from_iter(stage.phase.members().filter(is_stranded));
    let unseen = stranded.iter().find_map(|it| slow.unseen(*it));
    ((truth.step, truth.is_lossy), truth.unseen) = (slow.pace(&quorum), unseen);
    // A fault that lasts may keep gossip from converging, and so may Serf's rules.
    let repair = stage
        .phase
        .calm()
        .filter(|_| stage.phase.has_own_rules)
        .map(|(since, it)| (since, it.convergence(truth.hosts.len())));
    for (node, host) in (0..).zip(&mut truth.hosts) {
        let since = host.stranded_since.map_or(at, |it| it.0);
        let repair = repair.filter(|_| stranded.contains(&node));
        host.stranded_since = repair.map(|(calm, time)| (since.max(calm), time));
    }
    for (host, (states, [is_misled, lacks_leader], gossip)) in truth.hosts.iter_mut().zip(hosts) {
        // `certificates` bounds the time for which a client lacks one.
        let ([is_served, is_reached, can_follow], is_taken) = (states, !host.lacks_certificate);
        for (since, holds) in [
            (&mut host.served_since, is_served && is_taken),
            (&mut host.reached_since, is_reached && is_taken),
            (&mut host.connected_since, is_reached),
            (&mut host.linked_since, can_follow),
        ] {
            *since = holds.then(|| since.unwrap_or(at));
        }
        host.misled_at = if is_misled { at } else { host.misled_at };
        (host.gossip, host.lacks_leader) = (gossip, lacks_leader);
        host.linked_ticks = host.linked_since.map_or(0, |_| host.linked_ticks.saturating_add(1));
    }
}

fn step_max(truth: &Truth) -> Nanos {
    let plan = &truth.plan;
    let timeouts = plan.clients.iter().map(|it| it.timeout);
    timeouts.chain(plan.lookups.iter().map(|it| it.timeout)).fold(truth.election_min, Nanos::min)
        / STEPS
}

struct Survey<'a> {
    truth: &'a Truth,
    stage: Stage<'a>,
    step_max: Nanos,
    /// Disks and links must be fast enough for the timeouts of all clients.
    is_strict: bool,
    /// Counts as if gossip had converged and each server had started on its data. Then no bug changes the outcome.
    is_ideal: bool,
}

impl Survey<'_> {
    fn unseen(&self, by: NodeIndex) -> Option<(NodeIndex, NodeIndex, Option<MemberStatus>)> {
        let servers = self.truth.servers().filter(|it| it.1.is_server && self.is_healthy(it.0));
        let mut statuses = servers.map(|(node, _)| (by, node, self.status(by, node)));
        statuses.find(|it| it.2 != Some(MemberStatus::Alive))
    }

    /// The servers of the stable quorum; empty if there is none.
    fn quorum(&self) -> Vec<NodeIndex> {
        let truth = self.truth;
        let is_fast = self.stage.scene.scenario.network.bandwidth == 0
            && truth.servers().all(|(node, _)| {
                self.sync(node) <= self.step_max || truth.leader.is_some_and(|it| it.0 != node)
            });
        if (self.is_strict && !is_fast) || !truth.has_one_history() || truth.lacks_tokens {
            return Vec::new();
        }
        let servers = truth.servers().filter(|(_, host)| host.is_server);
        let servers: Vec<NodeIndex> = servers.map(|(node, _)| node).collect();
        if self.can_bootstrap(&servers) {
            return servers;
        }
        let can_vote = |node: &NodeIndex| {
            let host = truth.host(*node);
            let has_data = host.has_replica
                || self.is_ideal && truth.is_current(*node) && !self.may_wait(*node);
            has_data && host.applied >= host.lost_until && self.is_sound(*node)
        };
        let sound: Vec<NodeIndex> = servers.iter().copied().filter(can_vote).collect();
        let around = |one: &NodeIndex| -> Vec<NodeIndex> {
            let linked = || sound.iter().copied().filter(|other| self.are_linked(*one, *other));
            // The leader cannot add a new server before it has its tags. The others are a quorum without it meanwhile.
            let is_known = |node: &NodeIndex| {
                self.is_ideal
                    || truth.membership.votes(*node)
                    || linked().all(|other| self.has_id_tag(other, *node))
            };
            linked().filter(is_known).collect()
        };
        let is_stable = |group: &Vec<NodeIndex>| {
            let applied = group.iter().map(|node| truth.host(*node).applied).min().unwrap_or(0);
            truth.membership.is_quorum(group, applied)
                && self.is_clique(group)
                && servers.iter().all(|it| group.contains(it) || self.is_harmless(*it, group))
        };
        sound.iter().map(around).find(is_stable).unwrap_or_default()
    }

    /// A moved server rightly waits for an operator while a voter is down, or if it has missed a change of the voters that a
    /// running server has applied. See docs/consul/operations.md, "Copied and renamed servers".
    fn may_wait(&self, node: NodeIndex) -> bool {
        let (truth, host) = (self.truth, self.truth.host(node));
        let is_known = |index| truth.servers().any(|(_, it)| it.has_replica && it.applied >= index);
        let has_missed = |(knows, change)| knows < change && is_known(change);
        (host.was_copied || host.moved_from.is_some())
            && !host.is_confirmed
            && (!truth.membership.history().take(1).flatten().all(|it| self.is_healthy(*it))
                || host.waits_with.zip(truth.membership.changed_at()).is_some_and(has_missed))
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
            && truth.plan.overrides().all(|it| it.bootstrap_expect.is_none())
            && servers.iter().all(is_empty)
            && self.is_clique(servers)
    }

    fn sync(&self, node: NodeIndex) -> Nanos {
        typical(&self.truth.plan.sync).saturating_add(self.truth.host(node).disk_slow)
    }

    fn delay(&self, from: NodeIndex, to: NodeIndex) -> Nanos {
        let fabric = self.stage.scene.fabric;
        let (link, queued) =
            (fabric.topology.link(from, to), fabric.uplinks.backlog(from, fabric.now));
        typical(&link.latency).saturating_add(link.jitter).saturating_add(queued)
    }

    /// The slowest step of a request to this quorum, and whether a link of it is lossy.
    fn pace(&self, quorum: &[NodeIndex]) -> (Nanos, bool) {
        let topology = &self.stage.scene.fabric.topology;
        let others = |one| {
            self.stage.phase.members().filter(move |it| *it != one && self.are_linked(one, *it))
        };
        let links =
            quorum.iter().flat_map(|one| others(*one).flat_map(|it| [(*one, it), (it, *one)]));
        let mut step = self.truth.servers().map(|(node, _)| self.sync(node)).max().unwrap_or(0);
        let mut is_lossy = false;
        for (from, to) in links {
            let loses = topology.link(from, to).loss_ppm > LOSS_FAST;
            step = step.max(self.delay(from, to) + if loses { LOSSY_STEP } else { 0 });
            is_lossy |= loses && quorum.contains(&from) && quorum.contains(&to);
        }
        (step, is_lossy)
    }

    fn can_follow(&self, node: NodeIndex, quorum: &[NodeIndex]) -> bool {
        let is_known = |other: &NodeIndex| {
            self.is_clique(&[node, *other])
                && (self.is_ideal || self.tags(*other, node) == self.tags(node, node))
        };
        self.truth.host(node).is_server
            && !quorum.is_empty()
            && self.is_sound(node)
            && quorum.iter().all(is_known)
    }

    /// Whether a client takes a frozen server for alive, whose kernel keeps the connection open. After a move, a dead original that
    /// it takes for alive has the same effect until its cluster counts as down (docs/consul/two-clusters.md).
    fn is_misled(&self, node: NodeIndex) -> bool {
        let now = self.stage.scene.fabric.now;
        let is_moving = self.truth.succeeded_at.is_some_and(|at| now < at + DOWN_AFTER);
        !self.truth.host(node).is_server
            && self.truth.servers().any(|(server, host)| {
                let is_frozen = matches!(host.state, HostState::Paused | HostState::Blocked);
                let is_original = || self.truth.servers().any(|it| it.1.moved_from == Some(server));
                (is_frozen || is_moving && host.state != HostState::Up && is_original())
                    && host.is_server
                    && self.sees_alive(node, server)
            })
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
        self.is_healthy(node)
            && !host.disk_hangs
            && !host.disk_full
            && self.stage.scene.fabric.now >= host.slow_sync_until
            && (!self.is_strict || self.sync(node) <= self.step_max)
    }

    fn is_reached(&self, from: NodeIndex, to: NodeIndex) -> bool {
        let topology = &self.stage.scene.fabric.topology;
        let link = topology.link(from, to);
        from == to
            || (!topology.is_stream_blocked(from, to)
                && !topology.is_blocked(from, to)
                && topology.hazards(from, to).is_none()
                && link.loss_ppm <= if self.is_strict { LOSS_FAST } else { LOSS_MAX }
                && self.delay(from, to) <= self.step_max)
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
        // After a warm start no seeds are configured, so members that have lost their records cannot meet.
        let can_meet = || {
            !matches!(self.stage.scene.scenario.start, Start::Warm)
                || self.stage.phase.connected(observer, subject)
        };
        self.is_ideal && can_meet()
            || self.status(observer, subject) == Some(MemberStatus::Alive)
                && self.knows_role(observer, subject)
    }

    /// Whether gossip has told the observer that a host has become a server again. Until then a leader takes it for a client.
    fn knows_role(&self, observer: NodeIndex, subject: NodeIndex) -> bool {
        !self.truth.host(subject).was_client || self.has_id_tag(observer, subject)
    }

    /// Whether the observer has the `id` tag of the agent that runs on a host now.
    fn has_id_tag(&self, observer: NodeIndex, subject: NodeIndex) -> bool {
        let [seen, own] = [observer, subject].map(|it| self.tags(it, subject));
        let id = |meta: Option<&[u8]>| tags::decode(meta?).get("id").map(str::to_owned);
        seen == own || id(seen) == id(own)
    }

    /// The tags of a member in another's gossip. Only they say that a host has become a server, and which one.
    fn tags(&self, observer: NodeIndex, subject: NodeIndex) -> Option<&[u8]> {
        let world = self.stage.scene;
        let node = world.nodes[observer as usize].as_ref()?;
        Some(&node.member(NodeId(subject), world.pool)?.profile.meta)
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
