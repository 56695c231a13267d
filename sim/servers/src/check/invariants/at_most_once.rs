//! `at_most_once`: a write is applied once, even if its response was lost.

use uwasa_sim_base::Nanos;
use uwasa_sim_engine::check::Finding;
use uwasa_sim_engine::fact::WanFact;

use crate::check::wan::{Truth, WanChecker};

#[derive(Debug)]
pub(super) struct Checker;

impl WanChecker for Checker {
    fn observe(&mut self, at: Nanos, fact: &WanFact, truth: &Truth<'_>, finding: &mut Finding) {
        let WanFact::Applied { datacenter, entry: entry @ (_, index), write } = *fact else {
            return;
        };
        match truth.applied.get(&write) {
            None => finding.exercise(),
            // Another server applies the same entry.
            Some(known) if *known == (datacenter, entry) => {}
            Some((there, (_, first))) => finding.violate(at, || {
                let (value, there, here) = (write.0, truth.name(*there), truth.name(datacenter));
                format!("write {value} was applied at log index {first} in {there}, and again at {index} in {here}")
            }),
        }
    }
}
