//! Measures how long the servers have no leader, whether or not any client asks for one.

use std::collections::BTreeSet;

use uwasa_sim_scenario::{Nanos, NodeIndex};

use crate::fact::{HostState, Moment, ServerFact};

#[derive(Debug, Default)]
pub(super) struct Leadership {
    /// The servers that take themselves for leaders. They count only while they run and reach a quorum.
    leaders: BTreeSet<NodeIndex>,
    stopped: BTreeSet<NodeIndex>,
    cut_off: BTreeSet<NodeIndex>,
    has_leader: bool,
    /// When the last leader was lost; `None`: there has been none yet.
    lost_at: Option<Nanos>,
    total: Nanos,
}

impl Leadership {
    /// The first election counts only as far as it lasts beyond `first_fault`.
    #[expect(clippy::wildcard_enum_match_arm, reason = "only leaders and their hosts count")]
    pub(super) fn observe(
        &mut self,
        Moment { at, node }: Moment,
        fact: &ServerFact,
        first_fault: Nanos,
    ) {
        let (set, is_in) = match *fact {
            ServerFact::Leads { .. } => (&mut self.leaders, true),
            ServerFact::Follows | ServerFact::Ended => (&mut self.leaders, false),
            ServerFact::Host(state) => (&mut self.stopped, state != HostState::Up),
            ServerFact::ReachesQuorum(reaches) => (&mut self.cut_off, !reaches),
            _ => return,
        };
        _ = if is_in { set.insert(node) } else { set.remove(&node) };
        let has_leader =
            self.leaders.difference(&self.stopped).any(|it| !self.cut_off.contains(it));
        match (std::mem::replace(&mut self.has_leader, has_leader), has_leader) {
            (true, false) => self.lost_at = Some(at),
            (false, true) => self.total += at.saturating_sub(self.lost_at.unwrap_or(first_fault)),
            _ => {}
        }
    }

    /// The whole time without a leader in a run that ends at `now`, and whether it ends with one.
    pub(super) fn finish(&self, now: Nanos) -> (Nanos, bool) {
        let open = if self.has_leader { 0 } else { now - self.lost_at.unwrap_or(0) };
        (self.total + open, self.has_leader)
    }
}
