//! Calls of `consul doctor` in random clusters.

use uwasa_sim_scenario::Nanos;
use uwasa_sim_search::swarm::cluster::Size;
use uwasa_sim_search::swarm::draft::{Draft, name};
use uwasa_sim_search::swarm::draw::{Draws, SECOND};

const STREAM: u64 = 4_981;
/// The longest examination, and a margin.
const ANSWER_TIME: Nanos = 8 * SECOND;
/// The checker `diagnosis` demands most of an answer once nothing has happened for this long.
const SETTLING_TIME: Nanos = 30 * SECOND;

/// Adds to a scenario that lasts until `end`. Few runs are long enough for a cluster to settle, so those get a call more often.
pub(super) fn draw(draws: &Draws, size: Size, end: Nanos, draft: &mut Draft) {
    let mut dice = draws.of(STREAM);
    let can_settle = draft.calm + SETTLING_TIME + ANSWER_TIME <= end;
    if !dice.percent(if can_settle { 50 } else { 12 }) {
        return;
    }
    draft.labels.insert("work doctor during the faults");
    for _ in 0..dice.number(1, 3) {
        let at = draft.moment(&mut dice, 0);
        draft.work(at, [("doctor", name(dice.index(size.nodes)).into())]);
    }
    if can_settle {
        draft.labels.insert("work doctor after the faults");
        draft.work(end - ANSWER_TIME, [("doctor", name(dice.index(size.nodes)).into())]);
    }
}
