//! Clients that use the whole API, in random scenarios about servers.

use uwasa_sim_scenario::{ApiPart, Nanos};
use uwasa_sim_search::swarm::document::{span, table, texts, whole};
use uwasa_sim_search::swarm::draft::{Draft, name};
use uwasa_sim_search::swarm::draw::{Draws, MILLISECOND, SECOND};

const STREAM: u64 = 4_700;

/// The chance of a group of operations in percent, and its label.
const fn weight(part: ApiPart) -> (u32, &'static str) {
    match part {
        ApiPart::Kv => (50, "API clients: KV"),
        ApiPart::Txn => (45, "API clients: transactions"),
        ApiPart::Sessions => (65, "API clients: sessions"),
        ApiPart::Catalog => (55, "API clients: catalog"),
        ApiPart::Queries => (30, "API clients: prepared queries"),
        ApiPart::Limits => (20, "API clients: limits"),
        ApiPart::Stale => (60, "API clients: stale reads"),
        ApiPart::Blocking => (70, "API clients: blocking queries"),
    }
}

/// Adds clients that work until `end` to four scenarios in five.
pub(super) fn draw(draws: &Draws, end: Nanos, draft: &mut Draft) {
    let mut dice = draws.of(STREAM);
    let is_wanted = dice.percent(85);
    let parts: Vec<_> =
        ApiPart::ALL.into_iter().filter(|it| dice.percent(weight(it.1).0)).collect();
    if !is_wanted || !parts.iter().any(|it| it.1.writes()) {
        return;
    }
    draft.labels.extend(parts.iter().map(|it| weight(it.1).1));
    let count = dice.pick(&[2, 3, 3]);
    let hosts = dice.some(draft.len(), count);
    // The cost of a run grows with its requests, so long runs and many clients ask less often.
    let pace = end.max(40 * SECOND) / 40 * hosts.len() as u64;
    let mut block = table([
        ("at", span(0)),
        ("api", "m".into()),
        ("operations", texts(parts.iter().map(|it| it.0))),
        ("clients", whole(hosts.len() as u64)),
        ("from", texts(hosts.into_iter().map(name))),
        ("every", span(dice.time(pace / 10, pace / 4))),
        ("timeout", span(dice.pick(&[500, 1_000, 3_000, 10_000]) * MILLISECOND)),
        ("ttl", span(dice.pick(&[500, 1_000, 2_000, 3_000]) * MILLISECOND)),
        ("lock_delay", span(dice.pick(&[1, 2, 5]) * SECOND)),
        ("wait", span(dice.pick(&[2, 3, 5]) * SECOND)),
    ]);
    if dice.percent(15) {
        draft.labels.insert("API clients: large values");
        block.insert("value_size".into(), whole(dice.pick(&[300, 5_000])));
    }
    draft.works.push((0, block));
}
