//! Ground truth: who really lives, and what the observers' own traces say about it.
//!
//! Every number is kept up to date edge by edge, so that reading one never means walking the cluster.

mod accusations;
mod coordinates;
mod deaths;
mod degraded;
mod events;
mod groups;
mod held_back;
mod late;
mod matrix;
pub(crate) mod measurements;
mod queries;
mod reach;
mod recovery;
mod results;
mod series;
mod sight;
mod size;
mod split_sides;
mod splits;

pub use coordinates::{Coordinates, Within};
pub use events::{Events, Sent};
pub use groups::groups;
pub use matrix::{Matrix, NodeSet};
pub use queries::{Asked, Queries};
pub use reach::Reach;
pub use series::{ByteSeries, Curve};

use std::collections::BTreeMap;

use uwasa_core::node::Node;
use uwasa_core::pool::NodeId;
use uwasa_core::rng::Rng;
use uwasa_core::trace::{Cause, MemberState, MemberStatus, Trace};
use uwasa_sim_scenario::{ExpectKind, Fault, Nanos, NodeIndex, Scenario, Start};

use crate::fact::WorldView;
use crate::net::Fabric;
use accusations::Accusations;
use deaths::TrueDeaths;
use degraded::Degraded;
use held_back::HeldBack;
use late::LateVerdicts;
use recovery::Recovery;
use size::Sizes;
use splits::Splits;

/// Nodes with a wrong address beyond which their sightings are not kept.
const WRONG_ADDRESSES_WATCHED: usize = 32;

/// A crash or leave of a node, and who has noticed.
#[derive(Debug)]
pub struct Gone {
    /// The node.
    pub node: NodeIndex,
    /// [`MemberState::Dead`] for a crash, [`MemberState::Left`] for a leave.
    pub state: MemberState,
    /// The virtual time.
    pub at: Nanos,
    /// Who has noticed, of the live nodes that knew it at that moment.
    pub noticed: Reach,
    first_suspicion: Option<Nanos>,
}

/// What one observer saw of one watched subject.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Sighting {
    /// When it first took it for a member.
    pub joined: Option<Nanos>,
    /// When it first declared it dead after that.
    pub failed: Option<Nanos>,
}

/// Single numbers that the oracle measures. They reach the table of metrics as `run.scalars`.
#[derive(Clone, Copy, Debug, Default)]
pub struct Scalars {
    pub(crate) converged_at: Option<Nanos>,
    /// The end of the last fault that this seed has drawn.
    pub(crate) last_fault: Option<Nanos>,
    /// When all live members first saw exactly each other, and since when they do so at the end.
    pub(crate) formed_at: Option<Nanos>,
    pub(crate) exact_since: Option<Nanos>,
    /// The most failed members that one live node lists at the end.
    pub(crate) failed_listed: usize,
    pub(crate) cross_zone_bytes: u64,
}

/// Everything measured about membership and events.
#[derive(Debug)]
pub struct Oracle {
    matrix: Matrix,
    changed: bool,
    exact_since: Option<Nanos>,
    scalars: Scalars,
    boots_left: usize,
    gone: Vec<Gone>,
    /// The latest departure of each node while it is away.
    away: Vec<Option<u32>>,
    true_deaths: TrueDeaths,
    /// See [`Sizes::finish`].
    seen_since: Vec<Nanos>,
    false_failures: Vec<(Nanos, NodeIndex, NodeIndex)>,
    late_verdicts: LateVerdicts,
    paused_verdicts: BTreeMap<NodeIndex, u64>,
    held_back: HeldBack,
    /// Per watched subject, what each observer saw.
    sightings: Vec<Option<Box<[Sighting]>>>,
    /// Nodes that have shut themselves down, and when.
    shut_downs: Vec<(Nanos, NodeIndex)>,
    degraded: Degraded,
    recovery: Recovery,
    sizes: Sizes,
    accusations: Accusations,
    /// `None` without partitions and cuts.
    splits: Option<Splits>,
    /// The members that arrive later, in order.
    late: Vec<NodeIndex>,
    /// User events.
    pub events: Events,
    /// Queries.
    pub queries: Queries,
    /// Network coordinates.
    pub coordinates: Coordinates,
    /// Bytes sent over time.
    pub bytes: ByteSeries,
    /// The convergence curve.
    pub curve: Curve,
}

impl Oracle {
    /// Nobody lives yet; `boots` members will be started by the start plan. What is sampled is drawn from `rng`.
    #[must_use]
    pub fn new(scenario: &Scenario, boots: usize, rng: &mut Rng) -> Self {
        let nodes = scenario.members_len();
        let count = nodes as usize;
        let mut this = Self {
            matrix: Matrix::new(nodes),
            changed: false,
            exact_since: None,
            scalars: Scalars::default(),
            boots_left: boots,
            gone: Vec::new(),
            away: vec![None; count],
            true_deaths: TrueDeaths::default(),
            seen_since: Vec::new(),
            false_failures: Vec::new(),
            late_verdicts: LateVerdicts::default(),
            paused_verdicts: BTreeMap::new(),
            held_back: HeldBack::default(),
            sightings: vec![None; count],
            shut_downs: Vec::new(),
            degraded: Degraded::new(scenario),
            recovery: Recovery::new(scenario),
            sizes: Sizes::new(scenario.duration, count),
            accusations: Accusations::new(count),
            splits: None,
            late: Vec::new(),
            events: Events::default(),
            queries: Queries::default(),
            coordinates: Coordinates::new(scenario, rng),
            bytes: ByteSeries::new(scenario.series_bucket),
            curve: Curve::new(scenario.duration),
        };
        this.watch_subjects(scenario);
        this
    }

    pub(crate) fn of(datacenter: &Scenario, rng: &mut Rng) -> Self {
        let late = Vec::from_iter(datacenter.arrivals.keys().copied());
        let boots = match datacenter.start {
            Start::Cold { .. } => datacenter.members().len() - late.len(),
            Start::Warm => 0,
        };
        let this = Self::new(datacenter, boots, rng);
        let splits =
            groups::severs_links(datacenter).then(|| Splits::new(datacenter, &this.matrix));
        Self { splits, late, ..this }
    }

    fn watch_subjects(&mut self, scenario: &Scenario) {
        let count = self.away.len();
        let wrong =
            (0_u32..).zip(scenario.members()).filter(|(_, spec)| spec.addr != spec.advertise);
        let mut watched: Vec<_> =
            wrong.map(|(node, _)| node).take(WRONG_ADDRESSES_WATCHED).collect();
        for expect in &scenario.expects {
            if let ExpectKind::JoinedThenFailed { subject, .. } = expect.kind {
                watched.push(subject);
            }
        }
        for subject in watched {
            self.sightings[subject as usize] = Some(vec![Sighting::default(); count].into());
        }
    }

    /// Who sees whom.
    #[must_use]
    pub const fn matrix(&self) -> &Matrix {
        &self.matrix
    }

    /// Every crash and leave so far.
    #[must_use]
    pub fn gone(&self) -> &[Gone] {
        &self.gone
    }

    /// How often a live, reachable node was declared dead.
    #[must_use]
    pub const fn false_failures_len(&self) -> usize {
        self.false_failures.len()
    }

    /// The first of them: when, who said so, about whom.
    #[must_use]
    pub fn first_false_failure(&self) -> Option<(Nanos, NodeIndex, NodeIndex)> {
        self.false_failures.first().copied()
    }

    /// Since when every live node has seen exactly the live nodes; `None`: it does not.
    #[must_use]
    pub const fn exact_since(&self) -> Option<Nanos> {
        self.exact_since
    }

    /// What `observer` saw of `subject`, if that subject is watched.
    #[must_use]
    pub fn sighting(&self, observer: NodeIndex, subject: NodeIndex) -> Option<Sighting> {
        Some(self.sightings[subject as usize].as_ref()?[observer as usize])
    }

    /// Whether ground truth is about `node`: it has a name of its own.
    #[must_use]
    pub fn is_member(&self, node: NodeIndex) -> bool {
        (node as usize) < self.away.len()
    }

    /// When `node` first shut itself down.
    #[must_use]
    pub fn shut_down_at(&self, node: NodeIndex) -> Option<Nanos> {
        self.shut_downs.iter().find(|(_, who)| *who == node).map(|(at, _)| *at)
    }

    /// A node shuts itself down.
    pub fn shut_down(&mut self, now: Nanos, node: NodeIndex) {
        self.shut_downs.push((now, node));
    }

    /// The warm start: all nodes are live and see each other.
    pub fn start_warm(&mut self) {
        self.matrix.fill();
        let members = (0..).take(self.away.len());
        for &node in &self.late {
            self.matrix.set_live(node, false);
            self.matrix.clear_row(node);
            members.clone().for_each(|observer| _ = self.matrix.set(observer, node, false));
        }
        members.for_each(|node| self.sizes.on_life(node, &self.matrix));
        self.splits.iter_mut().for_each(|it| it.recount(&self.matrix));
        self.bytes.set_live(0, self.matrix.live_count());
        self.changed = true;
        self.settle(0);
    }

    /// A process starts with an empty view: the `life`th on its host, counted from 1.
    pub fn started(&mut self, now: Nanos, node: NodeIndex, life: u32) {
        self.events.restarted(node);
        if !self.is_member(node) {
            return;
        }
        if life == 1 && self.late.binary_search(&node).is_err() {
            self.boots_left = self.boots_left.saturating_sub(1);
        }
        self.away[node as usize] = None;
        self.matrix.clear_row(node);
        self.set_live(now, node, true);
    }

    /// A node crashes or begins to leave.
    pub fn departed(&mut self, now: Nanos, node: NodeIndex, state: MemberState) {
        if !self.is_member(node) || !self.matrix.live().contains(node) {
            return;
        }
        self.set_live(now, node, false);
        let observers = self.matrix.observers_of(node);
        let index = u32::try_from(self.gone.len()).expect("fewer than 2^32 departures");
        self.away[node as usize] = Some(index);
        self.gone.push(Gone {
            node,
            state,
            at: now,
            noticed: Reach::new(observers),
            first_suspicion: None,
        });
    }

    /// The nodes that hold a leaving member as failed must learn of its leave too.
    pub(crate) fn await_leave(&mut self, index: usize, nodes: &[Option<Node>]) {
        let Gone { node, noticed, state: MemberState::Left, .. } = &mut self.gone[index] else {
            return;
        };
        for (observer, it) in (0..).zip(nodes).take(self.away.len()) {
            let status = it.as_ref().and_then(|it| it.member_status(NodeId(*node)));
            if status == Some(MemberStatus::Failed) && self.matrix.live().contains(observer) {
                noticed.widen(observer);
            }
        }
    }

    /// A process is replaced at once, which no node needs to detect.
    pub fn replaced(&mut self, now: Nanos, node: NodeIndex) {
        if self.is_member(node) {
            self.set_live(now, node, false);
        }
    }

    fn set_live(&mut self, now: Nanos, node: NodeIndex, live: bool) {
        self.recovery.overtaken(self.exact_since, now);
        self.sizes.sample_before(now, &self.matrix);
        if self.matrix.live().contains(node) != live {
            self.matrix.set_live(node, live);
            self.sizes.on_life(node, &self.matrix);
            self.splits.iter_mut().for_each(|it| it.on_life(now, node, &self.matrix));
        }
        if !live {
            self.accusations.on_stopped(node);
            self.events.stopped(node);
            self.queries.stopped(node);
            for gone in &mut self.gone {
                gone.noticed.stopped(node);
            }
        }
        self.bytes.set_live(now, self.matrix.live_count());
        self.changed = true;
    }

    /// A fault begins or ends, or a node is made to leave: convergence up to now counts.
    pub fn disturbed(&mut self, now: Nanos) {
        self.recovery.overtaken(self.exact_since, now);
        if self.scalars.converged_at.is_none() {
            self.scalars.converged_at = self.exact_since;
        }
        self.curve.disturb(now);
    }

    /// A link is about to change.
    pub(crate) fn rewired(&mut self, world: WorldView<'_>) {
        let now = world.fabric.now;
        if now == world.scenario.duration {
            self.survey_held_back(now, &world.fabric.topology);
        }
        self.splits.iter_mut().for_each(|it| _ = it.stale_since.get_or_insert(now));
    }

    /// Whether the scenario cuts any link.
    pub(crate) const fn has_cuts(&self) -> bool {
        self.splits.is_some()
    }

    /// See [`GroundTruth::LastPing`](crate::fact::GroundTruth::LastPing).
    pub(crate) fn last_ping(&mut self, observer: NodeIndex, subject: NodeIndex, is_cut: bool) {
        if !self.is_member(observer) || !self.is_member(subject) {
            return;
        }
        if is_cut {
            self.late_verdicts.on_cut_ping(observer, subject, self.away.len());
        } else {
            self.late_verdicts.forget_ping(observer, subject);
        }
    }

    /// The time after which [`Self::sample`] is due.
    pub(crate) fn next_sample(&self) -> Nanos {
        self.splits
            .as_ref()
            .and_then(|it| it.stale_since)
            .unwrap_or(Nanos::MAX)
            .min(self.coordinates.next())
    }

    pub(crate) fn sample(&mut self, until: Nanos, world: WorldView<'_>) {
        self.splits.iter_mut().for_each(|it| it.survey(&world.fabric.topology, &self.matrix));
        self.sample_coordinates(until, world.nodes, world.fabric);
    }

    /// A fault that names roles begins, with its hosts resolved.
    pub fn add_fault(&mut self, fault: &Fault) {
        self.degraded.add(fault);
    }

    /// A state change of `observer`.
    pub fn trace(&mut self, observer: NodeIndex, trace: &Trace, world: WorldView<'_>) {
        if !self.is_member(observer) {
            return;
        }
        match *trace {
            Trace::Edge { subject, from, to, incarnation, cause } => {
                let subject = subject.0;
                if self.is_member(subject) {
                    let edge = Edge { observer, subject, incarnation, cause };
                    self.edge(&edge, from, to, world);
                }
            }
            Trace::Status { subject, to: Some(MemberStatus::Left), .. }
                if self.is_member(subject.0) =>
            {
                self.note_departure(observer, subject.0, MemberState::Left, world.fabric.now);
            }
            Trace::EventAccepted { ltime, path } => self.events.accepted(observer, ltime, path),
            Trace::QueryAccepted { .. } | Trace::QueryReplied { .. } => self.queries.trace(trace),
            Trace::Record { .. }
            | Trace::Accused { .. }
            | Trace::ProbeStarted { .. }
            | Trace::ProbeIndirect { .. }
            | Trace::ProbeEnded { .. }
            | Trace::Suspicion { .. }
            | Trace::Refuted { .. }
            | Trace::Health { .. }
            | Trace::Conflict { .. }
            | Trace::PushPullEnded { .. }
            | Trace::Status { .. }
            | Trace::Member { .. }
            | Trace::IntentAccepted { .. }
            | Trace::IntentRefuted { .. }
            | Trace::QueryAnswered { .. }
            | Trace::QueryEnded { .. }
            | Trace::Relayed
            | Trace::KeyringChanged { .. }
            | Trace::ConflictVote { .. }
            | Trace::Flapped { .. }
            | Trace::RejoinStarted { .. }
            | Trace::RejoinEnded { .. }
            | Trace::RejoinFailed
            | Trace::Reconnecting { .. }
            | Trace::KeyQuery { .. }
            | Trace::QueueDeep { .. } => {}
        }
    }

    /// One input was handled completely: what it sent is known by now.
    pub fn end_input(&mut self, now: Nanos, packets: u64) {
        self.events.end_input(now, packets);
        self.queries.end_input();
    }

    fn edge(
        &mut self,
        edge: &Edge,
        from: Option<MemberState>,
        to: Option<MemberState>,
        world: WorldView<'_>,
    ) {
        let fabric = world.fabric;
        let &Edge { observer, subject, .. } = edge;
        if observer == subject {
            return;
        }
        self.sizes.sample_before(fabric.now, &self.matrix);
        let is_live = [observer, subject].map(|it| self.matrix.live().contains(it));
        if self.matrix.set(observer, subject, is_member(to)) && is_live[0] {
            self.changed = true;
            self.sizes.on_change(observer, is_member(to));
            self.splits
                .iter_mut()
                .filter(|_| is_live[1])
                .for_each(|it| it.on_change(observer, subject, is_member(to)));
        }
        if to == Some(MemberState::Dead) && is_live[1] {
            self.accusations.on_failed(observer, subject, edge.incarnation);
            if is_live[0] {
                self.recovery.undo(fabric.now);
            }
        }
        if is_member(to) && !is_member(from) {
            self.accusations.on_alive(observer, subject);
            self.note_sighting(edge, fabric.now, true);
        }
        // Every change of state ends the suspicion that the last ping belonged to.
        let was_ping_cut = self.late_verdicts.forget_ping(observer, subject);
        match to {
            Some(MemberState::Suspect) => self.note_suspicion(edge, fabric.now),
            Some(state @ (MemberState::Dead | MemberState::Left)) => {
                self.note_departure(observer, subject, state, fabric.now);
                if state == MemberState::Dead {
                    self.note_sighting(edge, fabric.now, false);
                    let is_wrong = self.true_deaths.is_false(edge, is_live[1], world);
                    if is_wrong && was_ping_cut {
                        self.late_verdicts.count += 1;
                    } else if is_wrong {
                        self.false_failures.push((fabric.now, observer, subject));
                        self.splits
                            .iter_mut()
                            .for_each(|it| it.on_false_verdict(observer, subject));
                    } else if is_live[1]
                        && !fabric.presence(subject).is_responsive()
                        && fabric.topology.is_mutually_reachable(observer, subject)
                    {
                        *self.paused_verdicts.entry(subject).or_default() += 1;
                    }
                }
            }
            Some(MemberState::Alive) | None => {}
        }
    }

    fn note_sighting(&mut self, edge: &Edge, now: Nanos, joined: bool) {
        let Some(row) = &mut self.sightings[edge.subject as usize] else { return };
        let sighting = &mut row[edge.observer as usize];
        if joined {
            sighting.joined.get_or_insert(now);
        } else if sighting.joined.is_some() {
            sighting.failed.get_or_insert(now);
        }
    }

    fn note_suspicion(&mut self, edge: &Edge, now: Nanos) {
        if let Some(index) = self.away[edge.subject as usize] {
            let gone = &mut self.gone[index as usize];
            if gone.state == MemberState::Dead {
                gone.first_suspicion.get_or_insert(now - gone.at);
            }
        }
    }

    fn note_departure(
        &mut self,
        observer: NodeIndex,
        subject: NodeIndex,
        state: MemberState,
        now: Nanos,
    ) {
        if let Some(index) = self.away[subject as usize] {
            let gone = &mut self.gone[index as usize];
            if gone.state == state {
                gone.noticed.hear(observer, now - gone.at);
            }
        }
    }

    /// Takes every sample of the coordinates that is due by `until`, of the nodes as they are now.
    pub fn sample_coordinates(&mut self, until: Nanos, nodes: &[Option<Node>], fabric: &Fabric) {
        let live = self.matrix.live();
        self.coordinates.sample_until(until, live, nodes, &fabric.topology);
    }

    /// One input was handled completely: reads the new state if anything changed.
    pub fn settle(&mut self, now: Nanos) {
        if !std::mem::take(&mut self.changed) {
            return;
        }
        if self.boots_left == 0 && self.matrix.is_exact() {
            self.exact_since.get_or_insert(now);
            self.scalars.formed_at.get_or_insert(now);
        } else if let Some(since) = self.exact_since.take() {
            self.recovery.broken(since, now);
        }
        self.sizes.settle(now);
        self.splits.iter_mut().for_each(|it| it.settle(now));
        let (pairs, seen) = self.matrix.pairs();
        let share = if pairs == 0 { 1.0 } else { seen as f64 / pairs as f64 };
        self.curve.record(now, share, self.matrix.live_count());
    }

    /// When the cluster first converged and stayed so until the next fault or the end.
    #[must_use]
    pub fn converged_at(&self) -> Option<Nanos> {
        self.scalars.converged_at.or(self.exact_since)
    }

    /// The run ends: what is converged now counts.
    pub fn end(&mut self, now: Nanos) {
        self.recovery.overtaken(self.exact_since, now);
        if let Some(history) =
            self.splits.as_ref().map(|it| &it.history).filter(|it| it.is_cut_at(now))
        {
            self.recovery.end_cut(history.splits.last().is_some_and(|it| it.healed.is_none()));
        }
    }
}

/// Who changed its mind about whom, and why.
#[derive(Clone, Copy, Debug)]
struct Edge {
    observer: NodeIndex,
    subject: NodeIndex,
    incarnation: u32,
    cause: Cause,
}

const fn is_member(state: Option<MemberState>) -> bool {
    matches!(state, Some(MemberState::Alive | MemberState::Suspect))
}
