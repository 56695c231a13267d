//! Late verdicts: those that fall after a repair, but rest on a ping that the cut has dropped.

use std::collections::BTreeMap;

use uwasa_sim_scenario::NodeIndex;

use super::matrix::NodeSet;

/// Only a node with `verify_deaths` sends such a ping. A node under Serf's rules has no late verdicts, only false ones.
#[derive(Debug, Default)]
pub(super) struct LateVerdicts {
    /// By suspect: the observers whose last ping of the present suspicion, or its ack, was dropped by a cut.
    unanswerable: BTreeMap<NodeIndex, NodeSet>,
    pub(super) count: u64,
}

impl LateVerdicts {
    pub(super) fn on_cut_ping(&mut self, observer: NodeIndex, subject: NodeIndex, members: usize) {
        self.unanswerable
            .entry(subject)
            .or_insert_with(|| NodeSet::new(members))
            .set(observer, true);
    }

    /// The last ping decides nothing any more, because another follows or the suspicion ends. Returns whether a cut dropped it.
    pub(super) fn forget_ping(&mut self, observer: NodeIndex, subject: NodeIndex) -> bool {
        self.unanswerable.get_mut(&subject).is_some_and(|it| it.set(observer, false))
    }
}
