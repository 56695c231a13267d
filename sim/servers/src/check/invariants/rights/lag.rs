//! How far the servers and the caches of client agents may be behind the acknowledged changes of ACL objects.

use uwasa_core::time::SECOND;
use uwasa_sim_engine::check::Map;
use uwasa_sim_engine::fact::acl::AclEvent;
use uwasa_sim_engine::fact::{HostState, Moment, ServerFact};
use uwasa_sim_scenario::{Nanos, NodeIndex};

use crate::check::server::Truth;

/// The time for an agent to look its cached tokens up again.
const REFRESH: Nanos = 2 * SECOND;
/// A lookup that has failed in the background is repeated after 5 s.
const RETRY: Nanos = 6 * SECOND;

/// The answers that a client agent has got from its servers.
#[derive(Clone, Copy, Debug, Default)]
struct Contact {
    /// It has heard of all that the servers had at this time.
    current: Nanos,
    /// The start and the end of a later request.
    next: Option<(Nanos, Nanos)>,
}

#[derive(Debug, Default)]
pub(super) struct Lag {
    /// When each change was acknowledged, with an index that covers it.
    changes: Vec<(Nanos, u64)>,
    /// From each time on: the first change that a running server lacks, or [`Nanos::MAX`].
    missing: Vec<(Nanos, Nanos)>,
    contacts: Map<NodeIndex, Contact>,
    /// The index from which each moved server answers. It may be below what its last process had applied.
    waiting: Map<NodeIndex, u64>,
}

impl Lag {
    /// `replaces`: the fact has replaced the state store.
    pub(super) fn observe(
        &mut self,
        Moment { at, node }: Moment,
        fact: &ServerFact,
        replaces: bool,
        truth: &Truth,
    ) {
        use ServerFact::{Began, Ended, Host, Reached, Restored, WaitsWithState};
        match *fact {
            WaitsWithState { index } => _ = self.waiting.insert(node, index),
            Began { .. } | Ended => _ = self.waiting.remove(&node),
            _ => {}
        }
        let applied = |node| if truth.is_current(node) { truth.host(node).applied } else { 0 };
        if matches!(fact, Restored { .. })
            || matches!(fact.acl_event(), Some(AclEvent::Written { .. }))
        {
            let known = self.changes.last().map_or(0, |it| it.1);
            self.changes
                .push((at, truth.servers().map(|(node, _)| applied(node)).fold(known, u64::max)));
        } else if replaces {
            self.changes.clear();
        } else if !matches!(fact, Began { .. } | Reached { .. } | Host(_) | WaitsWithState { .. }) {
            return;
        }
        let running = truth.servers().filter(|(_, it)| {
            it.is_server && !matches!(it.state, HostState::Off | HostState::Down)
        });
        let least = running
            .map(|(node, _)| applied(node))
            .chain(self.waiting.values().copied())
            .min()
            .unwrap_or(u64::MAX);
        let first = self
            .changes
            .get(self.changes.partition_point(|it| it.1 <= least))
            .map_or(Nanos::MAX, |it| it.0);
        if self.missing.last().is_none_or(|it| it.1 != first) {
            self.missing.push((at, first));
        }
    }

    /// The time before which all changes were on every server that has run from `since` on.
    pub(super) fn of_servers(&self, since: Nanos) -> Nanos {
        let from = self.missing.partition_point(|it| it.0 < since).saturating_sub(1);
        self.missing[from..].iter().map(|it| it.1).fold(since, Nanos::min)
    }

    /// The same for the cache of a client agent.
    pub(super) fn of_cache(&self, node: NodeIndex) -> Nanos {
        self.of_servers(self.contacts.get(&node).map_or(0, |it| it.current))
    }

    /// Whether a host has been in contact with a stable quorum for so long that every lookup must succeed.
    pub(super) fn is_steady(&self, node: NodeIndex, began: Nanos, truth: &Truth) -> bool {
        let contact = self.contacts.get(&node).zip(truth.led_since(node));
        contact.is_some_and(|(contact, led)| led <= contact.current && led + RETRY <= began)
    }

    /// A server has answered a request through this agent. On that link, invalidations came before the answer, or the link is
    /// new and the agent refreshes its cache. A later answer shows that it had the time for that.
    pub(super) fn note_answer(&mut self, node: NodeIndex, began: Nanos, at: Nanos, truth: &Truth) {
        let Some(led) = truth.led_since(node).filter(|led| *led <= began) else { return };
        let contact = self.contacts.entry(node).or_default();
        match contact.next.filter(|next| led <= next.0) {
            Some((_, ended)) if began < (ended + REFRESH).max(led + RETRY) => return,
            Some((earlier, _)) => contact.current = earlier,
            None => {}
        }
        contact.next = Some((began, at));
    }
}
