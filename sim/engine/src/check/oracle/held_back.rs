//! Which events a cut keeps from the nodes that lack them.

use uwasa_sim_scenario::{Nanos, NodeIndex};

use super::matrix::NodeSet;
use super::{Oracle, Reach};
use crate::net::topology::Topology;

/// For each event, whether a cut held it back at one moment.
#[derive(Debug, Default)]
pub(super) struct HeldBack {
    at: Option<Nanos>,
    pub(super) events: Vec<bool>,
}

impl Oracle {
    /// Finds the events that are held back now. The first call of an instant counts, so that a cut that ends together with the
    /// run is still seen.
    pub(crate) fn survey_held_back(&mut self, now: Nanos, topology: &Topology) {
        if self.splits.is_none() || self.held_back.at == Some(now) {
            return;
        }
        let members = u32::try_from(self.away.len()).expect("at most 100,000 nodes");
        let reachable = |from| topology.reachable(from, self.matrix.live(), members);
        let events = self.events.sent().iter().map(|it| is_held_back(&it.reach, &reachable));
        self.held_back = HeldBack { at: Some(now), events: events.collect() };
    }
}

/// An event is held back if some live node has it, and no path leads from any such node to one that lacks it.
fn is_held_back(reach: &Reach, reachable: &dyn Fn(NodeIndex) -> NodeSet) -> bool {
    let lacking = reach.lacking();
    if lacking.is_empty() {
        return false;
    }
    let mut searched: Vec<NodeSet> = Vec::new();
    for &(_, holder) in reach.times().iter().filter(|(_, it)| reach.steady().contains(*it)) {
        if !searched.iter().any(|it| it.contains(holder)) {
            let near = reachable(holder);
            if near.common(&lacking) > 0 {
                return false;
            }
            searched.push(near);
        }
    }
    !searched.is_empty()
}
