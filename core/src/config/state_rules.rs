//! Switches for the protocol rules that differ from those of memberlist and Serf. One row of `rules!` defines a rule.

use serde::{Deserialize, Serialize};

use super::rule_table::{Release, Rule};

/// Each row has a rule's name, and [`Rule::since`], [`Rule::default`] and [`Rule::unhashed`]. It gives the field, its value in
/// [`StateRules::serf`], and the entry of [`RULES`], from which the settings, the defaults and the hashes of scenarios follow.
macro_rules! rules {
    ($($(#[$attribute:meta])* $name:ident: $since:ident, $default:expr, $unhashed:expr;)*) => {
        /// The protocol rules that differ from those of memberlist and Serf. docs/compatibility/gossip.md gives the reasons.
        #[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
        // A rule that is newer than a flight recording was off when it was recorded.
        #[serde(default = "StateRules::serf")]
        #[non_exhaustive]
        pub struct StateRules {
            $($(#[$attribute])* pub $name: bool,)*
            #[serde(default = "Release::unnamed")]
            pub(crate) release: Release,
        }

        impl StateRules {
            /// The rules of memberlist and Serf.
            #[must_use]
            pub const fn serf() -> Self {
                Self { $($name: false,)* release: Release::CURRENT }
            }
        }

        /// The rules with a switch, in the order in which hashes list them.
        pub const RULES: &[Rule] = &[$(Rule {
            name: stringify!($name),
            since: Release::$since,
            default: $default,
            unhashed: $unhashed,
            switch: |it| &mut it.$name,
        }),*];
    };
}

rules! {
    /// Before yielding in a name conflict, ping the other address. If nothing responds, that was an earlier run of this node,
    /// which then announces itself and stays. Of two live nodes at most one stops. Off: the vote alone decides, as in Serf.
    name_conflict_looks: V0_1_1, true, None;
    /// Let the name of a dead member go to another address as soon as it refutes the death from there. Off: memberlist's
    /// rule, only after `dead_node_reclaim`, or when the record is reaped.
    dead_names_move: V0_1_1, true, None;
    /// Let a live member refute a forced leave that it missed. The leave is sent even if its subject is the only peer, and
    /// repeated until the subject responds; a member announces itself when peers hold a newer intent about it than it does. Off:
    /// as in Serf, such a member shows as leaving until it stops.
    refute_unheard_leaves: V0_1_1, true, None;
    /// Gossip this node's leave at once. Off: at the next gossip tick, as in memberlist.
    leaves_at_once: V0_1_1, true, None;
    /// Send and deliver user events and queries in the order of their Lamport times. Off: they are sent in the order of
    /// memberlist's queue, and delivered as they stand in a packet or a push/pull.
    ordered_events: V0_1_2, true, Some(true);
    /// Gossip a new broadcast at once, within the same transmit limit. Off: at the next gossip tick.
    eager_gossip: V0_1_2, true, Some(false);
    /// Send up to three transmissions of a broadcast to this node's neighbors in an order that all members share. A node that
    /// is cut off from most members also searches for the others, and prefers them. Off: all targets are random.
    ring_gossip: V0_1_2, true, Some(false);
    /// Ping a member before declaring it dead, and before accepting that verdict from another member. Off: a `dead`
    /// message and an expired suspicion take effect unchecked.
    verify_deaths: V0_1_2, true, Some(false);
    /// Keep dialing failed and reaped members by name. Off: Serf's reconnect, which joins whatever
    /// answers at the address of a failed member, and ends when the member is reaped.
    heal_partitions: V0_1_2, true, Some(false);
    /// Delay local user events that would outrun gossip. Off: they are sent at once, and a flood outruns the receivers' Lamport
    /// window.
    pace_events: V0_1_2, true, Some(false);
    /// With `heal_partitions`: two members of a cluster of three that are both alone alternate their attempts for each other.
    /// That takes one attempt per member and minute, and heals more slowly. Off by default.
    heal_in_turns: V0_1_2, false, Some(true);
    /// Apply `eager_gossip`, `ring_gossip`, `heal_partitions` and `pace_events` in their first version, which older capsules
    /// and flight recordings need. Off by default.
    #[serde(default = "is_legacy_unless_recorded")]
    legacy_rules: V0_1_3, false, Some(true);
    /// Deliver the user events that this node has missed when it joins its cluster again, from a snapshot or after a partition.
    /// Off: a join without replay skips them.
    catch_up_events: V0_1_4, true, Some(false);
    /// Without a snapshot, ignore queries from before this node's start, which its previous process may have handled. Also end
    /// the late retransmissions of queries when a member joins. Off: such a query can run twice.
    skip_old_queries: V0_1_4, true, Some(false);
    /// With `ordered_events`: let a query overtake a backlog in which it could time out, and a short event a backlog of large
    /// ones. Off: they wait behind up to 256 messages.
    bypass_backlog: V0_1_4, true, Some(false);
    /// Announce the departure of a leave no sooner than one gossip interval after its intent. Off: it can overtake the intent,
    /// and then looks like a failure.
    pace_leaves: V0_1_4, true, Some(false);
    /// Join the agent at a seed's address if it has the same seed list. Off: that is no evidence of the same cluster.
    compare_seed_lists: V0_1_4, true, Some(false);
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
        let mut rules = *self;
        self.legacy_rules || later_rules().all(|it| !*(it.switch)(&mut rules)) && !self.is_serf()
    }
}

/// The rules that are newer than the format of capsules and the hash of a scenario, and older than `legacy_rules`.
pub fn later_rules() -> impl Iterator<Item = &'static Rule> {
    RULES.iter().filter(|it| it.since == Release::V0_1_2 && it.unhashed == Some(false))
}

/// The rules that 0.1.4 and later releases have added. They are off by default in the rules of an earlier release.
pub fn added_rules() -> impl Iterator<Item = &'static Rule> {
    RULES.iter().filter(|it| it.since >= Release::V0_1_4)
}

impl Default for StateRules {
    fn default() -> Self {
        let mut rules = Self::serf();
        RULES.iter().for_each(|it| *(it.switch)(&mut rules) = it.default);
        rules
    }
}
