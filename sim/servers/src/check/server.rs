//! Runs the checkers of a cluster of servers and agents. They share one model of the ground truth.

pub(super) mod applied;
mod membership;
mod quorum;
#[cfg(test)]
pub(super) mod testing;
mod truth;

use uwasa_core::time::SECOND;
pub(super) use uwasa_sim_engine::check::excuses::WRONG_CLOCK;
pub(super) use uwasa_sim_engine::check::seconds;
use uwasa_sim_engine::check::{Active, Finding, ServerCheckers, Stage, activate};
use uwasa_sim_engine::fact::{Fact, Moment, ServerFact};
use uwasa_sim_scenario::invariants::Scope;
use uwasa_sim_scenario::{Nanos, NodeIndex, Scenario};

use super::api::ApiCheckers;
use super::invariants;
pub(super) use truth::Truth;

/// The time between two looks at the network and at the deadlines of liveness properties.
const TICK: Nanos = SECOND;

/// What clients have changed more recently is on its way, and keeps no run going.
pub(super) const IN_FLIGHT: Nanos = 2 * SECOND;

/// Reasons for which several checkers are off.
pub(super) const NO_QUORUM: &str = "no stable quorum in reach";
pub(super) const TWO_CLUSTERS: &str = "two clusters";

/// One invariant of a cluster.
pub(super) trait ClusterChecker: std::fmt::Debug + Send {
    /// `truth` already includes this fact.
    fn observe(&mut self, moment: Moment, fact: &ServerFact, truth: &Truth, finding: &mut Finding);

    /// The state store was replaced, by a restore or by another cluster: what clients knew of it is void.
    fn reset(&mut self) {}

    /// Time has passed.
    fn tick(&mut self, _at: Nanos, _truth: &Truth, _finding: &mut Finding) {}

    /// Why it cannot judge this host at present, for the account of excuses.
    fn obstacle(&self, _at: Nanos, _node: NodeIndex, _truth: &Truth) -> Option<&'static str> {
        None
    }

    /// Whether it waits for an outcome whose deadline has not passed.
    fn is_waiting(&self, _at: Nanos, _truth: &Truth) -> bool {
        false
    }

    /// The run is over, at this time.
    fn finish(&mut self, _at: Nanos, _truth: &Truth, _finding: &mut Finding) {}
}

/// The cluster checkers of one run.
#[derive(Debug)]
pub(crate) struct Checkers {
    truth: Truth,
    all: Vec<Active<dyn ClusterChecker>>,
    next_tick: Nanos,
}

impl Checkers {
    /// The checkers whose names pass `wanted`; `None` if the scenario has no servers.
    pub(crate) fn new(datacenter: &Scenario, wanted: &dyn Fn(&str) -> bool) -> Option<Self> {
        let truth = Truth::new(datacenter, datacenter.servers.clone()?);
        let api = ApiCheckers::new(datacenter, &truth.plan);
        let all = activate(wanted, |name, scope| match scope {
            Scope::Api => api.as_ref().map(|it| it.checker(invariants::of_api(name))),
            Scope::Acl if truth.plan.tokens.is_empty() => None,
            Scope::With(feature) if !feature.is_in(&truth.plan) => None,
            Scope::Cluster | Scope::Acl | Scope::With(_) => Some(invariants::of_cluster(name)),
            _ => None,
        });
        Some(Self { truth, all, next_tick: 0 })
    }

    fn count_obstacles(&mut self, at: Nanos, elapsed: Nanos) {
        let hosts = self.truth.hosts.len();
        for Active { checker, finding, .. } in &mut self.all {
            let reasons = (0..).take(hosts).filter_map(|host| {
                let reason = checker.obstacle(at, host, &self.truth)?;
                Some(if reason == NO_QUORUM { self.truth.why_unserved(host) } else { reason })
            });
            reasons.for_each(|reason| finding.excuse(reason, elapsed / hosts as u64));
        }
    }

    fn tick(&mut self, at: Nanos) {
        for Active { checker, finding, .. } in &mut self.all {
            checker.tick(at, &self.truth, finding);
        }
    }

    #[cfg(test)]
    fn verdicts(&mut self, at: Nanos) -> Vec<uwasa_sim_engine::check::Invariant> {
        self.findings(at).into_iter().map(|(name, finding)| finding.verdict(name)).collect()
    }
}

impl ServerCheckers for Checkers {
    /// Facts of gossip come at least once per probe interval, so they also drive the ticks.
    fn observe(&mut self, moment: Moment, fact: &Fact<'_>, stage: Stage<'_>) {
        if let Fact::FaultBegan(fault) | Fact::FaultEnded(fault) = *fact {
            let begins = matches!(fact, Fact::FaultBegan(_));
            self.truth.observe_fault(moment.at, fault, begins, stage.scene.scenario);
        }
        self.truth.observe_gossip(moment, fact);
        if moment.at >= self.next_tick && matches!(fact, Fact::Input(_)) {
            let elapsed = moment.at - self.next_tick.saturating_sub(TICK);
            self.next_tick = moment.at.saturating_add(TICK);
            quorum::assess(&mut self.truth, moment.at, stage);
            self.tick(moment.at);
            self.count_obstacles(moment.at, elapsed);
        }
    }

    fn observe_server(&mut self, moment: Moment, fact: &ServerFact) {
        let is_replaced = self.truth.observe(moment, fact);
        for Active { checker, finding, .. } in &mut self.all {
            if is_replaced {
                checker.reset();
            }
            checker.observe(moment, fact, &self.truth, finding);
        }
    }

    fn is_waiting(&self, at: Nanos) -> bool {
        self.all
            .iter()
            .any(|it| it.finding.first.is_none() && it.checker.is_waiting(at, &self.truth))
    }

    fn findings(&mut self, at: Nanos) -> Vec<(&'static str, Finding)> {
        let judge = |Active { name, checker, finding }: &mut Active<dyn ClusterChecker>| {
            let mut finding = finding.clone();
            checker.finish(at, &self.truth, &mut finding);
            (*name, finding)
        };
        self.all.iter_mut().map(judge).collect()
    }
}
