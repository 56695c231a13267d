//! Invariants of a cluster of servers and agents, one per file. They share one model of the ground truth.

pub(super) mod applied;
mod membership;
mod quorum;
#[cfg(test)]
pub(super) mod testing;
mod truth;

use uwasa_core::time::SECOND;

use super::{Finding, Invariant, Stage};
use crate::engine::fact::{Fact, Moment, ServerFact};
use crate::scenario::{ACL_INVARIANTS, CLUSTER_INVARIANTS, Nanos, SERVER_INVARIANTS, Scenario};
pub(super) use truth::Truth;

/// The time between two looks at the network and at the deadlines of liveness properties.
const TICK: Nanos = SECOND;

/// One invariant of a cluster.
pub(super) trait Checker: std::fmt::Debug + Send {
    /// Its name, as scenarios and reports call it.
    fn name(&self) -> &'static str;

    /// Something happened. `truth` has heard it already.
    fn hear(&mut self, moment: Moment, fact: &ServerFact, truth: &Truth, finding: &mut Finding);

    /// The state store was replaced, by a restore or by another cluster: what clients knew of it is void.
    fn reset(&mut self) {}

    /// Time has passed.
    fn tick(&mut self, _at: Nanos, _truth: &Truth, _finding: &mut Finding) {}

    /// The run is over, at this time.
    fn finish(&mut self, _at: Nanos, _truth: &Truth, _finding: &mut Finding) {}
}

/// How the checker of each invariant is built, in the order of [`names`].
const CHECKERS: [fn() -> Box<dyn Checker>;
    SERVER_INVARIANTS.len() + CLUSTER_INVARIANTS.len() + ACL_INVARIANTS.len()] = [
    || Box::<super::invariants::one_leader::Checker>::default(),
    || Box::<super::invariants::acknowledged::Checker>::default(),
    || Box::<super::invariants::linearizable::Checker>::default(),
    || Box::<super::invariants::one_holder::Checker>::default(),
    || Box::<super::invariants::indexes::Checker>::default(),
    || Box::<super::invariants::replicas_equal::Checker>::default(),
    || Box::<super::invariants::blocking_queries::Checker>::default(),
    || Box::<super::invariants::catalog_converges::Checker>::default(),
    || Box::<super::invariants::progress::Checker>::default(),
    || Box::<super::invariants::restarts::Checker>::default(),
    || Box::<super::invariants::revocation::Checker>::default(),
];

/// The invariants that need servers, in the order of verdicts.
pub(super) fn names() -> impl Iterator<Item = &'static str> {
    names_if(true)
}

/// The same for a scenario with or without token clients.
pub(super) fn names_if(has_acls: bool) -> impl Iterator<Item = &'static str> {
    let acl = if has_acls { ACL_INVARIANTS } else { &[] };
    SERVER_INVARIANTS.into_iter().chain(CLUSTER_INVARIANTS.iter().chain(acl).copied())
}

/// The cluster checkers of one run.
#[derive(Debug)]
pub(super) struct Checkers {
    truth: Truth,
    all: Vec<(Box<dyn Checker>, Finding)>,
    next_tick: Nanos,
}

impl Checkers {
    /// The checkers whose names pass `wanted`; `None` if the scenario has no servers.
    pub(super) fn new(scenario: &Scenario, wanted: impl Fn(&str) -> bool) -> Option<Self> {
        let truth = Truth::new(scenario, scenario.servers()?);
        let all =
            names_if(!truth.plan.tokens.is_empty()).zip(CHECKERS).filter(|(name, _)| wanted(name));
        let all = all.map(|(_, build)| (build(), Finding::default())).collect();
        Some(Self { truth, all, next_tick: 0 })
    }

    /// Hears a fact of gossip. These come at least once per probe interval, so they also drive the ticks.
    pub(super) fn hear(&mut self, moment: Moment, fact: &Fact<'_>, stage: Stage<'_>) {
        if let Fact::FaultBegan(fault) | Fact::FaultEnded(fault) = *fact {
            let begins = matches!(fact, Fact::FaultBegan(_));
            self.truth.hear_fault(fault, begins, stage.scene.scenario);
        }
        if moment.at >= self.next_tick && matches!(fact, Fact::Input(_)) {
            self.next_tick = moment.at.saturating_add(TICK);
            quorum::assess(&mut self.truth, moment.at, stage);
            self.tick(moment.at);
        }
    }

    fn tick(&mut self, at: Nanos) {
        for (checker, finding) in &mut self.all {
            checker.tick(at, &self.truth, finding);
        }
    }

    /// Hears a fact of a server, an agent or a client.
    pub(super) fn hear_server(&mut self, moment: Moment, fact: &ServerFact) {
        let is_replaced = self.truth.hear(moment, fact);
        for (checker, finding) in &mut self.all {
            if is_replaced {
                checker.reset();
            }
            checker.hear(moment, fact, &self.truth, finding);
        }
    }

    /// The verdicts at the end of the run.
    pub(super) fn verdicts(&mut self, at: Nanos) -> Vec<Invariant> {
        let judge = |(checker, finding): &mut (Box<dyn Checker>, Finding)| {
            let mut finding = finding.clone();
            checker.finish(at, &self.truth, &mut finding);
            finding.verdict(checker.name())
        };
        self.all.iter_mut().map(judge).collect()
    }
}

/// A time in whole seconds, for messages.
pub(super) fn seconds(time: Nanos) -> String {
    format!("{} s", time / SECOND)
}
