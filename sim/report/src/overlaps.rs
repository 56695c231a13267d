//! More holders than a lock admits, in any seed: for the terminal, the page and `summary.json`.

use std::cmp::Reverse;

use serde_json::{Value, json};
use uwasa_core::collections::Order as _;
use uwasa_sim_engine::check::holders::Cause;
use uwasa_sim_engine::results::metrics::impact::{Impact, Overlap};
use uwasa_sim_engine::results::words::length;
use uwasa_sim_scenario::{Scenario, named};
use uwasa_sim_summary::PoolSummary;
use uwasa_sim_summary::outcome::host_in_zone;

use super::markup::Page;
use super::servers::time;

/// Most overlaps in the terminal and on the page.
const SHOWN: usize = 3;

fn why(overlap: &Overlap) -> &'static str {
    overlap.cause.map_or("the guarantee of the lock is broken", Cause::words)
}

/// What happened and why, for the worst overlaps; then a line about the others, if there are any.
pub(super) fn worst(pool: &PoolSummary<'_>) -> (Vec<(String, &'static str)>, Option<String>) {
    let seeds = pool.results.iter().zip(pool.writes.iter().flat_map(|it| &it.seeds));
    let mut all: Vec<_> =
        seeds.flat_map(|(run, it)| it.impact.overlaps.iter().map(|it| (run.seed, it))).collect();
    all.order_by_key(|(_, it)| (it.cause.is_some(), Reverse(it.until - it.from)));
    let line = |(seed, it): &(u64, &Overlap)| {
        let hosts: Vec<_> =
            it.hosts.iter().map(|host| host_in_zone(pool.scenario, *host)).collect();
        let limit = if it.limit > 1 { format!(" (limit {})", it.limit) } else { String::new() };
        let (hosts, key, from, lasts) =
            (hosts.join(" and "), named(&it.key), length(it.from), length(it.until - it.from));
        (
            format!(
                "seed {seed}: {hosts} worked under \"{key}\"{limit} at once, for {lasts} from {from}"
            ),
            why(it),
        )
    };
    let more =
        (all.len() > SHOWN).then(|| format!("and {} more in summary.json", all.len() - SHOWN));
    (all.iter().take(SHOWN).map(line).collect(), more)
}

/// For the first screen.
pub(super) fn screen(page: &mut Page, pool: &PoolSummary<'_>) {
    let (worst, more) = worst(pool);
    if worst.is_empty() {
        return;
    }
    page.raw("<div class=\"locks\">\n");
    page.element("h2", "Overlapping lock holders");
    for (what, why) in worst {
        page.raw("<p>");
        page.element("span", &format!("In {what}."));
        page.element("small", &format!("Why: {why}."));
        page.raw("</p>\n");
    }
    more.iter().for_each(|more| page.element("p class=\"none\"", more));
    page.raw("</div>\n");
}

/// Those of one seed.
pub(super) fn json(scenario: &Scenario, impact: &Impact) -> Vec<Value> {
    let object = |it: &Overlap| {
        let hosts: Vec<_> = it.hosts.iter().map(|host| scenario.node_name(*host)).collect();
        let (from, until) = (time(it.from), time(it.until));
        json!({"key": it.key, "limit": it.limit, "hosts": hosts, "from_s": from, "until_s": until, "cause": it.cause, "why": why(it)})
    };
    impact.overlaps.iter().map(object).collect()
}
