//! Runs the checkers of a federation. Each datacenter also has its own, which see the requests of the others too.

#[cfg(test)]
mod tests;
mod truth;

use uwasa_sim_engine::check::excuses::UNCHECKED;
use uwasa_sim_engine::check::{Active, Excuses, Finding, Invariant, Violation, activate};
use uwasa_sim_engine::fact::WanFact;
use uwasa_sim_scenario::invariants::{INVARIANTS, Scope};
use uwasa_sim_scenario::{Nanos, Scenario};

use super::invariants;
pub(super) use truth::{Excuse, Truth};

/// One invariant between datacenters.
pub(super) trait WanChecker: std::fmt::Debug {
    /// `truth` is the state before this fact.
    fn observe(&mut self, at: Nanos, fact: &WanFact, truth: &Truth<'_>, finding: &mut Finding);
}

/// The checkers of one run.
#[derive(Debug)]
pub(crate) struct WanCheckers<'a> {
    truth: Truth<'a>,
    all: Vec<Active<dyn WanChecker>>,
}

impl<'a> WanCheckers<'a> {
    pub(crate) fn new(datacenters: &'a [Scenario]) -> Self {
        let wanted =
            |name: &str| !datacenters.iter().flat_map(|it| &it.unchecked).any(|it| it == name);
        let build = |name: &str, scope| match scope {
            Scope::Replication if !datacenters.iter().any(|it| it.has_token_clients) => None,
            Scope::Wan | Scope::Replication => Some(invariants::of_wan(name)),
            _ => None,
        };
        Self { truth: Truth::new(datacenters), all: activate(&wanted, build) }
    }

    pub(crate) fn observe(&mut self, at: Nanos, fact: &WanFact) {
        for Active { checker, finding, .. } in &mut self.all {
            checker.observe(at, fact, &self.truth, finding);
        }
        self.truth.observe(at, fact);
    }

    /// For how long the checkers between datacenters were off in a run of this length.
    pub(crate) fn excuses(&self, length: Nanos) -> Excuses {
        let mut excuses = Excuses::default();
        let applies = |scope| match scope {
            Scope::Replication => self.truth.datacenters.iter().any(|it| it.has_token_clients),
            _ => matches!(scope, Scope::Wan),
        };
        for name in INVARIANTS.iter().filter(|it| applies(it.scope)).map(|it| it.name) {
            match self.all.iter().find(|it| it.name == name) {
                Some(active) => excuses.record(name, &active.finding, length),
                None => excuses.record_off(name, UNCHECKED, length),
            }
        }
        excuses
    }

    /// The verdicts of all datacenters and then the WAN pool as one list, followed by those between them.
    pub(crate) fn verdicts(self, of_datacenters: &[&[Invariant]]) -> Vec<Invariant> {
        let mut all: Vec<(&'static str, Finding)> = Vec::new();
        let pools = self.truth.datacenters.iter().map(|it| &*it.name).chain(["the WAN pool"]);
        for (pool, verdicts) in pools.zip(of_datacenters) {
            for verdict in *verdicts {
                let known =
                    all.iter().position(|(name, _)| *name == verdict.name).unwrap_or(all.len());
                if known == all.len() {
                    all.push((verdict.name, Finding::default()));
                }
                add(&mut all[known].1, verdict, pool);
            }
        }
        all.extend(self.all.into_iter().map(|it| (it.name, it.finding)));
        all.into_iter().map(|(name, finding)| finding.verdict(name)).collect()
    }
}

fn add(sum: &mut Finding, verdict: &Invariant, datacenter: &str) {
    sum.exercised += verdict.exercised;
    sum.violations += verdict.violations;
    if let Some(Violation { at, text }) =
        verdict.first.as_ref().filter(|it| sum.first.as_ref().is_none_or(|known| it.at < known.at))
    {
        sum.first = Some(Violation { at: *at, text: format!("in {datacenter}: {text}") });
    }
}
