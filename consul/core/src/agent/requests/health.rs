//! Connects a server to the past of its instances: feeds it with each published state, and hands it to the reports.

use uwasa_core::time::{Instant, SECOND};

use crate::agent::io::HealthSource;
use crate::agent::shared::Shared;
use crate::health::{Recorder, Update};
use crate::server::View;

/// A follower that has not been confirmed for this long may be applying old entries.
const CURRENT_FOR: u64 = SECOND;

pub(in crate::agent) struct HealthHistory(Recorder);

impl HealthHistory {
    pub(super) fn new(bytes_max: usize) -> Self {
        Self(Recorder::new(bytes_max))
    }

    /// Records what has happened between the former view and the present one.
    pub(in crate::agent) fn on_view(&mut self, before: &View, shared: &Shared) {
        let view = &*shared.view;
        self.0.update(&Update {
            before: &before.store,
            after: &view.store,
            observations: view.observations.as_deref(),
            wall: shared.wall_nanos(),
            term: view.raft.term,
            leads: view.status.leads,
            is_current: is_current(view, shared.now),
            was_current: is_current(before, shared.now),
        });
    }

    pub(super) fn advance(&mut self, shared: &Shared) {
        self.0.advance(shared.wall_nanos(), shared.is_leader());
    }

    /// What a report is made from.
    pub(super) fn source(&mut self, shared: &Shared) -> Box<HealthSource> {
        self.advance(shared);
        let (server, timestamp) = (shared.settings.context.node.clone(), shared.settings.timestamp);
        Box::new(HealthSource { past: self.0.past(shared.wall_nanos()), server, timestamp })
    }
}

/// A server leads only once it has applied the first entry of its term. Until a follower has such an entry too, the commit index
/// that it hears may be one from before a restart of all servers.
fn is_current(view: &View, now: Instant) -> bool {
    let raft = &view.raft;
    view.status.leads
        || raft.last_log.term == raft.term
            && raft.applied_index == raft.commit_index
            && raft.current_at.is_some_and(|at| now.nanos_since(at) < CURRENT_FOR)
}
