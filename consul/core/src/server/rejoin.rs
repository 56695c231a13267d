//! A server whose history has ended follows the one that goes on: after a rollback of the others, or their move.

use std::sync::Arc;

use uwasa_core::time::{Instant, SECOND};

use super::bootstrap::log_failure;
use super::disk::Disk;
use super::{Server, Settings, Stage, StartError};
use crate::entry::ServerId;
use crate::raft::wal::Watermark;
use crate::replica::bootstrap::Identity;
use crate::rpc::Hello;
use crate::storage::{self, Files};

/// The pause after a disk error.
const RETRY_INTERVAL: u64 = 5 * SECOND;

#[derive(Default)]
pub(super) struct Rejoin {
    retry_at: Instant,
    /// The log is being set aside, so the replica must not write to it.
    pub(super) is_setting_aside: bool,
    /// The candidate whose conflict the greeting names.
    refused: Option<ServerId>,
}

impl Server {
    pub(super) fn poll_rejoin(&mut self, now: Instant) {
        self.report_refused_candidate();
        if now >= self.rejoin.retry_at {
            let done = self.set_log_aside(now).and_then(|()| self.follow_successor(now));
            log_failure(
                done.inspect_err(|_| self.rejoin.retry_at = now.plus_nanos(RETRY_INTERVAL)),
            );
        }
    }

    /// Only a leader shows which history has a quorum, so until there is one the operator has to decide.
    fn report_refused_candidate(&mut self) {
        let refused = self.replica().and_then(|it| it.refused_candidate());
        if std::mem::replace(&mut self.rejoin.refused, refused) == refused {
            return;
        }
        let peer = refused.and_then(|id| self.view.status.servers.get(id));
        let reason = peer.map(|it| {
            format!(
                "its log conflicts with that of {}, as after a rollback of the servers' disks. Start the other servers. If they are \
                 lost, stop these two, and run on the one whose data is to stay: consul operator raft recover DATA_DIR",
                it.name
            )
        });
        self.announce_wait(reason.as_deref());
        reason
            .iter()
            .for_each(|it| tracing::warn!(target: "agent", "this server refuses its vote: {it}"));
    }

    fn set_log_aside(&mut self, now: Instant) -> Result<(), StartError> {
        let conflict = self.replica().and_then(|it| it.lost_conflict());
        let (Some((entry, vote)), Some(writer)) = (conflict, &self.disk.writer) else {
            return Ok(());
        };
        self.rejoin.is_setting_aside = true;
        let Some(files) = writer.request_set_aside(&Watermark::emptied(vote, entry))? else {
            return Ok(());
        };
        self.reopen(files, now)
    }

    /// Starts a new replica from files whose log was replaced.
    pub(super) fn reopen(&mut self, files: Arc<dyn Files>, now: Instant) -> Result<(), StartError> {
        let Settings { peer, compaction, mutant, .. } = &self.settings;
        let (writer, past, identity) =
            storage::open(files, peer, *compaction, *mutant, &mut self.rng)?;
        self.disk = Disk::new(Some(writer));
        (self.rejoin, self.state_check, self.roster.told) = Default::default();
        self.roster.is_changed = true;
        self.adopt(&identity);
        identity.cluster.or(self.cluster).map_or(Ok(()), |it| self.start_replica(it, past, now))
    }

    /// The cluster goes on under a new id, with all that this server has committed.
    fn follow_successor(&mut self, now: Instant) -> Result<(), StartError> {
        let (own, index) = (&self.hello, self.view.store.index());
        if self.view.status.leader.is_some() || self.replica().is_some_and(|it| it.is_sole_voter())
        {
            return Ok(());
        }
        // The successor may have listed this server just before it restarted with a new name, address or volume.
        // If another process still runs there, this one is a clone.
        let is_taken = |place| self.roster.living().any(|it| it.place == Some(place));
        let former = self.former_place.filter(|it| self.new_owner.is_some() && !is_taken(*it));
        let former = former.map(|place| Hello { place: Some(place), ..own.clone() });
        let mut ids = own.stored_id.into_iter().chain([own.id]);
        let found = ids.find_map(|id| {
            let is_open =
                |it: &&Hello| former.iter().chain([own]).any(|own| it.is_open_to(own, id, index));
            Some((id, self.roster.living().find(is_open)?))
        });
        let Some((id, successor)) = found else { return Ok(()) };
        let follow = |it: &mut Identity| {
            (it.cluster, it.successions) = (successor.cluster, successor.successions.clone())
        };
        if let Stage::Moved(moved) = &self.stage
            && id == moved.identity.id
        {
            let mut identity = moved.identity.clone();
            follow(&mut identity);
            return self.settle(identity, now);
        }
        self.disk.writer.iter().try_for_each(|it| it.edit_identity(follow))?;
        tracing::info!(target: "agent", "this server follows {} into its new cluster", successor.name);
        match &mut self.stage {
            Stage::Moved(moved) => follow(&mut moved.identity),
            Stage::Running(replica) => {
                successor.cluster.into_iter().for_each(|it| replica.set_cluster(it))
            }
            Stage::Bootstrapping(_) | Stage::Damaged(_) => {}
        }
        (self.cluster, self.successions) = (successor.cluster, successor.successions.clone());
        self.announce();
        Ok(())
    }
}
