//! How a run gets what the engine does not have: the servers, the model of gossip, or a user's application.

use std::fmt::Debug;
use std::panic::RefUnwindSafe;

use serde::Serialize;
use uwasa_sim_scenario::{Nanos, Scenario, ScenarioErrors, Spec};

use super::Run;
use crate::check::{GossipChecker, ServerCheckers};
use crate::world::application::HostSoftware;
use crate::world::guest::Guest;
use crate::world::{Setup, World};

/// Builds the parts of a run that go beyond one gossip pool.
pub trait Plugin: Debug + RefUnwindSafe + Sync {
    /// A user's application. Its invariants replace those of the protocol.
    fn guest(&self, _setup: &Setup<'_>) -> Option<Box<dyn Guest>> {
        None
    }

    /// The checker of the invariant `protocol`, for one gossip pool. Without one, the results do not list that invariant.
    fn model(&self) -> Option<Box<dyn GossipChecker>> {
        None
    }

    /// What runs beside the gossip nodes of a world; `None`: nothing does.
    fn application(&self, setup: &Setup<'_>) -> Option<Box<dyn HostSoftware>>;

    /// The checkers of that application, for the `wanted` invariants.
    fn checkers(
        &self,
        datacenter: &Scenario,
        wanted: &dyn Fn(&str) -> bool,
    ) -> Option<Box<dyn ServerCheckers>>;

    /// Connects the worlds of several datacenters and of their WAN pool, all at time zero.
    fn federate<'a>(
        &self,
        spec: &'a Spec,
        datacenters: Vec<World<'a>>,
        wan: World<'a>,
        is_checked: bool,
    ) -> Box<dyn Federated<'a> + 'a>;

    /// Runs the case of `sim audit doctor` that has this seed, with these changes; `None` if the plugin has no servers.
    fn diagnose(&self, _seed: u64, _sets: &[String]) -> Option<Result<Diagnosed, ScenarioErrors>> {
        None
    }
}

/// What `consul doctor` has answered in one case.
#[derive(Debug, Serialize)]
pub struct Diagnosed {
    /// What was planted.
    pub case: &'static str,
    /// It only looks like a trouble.
    pub is_healthy: bool,
    pub outcome: Outcome,
    /// The host that was asked, when, and how long it took.
    pub asked: String,
    pub asked_at: Nanos,
    pub took: Nanos,
    /// Each as its code and nodes.
    pub findings: Vec<String>,
    /// The live agents without a report.
    pub unexamined: usize,
    /// The text of the scenario.
    pub scenario: String,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Outcome {
    Right,
    /// A finding is lacking, and none is false.
    Missed,
    /// A finding is false, or blames the wrong hosts.
    Wrong,
}

/// The worlds of a run with several datacenters.
pub trait Federated<'a> {
    /// The world at this position in [`Spec::pools`].
    fn world(&self, pool: usize) -> &World<'a>;

    /// The world of the WAN pool.
    fn wan_mut(&mut self) -> &mut World<'a>;

    /// Processes every event up to and including `until`.
    fn run_until(&mut self, until: Nanos);

    /// The same, but takes each step from `budget`. Returns false if that ran out first.
    fn run_within(&mut self, until: Nanos, budget: &mut u64) -> bool;

    /// Ends the run, and judges it.
    fn finish(self: Box<Self>, seed: u64) -> Run;
}
