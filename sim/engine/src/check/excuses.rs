//! The account of which checker was off, for how long, and why.

use std::collections::BTreeMap;

use serde::Serialize;
use uwasa_core::collections::Order as _;
use uwasa_sim_scenario::Nanos;
use uwasa_sim_scenario::invariants::INVARIANTS;

use super::Finding;

pub const UNCHECKED: &str = "`unchecked` in the scenario";
pub const WRONG_CLOCK: &str = "a clock fault on a server";
pub(super) const FORGOTTEN: &str = "members that have forgotten each other";
/// Why a run does not pass although nothing was violated.
pub(super) const SPLIT: &str = "the cluster is still split at the end, although the network is not";

/// Virtual time by invariant, summed over gossip pools and runs.
#[derive(Clone, Debug, Default)]
pub struct Excuses {
    /// For how long each invariant applied.
    applied: BTreeMap<&'static str, u128>,
    /// By invariant and reason.
    off: BTreeMap<(&'static str, &'static str), u128>,
    /// The invariants that some run has left undecided, with the reason.
    pub undecided: BTreeMap<&'static str, &'static str>,
}

/// One reason for which one checker was off.
#[derive(Clone, Copy, PartialEq, Debug, Serialize)]
pub struct Excuse {
    pub invariant: &'static str,
    pub reason: &'static str,
    /// Of the time in which the invariant applied; above 0 and at most 1.
    pub share: f64,
}

impl Excuses {
    /// Adds a checker at the end of a run of this length.
    pub fn record(&mut self, name: &'static str, finding: &Finding, length: Nanos) {
        *self.applied.entry(name).or_default() += u128::from(length);
        self.undecided.extend(finding.undecided.map(|reason| (name, reason)));
        for &(reason, time) in &finding.excused {
            *self.off.entry((name, reason)).or_default() += u128::from(time.min(length));
        }
    }

    /// Adds a checker that did not run at all.
    pub fn record_off(&mut self, name: &'static str, reason: &'static str, length: Nanos) {
        let mut finding = Finding::default();
        finding.excuse(reason, length);
        self.record(name, &finding, length);
    }

    pub fn add(&mut self, other: &Self) {
        self.undecided.extend(&other.undecided);
        other.applied.iter().for_each(|(key, time)| *self.applied.entry(key).or_default() += time);
        other.off.iter().for_each(|(key, time)| *self.off.entry(*key).or_default() += time);
    }

    /// In the order of verdicts.
    pub fn shares(&self) -> Vec<Excuse> {
        let mut all = Vec::new();
        for (&(invariant, reason), time) in self.off.iter().filter(|(_, time)| **time > 0) {
            // Rounded up, so that no excuse reads as 0.
            let ppm = (time * 1_000_000).div_ceil(self.applied[invariant]);
            all.push(Excuse { invariant, reason, share: ppm as f64 / 1e6 });
        }
        all.order_by_key(|excuse| INVARIANTS.iter().position(|it| it.name == excuse.invariant));
        all
    }
}
