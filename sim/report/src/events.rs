//! The user events of all seeds, by name.

use uwasa_core::collections::Order as _;
use uwasa_sim_base::{grouped, reached, seconds};
use uwasa_sim_engine::results::PoolSummary;
use uwasa_sim_engine::results::statistic::Statistic;

/// The time until each event had reached all live nodes. Names with lost events come first, then the order is that of sending.
pub(super) fn by_name<'a>(pool: &'a PoolSummary<'_>) -> Vec<(&'a str, Statistic)> {
    // A map would add more code to this unoptimized crate.
    let mut events = Vec::new();
    for result in &pool.results {
        for it in &result.events {
            events.push((events.len(), it));
        }
    }
    events.order_by_key(|it| (it.1.name.as_str(), it.0));
    let mut all = Vec::new();
    for same in events.chunk_by(|one, other| one.1.name == other.1.name) {
        let times = &mut same
            .iter()
            .map(|(_, it)| reached(&it.delays, it.audience, 1_000).map(seconds).into());
        all.push((same[0].0, same[0].1.name.as_str(), Statistic::of(times)));
    }
    all.order_by_key(|it| (it.2.quantiles().never == 0, it.0));
    let mut named = Vec::new();
    for (_, name, times) in all {
        named.push((name, times));
    }
    named
}

pub(super) fn in_words(times: &Statistic) -> String {
    let [sent, lost] =
        [times.quantiles().seeds, times.quantiles().never].map(|it| grouped(it as u64));
    format!("{sent} sent, {lost} lost; until all live nodes had it: {}", times.range(3, " s"))
}
