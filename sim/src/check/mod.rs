//! Invariants of the protocol, checked while a run goes on: one per file, each with its source.
//!
//! A checker hears the kinds of [`Fact`] it names and says at the end whether the invariant held, was broken, or was never
//! put to the test. It must not trust what it judges: what it needs to know about nodes it keeps from the facts itself, or
//! takes from [`Phase`], which does the same for all of them. The table of checkers is docs/checkers.md.

#![allow(
    clippy::wildcard_enum_match_arm,
    reason = "a checker is told the kinds of facts it names, and picks what it wants of them"
)]

mod invariants;
pub mod limits;
pub(crate) mod oracle;
pub mod phase;
mod server;
#[cfg(test)]
mod testing;
mod verdict;
mod views;
mod wan;

use uwasa_core::trace::Trace;

#[doc(hidden)]
pub use crate::compat::check::*;
use crate::engine::fact::{Fact, Listener, Moment, Scene, ServerFact};
use crate::scenario::{INVARIANTS, Nanos, Scenario, WAN_INVARIANTS};
use phase::Phase;
pub use verdict::{Invariant, Standing, Violation};
pub(crate) use wan::WanCheckers;

/// Nodes above which invariants that keep something per pair of nodes are not checked.
pub const PAIRS_NODES_MAX: usize = 1_000;

/// What a checker has found so far.
#[derive(Clone, Debug, Default)]
pub struct Finding {
    exercised: u64,
    violations: u64,
    first: Option<Violation>,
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

    fn standing(&self) -> Standing {
        match (self.violations, self.exercised) {
            (0, 0) => Standing::Unknown,
            (0, _) => Standing::Pass,
            _ => Standing::Fail,
        }
    }

    fn verdict(self, name: &'static str) -> Invariant {
        let standing = self.standing();
        let Self { exercised, violations, first } = self;
        Invariant { name, standing, exercised, violations, first }
    }
}

/// What facts are about; a checker hears the kinds it names.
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
    /// What applications hear.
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
    pub scene: Scene<'a>,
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
}

/// One invariant.
pub trait Checker: std::fmt::Debug + Send {
    /// Its name, as scenarios and reports call it.
    fn name(&self) -> &'static str;

    /// The kinds of facts it wants to hear.
    fn hears(&self) -> &'static [Kind];

    /// Something happened.
    fn hear(&mut self, moment: Moment, fact: &Fact<'_>, stage: Stage<'_>, finding: &mut Finding);

    /// The run is over, at this time.
    fn finish(&mut self, _at: Nanos, _stage: Stage<'_>, _finding: &mut Finding) {}
}

/// What checkers remember. Nothing depends on the order of entries; the hasher is fixed all the same.
type Map<K, V> = hashbrown::HashMap<K, V, foldhash::fast::FixedState>;
type Set<K> = hashbrown::HashSet<K, foldhash::fast::FixedState>;

type Builder = fn(&Scenario) -> Box<dyn Checker>;

/// How the checker of each invariant is built, in the order of [`INVARIANTS`], and whether it keeps something per pair
/// of nodes.
const CHECKERS: [(Builder, bool); INVARIANTS.len()] = [
    (|_| Box::<invariants::incarnation::Checker>::default(), true),
    (|_| Box::<invariants::edges::Checker>::default(), true),
    (|_| Box::<invariants::resurrection::Checker>::default(), true),
    (|_| Box::<invariants::self_view::Checker>::default(), false),
    (|_| Box::<invariants::profile::Checker>::default(), false),
    (|scenario| Box::new(invariants::lamport::Checker::new(scenario)), false),
    (|_| Box::<invariants::delivery::Checker>::default(), false),
    (|_| Box::<invariants::query::Checker>::default(), false),
    (|scenario| Box::new(invariants::bounds::Checker::new(scenario)), false),
    (|_| Box::<invariants::causes::Checker>::default(), true),
    (|_| Box::<invariants::leave::Checker>::default(), true),
    (|scenario| Box::new(invariants::tombstone::Checker::new(scenario)), true),
    (|scenario| Box::new(invariants::ack_identity::Checker::new(scenario)), false),
    (|_| Box::<invariants::convergence::Checker>::default(), true),
    (|_| Box::<invariants::detection::Checker>::default(), true),
    (|_| Box::<invariants::dissemination::Checker>::default(), true),
    (|_| Box::<invariants::calm::Checker>::default(), false),
    (|_| Box::<invariants::drained::Checker>::default(), false),
];

/// The names of all invariants, in the order of verdicts.
#[must_use]
pub fn names() -> Vec<&'static str> {
    INVARIANTS.into_iter().chain(server::names()).chain(WAN_INVARIANTS.iter().copied()).collect()
}

/// The names of those that this scenario can put to the test, in the order of verdicts.
#[must_use]
pub fn names_of(scenario: &Scenario) -> Vec<&'static str> {
    if scenario.servers().is_none() && scenario.datacenters().is_empty() {
        return INVARIANTS.to_vec();
    }
    let servers = scenario.servers();
    let wan = if servers.is_some() { &[] } else { WAN_INVARIANTS };
    let has_acls = servers.is_some_and(|it| !it.tokens.is_empty());
    INVARIANTS.into_iter().chain(server::names_if(has_acls)).chain(wan.iter().copied()).collect()
}

/// All checkers of one run.
#[derive(Debug)]
pub struct Invariants {
    checkers: Vec<(Box<dyn Checker>, Finding)>,
    /// Those of servers.
    servers: Option<server::Checkers>,
    /// Who hears what.
    by_kind: [Vec<usize>; KINDS],
    phase: Phase,
}

impl Invariants {
    /// Every checker that the scenario does not exclude; in a very large one only those that keep nothing per pair of
    /// nodes.
    #[must_use]
    pub fn all(scenario: &Scenario) -> Self {
        Self::some(scenario, |name| !scenario.unchecked.iter().any(|it| it == name))
    }

    /// The checkers whose names pass `wanted`.
    #[must_use]
    pub fn some(scenario: &Scenario, wanted: impl Fn(&str) -> bool) -> Self {
        let large = scenario.nodes.len() > PAIRS_NODES_MAX;
        let checkers: Vec<_> = INVARIANTS
            .iter()
            .zip(CHECKERS)
            .filter(|(name, (_, pairs))| wanted(name) && !(large && *pairs))
            .map(|(_, (build, _))| (build(scenario), Finding::default()))
            .collect();
        let mut by_kind: [Vec<usize>; KINDS] = std::array::from_fn(|_| Vec::new());
        for (index, (checker, _)) in checkers.iter().enumerate() {
            for kind in checker.hears() {
                by_kind[*kind as usize].push(index);
            }
        }
        let servers = server::Checkers::new(scenario, wanted);
        Self { checkers, servers, by_kind, phase: Phase::new(scenario) }
    }

    /// Tells every checker that wants to hear it.
    pub fn hear(&mut self, moment: Moment, fact: &Fact<'_>, scene: Scene<'_>) {
        let kind = Kind::of(fact);
        self.phase.hear(kind, moment, fact, scene);
        let Self { checkers, servers, by_kind, phase } = self;
        if let Some(servers) = servers {
            servers.hear(moment, fact, Stage { scene, phase });
        }
        for &index in &by_kind[kind as usize] {
            let (checker, finding) = &mut checkers[index];
            checker.hear(moment, fact, Stage { scene, phase }, finding);
        }
    }

    /// The verdicts, in the order of the checkers, of those that were built.
    #[must_use]
    pub fn finish(mut self, at: Nanos, scene: Scene<'_>) -> Vec<Invariant> {
        self.verdicts(at, scene)
    }
}

impl Listener for Invariants {
    fn hear(&mut self, moment: Moment, fact: &Fact<'_>, scene: Scene<'_>) {
        Self::hear(self, moment, fact, scene);
    }

    fn hear_server(&mut self, moment: Moment, fact: &ServerFact, _scenario: &Scenario) {
        if let Some(servers) = &mut self.servers {
            servers.hear_server(moment, fact);
        }
    }

    fn verdicts(&mut self, at: Nanos, scene: Scene<'_>) -> Vec<Invariant> {
        let stage = Stage { scene, phase: &self.phase };
        let judge = |(checker, finding): &mut (Box<dyn Checker>, Finding)| {
            let mut finding = finding.clone();
            checker.finish(at, stage, &mut finding);
            finding.verdict(checker.name())
        };
        let of_servers = self.servers.iter_mut().flat_map(|servers| servers.verdicts(at));
        self.checkers.iter_mut().map(judge).chain(of_servers).collect()
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::scenario::parse;

    #[test]
    fn each_checker_stands_where_its_invariant_is_named() {
        let text = "title = \"t\"\nnodes = 3\nduration = \"9s\"\n";
        let scenario = parse(text, Path::new("t.toml"), &[]).expect("a valid scenario");
        let built = CHECKERS.map(|(build, _)| build(&scenario).name());
        assert_eq!(built, INVARIANTS);
    }
}
