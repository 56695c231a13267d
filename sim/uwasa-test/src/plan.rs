//! The user's application and invariants, as a plugin of the engine.

use std::fmt;
use std::sync::{Arc, Mutex};

use uwasa_app::Application;
use uwasa_sim_engine::check::ServerCheckers;
use uwasa_sim_engine::run::plugin::{Federated, Plugin};
use uwasa_sim_engine::world::guest::Guest;
use uwasa_sim_engine::world::{Setup, World, application};
use uwasa_sim_scenario::{Scenario, Spec};

use crate::design::Design;
use crate::guest::Hosts;
use crate::journal::Journal;

/// A [`Design`] as one run gets it.
pub(crate) struct Plan<'a, A> {
    pub(crate) design: &'a Design<A>,
    pub(crate) journal: Option<Arc<Mutex<Journal>>>,
}

impl<A> fmt::Debug for Plan<'_, A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.design.fmt(f)
    }
}

impl<A: Application> Plugin for Plan<'_, A> {
    fn guest(&self, setup: &Setup<'_>) -> Option<Box<dyn Guest>> {
        Some(Box::new(Hosts::new(self.design, self.journal.clone(), setup)))
    }

    fn application(&self, _: &Setup<'_>) -> Option<Box<dyn application::HostSoftware>> {
        None
    }

    fn checkers(&self, _: &Scenario, _: &dyn Fn(&str) -> bool) -> Option<Box<dyn ServerCheckers>> {
        None
    }

    fn federate<'a>(
        &self,
        _: &'a Spec,
        _: Vec<World<'a>>,
        _: World<'a>,
        _: bool,
    ) -> Box<dyn Federated<'a> + 'a> {
        unreachable!("scenarios with servers are refused")
    }
}
