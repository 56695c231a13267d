//! The released module `swarm`.

pub use crate::search::swarm::*;

pub mod trial {
    use crate::scenario::Scenario;
    pub use crate::search::swarm::trial::*;

    pub fn run(scenario: &Scenario, seed: u64) -> Trial {
        Trial::of(&scenario.to_spec(), seed, false)
    }

    pub fn run_twice(scenario: &Scenario, seed: u64) -> Trial {
        Trial::of(&scenario.to_spec(), seed, true)
    }
}
