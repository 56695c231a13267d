//! What a server shows to the rest of the agent: the state store, the leader, and its Raft state.

use std::sync::Arc;

use uwasa_core::time::Instant;

use super::{Output, Server, Stage, Status, View, quota, sessions};
use crate::entry::ServerId;
use crate::replica::Replica;
use crate::storage::Writer;

/// The status of a replica, if it differs from `known`.
fn changed_status(id: ServerId, replica: &Replica, known: &Status, now: Instant) -> Option<Status> {
    let (leads, leader, term) = (replica.is_leader(), replica.leader(), replica.last().term);
    let (servers, is_behind) = (replica.servers(), replica.is_behind(now));
    if (known.id, known.leads, known.leader, known.term) == (id, leads, leader, term)
        && known.servers == *servers
        && known.is_behind == is_behind
    {
        return None;
    }
    if let Some(peer) = leader.and_then(|id| servers.get(id))
        && leader != known.leader
    {
        tracing::info!(target: "agent", "{} leads the servers (new Raft leader)", peer.name);
    }
    if is_behind && !known.is_behind {
        tracing::warn!(target: "agent", "this server lags behind the leader, and forwards stale reads until it has caught up");
    }
    Some(Status { id, leads, leader, term, servers: servers.clone(), is_behind })
}

impl Server {
    /// Outputs a new view, if anything in it has changed.
    pub(super) fn publish(&mut self, now: Instant) {
        let Stage::Running(replica) = &mut self.stage else { return };
        let old = &self.view;
        let has_applied = replica.store().index() != old.store.index();
        // A sole voter with a failed disk keeps serving reads, although its replica restarts.
        let is_frozen = self.disk.has_failed() && replica.is_sole_voter();
        let status = if is_frozen {
            (!old.status.leads).then(|| Status {
                leads: true,
                leader: Some(self.id),
                ..Status::clone(&old.status)
            })
        } else {
            changed_status(self.id, replica, &old.status, now)
        };
        let lease_expiry = if is_frozen { old.lease_expiry } else { replica.lease_expiry() };
        let last_snapshot =
            self.disk.writer.as_ref().map(Writer::last_snapshot).unwrap_or_default();
        let raft = replica.status(now);
        let is_same = (lease_expiry, last_snapshot) == (old.lease_expiry, old.last_snapshot)
            && self.pruning.seconds == old.history_seconds
            && Arc::ptr_eq(&self.state_check.verdict, &old.verdict);
        if is_same && !has_applied && status.is_none() && raft == old.raft {
            return;
        }
        // Autopilot's input depends on the membership.
        self.roster.is_changed |= status.is_some();
        let status = status.map_or_else(|| Arc::clone(&old.status), Arc::new);
        let (store, changes, observations) = if has_applied {
            self.quota.observe(replica.store());
            let observations = replica.store_mut().take_observations();
            let changes = replica.store_mut().take_changed();
            (Arc::new(replica.store().clone()), changes, observations)
        } else {
            (Arc::clone(&old.store), Vec::new(), Some(Vec::new()))
        };
        let ended = sessions::ended(&changes, &old.store, replica);
        let verdict = Arc::clone(&self.state_check.verdict);
        let state_limit = quota::limit(self.settings.memory);
        self.view = Arc::new(View {
            store,
            status,
            lease_expiry,
            raft,
            last_snapshot,
            state_limit,
            history_seconds: self.pruning.seconds,
            verdict,
            observations,
        });
        self.outputs.push(Output::Update(Arc::clone(&self.view), changes));
        self.outputs.extend(ended.into_iter().map(|(id, why)| Output::SessionEnded(id, why)));
    }
}
