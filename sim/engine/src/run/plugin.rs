//! How a run gets what the engine does not have: the servers, or a user's application.

use std::fmt::Debug;
use std::panic::RefUnwindSafe;

use uwasa_sim_scenario::{Nanos, Scenario, Spec};

use super::Run;
use crate::check::ServerCheckers;
use crate::world::application::HostSoftware;
use crate::world::guest::Guest;
use crate::world::{Setup, World};

/// Builds the parts of a run that go beyond one gossip pool.
pub trait Plugin: Debug + RefUnwindSafe + Sync {
    /// A user's application. Its invariants replace those of the protocol.
    fn guest(&self, _setup: &Setup<'_>) -> Option<Box<dyn Guest>> {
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
