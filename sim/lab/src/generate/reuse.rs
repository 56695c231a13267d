//! A seed is retired when all else is over, and its address goes to another cluster.

use uwasa_sim_scenario::Nanos;
use uwasa_sim_search::swarm::document::{span, table, texts, whole};
use uwasa_sim_search::swarm::draft::{Draft, name};
use uwasa_sim_search::swarm::draw::{Draws, SECOND};
use uwasa_sim_search::swarm::shape::Shape;

const STREAM: u64 = 3_101;

pub(super) fn draw(draws: &Draws, shape: &Shape, draft: &mut Draft) {
    let mut dice = draws.of(STREAM);
    // After the work that is done early in the calm.
    let at = draft.calm + dice.time(25 * SECOND, 30 * SECOND);
    let (seed, free) = (dice.index(2), draft.free(at, Nanos::MAX));
    let is_possible =
        shape.seeded && draft.hosts.is_empty() && free.len() > 2 && free.contains(&seed);
    if !is_possible || !dice.percent(70) {
        return;
    }
    draft.labels.insert("fault seed address reused");
    draft.take(&[seed], at, Nanos::MAX);
    // Mostly long enough that no member gossips to the address any more.
    let wait = if dice.percent(75) {
        draft.work(at, [("leave", texts([name(seed)])), ("exit_after", span(SECOND))]);
        dice.time(25 * SECOND, 40 * SECOND)
    } else {
        draft.fault(at, [("crash", texts([name(seed)]))]);
        dice.time(60 * SECOND, 90 * SECOND)
    };
    let boot = at + wait * shape.pace / 10;
    draft.hosts.push(table([
        ("name", "stranger".into()),
        ("takes", name(seed).into()),
        ("peers", whole(dice.number(0, 2))),
        ("at", span(boot)),
    ]));
    draft.calm = boot + SECOND;
}
