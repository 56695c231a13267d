//! The released module `run`, in which every run has the servers.

use uwasa_sim_engine::run as current;
pub use uwasa_sim_engine::run::{Options, Run};
use uwasa_sim_engine::totals::Totals;
use uwasa_sim_scenario::{Nanos, Spec};

use crate::whole::WHOLE;

pub fn run(spec: &Spec, seed: u64, options: &Options<'_>) -> Run {
    Simulation::new(spec, seed, options).0.finish()
}

pub struct Simulation<'a>(current::Simulation<'a>);

impl<'a> Simulation<'a> {
    pub fn new(spec: &'a Spec, seed: u64, options: &Options<'a>) -> Self {
        Self(current::Simulation::new(spec, seed, &Options { plugin: WHOLE.plugin, ..*options }))
    }

    pub fn now(&self) -> Nanos {
        self.0.now()
    }

    pub fn totals(&self) -> &Totals {
        self.0.totals()
    }

    pub fn run_until(&mut self, until: Nanos) {
        self.0.run_until(until);
    }
}
