//! Judges what `api` clients have seen against a sequential model of the API. docs/sim/api-clients.md has the rules.
//!
//! Four invariants share one recorded history, which is searched once, when the run is over.

mod history;
mod judge;
mod model;
mod rules;
mod search;
#[cfg(test)]
mod tests;
mod timeline;

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use uwasa_core::time::SECOND;
use uwasa_sim_engine::check::Finding;
use uwasa_sim_engine::fact::{Moment, ServerFact};
use uwasa_sim_scenario::{Nanos, Scenario, Servers};

use super::server::{ClusterChecker, Truth};
use history::History;
use judge::Judge;

/// The least time that a deadline leaves for messages and fsyncs, and the same where TCP may have to retransmit or queue.
const SLACK: Nanos = SECOND;
const SLACK_ON_POOR_LINKS: Nanos = 5 * SECOND;

/// One of the invariants.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Aspect {
    Model,
    Staleness,
    Sessions,
    Wakeups,
}

/// By [`Aspect`].
type Findings = [Finding; 4];

#[derive(Debug)]
struct Settings {
    /// Those that are checked.
    aspects: Vec<Aspect>,
    namespaces: usize,
    election: Nanos,
    slack: Nanos,
}

#[derive(Debug)]
struct Shared {
    settings: Settings,
    history: History,
    findings: Findings,
}

/// Makes the checkers of one datacenter.
#[derive(Clone, Debug)]
pub(super) struct ApiCheckers(Arc<Mutex<Shared>>);

impl ApiCheckers {
    /// `None` if there are no such clients.
    pub(super) fn new(scenario: &Scenario, plan: &Servers) -> Option<Self> {
        plan.api.first()?;
        let network = &scenario.network;
        let is_poor = network.bandwidth > 0 || network.links.iter().any(|link| link.loss_ppm > 0);
        let settings = Settings {
            aspects: Vec::new(),
            namespaces: plan.api.len(),
            election: plan.election,
            slack: if is_poor { SLACK_ON_POOR_LINKS } else { SLACK },
        };
        let shared =
            Shared { settings, history: History::default(), findings: Findings::default() };
        Some(Self(Arc::new(Mutex::new(shared))))
    }

    pub(super) fn checker(&self, aspect: Aspect) -> Box<dyn ClusterChecker> {
        let aspects = &mut self.lock().settings.aspects;
        aspects.push(aspect);
        Box::new(Checker { all: self.clone(), aspect, is_first: aspects.len() == 1 })
    }

    fn lock(&self) -> MutexGuard<'_, Shared> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[derive(Debug)]
struct Checker {
    all: ApiCheckers,
    aspect: Aspect,
    /// It records and searches for all.
    is_first: bool,
}

impl ClusterChecker for Checker {
    fn observe(&mut self, moment: Moment, fact: &ServerFact, truth: &Truth, _: &mut Finding) {
        if self.is_first {
            self.all.lock().history.observe(moment, fact, truth);
        }
    }

    fn reset(&mut self) {
        self.all.lock().history.is_resetting |= self.is_first;
    }

    fn tick(&mut self, at: Nanos, truth: &Truth, _: &mut Finding) {
        if self.is_first {
            self.all.lock().history.survey(at, truth);
        }
    }

    fn finish(&mut self, end: Nanos, _: &Truth, finding: &mut Finding) {
        let Shared { settings, history, findings } = &mut *self.all.lock();
        for group in (0..settings.namespaces).filter(|_| self.is_first) {
            let calls: Vec<_> = history.calls.iter().filter(|call| call.group == group).collect();
            Judge { history, calls: &calls, settings, end }.report(findings);
        }
        *finding = std::mem::take(&mut findings[self.aspect as usize]);
    }
}
