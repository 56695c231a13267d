//! Hands the model to the engine.

use uwasa_sim_engine::check::{GossipChecker, ServerCheckers};
use uwasa_sim_engine::run::plugin::{Diagnosed, Federated, Plugin};
use uwasa_sim_engine::world::application::HostSoftware;
use uwasa_sim_engine::world::guest::Guest;
use uwasa_sim_engine::world::{Setup, World};
use uwasa_sim_scenario::{Scenario, ScenarioErrors, Spec};

use super::Checker;

/// Adds the model to another plugin. The model only observes, so a seed has the same trace hash with both plugins.
#[derive(Debug)]
pub struct WithModel<'p>(pub &'p dyn Plugin);

impl Plugin for WithModel<'_> {
    fn model(&self) -> Option<Box<dyn GossipChecker>> {
        Some(Box::<Checker>::default())
    }

    fn guest(&self, setup: &Setup<'_>) -> Option<Box<dyn Guest>> {
        self.0.guest(setup)
    }

    fn application(&self, setup: &Setup<'_>) -> Option<Box<dyn HostSoftware>> {
        self.0.application(setup)
    }

    fn checkers(
        &self,
        datacenter: &Scenario,
        wanted: &dyn Fn(&str) -> bool,
    ) -> Option<Box<dyn ServerCheckers>> {
        self.0.checkers(datacenter, wanted)
    }

    fn federate<'a>(
        &self,
        spec: &'a Spec,
        datacenters: Vec<World<'a>>,
        wan: World<'a>,
        is_checked: bool,
    ) -> Box<dyn Federated<'a> + 'a> {
        self.0.federate(spec, datacenters, wan, is_checked)
    }

    fn diagnose(&self, seed: u64, sets: &[String]) -> Option<Result<Diagnosed, ScenarioErrors>> {
        self.0.diagnose(seed, sets)
    }
}
