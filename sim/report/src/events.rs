//! The user events of all seeds, by name.

use std::collections::BTreeMap;

use uwasa_core::collections::Order as _;
use uwasa_sim_base::{grouped, reached, seconds};
use uwasa_sim_engine::results::PoolSummary;
use uwasa_sim_engine::results::statistic::{Sample, Statistic};

/// The time until each event had reached all live nodes. Names with lost events come first, then the order is that of sending.
pub(super) fn by_name<'a>(pool: &'a PoolSummary<'_>) -> Vec<(&'a str, Statistic)> {
    let (mut places, mut all) = (BTreeMap::new(), Vec::<(&str, Vec<Sample>)>::new());
    for it in pool.results.iter().flat_map(|it| &it.events) {
        let place = *places.entry(it.name.as_str()).or_insert(all.len());
        all.extend((place == all.len()).then(|| (it.name.as_str(), Vec::new())));
        all[place].1.push(reached(&it.delays, it.audience, 1_000).map(seconds).into());
    }
    let mut all =
        Vec::from_iter(all.into_iter().map(|it| (it.0, Statistic::of(&mut it.1.into_iter()))));
    all.order_by_key(|it| (it.1.quantiles().never == 0, places[it.0]));
    all
}

pub(super) fn in_words(times: &Statistic) -> String {
    let [sent, lost] =
        [times.quantiles().seeds, times.quantiles().never].map(|it| grouped(it as u64));
    format!("{sent} sent, {lost} lost; until all live nodes had it: {}", times.range(3, " s"))
}
