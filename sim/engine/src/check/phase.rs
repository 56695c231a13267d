//! Ground truth about processes, and since when each side of the network has been *calm*.
//!
//! A disturbance is: a fault begins or ends; a process starts (not those of a warm start) or ends; the application asks for a
//! leave, a forced leave, other tags or other keys, or is answered; members that could not find each other meet. Where probes
//! can fail, the false death of a member is a disturbance too. User events and queries disturb nobody. Deadlines count from the
//! last disturbance, for the hosts that `Sides` does not exempt.

use std::net::SocketAddr;

use uwasa_core::command::{Command, KeyOp, OpError, Reply};
use uwasa_core::pool::NodeId;
use uwasa_core::time::duration_nanos;
use uwasa_core::trace::{MemberState, MemberStatus, Trace};
use uwasa_sim_scenario::{FaultKind, Nanos, NodeIndex, Scenario, Start};

use super::exemptions::{Census, Exemptions};
use super::groups::Groups;
use super::limits::Limits;
use super::sample::Sample;
use super::sides::{Side, Sides};
use super::tampering::Tampering;
use super::{Finding, Kind, Map};
use crate::clock::Clock;
use crate::fact::{Arrived, End, Fact, GroundTruth, Moment, WorldView};

/// When after a disturbance it is noted who knows whom: after what happened in the same instant is over.
pub(super) const SETTLE: Nanos = 1_000_000_000;

/// The state of one host according to the facts.
#[derive(Clone, Debug, Default)]
pub struct Process {
    /// How often it was started.
    pub life: u32,
    /// Whether it runs.
    pub up: bool,
    /// When it was started last.
    pub started_at: Nanos,
    /// It was asked to leave in this life.
    pub leaving: bool,
    /// The Lamport time of its leave, once that has completed in this process.
    pub left: Option<u64>,
    /// The processes that the leave could reach: each was live and known to the leaver, and no fault was
    /// open from the request to the end of the leave.
    pub told: Vec<(NodeIndex, u32)>,
    /// How the last life ended.
    pub end: Option<End>,
    /// It was forced to leave at some time.
    pub forced: bool,
    /// It was pruned at some time.
    pub pruned: bool,
}

/// A join under way, a success of which connects two hosts.
#[derive(Debug)]
struct Joining {
    node: NodeIndex,
    seeds: Vec<SocketAddr>,
}

/// Ground truth and calm.
#[derive(Debug)]
pub struct Phase {
    processes: Vec<Process>,
    pub(super) exemptions: Exemptions,
    pub(super) sample: Sample,
    pub(super) tampering: Tampering,
    /// The input that is being handled.
    pub(super) input: Arrived,
    /// Those that a fault has changed.
    clocks: Map<NodeIndex, Clock>,
    /// All nodes follow the rules by which Uwasa recovers where Serf does not.
    pub has_own_rules: bool,
    /// The processes that have applied an entry of a Raft log, and since when.
    pub(super) applied_since: Map<NodeIndex, Nanos>,
    /// When a restarted host last merged the state of another.
    pub(super) merged_at: Map<[NodeIndex; 2], Nanos>,
    has_strangers: bool,
    has_bandwidth: bool,
    /// A host has learnt of a member of another cluster.
    pub(super) is_merged: bool,
    members: u32,
    /// Members that were started and do not run now.
    dead: usize,
    warm: bool,
    faithful: bool,
    /// The running hosts with the name of a member, and that member.
    claims: Vec<(NodeIndex, NodeIndex)>,
    /// A message that its receiver cannot decrypt may be under way.
    pub(super) are_keys_unsettled: bool,
    disturbed_at: Option<Nanos>,
    /// Only crashes, leaves and the start of clean partitions have happened, which accuse no member on its own side.
    pub(super) is_unaccused: bool,
    commands: Map<u64, Option<Joining>>,
    joined: Vec<(NodeIndex, NodeIndex)>,
    /// Groups of hosts that know of each other, as of the last disturbance.
    pub(super) groups: Option<Groups>,
}

impl Phase {
    /// Nothing has happened yet.
    #[must_use]
    pub fn new(scenario: &Scenario) -> Self {
        Self::sampled(scenario, Sample::exact(scenario))
    }

    pub(super) fn sampled(scenario: &Scenario, sample: Sample) -> Self {
        Self {
            processes: vec![Process::default(); scenario.nodes.len()],
            exemptions: Exemptions::new(scenario),
            sample,
            tampering: Tampering::default(),
            input: Arrived::Timeout,
            clocks: Map::default(),
            has_own_rules: scenario.nodes.iter().all(|node| {
                let it = scenario.config.rules_of(&node.name);
                it.heal_partitions
                    && it.refute_unheard_leaves
                    && it.dead_names_move
                    && it.name_conflict_looks
            }),
            applied_since: Map::default(),
            merged_at: Map::default(),
            has_strangers: scenario.has_strangers(),
            has_bandwidth: scenario.network.bandwidth > 0,
            is_merged: false,
            members: scenario.members_len(),
            dead: 0,
            warm: matches!(scenario.start, Start::Warm),
            faithful: scenario.faults.iter().all(|fault| fault.kind.nature().faithful),
            claims: Vec::new(),
            are_keys_unsettled: false,
            disturbed_at: None,
            is_unaccused: true,
            commands: Map::default(),
            joined: Vec::new(),
            groups: None,
        }
    }

    /// A host.
    #[must_use]
    pub fn process(&self, node: NodeIndex) -> &Process {
        &self.processes[node as usize]
    }

    /// The hosts with names of their own.
    #[must_use]
    pub fn members(&self) -> std::ops::Range<NodeIndex> {
        0..self.members
    }

    /// Whether a host runs and was not asked to leave.
    #[must_use]
    pub fn is_live(&self, node: NodeIndex) -> bool {
        self.processes.get(node as usize).is_some_and(|process| process.up && !process.leaving)
    }

    /// Hosts that were started and do not run now.
    #[must_use]
    pub const fn dead_len(&self) -> usize {
        self.dead
    }

    /// Since when nothing disturbs the world, with the bounds that hold from then on; `None`: it is split, or a host is exempt.
    #[must_use]
    pub fn calm(&self) -> Option<(Nanos, &Limits)> {
        let sides = self.sides().filter(|it| it.exempt.is_empty())?;
        let [only] = &sides.all[..] else { return None };
        Some((self.since(), &only.limits))
    }

    /// The time of the last disturbance.
    pub(super) fn since(&self) -> Nanos {
        self.disturbed_at.unwrap_or(0)
    }

    /// `None` for a moment after a change.
    pub(super) fn sides(&self) -> Option<&Sides> {
        self.exemptions.sides()
    }

    /// The position of a live member's side; `None`: nothing is demanded of that host.
    pub(super) fn side_index(&self, host: NodeIndex) -> Option<usize> {
        self.sides().filter(|_| host < self.members && self.is_live(host))?.side(host)
    }

    pub(super) fn side(&self, host: NodeIndex) -> Option<&Side> {
        Some(&self.sides()?.all[self.side_index(host)?])
    }

    /// The side of two live members, if they are on the same.
    pub(super) fn common_side(&self, one: NodeIndex, other: NodeIndex) -> Option<&Side> {
        self.side(one).filter(|_| self.side_index(one) == self.side_index(other))
    }

    /// Whether a member was started and does not run, and no other host runs under its name.
    pub(super) fn is_down(&self, member: NodeIndex) -> bool {
        let process = self.process(member);
        process.life > 0 && !process.up && !self.is_claimed(member)
    }

    /// Whether nothing can travel between two running hosts.
    pub(super) fn are_cut_off(&self, one: NodeIndex, other: NodeIndex) -> bool {
        let component = |host| self.sides().filter(|_| self.process(host).up)?.component(host);
        component(one).zip(component(other)).is_some_and(|(one, other)| one != other)
    }

    pub(super) fn is_claimed(&self, member: NodeIndex) -> bool {
        self.claims.iter().any(|(_, owner)| *owner == member)
    }

    /// Reports the node time until `at` that was exempt.
    pub(super) fn excuse_unrest(&self, at: Nanos, finding: &mut Finding) {
        self.exemptions.excuse(at, finding);
    }

    pub(super) fn has_open_fault(&self) -> bool {
        self.exemptions.has_open_fault()
    }

    /// What the clock of the host shows at the present moment.
    pub(super) fn local(&self, moment: Moment) -> Nanos {
        self.clocks.get(&moment.node).map_or(moment.at, |clock| clock.local(moment.at))
    }

    /// The peer, if this fact says that a node has merged its state.
    pub(super) const fn merged_from(&self, fact: &Fact<'_>) -> Option<NodeIndex> {
        match (fact, self.input) {
            (Fact::Trace(Trace::PushPullEnded { merged: true, .. }), Arrived::Stream { peer }) => {
                peer
            }
            _ => None,
        }
    }

    /// A time before `peer` wrote the state that a node of its side has just merged; `None`: a fault may have delayed it.
    pub(super) fn written_at(&self, Moment { at, node }: Moment, peer: NodeIndex) -> Option<Nanos> {
        let written = at.checked_sub(self.common_side(node, peer)?.limits.exchange)?;
        [node, peer].iter().all(|it| self.exemptions.steady_since(*it) < written).then_some(written)
    }

    /// Whether nothing has ever disturbed the world.
    #[must_use]
    pub fn is_untouched(&self) -> bool {
        self.disturbed_at.is_none()
    }

    /// Whether the local clocks of nodes run true, and what arrives is what was sent, once or twice and in time.
    #[must_use]
    pub fn is_faithful(&self) -> bool {
        self.faithful
    }

    /// Whether two hosts on one side can find each other: since the last disturbance one knows of the other, or of some node
    /// who does.
    #[must_use]
    pub fn connected(&self, one: NodeIndex, other: NodeIndex) -> bool {
        self.groups.as_ref().is_some_and(|groups| groups.connected(one, other))
    }

    pub(super) fn observe(
        &mut self,
        kind: Kind,
        moment: Moment,
        fact: &Fact<'_>,
        world: WorldView<'_>,
    ) {
        if !self.faithful {
            self.tampering.observe(moment, fact, world);
        }
        if self.has_bandwidth
            && matches!(kind, Kind::Input | Kind::Sent)
            && self.exemptions.watch_line(moment, world)
        {
            self.accuse(moment.at);
        }
        if let Some(peer) = self.merged_from(fact).filter(|_| self.process(moment.node).life > 1) {
            self.merged_at.insert([moment.node, peer], moment.at);
        }
        match (kind, fact) {
            (_, Fact::Input(input)) => {
                self.input = *input;
                self.on_input(moment, world);
            }
            (Kind::Process, _) => self.observe_process(moment, fact, world),
            (Kind::Command, _) => self.observe_command(moment, fact, world),
            (Kind::Fault, _) => {
                // No node may have had an input since the last change.
                if self.exemptions.changed_at < moment.at
                    && self.exemptions.is_survey_due(moment.at)
                {
                    self.survey(moment.at, world);
                }
                self.observe_fault(moment.at, fact, world.scenario);
            }
            (Kind::Record | Kind::Status, _) => self.observe_record(moment, fact, world),
            (_, Fact::Trace(Trace::KeyringChanged { .. })) => self.on_keys(moment.at),
            _ => {}
        }
    }

    fn on_input(&mut self, moment: Moment, world: WorldView<'_>) {
        if self.exemptions.is_survey_due(moment.at) {
            self.survey(moment.at, world);
        }
        let calm_for = moment.at - self.since();
        if self.groups.is_none()
            && (self.is_untouched() || calm_for >= SETTLE)
            && self.sides().is_some()
        {
            self.groups = Some(Groups::new(self, &self.joined, world));
        }
        if let Some(groups) = &mut self.groups {
            groups.review(moment, &self.processes, world);
        }
        // A replay can bring a message under an old key at any time.
        if self.are_keys_unsettled && self.faithful && !self.has_open_fault() {
            self.are_keys_unsettled = calm_for
                < 2 * duration_nanos(world.scenario.config.tcp_timeout)
                || !self.sides().is_some_and(|it| it.have_keys_in_common)
                // Another cluster keeps the keys of the scenario.
                || self.has_strangers;
        }
    }

    /// Brings the sides up to date.
    pub(super) fn survey(&mut self, at: Nanos, world: WorldView<'_>) {
        let (processes, members) = (&self.processes, self.members);
        let census = Census {
            is_up: &|host| processes[host as usize].up,
            is_live: &|host| host < members && !processes[host as usize].leaving,
            down: self.dead,
            is_merged: self.is_merged,
        };
        self.exemptions.survey(at, &census, world);
        self.is_unaccused &= self.sides().is_some_and(|it| it.exempt.is_empty());
    }

    pub(super) fn observe_truth(&mut self, at: Nanos, fact: &GroundTruth<'_>) {
        match *fact {
            GroundTruth::ClockChanged { node, ref clock } => {
                self.clocks.insert(node, clock.clone());
            }
            GroundTruth::Stalled { node, is_stalled }
                if self.exemptions.set_stalled(node, is_stalled, at) =>
            {
                self.silence();
                self.accuse(at);
            }
            _ => {}
        }
    }

    fn observe_record(&mut self, moment: Moment, fact: &Fact<'_>, world: WorldView<'_>) {
        match *fact {
            // It can split the cluster. `causes` and `calm` check that lost packets explain it.
            Fact::Trace(&Trace::Edge { subject, to: Some(MemberState::Dead), .. })
                if self.common_side(moment.node, subject.0).is_some_and(|it| it.is_lossy) =>
            {
                self.joined.clear();
                self.disturb(moment.at);
            }
            // Without healing, a member that is reaped before a reconnect has reached it is not looked for again.
            Fact::Trace(&Trace::Status {
                subject,
                from: Some(MemberStatus::Failed),
                to: None,
                ..
            }) if !world
                .scenario
                .config
                .rules_of(world.scenario.node_name(moment.node))
                .heal_partitions
                && self.common_side(moment.node, subject.0).is_some() =>
            {
                let pair = [moment.node, subject.0];
                self.joined.retain(|it| !(pair.contains(&it.0) && pair.contains(&it.1)));
                self.groups = self.groups.take().map(|_| Groups::new(self, &self.joined, world));
            }
            // Members that had forgotten each other meet, as through their seeds.
            // A member that was reaped may still have a dead record in SWIM's table.
            Fact::Trace(
                &(Trace::Edge { subject, from: None, .. }
                | Trace::Edge {
                    subject,
                    from: Some(MemberState::Dead),
                    to: Some(MemberState::Alive),
                    ..
                }),
            ) if self.groups.is_some()
                && self.common_side(moment.node, subject.0).is_some()
                && !self.connected(moment.node, subject.0) =>
            {
                self.accuse(moment.at);
            }
            Fact::Trace(&Trace::Record { subject, .. })
                if self.has_strangers && !self.is_merged =>
            {
                let scenario = world.scenario;
                self.is_merged = if scenario.is_stranger(moment.node) {
                    subject.0 < self.members
                } else {
                    let mut others = (0..).zip(&scenario.nodes).skip(self.members as usize);
                    others.any(|(host, it)| {
                        scenario.is_stranger(host) && it.name == world.pool.name(subject)
                    })
                };
                if self.is_merged {
                    self.exemptions.touch_network(moment.at);
                    self.accuse(moment.at);
                }
            }
            _ => {}
        }
    }

    fn disturb(&mut self, at: Nanos) {
        self.disturbed_at = Some(at);
        self.groups = None;
    }

    /// A disturbance after which live members may be accused.
    fn accuse(&mut self, at: Nanos) {
        self.is_unaccused = false;
        self.disturb(at);
    }

    fn on_keys(&mut self, at: Nanos) {
        (self.exemptions.has_rekeyed, self.are_keys_unsettled) = (true, true);
        self.exemptions.touch_network(at);
        self.accuse(at);
    }

    fn observe_process(&mut self, moment: Moment, fact: &Fact<'_>, world: WorldView<'_>) {
        let Moment { at, node } = moment;
        let process = &mut self.processes[node as usize];
        let member = node < self.members;
        let claim = world.scenario.nodes[node as usize].claim;
        let owner = claim.filter(|_| !world.scenario.is_stranger(node)).map(|it| it.owner);
        match *fact {
            Fact::Started { life, .. } => {
                let old = std::mem::take(process);
                if member && old.life > 0 && !old.up {
                    self.dead -= 1;
                }
                let Process { forced, pruned, .. } = old;
                *process = Process {
                    life,
                    up: true,
                    started_at: at,
                    forced,
                    pruned,
                    ..Process::default()
                };
                self.claims.extend(owner.map(|owner| (node, owner)));
                // It may come back with the keys of its configuration.
                self.are_keys_unsettled |= self.exemptions.has_rekeyed;
                if self.warm && member && at == 0 {
                    return self.exemptions.touch(node, at);
                }
                self.is_unaccused = false;
            }
            Fact::Ended(end) => {
                self.dead += usize::from(member && process.up);
                process.up = false;
                process.end = Some(end);
                self.claims.retain(|(host, _)| *host != node);
                self.applied_since.remove(&node);
                self.joined.retain(|&(one, other)| one != node && other != node);
            }
            _ => {
                process.leaving = true;
                self.processes[node as usize].told = self.audience(node, world);
            }
        }
        owner.into_iter().chain([node]).for_each(|host| self.exemptions.touch(host, at));
        self.disturb(at);
    }

    /// The observers that what a node gossips now reaches, if nothing happens to it on the way.
    fn audience(&self, node: NodeIndex, world: WorldView<'_>) -> Vec<(NodeIndex, u32)> {
        let Some(teller) = world.nodes[node as usize].as_ref() else { return Vec::new() };
        if self.has_open_fault() || !self.exemptions.was_whole() {
            return Vec::new();
        }
        let hears = |&other: &NodeIndex| {
            other != node
                && self.is_live(other)
                && teller.member_state(NodeId(other)) == Some(MemberState::Alive)
        };
        let hearers = self.sample.hosts.iter().copied().filter(hears);
        hearers.map(|other| (other, self.process(other).life)).collect()
    }

    /// Whether the leave of `subject` could reach the process that still runs on `host`.
    #[must_use]
    pub fn was_told(&self, host: NodeIndex, subject: NodeIndex) -> bool {
        self.process(subject).told.contains(&(host, self.process(host).life))
    }

    fn observe_fault(&mut self, at: Nanos, fact: &Fact<'_>, scenario: &Scenario) {
        let (Fact::FaultBegan(index) | Fact::FaultEnded(index)) = *fact else { return };
        let (kind, begins) =
            (&scenario.faults[index as usize].kind, matches!(fact, Fact::FaultBegan(_)));
        self.exemptions.on_fault(index, kind, begins, at);
        if begins {
            if let FaultKind::Rekey { .. } = kind {
                self.on_keys(at);
            }
            self.joined.clear();
            if kind.nature().lasts() {
                self.silence();
            }
        }
        self.is_unaccused &= begins
            && matches!(
                kind,
                FaultKind::Crash { .. } | FaultKind::Partition { one_way: false, .. }
            );
        self.disturb(at);
    }

    /// A leave that is under way when a fault begins may reach no node.
    fn silence(&mut self) {
        for process in self.processes.iter_mut().filter(|it| it.up && it.left.is_none()) {
            process.told.clear();
        }
    }

    fn observe_command(&mut self, moment: Moment, fact: &Fact<'_>, world: WorldView<'_>) {
        let Moment { at, node } = moment;
        match *fact {
            Fact::Asked { op, command } => {
                match command {
                    Command::Join { seeds, .. } => {
                        self.commands.insert(op, Some(Joining { node, seeds: seeds.clone() }));
                        return;
                    }
                    Command::ForceLeave { name, prune } => {
                        let named = world.pool.find(name).map(|id| id.index());
                        if let Some(process) = named.and_then(|it| self.processes.get_mut(it)) {
                            process.forced = true;
                            process.pruned |= *prune;
                        }
                        self.is_unaccused = false;
                    }
                    Command::Keys { op: KeyOp::List, .. }
                    | Command::Leave
                    | Command::SetTags(_) => {}
                    Command::Keys { .. } => self.on_keys(at),
                    Command::UserEvent { .. }
                    | Command::Query(_)
                    | Command::Respond { .. }
                    | Command::KeyringStored { .. } => return,
                }
                self.commands.insert(op, None);
                self.disturb(at);
            }
            Fact::Done { op, result } => match self.commands.remove(&op) {
                Some(Some(joining)) => self.on_joined(at, joining, result, world),
                Some(None) => {
                    if let Ok(Reply::Left) = result {
                        let state = world.nodes[node as usize].as_ref();
                        let own = state.and_then(|it| it.member(it.id(), world.pool));
                        self.processes[node as usize].left = own.map(|it| it.status_ltime);
                    }
                    self.disturb(at);
                }
                None => {}
            },
            _ => {}
        }
    }

    /// A join that fails, or that reaches only members which could find each other anyway, restarts no deadline.
    fn on_joined(
        &mut self,
        at: Nanos,
        Joining { node, seeds }: Joining,
        result: &Result<Reply, OpError>,
        world: WorldView<'_>,
    ) {
        let Ok(Reply::Joined { contacted }) = result else { return };
        let hosts = seeds.iter().filter_map(|addr| world.fabric.topology.resolve(node, *addr));
        let hosts = Vec::from_iter(hosts.map(|it| it.node));
        if *contacted as usize == seeds.len() && !self.has_open_fault() {
            self.joined.extend(hosts.iter().map(|other| (node, *other)));
        }
        let is_new = |other: &NodeIndex| {
            self.common_side(node, *other).is_some() && !self.connected(node, *other)
        };
        if self.groups.is_none() || hosts.iter().any(is_new) {
            self.accuse(at);
        }
    }
}
