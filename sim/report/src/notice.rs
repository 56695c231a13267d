//! When hosts have noticed by themselves that they may be cut off: most members failed at once.

use std::collections::BTreeSet;

use uwasa_core::collections::CollectTree as _;
use uwasa_sim_base::seconds;
use uwasa_sim_engine::results::statistic::{Sample, Statistic};
use uwasa_sim_summary::PoolSummary;

/// Whether it happened in every seed, and so belongs to the answer.
pub(super) fn is_usual(pool: &PoolSummary<'_>) -> bool {
    pool.results.iter().all(|it| it.mass_failures.first_at.is_some())
}

/// Who has reported a mass failure, and how soon. `None`: nobody has in any seed.
pub(super) fn in_words(pool: &PoolSummary<'_>) -> Option<String> {
    let nodes: BTreeSet<_> =
        pool.results.iter().flat_map(|it| &it.mass_failures.nodes).collect_tree();
    let first = pool.scenario.node_label(**nodes.first()?);
    let who = if nodes.len() == 1 { first } else { "the first host".into() };
    let reports = pool.results.iter().filter_map(|it| {
        let (at, splits) =
            (it.mass_failures.first_at?, it.membership.splits.iter().flat_map(|it| &it.splits));
        Some((at, splits.map(|it| it.at).filter(|cut| *cut <= at).max()))
    });
    let reports = Vec::from_iter(reports);
    let median = |times: &mut dyn Iterator<Item = u64>| {
        Statistic::of(&mut times.map(|it| Sample::Is(seconds(it)))).median(1, " s", "")
    };
    let mut text = format!(
        "{who} knew that it may be cut off at {}",
        median(&mut reports.iter().map(|it| it.0))
    );
    if reports.iter().all(|it| it.1.is_some()) {
        let delays = &mut reports.iter().map(|(at, cut)| at - cut.unwrap_or(0));
        text += &format!(", {} after the cut", median(delays));
    }
    match (reports.len(), pool.results.len()) {
        (_, 1) => {}
        (some, all) if some < all => {
            text += &format!(" (median of the {some} of {all} seeds with one)")
        }
        _ => text += " (median)",
    }
    Some(text + ": most members failed at once")
}
