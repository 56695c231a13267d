//! The rules of state that are not those of memberlist and Serf, each with a switch.

/// Where this node keeps to rules of its own. All are on; docs/compatibility.md tells why.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct StateRules {
    /// Before this node gives way to another of its name: look whether somebody answers at the other address. If nobody
    /// does, that is the past of this node, the others are told so, and it stays. Of two that answer at most one stops.
    /// Off: Serf's rule, the vote alone.
    pub name_conflict_looks: bool,
    /// Let the name of a dead member go to another address as soon as it refutes the death from there. Off: memberlist's
    /// rule, only after `dead_node_reclaim`, or when the record is reaped.
    pub dead_names_move: bool,
    /// Answer leaves that were not meant and never came here: a forced leave is sent even if only the member that it is
    /// about is there to hear it, and again until that answers; a member to which others hold a newer intent than it knows
    /// announces itself. Off: Serf's rules, under which such a member is shown as leaving until it ends.
    pub refute_unheard_leaves: bool,
    /// Say that this node leaves at once. Off: memberlist's rule, at the next tick of gossip.
    pub leaves_at_once: bool,
    /// Send and deliver user events and queries in the order of their Lamport times. Off: they are sent in the order of
    /// memberlist's queue, and delivered as they stand in a packet or a push/pull.
    pub ordered_events: bool,
}

impl StateRules {
    /// The rules of memberlist and Serf.
    #[must_use]
    pub const fn serf() -> Self {
        Self {
            name_conflict_looks: false,
            dead_names_move: false,
            refute_unheard_leaves: false,
            leaves_at_once: false,
            ordered_events: false,
        }
    }
}

impl Default for StateRules {
    fn default() -> Self {
        Self {
            name_conflict_looks: true,
            dead_names_move: true,
            refute_unheard_leaves: true,
            leaves_at_once: true,
            ordered_events: true,
        }
    }
}
