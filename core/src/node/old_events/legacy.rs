//! When Serf's rules, and those of releases up to 0.1.5, skip a peer's events. Replays need the latter.

use crate::config::rule_table::Correction;
use crate::node::Node;
use crate::pool::Pool;
use crate::wire::serf::State;

pub(super) fn skips_events(node: &Node, join: bool, state: &State<'_>, pool: &Pool) -> bool {
    if !Correction::OwnEvents.holds(node.config.rules()) {
        return node.serf_skips_events(join);
    }
    let (past, is_asked) = (&node.serf.catch_up, node.joins.ignores_old_events());
    if past.is_new || past.before_leave.is_some_and(|it| it < state.clocks.event) {
        return is_asked || node.joins.asked.is_empty() && !past.replays;
    }
    let me = pool.name(node.swim.me());
    let is_listed = || {
        state.status_ltimes().flatten().any(|it| it.0 == me)
            && state.left_members().flatten().all(|it| it != me)
    };
    join && is_asked && (node.joins.has_first() || !is_listed())
}
