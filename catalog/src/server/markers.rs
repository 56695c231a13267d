//! The files by which an operator overrides a safety rule. Each is void once its reason is gone.
//!
//! A server that starts with `server/recover` first runs as usual, and recovers only if it finds no quorum.

use uwasa_core::time::Instant;

use super::{Server, Stage, StartError, moved};
use crate::mutant::Mutant;
use crate::storage::{DIR, MOVED, RECOVER, Writer};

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
    pub(super) fn new(writer: Option<&Writer>) -> Self {
        Self {
            is_recovering: writer.is_some_and(|it| it.files().exists(RECOVER)),
            ..Self::default()
        }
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
}

impl Server {
    pub(super) fn poll_markers(&mut self, now: Instant) -> Result<(), StartError> {
        let has_leader = self.view.status.leader.is_some();
        let is_news = std::mem::replace(&mut self.markers.had_leader, has_leader) != has_leader;
        let Some(writer) =
            self.disk.writer.as_ref().filter(|_| is_news || now >= self.markers.next)
        else {
            return Ok(());
        };
        self.markers.next = now + self.settings.election / 2;
        if !matches!(self.stage, Stage::Moved(_)) && writer.files().exists(MOVED) {
            self.void_marker(MOVED, "this server does not wait");
        }
        if self.markers.has_begun {
            return self.recover(now);
        }
        let is_asked =
            writer.files().exists(RECOVER) && !self.settings.mutant.is(Mutant::RecoverStaysArmed);
        let was_recovering = self.markers.is_recovering;
        self.markers.is_recovering &= is_asked && !has_leader;
        let obstacle = self.markers.is_recovering.then(|| self.recovery_obstacle());
        let counts = is_asked && has_leader || matches!(obstacle, Some(None));
        self.markers.since = counts.then(|| self.markers.since.unwrap_or(now));
        let is_due = self
            .markers
            .since
            .is_some_and(|it| it + self.settings.election * GRACE_TIMEOUTS <= now);
        let reason = obstacle.flatten().map(|it| format!("it does not recover while {it}. Stop the other servers, or run: consul operator raft recover -cancel {}", writer.files().path("").display()));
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
        if servers.voters().filter(runs).count() > servers.voters().count() / 2 {
            Some(Obstacle::Quorum)
        } else if !ungreeted.is_empty() {
            Some(Obstacle::Ungreeted(ungreeted.join(", ")))
        } else {
            self.settings.has_seeds.then_some(Obstacle::Seeds)
        }
    }

    fn recover(&mut self, now: Instant) -> Result<(), StartError> {
        let Some(writer) = self.disk.writer.as_ref().filter(|it| it.is_idle()) else {
            return Ok(());
        };
        self.markers.has_begun = true;
        let owner = moved::present_owner(&self.settings, Some(writer));
        let files = writer.recover(&self.settings.peer, &mut self.rng)?;
        writer.edit_identity(|it| it.owner = Some(owner))?;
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
        let files = self.disk.writer.as_ref().map(|writer| writer.files());
        if let Some(files) = files.filter(|files| files.exists(name))
            && let Err(error) = files.remove(name).and_then(|()| files.sync(DIR))
        {
            tracing::warn!(target: "agent", "cannot remove {}: {}", files.path(name).display(), files.describe(&error));
        }
    }
}
