//! Invariants between datacenters. Each datacenter has its own checkers too, which also hear the requests of the others.

mod liveness;
mod writes;

use super::{Finding, Invariant, Violation};
use crate::engine::fact::WanFact;
use crate::scenario::{Nanos, Scenario, Servers, WAN_INVARIANTS};
use liveness::Liveness;
use writes::Writes;

/// The checkers of one run.
#[derive(Debug)]
pub(crate) struct WanCheckers<'a> {
    datacenters: &'a [Scenario],
    plans: &'a [Servers],
    writes: Writes,
    liveness: Liveness,
}

impl<'a> WanCheckers<'a> {
    pub(crate) fn new(datacenters: &'a [Scenario], plans: &'a [Servers]) -> Self {
        Self { datacenters, plans, writes: Writes::default(), liveness: Liveness::new(plans.len()) }
    }

    pub(crate) fn hear(&mut self, at: Nanos, fact: &WanFact) {
        let name =
            |index: usize| self.datacenters.get(index).map_or("no datacenter", |it| &it.name);
        match fact {
            WanFact::Applied { datacenter, entry, write } => {
                self.writes.apply(at, (*datacenter, *entry), *write, &name)
            }
            WanFact::Call { from, call } => {
                let group = &self.plans[*from].remote[call.group];
                self.writes.answer((*from, group), call, &name);
                self.liveness.judge((*from, group), call, &name);
            }
            _ => self.liveness.hear(at, fact),
        }
    }

    /// The verdicts of all datacenters as one list, followed by those between them.
    pub(crate) fn verdicts(self, of_datacenters: &[&[Invariant]]) -> Vec<Invariant> {
        let mut all: Vec<(&'static str, Finding)> = Vec::new();
        for (datacenter, verdicts) in self.datacenters.iter().zip(of_datacenters) {
            for verdict in *verdicts {
                let known =
                    all.iter().position(|(name, _)| *name == verdict.name).unwrap_or(all.len());
                if known == all.len() {
                    all.push((verdict.name, Finding::default()));
                }
                add(&mut all[known].1, verdict, &datacenter.name);
            }
        }
        let (Writes { right_datacenter, at_most_once, .. }, Liveness { fails_fast, recovers, .. }) =
            (self.writes, self.liveness);
        let own = WAN_INVARIANTS.iter().copied().zip([
            right_datacenter,
            at_most_once,
            fails_fast,
            recovers,
        ]);
        let is_checked =
            |name: &str| !self.datacenters.iter().flat_map(|it| &it.unchecked).any(|it| it == name);
        all.extend(own.filter(|(name, _)| is_checked(name)));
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
