//! Decides which user events a member runs (`catch_up_events`). docs/agent/events.md has the rule's five sentences.

use crate::base::time::{MILLISECOND, Moment};

/// For this long after its first merge, a process withholds the events that seem older than its start. Later it runs them, as Serf
/// does: its clock may have stood still unnoticed, and the events that it has missed meanwhile would then seem that old too.
const YOUNG: u64 = 600_000 * MILLISECOND;

/// What a process knows about the beginning of its membership. Under Serf's rules it stays at the default, which admits everything.
#[derive(Clone, Copy, Debug, Default)]
pub struct Membership {
    /// The member's own snapshot continues its membership, and says up to which Lamport time it has handled events.
    pub is_resumed: bool,
    /// The start of the process, or [`Moment::LONG_AGO`] if a replay or a snapshot that Serf wrote asks for earlier events.
    pub started: Moment,
    /// When the process first merged the state of a peer.
    pub entered: Option<Moment>,
    /// The event clock of that first peer, unless the peer knew only itself.
    pub history_below: u64,
    /// The greatest event clock that a seed has shown in a join without replay. Serf skips all events below it.
    pub joined_below: u64,
    /// Since when the process has been in one cluster with all of those seeds.
    pub joined_since: Moment,
}

impl Membership {
    /// The events that were sent before this time are from before the process, as far as it trusts its clock.
    fn trusted_start(&self, now: Moment) -> Moment {
        let is_young = self.entered.is_none_or(|at| now.nanos_since(at) < YOUNG);
        if is_young { self.started } else { Moment::LONG_AGO }
    }

    /// Whether the process is a new member that still withholds the events from before its start.
    pub(super) fn is_young(&self, now: Moment) -> bool {
        !self.is_resumed && self.trusted_start(now) > Moment::LONG_AGO
    }

    /// Whether events without an age may still count as the history of the first cluster.
    pub(crate) fn may_withhold_history(&self, now: Moment) -> bool {
        self.history_below > 1 && self.trusted_start(now) > Moment::LONG_AGO
    }
}

/// An event that another member offers.
#[derive(Clone, Copy, Debug)]
pub struct Offer {
    /// Its Lamport time.
    pub ltime: u64,
    /// When it was sent, if the other member has told its age.
    pub sent: Option<Moment>,
    /// It is in the state of a peer that knows another member. Gossip and the events of a lone host are no cluster's history.
    pub is_in_cluster_state: bool,
}

/// What a member does with an event that is new to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Admission {
    /// The member buffers the event and runs it.
    Run,
    /// The member buffers the event, and runs it only if a later join asks for a replay.
    Withhold,
    /// The same, but the member does not pass the event on. Serf's agent would not have it, so it could bring it to no other host.
    Skip,
    /// The member does not buffer the event, so that a peer which knows its age can still bring it.
    Refuse,
}

/// Applies the rule to one event.
#[must_use]
pub fn admit(member: &Membership, offer: Offer, now: Moment) -> Admission {
    let serf_skips = offer.ltime < member.joined_below;
    let is_history = offer.is_in_cluster_state && offer.ltime < member.history_below;
    let started = member.trusted_start(now);
    match offer.sent {
        _ if member.is_resumed => Admission::Run,
        Some(sent) if serf_skips && sent < member.joined_since.max(started) => Admission::Skip,
        Some(sent) if sent < started => Admission::Withhold,
        None if serf_skips => Admission::Refuse,
        None if is_history && member.may_withhold_history(now) => Admission::Withhold,
        Some(_) | None => Admission::Run,
    }
}

#[cfg(test)]
mod tests {
    use super::Admission::{Refuse, Run, Skip, Withhold};
    use super::*;
    use crate::base::time::{Instant, SECOND};

    #[test]
    fn each_sentence_of_the_rule_decides_its_cases() {
        let at = |second| Moment::of(Instant::from_nanos(second * SECOND), 0);
        let new = Membership { started: at(100), ..Membership::default() };
        let dialed = Membership { entered: Some(at(110)), history_below: 10, ..new };
        let joined = Membership { joined_below: 20, joined_since: at(130), ..dialed };
        let resumed = Membership { is_resumed: true, ..joined };
        let replays = Membership { started: Moment::LONG_AGO, ..dialed };
        let (gossip, state) = (false, true);
        for (case, member, ltime, sent, is_in_cluster_state, now, expected) in [
            ("missed as a member", dialed, 5, Some(120), state, 200, Run),
            ("missed, and found by a join", joined, 15, Some(140), state, 200, Run),
            ("sent before the others reconnect", dialed, 5, Some(100), state, 110, Run),
            ("fresh gossip after a restart", new, 5, Some(101), gossip, 101, Run),
            ("late gossip after a restart", new, 5, Some(99), gossip, 101, Withhold),
            ("before the start", dialed, 50, Some(99), state, 709, Withhold),
            ("before the start of a lone seed", new, 5, Some(99), state, 5_000, Withhold),
            ("the clock may have stood still", dialed, 50, Some(99), state, 710, Run),
            ("before the start, with a snapshot", resumed, 15, Some(99), state, 200, Run),
            ("before the start, with replay", replays, 5, Some(99), state, 200, Run),
            ("before the clusters met", joined, 19, Some(129), state, 5_000, Skip),
            ("Serf's join would not skip it", joined, 20, Some(129), state, 200, Run),
            ("no age, and Serf skips it", joined, 19, None, gossip, 200, Refuse),
            ("no age, and Serf runs it", joined, 20, None, state, 200, Run),
            ("no age, with a snapshot", resumed, 15, None, state, 200, Run),
            ("no age, in the first cluster", dialed, 9, None, state, 200, Withhold),
            ("no age, after the first merge", dialed, 10, None, state, 200, Run),
            ("no age, from a lone host or by gossip", dialed, 9, None, gossip, 200, Run),
            ("no age, with replay", replays, 9, None, state, 200, Run),
            ("under Serf's rules", Membership::default(), 1, None, state, 0, Run),
        ] {
            let offer = Offer { ltime, sent: sent.map(at), is_in_cluster_state };
            assert_eq!(admit(&member, offer, at(now)), expected, "{case}");
        }
    }
}
