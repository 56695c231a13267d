//! A server whose history has ended follows the one that goes on: after a rollback of the others, or a move of the only voter.

use uwasa_core::time::{Instant, SECOND};

use super::bootstrap::log_failure;
use super::disk::Disk;
use super::{Server, Settings, Stage, StartError};
use crate::raft::wal::Watermark;
use crate::storage;

/// The pause after a disk error.
const RETRY_INTERVAL: u64 = 5 * SECOND;

#[derive(Default)]
pub(super) struct Rejoin {
    retry_at: Instant,
    /// The log is being set aside, so the replica must not write to it.
    pub(super) is_setting_aside: bool,
}

impl Server {
    pub(super) fn poll_rejoin(&mut self, now: Instant) {
        if now >= self.rejoin.retry_at {
            let done = self.set_log_aside(now).and_then(|()| self.follow_successor());
            log_failure(
                done.inspect_err(|_| self.rejoin.retry_at = now.plus_nanos(RETRY_INTERVAL)),
            );
        }
    }

    fn set_log_aside(&mut self, now: Instant) -> Result<(), StartError> {
        let conflict = self.replica().and_then(|it| it.lost_conflict());
        let (Some((entry, vote)), Some(writer), Some(cluster)) =
            (conflict, &self.disk.writer, self.cluster)
        else {
            return Ok(());
        };
        self.rejoin.is_setting_aside = true;
        let Some(files) = writer.request_set_aside(&Watermark::emptied(vote, entry))? else {
            return Ok(());
        };
        let Settings { peer, compaction, mutant, .. } = &self.settings;
        let (writer, past, _) = storage::open(files, peer, *compaction, *mutant, &mut self.rng)?;
        self.disk = Disk::new(Some(writer));
        (self.rejoin, self.state_check, self.roster.told) = Default::default();
        self.roster.is_changed = true;
        self.start_replica(cluster, past, now)
    }

    /// The only voter has moved and begun a new cluster, with all that this server has committed.
    fn follow_successor(&mut self) -> Result<(), StartError> {
        let (Some(own), None) = (self.cluster, self.view.status.leader) else { return Ok(()) };
        let Some(cluster) = self.roster.successor(own, self.view.store.index()) else {
            return Ok(());
        };
        if self.replica().is_some_and(|it| it.is_sole_voter()) {
            return Ok(());
        }
        self.disk
            .writer
            .iter()
            .try_for_each(|it| it.edit_identity(|it| it.cluster = Some(cluster)))?;
        tracing::info!(target: "agent", "the only voter has moved: this server follows it into its new cluster");
        match &mut self.stage {
            Stage::Moved(moved) => moved.identity.cluster = Some(cluster),
            Stage::Running(replica) => replica.set_cluster(cluster),
            Stage::Bootstrapping(_) => {}
        }
        self.cluster = Some(cluster);
        self.announce();
        Ok(())
    }
}
