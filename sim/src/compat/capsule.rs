//! The released module `capsule`, whose capsules know the commit of this build.

use std::path::Path;

use uwasa_sim_commands::search::capsule as current;
pub use uwasa_sim_commands::search::capsule::{CapsuleError, size};
use uwasa_sim_commands::search::swarm::trial::Failure;

pub const COMMIT: &str = crate::whole::COMMIT;

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Capsule {
    pub version: String,
    pub commit: String,
    pub seed: u64,
    pub hash: Option<u64>,
    pub invariant: String,
    pub at: String,
    pub text: String,
    pub scenario: String,
}

impl Capsule {
    pub fn new(scenario: &str, seed: u64, hash: Option<u64>, failure: &Failure) -> Self {
        Self::from_current(current::Capsule::new(scenario, seed, hash, failure, COMMIT))
    }

    pub fn runnable_scenario(&self) -> String {
        self.to_current().runnable_scenario()
    }

    pub fn is_one(text: &str) -> bool {
        current::Capsule::is_one(text)
    }

    pub fn parse(text: &str) -> Result<Self, CapsuleError> {
        current::Capsule::parse(text).map(Self::from_current)
    }

    pub fn render(&self) -> String {
        self.to_current().render()
    }

    pub fn replay_command(file: &Path) -> String {
        current::Capsule::replay_command(file)
    }

    pub(super) fn from_current(capsule: current::Capsule) -> Self {
        let current::Capsule { version, commit, seed, hash, invariant, at, text, scenario } =
            capsule;
        Self { version, commit, seed, hash, invariant, at, text, scenario }
    }

    pub(super) fn to_current(&self) -> current::Capsule {
        let Self { version, commit, seed, hash, invariant, at, text, scenario } = self.clone();
        current::Capsule { version, commit, seed, hash, invariant, at, text, scenario }
    }
}
