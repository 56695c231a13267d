//! The verdicts that a member had failed although it was running and no cut lay between it and the observer, as one figure.

use std::collections::BTreeSet;

use uwasa_core::collections::CollectTree as _;
use uwasa_sim_base::grouped;
use uwasa_sim_engine::results::metric_table::{
    BY_DEGRADED, FALSE_FAILURES, LATE_VERDICTS, Metric, OWN_SIDE, PAUSED_VERDICTS, WRONG_VERDICTS,
};
use uwasa_sim_scenario::{FaultKind, NodeIndex};
use uwasa_sim_summary::PoolSummary;

use crate::accused::names;
use crate::markup::Page;

/// The wrong verdicts of all seeds together. Each observer counts once.
pub(super) struct WrongVerdicts {
    pub(super) count: u64,
    /// In how many seeds there are any: `in 3 of 10 seeds, most in seed 2`. Empty for one seed, and without verdicts.
    seeds: String,
    /// Who was declared failed, and in which state: `host3 while paused (9)`.
    parts: Vec<String>,
}

impl WrongVerdicts {
    pub(super) fn of(pool: &PoolSummary<'_>) -> Self {
        let [count, reachable, paused, late] =
            [WRONG_VERDICTS, FALSE_FAILURES, PAUSED_VERDICTS, LATE_VERDICTS]
                .map(|it| pool.total(it) as u64);
        let mut parts = Vec::new();
        parts.extend((paused > 0).then(|| while_paused(pool, paused)));
        parts.extend((reachable > 0).then(|| while_reachable(pool, reachable)));
        parts.extend(
            (late > 0).then(|| format!("hosts just after a cut had ended ({})", grouped(late))),
        );
        let seeds = match (pool.most(WRONG_VERDICTS), pool.results.len()) {
            (Some((worst, some)), all @ 2..) => {
                format!("in {some} of {all} seeds, most in seed {}", pool.results[worst].seed)
            }
            _ => String::new(),
        };
        Self { count, seeds, parts }
    }

    /// What follows the number. It is empty if that is 0.
    pub(super) fn details(&self) -> String {
        if self.parts.is_empty() {
            return String::new();
        }
        let gap = if self.seeds.is_empty() { "" } else { "; " };
        format!("{}{gap}declared failed: {}", self.seeds, self.parts.join("; "))
    }

    /// The number with its details.
    pub(super) fn in_words(&self) -> String {
        let gap = match (self.count, self.seeds.is_empty()) {
            (0, _) => "",
            (_, true) => "; ",
            (_, false) => " ",
        };
        format!("{}{gap}{}", grouped(self.count), self.details())
    }
}

/// A line for a first screen that is about clients, and so has no other place for the figure. `place` names a datacenter.
pub(super) fn statement(page: &mut Page, pool: &PoolSummary<'_>, place: &str) {
    let it = WrongVerdicts::of(pool);
    if it.count > 0 {
        page.element("p class=\"warning\"", &format!("Wrong verdicts{place}: {}.", it.in_words()));
    }
}

fn while_paused(pool: &PoolSummary<'_>, count: u64) -> String {
    let hosts = pool.results.iter().flat_map(|it| it.membership.paused_verdicts.keys().copied());
    let blocks = pool.scenario.fault_kinds().any(|it| matches!(it, FaultKind::Block { .. }));
    let state = if blocks { "paused or blocked" } else { "paused" };
    format!("{} while {state} ({})", names(pool.scenario, hosts), grouped(count))
}

fn while_reachable(pool: &PoolSummary<'_>, count: u64) -> String {
    let verdicts = pool.results.iter().flat_map(|it| &it.false_failures);
    let subjects: BTreeSet<&str> = verdicts.map(|it| it.subject.as_str()).collect_tree();
    let is_subject = |host: &NodeIndex| subjects.contains(pool.scenario.node_name(*host));
    let hosts = names(pool.scenario, (0..pool.scenario.members_len()).filter(is_subject));
    let share = |metric: &Metric, words: &str| match pool.total(metric) {
        0 => String::new(),
        some => format!(", {} of them {words}", grouped(some as u64)),
    };
    format!(
        "{hosts} while reachable ({}{}{})",
        grouped(count),
        share(BY_DEGRADED, "by degraded observers"),
        share(OWN_SIDE, "within a side of a split")
    )
}
