//! The rules of state that are not those of memberlist and Serf, each with a switch.

use serde::{Deserialize, Serialize};

/// Where this node keeps to rules of its own. docs/compatibility/gossip.md gives the reasons.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
// A rule that is newer than a flight recording was off when it was recorded.
#[serde(default = "StateRules::serf")]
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
    /// Gossip a new broadcast at once, within the same transmit limit. Off: at the next gossip tick.
    pub eager_gossip: bool,
    /// Send up to three transmissions of a broadcast to this node's neighbors in an order that all members share. Off: all
    /// targets are random.
    pub ring_gossip: bool,
    /// Ping a member before declaring it dead, and before accepting that verdict from another member. Off: a `dead`
    /// message and an expired suspicion take effect unchecked.
    pub verify_deaths: bool,
    /// Keep dialing failed and reaped members by name. Off: Serf's reconnect, which joins whatever
    /// answers at the address of a failed member, and ends when the member is reaped.
    pub heal_partitions: bool,
    /// Delay own user events that would outrun gossip. Off: they are sent at once, and a flood outruns the receivers'
    /// Lamport window.
    pub pace_events: bool,
    /// With `heal_partitions`: two members of a cluster of three that are both alone alternate their attempts for each other.
    /// That takes one attempt per member and minute, and heals more slowly. Off by default.
    pub heal_in_turns: bool,
    /// Apply `eager_gossip`, `ring_gossip`, `heal_partitions` and `pace_events` in their first version, which older capsules
    /// and flight recordings need. Off by default.
    #[serde(default = "is_legacy_unless_recorded")]
    pub legacy_rules: bool,
}

const fn is_legacy_unless_recorded() -> bool {
    true
}

impl StateRules {
    /// Whether retransmissions and query replies are spread over time, which eager gossip would otherwise bunch up.
    pub(crate) const fn spreads_bursts(&self) -> bool {
        self.eager_gossip && !self.legacy_rules
    }

    /// The rules of memberlist and Serf.
    #[must_use]
    pub const fn serf() -> Self {
        Self {
            name_conflict_looks: false,
            dead_names_move: false,
            refute_unheard_leaves: false,
            leaves_at_once: false,
            ordered_events: false,
            eager_gossip: false,
            ring_gossip: false,
            verify_deaths: false,
            heal_partitions: false,
            pace_events: false,
            heal_in_turns: false,
            legacy_rules: false,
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
            eager_gossip: true,
            ring_gossip: true,
            verify_deaths: true,
            heal_partitions: true,
            pace_events: true,
            heal_in_turns: false,
            legacy_rules: false,
        }
    }
}
