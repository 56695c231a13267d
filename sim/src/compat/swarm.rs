//! The released module `swarm`.

pub use uwasa_sim_commands::search::swarm::{
    Bounds, Generated, Tally, Verdicts, document, generate, generate_any, generate_cluster,
    generate_federation,
};

pub mod campaign {
    use std::sync::atomic::AtomicBool;

    pub use uwasa_sim_commands::search::swarm::campaign::{Broken, Limit, Outcome};
    use uwasa_sim_commands::search::swarm::{Bounds, Generated, campaign as current, generate};
    use uwasa_sim_scenario::ScenarioErrors;

    use crate::whole::WHOLE;

    pub type Generator = fn(u64, &Bounds) -> Generated;

    #[derive(Clone, Debug)]
    pub struct Campaign {
        pub seed: u64,
        pub limit: Limit,
        pub keep_going: bool,
        pub bounds: Bounds,
    }

    impl Campaign {
        pub fn run(&self, progress: &mut dyn FnMut(&Outcome)) -> Result<Outcome, ScenarioErrors> {
            self.run_until(&AtomicBool::new(false), progress)
        }
        pub fn run_until(
            &self,
            stop: &AtomicBool,
            progress: &mut dyn FnMut(&Outcome),
        ) -> Result<Outcome, ScenarioErrors> {
            self.run_with(generate, stop, progress)
        }
        pub fn run_with(
            &self,
            generator: Generator,
            stop: &AtomicBool,
            progress: &mut dyn FnMut(&Outcome),
        ) -> Result<Outcome, ScenarioErrors> {
            let Self { seed, limit, keep_going, bounds } = self.clone();
            let campaign = current::Campaign { seed, limit, keep_going, bounds };
            Ok(campaign
                .run_each(WHOLE.plugin, &|seed| generator(seed, &self.bounds), stop, progress)?
                .0)
        }
    }
}

pub mod trial {
    use uwasa_sim_commands::search::swarm::trial as current;
    pub use uwasa_sim_commands::search::swarm::trial::{Failure, PANIC, REPLAY, Trial};
    use uwasa_sim_scenario::Scenario;

    use crate::whole::WHOLE;

    pub fn run_text(text: &str, seed: u64, invariant: &str) -> Option<Trial> {
        current::run_text(text, WHOLE.plugin, seed, invariant)
    }

    pub fn run(scenario: &Scenario, seed: u64) -> Trial {
        Trial::of(&scenario.to_spec(), WHOLE.plugin, seed, false)
    }

    pub fn run_twice(scenario: &Scenario, seed: u64) -> Trial {
        Trial::of(&scenario.to_spec(), WHOLE.plugin, seed, true)
    }
}
