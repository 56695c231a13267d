//! The files by which an operator overrides a safety rule. Each is void once its reason is gone.
//!
//! A server that starts with `server/recover` first runs as usual, and recovers only if it finds no quorum. One with damaged files
//! cannot run as usual: see [`super::damaged`].

use std::sync::Arc;

use uwasa_core::time::Instant;

use super::{Server, Stage, StartError, moved};
use crate::mutant::Mutant;
use crate::storage::{self, DIR, Files, MOVED, RECOVER, Writer};

/// For so many election timeouts a recovery looks for the other voters. A leader that has lost its quorum steps down sooner.
const GRACE_TIMEOUTS: u32 = 3;

#[derive(Default)]
pub(super) struct Markers {
    /// `server/recover` was there at the start, and has neither taken effect nor become void.
    pub(super) is_recovering: bool,
    /// The recovery has begun to replace the log, so the replica must not run.
    pub(super) has_begun: bool,
    had_leader: bool,
    /// Since when that file has lain beside a leader, or has had no obstacle.
    since: Option<Instant>,
    pub(super) next: Instant,
}

impl Markers {
    pub(super) fn new(files: Option<&dyn Files>) -> Self {
        Self { is_recovering: files.is_some_and(|it| it.exists(RECOVER)), ..Self::default() }
    }
}

/// Why the quorum may not be lost.
#[derive(Debug, thiserror::Error)]
enum Obstacle {
    #[error("the join list has not been tried, or names a server that gossip does not reach")]
    Seeds,
    #[error("the server port of {0} does not answer")]
    Ungreeted(String),
    #[error("a quorum of the voters runs")]
    Quorum,
    #[error("its own files are damaged, and {0} runs with data")]
    Survivor(String),
}

impl Server {
    /// The data directory, also if it is too damaged to be opened.
    fn files(&self) -> Option<&dyn Files> {
        self.damaged().map(|it| &*it.files).or(self.disk.writer.as_ref().map(Writer::files))
    }

    pub(super) fn poll_markers(&mut self, now: Instant) -> Result<(), StartError> {
        let has_leader =
            self.view.status.leader.is_some() || self.damaged().is_some_and(|it| it.has_leader);
        let is_news = std::mem::replace(&mut self.markers.had_leader, has_leader) != has_leader;
        let Some(files) = self.files().filter(|_| is_news || now >= self.markers.next) else {
            return Ok(());
        };
        let is_asked = files.exists(RECOVER) && !self.settings.mutant.is(Mutant::RecoverStaysArmed);
        let (is_move_confirmed, data_dir) = (files.exists(MOVED), files.path(""));
        self.markers.next = now + self.settings.election / 2;
        if !matches!(self.stage, Stage::Moved(_)) && is_move_confirmed {
            self.void_marker(MOVED, "this server does not wait");
        }
        if self.markers.has_begun {
            return self.recover(now);
        }
        let was_recovering = self.markers.is_recovering;
        self.markers.is_recovering &= is_asked && !has_leader;
        let obstacle = self.markers.is_recovering.then(|| self.recovery_obstacle());
        let counts = is_asked && has_leader || matches!(obstacle, Some(None));
        self.markers.since = counts.then(|| self.markers.since.unwrap_or(now));
        let is_due = self
            .markers
            .since
            .is_some_and(|it| it + self.settings.election * GRACE_TIMEOUTS <= now);
        let reason = obstacle.flatten().map(|it| format!("it does not recover while {it}. Stop the other servers, or run: consul operator raft recover -cancel {}", data_dir.display()));
        if was_recovering
            && self.announce_wait(reason.as_deref())
            && let Some(reason) = reason
        {
            tracing::warn!(target: "agent", "this server waits: {reason}");
        }
        if is_asked && has_leader && (is_news || is_due) {
            self.void_marker(RECOVER, "the cluster has a leader");
        } else if is_asked && self.roster.living().any(|it| it.succeeds(self.cluster)) {
            self.void_marker(RECOVER, "another server has recovered or moved this cluster");
        } else if is_due {
            return self.recover(now);
        }
        Ok(())
    }

    fn recovery_obstacle(&self) -> Option<Obstacle> {
        let (servers, ungreeted) = (&self.view.status.servers, self.roster.ungreeted());
        let runs = |id: &_| self.roster.peers().any(|it| it.stored_id.unwrap_or(it.id) == *id);
        // A damaged log may have lost changes of the voters, so any server with data may belong to a quorum. Another damaged
        // server may be about to recover too.
        let mut others = self.roster.peers().filter(|it| it.id != self.id);
        let survivor = others.find(|it| it.is_damaged || it.cluster.is_some() && !it.is_empty);
        if let Some(survivor) = survivor.filter(|_| self.damaged().is_some()) {
            Some(Obstacle::Survivor(survivor.name.clone()))
        } else if servers.voters().filter(runs).count() > servers.voters().count() / 2 {
            Some(Obstacle::Quorum)
        } else if !ungreeted.is_empty() {
            Some(Obstacle::Ungreeted(ungreeted.join(", ")))
        } else {
            self.settings.has_seeds.then_some(Obstacle::Seeds)
        }
    }

    fn recover(&mut self, now: Instant) -> Result<(), StartError> {
        let damaged = self.damaged().map(|it| Arc::clone(&it.files));
        let Some(files) = damaged.or_else(|| self.disk.writer.as_ref()?.idle_files()) else {
            return Ok(());
        };
        self.markers.has_begun = true;
        let owner = moved::present_owner(&self.settings, Some(&*files));
        storage::recover_in_place(&*files, &self.settings.peer, owner, &mut self.rng)?;
        self.reopen(files, now)?;
        (self.markers, self.new_owner) = Default::default();
        Ok(())
    }

    pub(super) fn void_marker(&self, name: &str, reason: &str) {
        tracing::warn!(target: "agent", "{name} has no effect, and is removed: {reason}");
        self.remove_marker(name);
    }

    /// Neither a later start nor a copy of the directory may find it.
    pub(super) fn remove_marker(&self, name: &str) {
        if let Some(files) = self.files().filter(|files| files.exists(name))
            && let Err(error) = files.remove(name).and_then(|()| files.sync(DIR))
        {
            tracing::warn!(target: "agent", "cannot remove {}: {}", files.path(name).display(), files.describe(&error));
        }
    }
}
