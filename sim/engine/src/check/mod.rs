//! Invariants of the protocol, checked during a run. `invariants.rs` has those of gossip; `oracle` keeps the ground truth for metrics.
//!
//! A checker observes the kinds of [`Fact`] it names and says at the end whether the invariant held, was broken, or was never
//! put to the test. It must not trust what it judges: what it needs to know about nodes it keeps from the facts itself, or
//! takes from [`Phase`], which does the same for all of them. The table of checkers is docs/internals/invariants.md.

#![allow(
    clippy::wildcard_enum_match_arm,
    reason = "a checker gets the kinds of facts it names, and picks what it wants of them"
)]

pub mod excuses;
mod exemptions;
mod groups;
pub mod holders;
mod invariants;
pub mod limits;
mod network;
pub mod oracle;
mod pairs;
pub mod phase;
mod places;
mod rare;
mod sample;
mod sides;
mod tampering;
#[cfg(test)]
mod testing;
mod verdict;
mod views;

use uwasa_core::rng::Rng;
use uwasa_core::trace::Trace;
use uwasa_sim_scenario::invariants::{Definition, INVARIANTS, MODEL, Scope};
use uwasa_sim_scenario::{Nanos, NodeIndex, Scenario};

use crate::fact::{Fact, GroundTruth, Moment, ServerFact, WorldView};
use crate::observer::Io;
pub use excuses::{Excuse, Excuses};
use phase::Phase;
pub use rare::RareStates;
pub use sample::{PAIRS_NODES_MAX, sample_len};
use tampering::Topic;
pub use verdict::{Invariant, Standing, Violation};

/// What a checker has found so far.
#[derive(Clone, Debug, Default)]
pub struct Finding {
    pub exercised: u64,
    pub violations: u64,
    pub first: Option<Violation>,
    /// For how long the checker was off, by reason.
    excused: Vec<(&'static str, Nanos)>,
    /// Why it does not pass, however often it was exercised.
    undecided: Option<&'static str>,
}

impl Finding {
    /// The invariant was put to the test.
    pub const fn exercise(&mut self) {
        self.exercised += 1;
    }

    /// It was broken; `text` is asked for the first time only.
    pub fn violate(&mut self, at: Nanos, text: impl FnOnce() -> String) {
        self.violations += 1;
        if self.first.is_none() {
            self.first = Some(Violation { at, text: text() });
        }
    }

    /// The checker was off for this long.
    pub fn excuse(&mut self, reason: &'static str, time: Nanos) {
        match self.excused.iter_mut().find(|it| it.0 == reason) {
            Some((_, total)) => *total = total.saturating_add(time),
            None => self.excused.extend((time > 0).then_some((reason, time))),
        }
    }

    /// The checker was off for a share of the hosts.
    #[expect(clippy::cast_possible_truncation, reason = "a share of a time")]
    fn excuse_share(&mut self, reason: &'static str, time: Nanos, share: f64) {
        self.excuse(reason, (time as f64 * share) as Nanos);
    }

    const fn leave_undecided(&mut self, reason: &'static str) {
        self.undecided = Some(reason);
    }

    pub(crate) fn standing(&self) -> Standing {
        match (self.violations, self.exercised) {
            (0, 0) => Standing::Unknown,
            (0, _) if self.undecided.is_some() => Standing::Unknown,
            (0, _) => Standing::Pass,
            _ => Standing::Fail,
        }
    }

    pub fn verdict(self, name: &'static str) -> Invariant {
        let standing = self.standing();
        let Self { exercised, violations, first, .. } = self;
        Invariant { name, standing, exercised, violations, first }
    }
}

/// The classes of facts to which a checker can subscribe.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Kind {
    /// Processes start, end, are asked to leave.
    Process,
    /// Inputs of nodes.
    Input,
    /// SWIM records: state, incarnation, suspicions, refutations.
    Record,
    /// Probe rounds.
    Probe,
    /// Serf statuses and intents.
    Status,
    /// User events and queries on their way.
    Message,
    /// Everything else that nodes trace.
    Other,
    /// Events for applications.
    Event,
    /// Commands and their answers.
    Command,
    /// Datagrams sent.
    Sent,
    /// Datagrams dropped at arrival.
    Dropped,
    /// Faults of the scenario.
    Fault,
}

const KINDS: usize = Kind::Fault as usize + 1;

impl Kind {
    fn of(fact: &Fact<'_>) -> Self {
        match fact {
            Fact::Started { .. } | Fact::Ended(_) | Fact::LeaveAsked => Self::Process,
            Fact::Input(_) => Self::Input,
            Fact::Trace(trace) => Self::of_trace(trace),
            Fact::Event(_) => Self::Event,
            Fact::Asked { .. } | Fact::Done { .. } => Self::Command,
            Fact::Sent { .. } => Self::Sent,
            Fact::Dropped { .. } => Self::Dropped,
            Fact::FaultBegan(_) | Fact::FaultEnded(_) => Self::Fault,
        }
    }

    const fn of_trace(trace: &Trace) -> Self {
        match trace {
            Trace::Edge { .. }
            | Trace::Record { .. }
            | Trace::Accused { .. }
            | Trace::Suspicion { .. }
            | Trace::Refuted { .. } => Self::Record,
            Trace::ProbeStarted { .. } | Trace::ProbeEnded { .. } => Self::Probe,
            Trace::Status { .. } | Trace::IntentAccepted { .. } => Self::Status,
            Trace::EventAccepted { .. } | Trace::QueryAccepted { .. } => Self::Message,
            Trace::ProbeIndirect { .. }
            | Trace::Health { .. }
            | Trace::Conflict { .. }
            | Trace::RejoinStarted { .. }
            | Trace::RejoinEnded { .. }
            | Trace::RejoinFailed
            | Trace::Reconnecting { .. }
            | Trace::KeyQuery { .. }
            | Trace::PushPullEnded { .. }
            | Trace::Member { .. }
            | Trace::IntentRefuted { .. }
            | Trace::QueryAnswered { .. }
            | Trace::QueryReplied { .. }
            | Trace::QueryEnded { .. }
            | Trace::Relayed
            | Trace::KeyringChanged { .. }
            | Trace::ConflictVote { .. }
            | Trace::Flapped { .. }
            | Trace::QueueDeep { .. } => Self::Other,
        }
    }
}

/// What a checker can look at besides the fact.
#[derive(Clone, Copy, Debug)]
pub struct Stage<'a> {
    /// The world as it is.
    pub scene: WorldView<'a>,
    /// Ground truth about processes, and how calm the world is.
    pub phase: &'a Phase,
}

impl Stage<'_> {
    /// The name of a host in the scenario.
    #[must_use]
    pub fn host(&self, node: u32) -> &str {
        self.scene.scenario.node_name(node)
    }

    /// The id that the node on a host has in the protocol, while it runs.
    #[must_use]
    pub fn own_id(&self, node: u32) -> Option<uwasa_core::pool::NodeId> {
        self.scene.nodes.get(node as usize)?.as_ref().map(uwasa_core::node::Node::id)
    }

    /// The name of a member in the protocol.
    #[must_use]
    pub fn member(&self, id: uwasa_core::pool::NodeId) -> &str {
        self.scene.pool.name(id)
    }

    /// Whether a damaged datagram has made a claim about this member at this incarnation.
    fn is_forged(&self, id: uwasa_core::pool::NodeId, incarnation: u32) -> bool {
        self.phase.tampering.is_forged(&Topic::Record(self.member(id).into(), incarnation))
    }
}

/// One invariant of gossip.
pub trait GossipChecker: Send {
    /// The kinds of facts that it observes.
    fn kinds(&self) -> &'static [Kind];

    /// Whether it needs only the facts of the sample's observers.
    fn is_sampled(&self) -> bool {
        false
    }

    /// Observes a fact.
    fn observe(&mut self, moment: Moment, fact: &Fact<'_>, stage: Stage<'_>, finding: &mut Finding);

    /// Whether it needs [`Self::observe_io`].
    fn wants_io(&self) -> bool {
        false
    }

    /// Observes what passes between a node and its driver, on the hosts that the model follows.
    fn observe_io(
        &mut self,
        _moment: Moment,
        _io: Io<'_>,
        _stage: Stage<'_>,
        _finding: &mut Finding,
    ) {
    }

    /// Whether it waits for an outcome whose deadline has not passed.
    fn is_waiting(&self, _stage: Stage<'_>) -> bool {
        false
    }

    /// The run is over, at this time.
    fn finish(&mut self, _at: Nanos, _stage: Stage<'_>, _finding: &mut Finding) {}
}

/// The checkers of a world's application, which a plugin brings.
pub trait ServerCheckers: std::fmt::Debug + Send {
    /// Observes a fact of gossip.
    fn observe(&mut self, moment: Moment, fact: &Fact<'_>, stage: Stage<'_>);

    /// Observes a fact of a server, an agent or a client.
    fn observe_server(&mut self, moment: Moment, fact: &ServerFact);

    /// Whether one of them waits for an outcome whose deadline has not passed.
    fn is_waiting(&self, at: Nanos) -> bool;

    /// The findings if the run ends at this time, by the names of their invariants.
    fn findings(&mut self, at: Nanos) -> Vec<(&'static str, Finding)>;
}

/// What checkers remember. Nothing depends on the order of entries; the hasher is fixed all the same.
pub type Map<K, V> = hashbrown::HashMap<K, V, foldhash::fast::FixedState>;
pub type Set<K> = hashbrown::HashSet<K, foldhash::fast::FixedState>;

/// The invariant of a user's application that it does not panic. Every run with one has it.
pub const PANIC: &str = "panic";

/// The names of all invariants, in the order of verdicts.
#[must_use]
pub fn names() -> Vec<&'static str> {
    INVARIANTS.iter().map(|it| it.name).collect()
}

/// The names of those that apply to a datacenter. For the WAN pool, those of the whole federation.
pub fn names_for(datacenter: &Scenario) -> Vec<&'static str> {
    let applies = |scope| match scope {
        Scope::Gossip | Scope::Pairs => true,
        Scope::Cuts => datacenter.has_cuts(),
        Scope::Strangers => datacenter.has_strangers(),
        Scope::With(feature) => datacenter.servers().is_some_and(|it| feature.is_in(it)),
        Scope::Cluster => datacenter.is_wan || datacenter.servers().is_some(),
        Scope::Api => datacenter.servers().is_some_and(|it| !it.api.is_empty()),
        Scope::Acl => datacenter.has_token_clients,
        Scope::Replication => datacenter.is_wan && datacenter.has_token_clients,
        Scope::Wan => datacenter.is_wan,
        // Stored snapshots list it if the scenario switches it off. Otherwise only a run with the model has a verdict on it.
        Scope::Model => !datacenter.checks(MODEL),
    };
    INVARIANTS.iter().filter(|it| applies(it.scope)).map(|it| it.name).collect()
}

/// What an invariant states, in one sentence; empty for an unknown name.
pub fn statement_of(name: &str) -> &'static str {
    INVARIANTS.iter().find(|it| it.name == name).map_or("", |it| it.statement)
}

/// The hosts that the model follows, or would if it were on. A large world gives them exact bytes in both cases, so that the model
/// changes no decision of a seed.
pub(crate) fn modelled_hosts(datacenter: &Scenario, rng: &mut Rng) -> Vec<NodeIndex> {
    sample::Sample::of(datacenter, rng);
    sample::draw_modelled(datacenter, rng)
}

/// The checker of one invariant during a run.
#[derive(Debug)]
pub struct Active<C: ?Sized> {
    pub name: &'static str,
    pub checker: Box<C>,
    pub finding: Finding,
}

/// The checkers that `build` makes for the `wanted` invariants.
pub fn activate<C: ?Sized>(
    wanted: &dyn Fn(&str) -> bool,
    mut build: impl FnMut(&str, Scope) -> Option<Box<C>>,
) -> Vec<Active<C>> {
    let mut all = Vec::new();
    for &Definition { name, scope, .. } in INVARIANTS.iter().filter(|it| wanted(it.name)) {
        all.extend(build(name, scope).map(|checker| Active {
            name,
            checker,
            finding: Finding::default(),
        }));
    }
    all
}

/// The checkers of one datacenter.
pub struct Invariants {
    gossip: Vec<Active<dyn GossipChecker>>,
    servers: Option<Box<dyn ServerCheckers>>,
    /// For hosts outside the sample and in it, and for each kind of fact: the positions of its checkers in `gossip`.
    by_kind: [[Vec<usize>; KINDS]; 2],
    phase: Phase,
    /// The positions in `gossip` of the checkers that want inputs and outputs.
    tapping: Vec<usize>,
    /// The hosts that the model follows.
    modelled: Vec<NodeIndex>,
    /// The invariants that apply and have no checker, with the reason.
    off: Vec<(&'static str, &'static str)>,
}

impl std::fmt::Debug for Invariants {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_list().entries(self.gossip.iter().map(|it| (it.name, &it.finding))).finish()
    }
}

impl Invariants {
    /// All that apply and that the scenario does not exclude. The observers of a large world are drawn from `rng`.
    pub(crate) fn of(
        datacenter: &Scenario,
        servers: Option<Box<dyn ServerCheckers>>,
        model: Option<Box<dyn GossipChecker>>,
        rng: &mut Rng,
    ) -> Self {
        let phase = Phase::sampled(datacenter, sample::Sample::of(datacenter, rng));
        let all = Self::only(datacenter, servers, model, &|name| datacenter.checks(name));
        let modelled = if all.tapping.is_empty() {
            Vec::new()
        } else {
            sample::draw_modelled(datacenter, rng)
        };
        Self { phase, modelled, ..all }
    }

    pub fn only(
        datacenter: &Scenario,
        servers: Option<Box<dyn ServerCheckers>>,
        mut model: Option<Box<dyn GossipChecker>>,
        wanted: &dyn Fn(&str) -> bool,
    ) -> Self {
        let gossip = activate(wanted, |name, scope| {
            let applies = match scope {
                Scope::Gossip | Scope::Pairs => true,
                Scope::Cuts => datacenter.has_cuts(),
                Scope::Strangers => datacenter.has_strangers(),
                Scope::Model => return model.take(),
                _ => false,
            };
            applies.then(|| invariants::checker(name, datacenter))
        });
        let mut by_kind: [[Vec<usize>; KINDS]; 2] = Default::default();
        for (index, it) in gossip.iter().enumerate() {
            for hosts in &mut by_kind[usize::from(it.checker.is_sampled())..] {
                it.checker.kinds().iter().for_each(|kind| hosts[*kind as usize].push(index));
            }
        }
        let names = names_for(datacenter);
        let off = INVARIANTS.iter().filter(|it| names.contains(&it.name)).filter_map(|it| {
            let is_gossip =
                matches!(it.scope, Scope::Gossip | Scope::Pairs | Scope::Cuts | Scope::Model);
            (!wanted(it.name) && (is_gossip || !datacenter.is_wan))
                .then_some((it.name, excuses::UNCHECKED))
        });
        let phase = Phase::new(datacenter);
        let tapping = (0..gossip.len()).filter(|it| gossip[*it].checker.wants_io()).collect();
        Self { off: off.collect(), gossip, servers, by_kind, phase, tapping, modelled: Vec::new() }
    }

    pub(crate) fn modelled(&self) -> &[NodeIndex] {
        &self.modelled
    }

    pub fn observe_io(&mut self, moment: Moment, io: Io<'_>, world: WorldView<'_>) {
        for &index in &self.tapping {
            let Active { checker, finding, .. } = &mut self.gossip[index];
            checker.observe_io(moment, io, Stage { scene: world, phase: &self.phase }, finding);
        }
    }

    pub fn observe(&mut self, moment: Moment, fact: &Fact<'_>, world: WorldView<'_>) {
        let kind = Kind::of(fact);
        self.phase.observe(kind, moment, fact, world);
        let stage = Stage { scene: world, phase: &self.phase };
        if let Some(servers) = &mut self.servers {
            servers.observe(moment, fact, stage);
        }
        for &index in
            &self.by_kind[usize::from(self.phase.sample.contains(moment.node))][kind as usize]
        {
            let Active { checker, finding, .. } = &mut self.gossip[index];
            checker.observe(moment, fact, stage, finding);
        }
    }

    pub fn observe_server(&mut self, moment: Moment, fact: &ServerFact) {
        if let ServerFact::Reached { index: 1.. } = fact {
            self.phase.applied_since.entry(moment.node).or_insert(moment.at);
        }
        if let Some(servers) = &mut self.servers {
            servers.observe_server(moment, fact);
        }
    }

    pub(crate) fn observe_truth(&mut self, at: Nanos, fact: &GroundTruth<'_>) {
        self.phase.observe_truth(at, fact);
    }

    /// Whether a longer run could decide something that is open now.
    pub(crate) fn is_waiting(&self, world: WorldView<'_>) -> bool {
        let stage = Stage { scene: world, phase: &self.phase };
        self.gossip.iter().any(|it| it.finding.first.is_none() && it.checker.is_waiting(stage))
            || self.servers.as_ref().is_some_and(|it| it.is_waiting(world.fabric.now))
    }

    /// The verdicts if the run ends at this time.
    pub fn judge(&mut self, at: Nanos, world: WorldView<'_>) -> Vec<Invariant> {
        self.account(at, world).0
    }

    /// The same, and for how long the checkers were off.
    pub(crate) fn account(&mut self, at: Nanos, world: WorldView<'_>) -> (Vec<Invariant>, Excuses) {
        self.phase.survey(at, world);
        let stage = Stage { scene: world, phase: &self.phase };
        let judge = |it: &mut Active<dyn GossipChecker>| {
            let mut finding = it.finding.clone();
            it.checker.finish(at, stage, &mut finding);
            (it.name, finding)
        };
        let of_servers = self.servers.iter_mut().flat_map(|servers| servers.findings(at));
        let (mut verdicts, mut excuses) = (Vec::new(), Excuses::default());
        for (name, finding) in self.gossip.iter_mut().map(judge).chain(of_servers) {
            excuses.record(name, &finding, at);
            verdicts.push(finding.verdict(name));
        }
        self.off.iter().for_each(|(name, reason)| excuses.record_off(name, reason, at));
        (verdicts, excuses)
    }
}

/// A time in whole seconds, for messages.
pub fn seconds(time: Nanos) -> String {
    format!("{} s", time / uwasa_core::time::SECOND)
}
