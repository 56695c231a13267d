//! The released module `history`.

pub use crate::results::history::*;
use crate::scenario::Scenario;

impl History {
    pub fn new(scenario: &Scenario, limit: usize) -> Self {
        Self::of(&scenario.to_datacenter(), limit)
    }

    pub fn document(&self, scenario: &Scenario, seed: u64, trace_hash: u64) -> Document {
        self.to_document(&scenario.to_datacenter(), seed, trace_hash)
    }
}
