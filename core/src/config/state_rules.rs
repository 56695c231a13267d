//! Switches for the protocol rules that differ from those of memberlist and Serf.

use serde::{Deserialize, Serialize};

use super::rule_table::{RULES, Release};

/// The protocol rules that differ from those of memberlist and Serf. docs/compatibility/gossip.md gives the reasons.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
// A rule that is newer than a flight recording was off when it was recorded.
#[serde(default = "StateRules::serf")]
#[non_exhaustive]
pub struct StateRules {
    /// Before yielding in a name conflict, ping the other address. If nothing responds, that was an earlier run of this node,
    /// which then announces itself and stays. Of two live nodes at most one stops. Off: the vote alone decides, as in Serf.
    pub name_conflict_looks: bool,
    /// Let the name of a dead member go to another address as soon as it refutes the death from there. Off: memberlist's
    /// rule, only after `dead_node_reclaim`, or when the record is reaped.
    pub dead_names_move: bool,
    /// Let a live member refute a forced leave that it missed. The leave is sent even if its subject is the only peer, and
    /// repeated until the subject responds; a member announces itself when peers hold a newer intent about it than it does. Off:
    /// as in Serf, such a member shows as leaving until it stops.
    pub refute_unheard_leaves: bool,
    /// Gossip this node's leave at once. Off: at the next gossip tick, as in memberlist.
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
    /// Delay local user events that would outrun gossip. Off: they are sent at once, and a flood outruns the receivers' Lamport
    /// window.
    pub pace_events: bool,
    /// With `heal_partitions`: two members of a cluster of three that are both alone alternate their attempts for each other.
    /// That takes one attempt per member and minute, and heals more slowly. Off by default.
    pub heal_in_turns: bool,
    /// Apply `eager_gossip`, `ring_gossip`, `heal_partitions` and `pace_events` in their first version, which older capsules
    /// and flight recordings need. Off by default.
    #[serde(default = "is_legacy_unless_recorded")]
    pub legacy_rules: bool,
    /// Deliver the user events that this node has missed when it joins its cluster again, from a snapshot or after a partition.
    /// Off: a join without replay skips them.
    pub catch_up_events: bool,
    /// Without a snapshot, ignore queries from before this node's start, which its previous process may have handled. Also end
    /// the late retransmissions of queries when a member joins. Off: such a query can run twice.
    pub skip_old_queries: bool,
    /// With `ordered_events`: let a query overtake a backlog in which it could time out, and a short event a backlog of large
    /// ones. Off: they wait behind up to 256 messages.
    pub bypass_backlog: bool,
    /// Announce the departure of a leave no sooner than one gossip interval after its intent. Off: it can overtake the intent,
    /// and then looks like a failure.
    pub pace_leaves: bool,
    /// Join the agent at a seed's address if it has the same seed list. Off: that is no evidence of the same cluster.
    pub compare_seed_lists: bool,
    #[serde(default = "Release::unnamed")]
    pub(crate) release: Release,
}

const fn is_legacy_unless_recorded() -> bool {
    true
}

impl StateRules {
    pub(crate) fn is_serf(&self) -> bool {
        Self { release: Release::CURRENT, ..*self } == Self::serf()
    }

    /// Whether retransmissions and query replies are spread over time, which eager gossip would otherwise bunch up.
    pub(crate) const fn spreads_bursts(&self) -> bool {
        self.eager_gossip && !self.legacy_rules
    }

    /// Whether these switches ask for the rules of an earlier release, or for each of Serf's. Those of 0.1.4 are then off by default.
    #[doc(hidden)]
    #[must_use]
    pub fn selects_earlier_release(&self) -> bool {
        let later = [
            self.eager_gossip,
            self.ring_gossip,
            self.verify_deaths,
            self.heal_partitions,
            self.pace_events,
        ];
        self.legacy_rules || later == [false; 5] && !self.is_serf()
    }

    /// The rules that release 0.1.4 has added, with their switches.
    #[doc(hidden)]
    pub const fn added(&mut self) -> [(&'static str, &mut bool); 5] {
        [
            ("catch_up_events", &mut self.catch_up_events),
            ("skip_old_queries", &mut self.skip_old_queries),
            ("bypass_backlog", &mut self.bypass_backlog),
            ("pace_leaves", &mut self.pace_leaves),
            ("compare_seed_lists", &mut self.compare_seed_lists),
        ]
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
            catch_up_events: false,
            skip_old_queries: false,
            bypass_backlog: false,
            pace_leaves: false,
            compare_seed_lists: false,
            heal_in_turns: false,
            legacy_rules: false,
            release: Release::CURRENT,
        }
    }
}

impl Default for StateRules {
    fn default() -> Self {
        let mut rules = Self::serf();
        RULES.iter().for_each(|it| *(it.switch)(&mut rules) = it.default);
        rules
    }
}
