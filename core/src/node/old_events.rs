//! What a merge does with the events in the peer's buffer: docs/protocol.md, "Missed events".
//!
//! Serf runs all of them, except during a join without replay. These rules differ in two ways. A member that joins its own
//! cluster skips nothing. And a new member does not run the history of an established cluster that it has not asked to join.

use std::collections::BTreeSet;

use super::Node;
use super::sessions::{Role, Sender};
use crate::pool::Pool;
use crate::serf::state::OldEvents;
use crate::trace::MemberStatus;
use crate::wire::serf::State;

impl Node {
    /// For the simulator's checkers: the node refuses the user events below this Lamport time, because it has skipped them at a
    /// join or handled them before its restart.
    #[doc(hidden)]
    #[must_use]
    pub fn event_floor(&self) -> u64 {
        self.serf.events.ltime_min()
    }

    /// For the simulator's checkers: the Lamport time, name and payload of each user event that a push/pull would pass on.
    #[doc(hidden)]
    pub fn buffered_events(&self) -> impl Iterator<Item = (u64, &str, &[u8])> {
        let slots = self.serf.events.slots().flatten();
        slots.flat_map(|slot| slot.events.iter().map(|it| (slot.ltime, &*it.0, &*it.1)))
    }

    /// For the simulator's checkers: whether the node's snapshot has told it which user events it has handled.
    #[doc(hidden)]
    #[must_use]
    pub fn has_resumed_events(&self) -> bool {
        self.serf.catch_up.is_resumed
    }

    /// To be called while Serf's records do not have the members of `state` yet.
    pub(super) fn old_events(
        &self,
        join: bool,
        sender: Sender,
        state: &State<'_>,
        pool: &Pool,
    ) -> OldEvents {
        if !self.config.rules().catch_up_events {
            return if self.serf_skips_events(join) { OldEvents::Skip } else { OldEvents::Deliver };
        }
        let serf = &self.serf;
        // A peer that knows a newcomer already may exchange states with it before its own join is answered.
        let concerns_join = join || serf.is_newcomer();
        // A host that has left this peer may have been in another cluster since. Only a common member shows that it has not.
        let is_former = |name| {
            name == pool.name(self.swim.me()) && state.left_members().flatten().any(|it| it == name)
        };
        let is_own = |(name, _)| {
            !is_former(name)
                && (serf.shows_own_cluster(name, &self.swim, pool)
                    || serf.catch_up.is_resumed && self.rejoin.remembers(name))
        };
        if (concerns_join || serf.catch_up.is_new)
            && serf.may_have_missed_events()
            && state.status_ltimes().flatten().any(is_own)
        {
            OldEvents::CatchUp
        } else {
            self.history(join, sender, state, pool)
        }
    }

    /// Whether [`Node::old_events`] may look at members on which this node and the peer agree. An abridged state omits those otherwise.
    pub(super) fn old_events_depend_on_all_names(&self, join: bool) -> bool {
        let past = &self.serf.catch_up;
        // Any name tells a restarted node that the peer is of its cluster.
        past.is_resumed
            // The number of names tells whether the peer's cluster is established.
            || past.is_new
            || past.before_leave.is_some()
            || past.history_merges > 0
            // A common member shows that a member joins its own cluster, and every join introduces strangers.
            || join && !self.joins.asked.is_empty()
    }

    /// Whether a new node dials its own address in this session, after gossip has told it of a member. A state does not name its
    /// sender, so the node would take its own state for that of its first peer, and run the history that the real one brings.
    pub(super) fn joins_itself(&self, role: Role, pool: &Pool) -> bool {
        let Role::Join { op, place } = role else { return false };
        let own = pool.profile(self.swim.own().profile).socket_addr();
        self.serf.catch_up.is_new
            && self.swim.has_peers()
            && self.config.rules().catch_up_events
            && self.joins.asked.get(&op).and_then(|it| it.seed(place)) == Some(own)
    }

    /// Whether Serf would skip the events of this exchange.
    pub(super) fn serf_skips_events(&self, join: bool) -> bool {
        (join || self.serf.is_newcomer()) && self.joins.ignores_old_events()
    }

    /// For a peer that shows none of the members which this node has missed.
    fn history(&self, join: bool, sender: Sender, state: &State<'_>, pool: &Pool) -> OldEvents {
        let (past, is_asked) = (&self.serf.catch_up, self.joins.ignores_old_events());
        let mut names = state.status_ltimes().flatten().map(|it| it.0);
        let me = pool.name(self.swim.me());
        let left = BTreeSet::from_iter(state.left_members().flatten().filter(|_| is_asked));
        // An agent that knows only itself has no history: its events are those that it has sent before its join.
        let is_established = || state.status_ltimes().nth(1).is_some();
        // After all members have left, the Lamport times from before the leave are used again.
        let may_have_run = past.before_leave.is_some_and(|it| it < state.clocks.event)
            && !self.serf.has_first_events_of(state);
        if past.is_new || may_have_run {
            let is_wanted = past.replays || past.has_own_snapshot || !self.joins.asked.is_empty();
            return if is_asked {
                OldEvents::Skip
            } else if is_wanted || !is_established() && !past.is_sought {
                OldEvents::Deliver
            } else if past.is_new
                && past.is_sought
                && state.left_members().flatten().any(|it| it == me)
            {
                // Serf never dials a seed that has left. This peer may lack events that the seed has run, and others still have.
                OldEvents::Skip
            } else {
                OldEvents::Withhold
            };
        }
        let is_member = |name| {
            let record = pool.find(name).and_then(|id| self.swim.record(id));
            !left.contains(name)
                && (name == me || record.is_some_and(|it| it.status != MemberStatus::Left))
        };
        let is_strange = || self.serf.may_offer_history(state, sender.dialed, &self.swim, pool);
        if join && is_asked && (self.joins.has_first() || !names.any(is_member) || is_strange()) {
            OldEvents::Skip
        } else if past.history_merges > 0 && is_established() {
            OldEvents::WithholdRest
        } else {
            OldEvents::Deliver
        }
    }
}
