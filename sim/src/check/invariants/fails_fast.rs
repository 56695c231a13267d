//! `fails_fast`: a request to a datacenter that is cut off ends within 3 s of its last message.

use uwasa_core::time::SECOND;

use crate::base::{Nanos, seconds};
use crate::check::Finding;
use crate::check::wan::{Truth, WanChecker};
use crate::engine::fact::{CallResult, WanFact, WanPath};

const FAILS_WITHIN: Nanos = 3 * SECOND;

#[derive(Debug)]
pub(super) struct Checker;

impl WanChecker for Checker {
    fn observe(&mut self, _: Nanos, fact: &WanFact, truth: &Truth<'_>, finding: &mut Finding) {
        let WanFact::Call { from, ref call } = *fact else { return };
        let deadline = deadline(truth, from, &truth.targets(from, call), call.began);
        let Some(deadline) = deadline.filter(|_| truth.is_judged(from, call)) else { return };
        if call.ended > deadline {
            finding.violate(call.ended, || {
                let (what, took) = (truth.describe(from, call), seconds(call.ended - call.began));
                format!("{what} took {took:.3} s, although the link was cut")
            });
        } else if call.result != CallResult::Timeout {
            finding.exercise();
        }
    }
}

/// By when a request must have ended, if one of its datacenters is cut off and the others must answer.
fn deadline(truth: &Truth<'_>, from: usize, targets: &[usize], began: Nanos) -> Option<Nanos> {
    let (mut cut_at, mut round_trips) = (None, 0);
    for to in targets {
        match truth.path(from, *to) {
            (WanPath::Cut, since) => cut_at = cut_at.max(Some(since)),
            _ => round_trips += truth.must_answer(from, *to, began)?,
        }
    }
    Some(cut_at?.max(began) + FAILS_WITHIN + round_trips)
}
