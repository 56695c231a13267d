//! Switches for the protocol rules that differ from those of memberlist and Serf. One name in `rules!` defines a rule.

use serde::{Deserialize, Serialize};

/// A rule's name, and its field in [`StateRules`].
type Rule = (&'static str, fn(&mut StateRules) -> &mut bool);

/// Each name becomes a field of [`StateRules`] and an entry of [`RULES`], from which the settings and the hashes of scenarios follow.
macro_rules! rules {
    ($($(#[$attribute:meta])* $name:ident,)*) => {
        /// The protocol rules that differ from those of memberlist and Serf. All are on by default.
        /// docs/compatibility/gossip.md gives the reasons.
        #[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
        // A rule that is newer than a stored value was off when that was stored.
        #[serde(default = "StateRules::serf")]
        #[non_exhaustive]
        pub struct StateRules {
            $($(#[$attribute])* pub $name: bool,)*
        }

        impl StateRules {
            /// The rules of memberlist and Serf.
            #[must_use]
            pub const fn serf() -> Self {
                Self { $($name: false,)* }
            }
        }

        impl Default for StateRules {
            fn default() -> Self {
                Self { $($name: true,)* }
            }
        }

        /// The rules with a switch, in the order in which hashes list them.
        pub const RULES: &[Rule] = &[$((stringify!($name), |it| &mut it.$name)),*];
    };
}

rules! {
    /// Before yielding in a name conflict, ping the other address. If nothing responds, that was an earlier run of this node,
    /// which then announces itself and stays. Of two live nodes at most one stops. Off: the vote alone decides, as in Serf.
    name_conflict_looks,
    /// Let the name of a dead member go to another address as soon as it refutes the death from there. Off: memberlist's
    /// rule, only after `dead_node_reclaim`, or when the record is reaped.
    dead_names_move,
    /// Let a live member refute a forced leave that it missed. The leave is sent even if its subject is the only peer, and
    /// repeated until the subject responds; a member announces itself when peers hold a newer intent about it than it does. Off:
    /// as in Serf, such a member shows as leaving until it stops.
    refute_unheard_leaves,
    /// Gossip this node's leave at once. Off: at the next gossip tick, as in memberlist.
    leaves_at_once,
    /// Send and deliver user events and queries in the order of their Lamport times. Off: they are sent in the order of
    /// memberlist's queue, and delivered as they stand in a packet or a push/pull.
    ordered_events,
    /// While all members have this rule, gossip a new broadcast at once, and keep its last transmissions for a late round. Off: all
    /// transmissions leave at the gossip ticks.
    eager_gossip,
    /// Send up to three transmissions of a broadcast to this node's neighbors in an order that all members share. A node that
    /// is cut off from most members also searches for the others, and prefers them. Off: all targets are random.
    ring_gossip,
    /// Ping a member before declaring it dead, and before accepting that verdict from another member. Off: a `dead`
    /// message and an expired suspicion take effect unchecked.
    verify_deaths,
    /// Keep dialing failed and reaped members by name. Off: Serf's reconnect, which joins whatever
    /// answers at the address of a failed member, and ends when the member is reaped.
    heal_partitions,
    /// Delay local user events that would outrun gossip. Off: they are sent at once, and a flood outruns the receivers' Lamport
    /// window.
    pace_events,
    /// Deliver the user events that this node has missed when it joins its cluster again, from a snapshot or after a partition.
    /// Off: a join without replay skips them.
    catch_up_events,
    /// Without a snapshot, ignore queries from before this node's start, which its previous process may have handled. Also end
    /// the late retransmissions of queries when a member joins. Off: such a query can run twice.
    skip_old_queries,
    /// With `ordered_events`: let a query overtake a backlog in which it could time out, and a short event a backlog of large
    /// ones. Off: they wait behind up to 256 messages.
    bypass_backlog,
    /// Announce the departure of a leave no sooner than one gossip interval after its intent. Off: it can overtake the intent,
    /// and then looks like a failure.
    pace_leaves,
    /// Join the agent at a seed's address if it has the same seed list. Off: that is no evidence of the same cluster.
    compare_seed_lists,
}

impl StateRules {
    /// Whether every switch is off. Only then does a node also go without the differences from Serf that have no switch, such
    /// as the fair shares of the broadcast queues.
    #[must_use]
    pub fn is_serf(&self) -> bool {
        *self == Self::serf()
    }
}
