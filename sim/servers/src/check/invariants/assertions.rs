//! The assertions of the server's own code hold after every input.

use uwasa_sim_engine::check::Finding;
use uwasa_sim_engine::fact::{Moment, ServerFact};

use crate::check::server::{ClusterChecker, Truth};

#[derive(Debug)]
pub(super) struct Checker;

impl ClusterChecker for Checker {
    fn observe(
        &mut self,
        Moment { at, node }: Moment,
        fact: &ServerFact,
        truth: &Truth,
        finding: &mut Finding,
    ) {
        match fact {
            ServerFact::Reached { .. } => finding.exercise(),
            ServerFact::AssertionFailed(assertion) => {
                finding.violate(at, || {
                    format!("an assertion fails on {}: {assertion}", truth.name(node))
                });
            }
            _ => {}
        }
    }
}
