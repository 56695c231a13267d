//! Ground truth about processes, and the two phases of a run: *safety* while anything disturbs it, *calm* from the last
//! disturbance on.
//!
//! A disturbance is: a fault begins or ends; a process starts (not those of a warm start) or ends; the application asks for
//! a join, a leave, a forced leave, other tags or other keys, or is answered. The world is calm from the last of them on if
//! no lasting fault is open, no name is contested, and the network has at most moderate loss and no limit of bandwidth. Under
//! loss, the false death of a member is a disturbance too. User events and queries disturb nobody.

use std::net::SocketAddr;

use uwasa_core::command::{Command, KeyOp, OpError, Reply};
use uwasa_core::pool::NodeId;
use uwasa_core::trace::{MemberState, Trace};
use uwasa_sim_scenario::{FaultKind, Nanos, NodeIndex, Scenario, Start};

use super::groups::Groups;
use super::limits::Limits;
use super::network::Quality;
use super::tampering::Tampering;
use super::{Finding, Kind, Map, PAIRS_NODES_MAX, Set};
use crate::clock::Clock;
use crate::fact::{Arrived, End, Fact, GroundTruth, Moment, WorldView};

/// When after a disturbance it is noted who knows whom: after what happened in the same instant is over.
const SETTLE: Nanos = 1_000_000_000;
/// The drift of a clock, in millionths, that the slack of the bounds absorbs.
const DRIFT_PPM_MAX: u32 = 1_000;
pub(super) const REKEYED: &str = "changed gossip keys";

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
    /// Or why the scenario has none.
    limits: Result<Limits, &'static str>,
    pub(super) quality: Quality,
    pub(super) tampering: Tampering,
    /// The input that is being handled.
    pub(super) input: Arrived,
    /// Those that a fault has changed.
    clocks: Map<NodeIndex, Clock>,
    /// Nodes of the WAN pool whose hosts are paused or blocked.
    stalled: Set<NodeIndex>,
    has_strangers: bool,
    /// A host has learnt of a member of another cluster.
    pub(super) is_merged: bool,
    /// Why the world has not been calm since the last disturbance.
    unrest: Option<&'static str>,
    /// The time without calm before that.
    past_unrest: Finding,
    members: u32,
    /// Members that were started and do not run now.
    dead: usize,
    warm: bool,
    faithful: bool,
    /// Lasting faults that are open.
    open: u32,
    /// Hosts with the name of another that run.
    contested: u32,
    /// When keys were first changed: who can read whom is not known here.
    pub(super) rekeyed_at: Option<Nanos>,
    disturbed_at: Option<Nanos>,
    commands: Map<u64, Option<Joining>>,
    joined: Vec<(NodeIndex, NodeIndex)>,
    /// Groups of hosts that know of each other, as of the last disturbance.
    groups: Option<Groups>,
    /// Whether there are so few nodes that pairs of them are looked at: only those who judge pairs ask for groups.
    grouped: bool,
}

impl Phase {
    /// Nothing has happened yet.
    #[must_use]
    pub fn new(scenario: &Scenario) -> Self {
        let quality = Quality::of(scenario);
        let limits = limits(scenario, quality);
        Self {
            processes: vec![Process::default(); scenario.nodes.len()],
            limits,
            quality,
            tampering: Tampering::default(),
            input: Arrived::Timeout,
            clocks: Map::default(),
            stalled: Set::default(),
            has_strangers: scenario.has_strangers(),
            is_merged: false,
            unrest: limits.err(),
            past_unrest: Finding::default(),
            members: scenario.members_len(),
            dead: 0,
            warm: matches!(scenario.start, Start::Warm),
            faithful: scenario.faults.iter().all(|fault| fault.kind.nature().faithful),
            open: 0,
            contested: 0,
            rekeyed_at: None,
            disturbed_at: None,
            commands: Map::default(),
            joined: Vec::new(),
            groups: None,
            grouped: scenario.nodes.len() <= PAIRS_NODES_MAX,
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

    /// Since when nothing disturbs the world, with the bounds that hold from then on; `None`: something does.
    #[must_use]
    pub fn calm(&self) -> Option<(Nanos, &Limits)> {
        let limits = self.limits.as_ref().ok().filter(|_| self.unrest.is_none())?;
        Some((self.disturbed_at.unwrap_or(0), limits))
    }

    /// Reports the time until `at` in which the world was not calm.
    pub(super) fn excuse_unrest(&self, at: Nanos, finding: &mut Finding) {
        let current = self.unrest.map(|reason| (reason, at - self.disturbed_at.unwrap_or(0)));
        for (reason, time) in self.past_unrest.excused.iter().copied().chain(current) {
            finding.excuse(reason, time);
        }
    }

    pub(super) fn has_open_fault(&self) -> bool {
        self.open > 0 || !self.stalled.is_empty()
    }

    /// Whether [`Self::connected`] has been worked out since the last disturbance.
    pub(super) const fn is_grouped(&self) -> bool {
        self.groups.is_some()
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

    /// Whether two hosts can find each other: since the last disturbance one knows of the other, or of some node who does.
    /// Never in a world of more than [`PAIRS_NODES_MAX`] nodes, where it is not looked at.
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
        match kind {
            Kind::Input => {
                if let Fact::Input(input) = fact {
                    self.input = *input;
                }
                let settled = self.disturbed_at.is_none_or(|at| moment.at >= at + SETTLE);
                if self.groups.is_none() && self.grouped && settled {
                    self.groups = Some(Groups::new(self, &self.joined, world));
                }
                if let Some(groups) = &mut self.groups {
                    groups.review(moment, &self.processes, world);
                }
            }
            Kind::Process => self.observe_process(moment, fact, world),
            Kind::Command => self.observe_command(moment, fact, world),
            Kind::Fault => self.observe_fault(moment.at, fact, world.scenario),
            Kind::Record => self.observe_record(moment, fact, world),
            Kind::Probe
            | Kind::Status
            | Kind::Message
            | Kind::Other
            | Kind::Event
            | Kind::Sent
            | Kind::Dropped => {}
        }
    }

    pub(super) fn observe_truth(&mut self, at: Nanos, fact: &GroundTruth<'_>) {
        match *fact {
            GroundTruth::ClockChanged { node, ref clock } => {
                self.clocks.insert(node, clock.clone());
            }
            GroundTruth::Stalled { node, is_stalled } => {
                let is_news =
                    if is_stalled { self.stalled.insert(node) } else { self.stalled.remove(&node) };
                if is_news {
                    self.silence();
                    self.disturb(at);
                }
            }
            _ => {}
        }
    }

    fn observe_record(&mut self, moment: Moment, fact: &Fact<'_>, world: WorldView<'_>) {
        match *fact {
            // It can split the cluster. `causes` and `calm` check that lost packets explain it.
            Fact::Trace(&Trace::Edge { subject, to: Some(MemberState::Dead), .. })
                if self.quality.is_lossy() && self.is_live(subject.0) =>
            {
                self.joined.clear();
                self.disturb(moment.at);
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
                    self.disturb(moment.at);
                }
            }
            _ => {}
        }
    }

    fn disturb(&mut self, at: Nanos) {
        if let Some(reason) = self.unrest {
            self.past_unrest.excuse(reason, at - self.disturbed_at.unwrap_or(0));
        }
        let reasons = [
            (self.has_open_fault(), "an open fault"),
            (self.contested > 0, "a name conflict"),
            (self.rekeyed_at.is_some(), REKEYED),
            (self.is_merged, "merged clusters"),
        ];
        self.unrest = self.limits.err().or(reasons.iter().find(|it| it.0).map(|it| it.1));
        self.disturbed_at = Some(at);
        self.groups = None;
    }

    fn observe_process(&mut self, moment: Moment, fact: &Fact<'_>, world: WorldView<'_>) {
        let process = &mut self.processes[moment.node as usize];
        let member = moment.node < self.members;
        let claim = !member && !world.scenario.is_stranger(moment.node);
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
                    started_at: moment.at,
                    forced,
                    pruned,
                    ..Process::default()
                };
                self.contested += u32::from(claim);
                if self.warm && member && moment.at == 0 {
                    return;
                }
            }
            Fact::Ended(end) => {
                self.dead += usize::from(member && process.up);
                process.up = false;
                process.end = Some(end);
                self.contested -= u32::from(claim);
                self.joined.retain(|&(one, other)| one != moment.node && other != moment.node);
            }
            _ => {
                process.leaving = true;
                self.processes[moment.node as usize].told = self.audience(moment.node, world);
            }
        }
        self.disturb(moment.at);
    }

    /// Whom what a node gossips now reaches, if nothing happens to it on the way.
    fn audience(&self, node: NodeIndex, world: WorldView<'_>) -> Vec<(NodeIndex, u32)> {
        let Some(teller) = world.nodes[node as usize].as_ref() else { return Vec::new() };
        if self.unrest.is_some() || self.quality.is_lossy() {
            return Vec::new();
        }
        let hears = |&other: &NodeIndex| {
            other != node
                && self.is_live(other)
                && teller.member_state(NodeId(other)) == Some(MemberState::Alive)
        };
        self.members().filter(hears).map(|other| (other, self.process(other).life)).collect()
    }

    /// Whether the leave of `subject` could reach the process that still runs on `host`.
    #[must_use]
    pub fn was_told(&self, host: NodeIndex, subject: NodeIndex) -> bool {
        self.process(subject).told.contains(&(host, self.process(host).life))
    }

    fn observe_fault(&mut self, at: Nanos, fact: &Fact<'_>, scenario: &Scenario) {
        let (Fact::FaultBegan(index) | Fact::FaultEnded(index)) = *fact else { return };
        let kind = &scenario.faults[index as usize].kind;
        let lasting = kind.nature().lasts();
        // After a jump, a clock measures intervals correctly again.
        let is_steady = matches!(kind, FaultKind::Clock { drift_ppm, .. } if drift_ppm.unsigned_abs() <= DRIFT_PPM_MAX);
        if let Fact::FaultBegan(_) = fact {
            if let FaultKind::Rekey { .. } = kind {
                self.rekeyed_at.get_or_insert(at);
            }
            self.open += u32::from(lasting && !is_steady);
            self.joined.clear();
            if lasting {
                self.silence();
            }
        } else {
            self.open -= u32::from(lasting && !is_steady);
        }
        self.disturb(at);
    }

    /// A leave that is under way when a fault begins may reach no node.
    fn silence(&mut self) {
        for process in self.processes.iter_mut().filter(|it| it.up && it.left.is_none()) {
            process.told.clear();
        }
    }

    fn observe_command(&mut self, moment: Moment, fact: &Fact<'_>, world: WorldView<'_>) {
        match *fact {
            Fact::Asked { op, command } => {
                let joining = match command {
                    Command::Join { seeds, .. } => {
                        Some(Joining { node: moment.node, seeds: seeds.clone() })
                    }
                    Command::ForceLeave { name, prune } => {
                        let named = world.pool.find(name).map(|id| id.index());
                        if let Some(process) = named.and_then(|it| self.processes.get_mut(it)) {
                            process.forced = true;
                            process.pruned |= *prune;
                        }
                        None
                    }
                    Command::Keys { op, .. } => {
                        if !matches!(op, KeyOp::List) {
                            self.rekeyed_at.get_or_insert(moment.at);
                        }
                        None
                    }
                    Command::Leave | Command::SetTags(_) => None,
                    Command::UserEvent { .. }
                    | Command::Query(_)
                    | Command::Respond { .. }
                    | Command::KeyringStored { .. } => return,
                };
                self.commands.insert(op, joining);
                self.disturb(moment.at);
            }
            Fact::Done { op, result } => {
                let Some(joining) = self.commands.remove(&op) else { return };
                self.answered(moment.node, joining, result, world);
                self.disturb(moment.at);
            }
            _ => {}
        }
    }

    fn answered(
        &mut self,
        node: NodeIndex,
        joining: Option<Joining>,
        result: &Result<Reply, OpError>,
        world: WorldView<'_>,
    ) {
        match (result, joining) {
            (Ok(Reply::Left), _) => {
                let state = world.nodes[node as usize].as_ref();
                let own = state.and_then(|it| it.member(it.id(), world.pool));
                self.processes[node as usize].left = own.map(|it| it.status_ltime);
            }
            (Ok(Reply::Joined { contacted }), Some(Joining { node, seeds }))
                if *contacted as usize == seeds.len() && !self.has_open_fault() =>
            {
                let at = |addr: SocketAddr| world.fabric.topology.resolve(node, addr);
                let found = seeds.into_iter().filter_map(at).map(|other| (node, other.node));
                self.joined.extend(found);
            }
            _ => {}
        }
    }
}

fn limits(scenario: &Scenario, quality: Quality) -> Result<Limits, &'static str> {
    if scenario.network.bandwidth > 0 {
        return Err("a bandwidth limit");
    }
    if scenario.nodes.iter().any(|spec| spec.addr != spec.advertise) {
        return Err("a wrong advertised address");
    }
    quality
        .obstacle()
        .map_or_else(|| Limits::of(scenario).ok_or("settings that restrict gossip"), Err)
}
