//! The false positives of a run, counted once for the terminal and the report.

use std::collections::BTreeSet;

use uwasa_core::collections::CollectTree as _;

use super::Aftermath;
use crate::results::metrics::SeedResult;

/// The seed with the most false positives. Each verdict of an observer against a live, reachable node is one.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct FalsePositives {
    /// Verdicts in that seed.
    pub(crate) verdicts: usize,
    /// The nodes that they are about.
    nodes: usize,
    /// The verdicts of degraded observers; `None`: observers were not classified.
    by_degraded: Option<usize>,
    seed: u64,
    /// Seeds with at least one verdict, and all seeds.
    seeds: (usize, usize),
}

impl FalsePositives {
    /// `aftermath` has its seeds in the order of `results`.
    pub(crate) fn of(results: &[SeedResult], aftermath: Option<&Aftermath>) -> Self {
        let worst = results.iter().enumerate().rev().max_by_key(|(_, it)| it.false_failures.len());
        let verdicts = worst.map_or(&[][..], |(_, it)| &it.false_failures);
        let observers = worst.and_then(|(index, _)| aftermath?.seeds.get(index));
        let affected = results.iter().filter(|it| !it.false_failures.is_empty()).count();
        Self {
            verdicts: verdicts.len(),
            nodes: verdicts.iter().map(|it| &it.subject).collect_tree::<BTreeSet<_>>().len(),
            by_degraded: observers.map(|it| it.false_failures_told_by(true)),
            seed: worst.map_or(0, |(_, it)| it.seed),
            seeds: (affected, results.len()),
        }
    }

    /// What follows the number: `about 5 nodes in seed 3, the worst; …`. Empty if there is no false positive.
    pub(crate) fn details(&self) -> String {
        if self.verdicts == 0 {
            return String::new();
        }
        let plural = if self.nodes == 1 { "" } else { "s" };
        let mut text = format!("against {} node{plural}", self.nodes);
        if let Some(degraded) = self.by_degraded {
            let healthy = self.verdicts.saturating_sub(degraded);
            text.push_str(&format!(", {healthy} by healthy and {degraded} by degraded members"));
        }
        if let (affected, all @ 2..) = self.seeds {
            let seed = self.seed;
            text.push_str(&format!(
                " (seed {seed}, the worst; {affected} of {all} seeds have any)"
            ));
        }
        text
    }
}
