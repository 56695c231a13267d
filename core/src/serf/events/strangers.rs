//! Tells a new host's join of a cluster from a member's join of its own, after another new host has connected the two.
//!
//! docs/protocol.md, "Missed events". New hosts `a` and `b` meet, and `a` joins the cluster. From then on, `b` and the old hosts list
//! each other, although `b` has never skipped their history. But `b` has not seen the old hosts join, so they are *strangers* to it.

use core::net::SocketAddr;

use super::UserEvents;
use crate::layer::SwimCx;
use crate::pool::{NodeId, Pool};
use crate::serf::Serf;
use crate::swim::Swim;
use crate::trace::MemberState;
use crate::wire::serf::State;

impl Serf {
    /// A member gets its first record. `ltime` is the time of an intent about it that has arrived earlier, or 0.
    pub(in crate::serf) fn note_new_member(&mut self, id: NodeId, ltime: u64, cx: &SwimCx<'_>) {
        if ltime == 0 && cx.config.rules().catch_up_events {
            self.catch_up.strangers.insert(id);
        } else {
            self.catch_up.strangers.remove(id);
        }
    }

    /// The member of this name is no stranger any more.
    pub(in crate::serf) fn introduce(&mut self, name: &str, pool: &Pool) {
        if self.catch_up.strangers.len() > 0
            && let Some(id) = pool.find(name)
        {
            self.catch_up.strangers.remove(id);
        }
    }

    /// This node has joined the member at `dialed`. The first host of a cluster has no intent, so nothing else may introduce it.
    pub(crate) fn introduce_seed(
        &mut self,
        state: &State<'_>,
        dialed: Option<SocketAddr>,
        swim: &Swim,
        pool: &Pool,
    ) {
        if let Some((id, _)) = seed_in(state, dialed, swim, pool) {
            self.catch_up.strangers.remove(id);
        }
    }

    /// This node has joined a peer, whose event clock covers the members that it has seen join.
    ///
    /// The first host of a cluster joins nobody, so one member may lack an intent. If more do, the peer may have only heard of them
    /// by gossip, and they stay strangers.
    pub(crate) fn introduce_members(&mut self, state: &State<'_>, swim: &Swim, pool: &Pool) {
        let me = pool.name(swim.me());
        let others = || state.status_ltimes().flatten().filter(|it| it.0 != me);
        let has_one_founder = others().filter(|it| it.1 == 0).count() == 1;
        for (name, _) in others().filter(|it| it.1 > 0 || has_one_founder) {
            self.introduce(name, pool);
        }
    }

    /// Whether a peer's events may be history for this node, because the peer lists a stranger, and its events do not begin with
    /// ones that this node has had. To be called while only SWIM knows the new members of `state`.
    ///
    /// A stranger that has joined later than a known seed is new to that seed's cluster, so it has brought no history.
    pub(crate) fn may_offer_history(
        &self,
        state: &State<'_>,
        dialed: Option<SocketAddr>,
        swim: &Swim,
        pool: &Pool,
    ) -> bool {
        let is_stranger = |id| match swim.record(id) {
            Some(_) => id != swim.me() && self.catch_up.strangers.contains(id),
            None => swim.member(id).is_some(),
        };
        let oldest = self.oldest_acceptable_in(state);
        // A seed without events may have skipped some, and skipping loses nothing there.
        let seed = seed_in(state, dialed, swim, pool).filter(|_| oldest.is_some());
        let earlier =
            state.status_ltimes().flatten().filter(|it| seed.is_none_or(|seed| it.1 <= seed.1));
        earlier.filter_map(|it| pool.find(it.0)).any(is_stranger)
            && !oldest.is_some_and(|it| self.has_events_at(it, state))
    }

    /// The first Lamport time of the peer's events that this node would still accept.
    fn oldest_acceptable_in(&self, state: &State<'_>) -> Option<u64> {
        let events = &self.events;
        let floor = events.ltime_min.max(events.time().saturating_sub(events.slots.into()));
        let ltimes = state.events().flatten().map(|it| it.0);
        ltimes.filter(|it| *it >= floor).min()
    }
}

impl UserEvents {
    /// Whether a peer with this event clock shows that the members which it has seen join have no history to offer. That is so if
    /// their cluster has had no event yet, or only events that this node refuses anyway.
    pub(in crate::serf) fn is_without_history(&self, event_clock: u64) -> bool {
        event_clock <= self.ltime_min.max(1)
    }
}

/// The live member of `state` that has the dialed address, and the Lamport time of its intent in that state.
fn seed_in(
    state: &State<'_>,
    dialed: Option<SocketAddr>,
    swim: &Swim,
    pool: &Pool,
) -> Option<(NodeId, u64)> {
    let dialed = dialed?;
    state.status_ltimes().flatten().find_map(|(name, ltime)| {
        let id = pool.find(name)?;
        let member = swim.member(id)?;
        let is_live = matches!(member.state, MemberState::Alive | MemberState::Suspect);
        (is_live && pool.profile(member.profile).socket_addr() == dialed).then_some((id, ltime))
    })
}
