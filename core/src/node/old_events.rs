//! What the member list of a peer's state says about the peer's events: docs/protocol.md, "Missed events".

use std::collections::BTreeSet;

use super::Node;
use super::sessions::Role;
use crate::base::collections::CollectTree as _;
use crate::base::time::Moment;
use crate::msg::serf::UserEventMessage;
use crate::pool::Pool;
use crate::trace::MemberStatus;
use crate::wire::serf::State;

/// Whether a node has buffered this event, and can tell its peers its age.
#[must_use]
pub fn knows_age(node: &Node, ltime: u64, name: &str, payload: &[u8]) -> bool {
    let event =
        UserEventMessage { ltime, name, payload: Some(payload), coalesce: false, age: None };
    node.serf.events.sent(&event).is_some()
}

/// Whether a process continues the event clock of its own snapshot.
#[must_use]
pub fn has_resumed_events(node: &Node) -> bool {
    node.serf.catch_up.membership.is_resumed
}

impl Node {
    /// The members that both this node and the peer count to their cluster. A new member has none yet. To be called while Serf's
    /// records do not have the members of `state`.
    fn common_members<'s>(&self, state: &State<'s>, pool: &Pool) -> Vec<&'s str> {
        let is_resumed = has_resumed_events(self);
        if !self.config.rules().catch_up_events || self.serf.catch_up.is_new && !is_resumed {
            return Vec::new();
        }
        let left: BTreeSet<_> = state.left_members().flatten().collect_tree();
        let is_member = |id| match self.swim.record(id) {
            Some(record) => record.status != MemberStatus::Left,
            None => self.serf.has_lost(id),
        };
        let is_own = |name| {
            pool.find(name).is_some_and(is_member) || is_resumed && self.rejoin.remembers(name)
        };
        let names = state.status_ltimes().flatten().map(|it| it.0);
        names.filter(|name| !left.contains(name) && is_own(name)).collect()
    }

    /// Since when this node and the peer have been in one cluster, if they are.
    pub(super) fn shared_since(&self, state: &State<'_>, pool: &Pool) -> Option<Moment> {
        let (past, common) = (&self.serf.catch_up, self.common_members(state, pool));
        past.known.shared_since(common.into_iter(), state, pool, past.moment(self.now))
    }

    /// Whether this node returns to the peer's cluster after a restart from its snapshot.
    pub(super) fn is_back(&self, state: &State<'_>, pool: &Pool) -> bool {
        self.serf.catch_up.is_new && !self.common_members(state, pool).is_empty()
    }

    /// Whether a merge may look at members on which this node and the peer agree. An abridged state omits those otherwise.
    pub(super) fn old_events_depend_on_all_names(&self, join: bool) -> bool {
        let past = &self.serf.catch_up;
        // The number of names tells whether the peer's events are a cluster's history.
        past.is_new
            || past.membership.may_withhold_history(past.moment(self.now))
            || join && (has_resumed_events(self) || !self.joins.asked.is_empty())
    }

    /// Whether a new node dials its own address in this session, after gossip has told it of a member. A state does not name its
    /// sender, so the node would take its own state for that of its first peer.
    pub(super) fn joins_itself(&self, role: Role, pool: &Pool) -> bool {
        let Role::Join { op, place } = role else { return false };
        let own = pool.profile(self.swim.own().profile).socket_addr();
        self.serf.catch_up.is_new
            && self.swim.has_peers()
            && self.config.rules().catch_up_events
            && self.joins.asked.get(&op).and_then(|it| it.seed(place)) == Some(own)
    }
}
