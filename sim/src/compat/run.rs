//! The released module `run`, in which every run has the servers.

use std::borrow::Cow;

use uwasa_sim_engine::run as current;
pub use uwasa_sim_engine::run::{Options, Run};
use uwasa_sim_engine::totals::Totals;
use uwasa_sim_scenario::{Nanos, Spec};

use crate::whole::WHOLE;

pub fn run(spec: &Spec, seed: u64, options: &Options<'_>) -> Run {
    current::run(spec, seed, &Options { plugin: WHOLE.plugin, ..*options })
}

type Current<'a> = current::Simulation<'a>;

self_cell::self_cell!(
    /// A run with the scenario that its seed has drawn.
    struct Drawn<'a> {
        owner: Cow<'a, Spec>,
        #[not_covariant]
        dependent: Current,
    }
);

pub struct Simulation<'a>(Drawn<'a>);

impl<'a> Simulation<'a> {
    pub fn new(spec: &'a Spec, seed: u64, options: &Options<'a>) -> Self {
        let options = Options { plugin: WHOLE.plugin, ..*options };
        Self(Drawn::new(spec.for_seed(seed), |spec| Current::new(spec, seed, &options)))
    }

    pub fn now(&self) -> Nanos {
        self.0.with_dependent(|_, it| it.now())
    }

    pub fn totals(&self) -> &Totals {
        self.0.with_dependent(|_, it| it.totals())
    }

    pub fn run_until(&mut self, until: Nanos) {
        self.0.with_dependent_mut(|_, it| it.run_until(until));
    }
}
