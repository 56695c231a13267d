//! A server whose data directory last ran elsewhere. It may be a copy, and two servers with one Raft id would vote twice.
//!
//! So it greets under a new id, and keeps that once a leader adds it. It returns to the stored id if the cluster cannot elect
//! a leader without it and every voter is in sight exactly once. A sole voter begins a new cluster with its data instead,
//! because its original may have grown into a larger one. docs/consul/operations.md, "Copied and renamed servers".

use std::sync::Arc;
use std::time::Duration;

use uwasa_core::collections::CollectTree as _;
use uwasa_core::time::{Instant, MILLISECOND};

use super::bootstrap_warning::Reminder;
use super::roster::Roster;
use super::{Output, Server, Settings, Stage, StartError, Status, View};
use crate::entry::{Membership, ServerId};
use crate::raft::RecoveredState;
use crate::replica::bootstrap::{Identity, Owner};
use crate::storage::{self, MOVED};

/// How many moves of a sole voter a stopped server may miss, and still follow it.
const PREDECESSORS_MAX: usize = 16;
/// How many election timeouts a leader gets to add this server, before it returns to the stored id.
const GRACE_TIMEOUTS: u32 = 3;
const POLL_INTERVAL: u64 = 250 * MILLISECOND;

pub(super) struct Moved {
    /// The stored identity, with the new owner.
    pub(super) identity: Identity,
    past: RecoveredState,
    servers: Membership,
    /// It has a new node id, or both a new name and new files, as a clone for an additional server has.
    looks_cloned: bool,
    started: Instant,
    /// Since when the cluster has needed the stored id.
    needed_since: Option<Instant>,
    reminder: Reminder,
    pub(super) next: Instant,
}

pub(super) fn present_owner(settings: &Settings, writer: Option<&storage::Writer>) -> Owner {
    Owner {
        name: settings.peer.name.clone(),
        node_id: settings.peer.node_id.clone(),
        address: settings.address.clone(),
        directory: writer.map_or(0, |it| it.files().directory_id(storage::DIR)),
    }
}

/// Whether the directory may be a copy. One change is routine: of the node's name and id, its address, or its files.
pub(super) fn is_moved(identity: &Identity, past: &RecoveredState, now: &Owner) -> bool {
    let is_other = |name: &str, node_id: &str| now.name != name || now.node_id != node_id;
    match &identity.owner {
        Some(was) => {
            let changes = [
                is_other(&was.name, &was.node_id),
                was.address != now.address,
                was.directory != now.directory,
            ];
            changes.into_iter().filter(|has_changed| *has_changed).count() > 1
        }
        // Earlier releases have stored no owner.
        None => past
            .latest_servers()
            .get(identity.id)
            .is_some_and(|was| is_other(&was.name, &was.node_id)),
    }
}

/// Why a moved server does not use its stored id.
#[derive(Debug, thiserror::Error)]
enum Obstacle {
    #[error("{0} runs on the same data. Stop one of the two")]
    Twin(String),
    #[error("the join list has not been tried")]
    Seeds,
    #[error("the server port of {0} does not answer")]
    Ungreeted(String),
    #[error("not all voters are in sight. Start {0}")]
    Missing(String),
    #[error("the other voters have a quorum, and their leader has yet to add it")]
    NotNeeded,
    #[error("it looks like a clone, since its node ID, or both its name and its files, are new")]
    LooksCloned,
}

impl Obstacle {
    /// For so long it is no reason to tell an operator. A leader adds a server only when gossip has given up its old address.
    fn usual_time(&self, grace: Duration) -> Duration {
        if let Self::NotNeeded | Self::Twin(_) = self { Duration::from_secs(30) } else { grace }
    }
}

impl Moved {
    /// `me` is the id in this server's greeting.
    fn obstacle(&self, me: ServerId, roster: &Roster, has_seeds: bool) -> Option<Obstacle> {
        let stored = self.identity.id;
        let others = || self.servers.all().filter(|(id, it)| it.votes && *id != stored);
        let missing = others().filter(|(id, it)| !roster.is_in_sight(*id, it));
        let (missing, ungreeted) =
            (Vec::from_iter(missing.map(|it| &*it.1.name)), roster.ungreeted());
        let voting = others().filter(|(id, _)| roster.is_running(*id)).count();
        if let Some(name) = roster.twin(stored, me) {
            Some(Obstacle::Twin(name.to_owned()))
        } else if !missing.is_empty() {
            Some(Obstacle::Missing(missing.join(", ")))
        } else if !ungreeted.is_empty() {
            Some(Obstacle::Ungreeted(ungreeted.join(", ")))
        } else if has_seeds {
            Some(Obstacle::Seeds)
        } else if voting > self.servers.voters().count() / 2 {
            Some(Obstacle::NotNeeded)
        } else {
            // If all have moved, the originals share no voter with them.
            (self.looks_cloned && !others().all(|(id, _)| roster.has_moved(id)))
                .then_some(Obstacle::LooksCloned)
        }
    }
}

impl Server {
    /// Starts to wait under a new id. Stale reads and backups work meanwhile.
    pub(super) fn begin_moved(
        &mut self,
        mut identity: Identity,
        owner: Owner,
        past: RecoveredState,
        now: Instant,
    ) {
        let (store, servers) = past.committed_state(identity.id);
        let is_renamed_copy =
            |was: &Owner| was.name != owner.name && was.directory != owner.directory;
        let looks_cloned = identity.owner.as_ref().is_some_and(is_renamed_copy)
            || past
                .latest_servers()
                .get(identity.id)
                .is_some_and(|was| was.node_id != owner.node_id);
        identity.owner = Some(owner);
        // The command leaves a text in the file. It was meant for the process that ran then, which may be the original.
        let declared = self.disk.writer.as_ref().and_then(|it| it.files().read(MOVED).ok());
        if declared.is_some_and(|it| it == storage::MOVED_NOW) {
            self.remove_moved_file();
        }
        let status = Arc::new(Status { servers: servers.clone(), ..Status::default() });
        self.view = Arc::new(View { store: Arc::new(store), status, ..View::default() });
        self.outputs.push(Output::Update(Arc::clone(&self.view), Vec::new()));
        self.id = storage::new_identity(&mut self.rng).id;
        self.stage = Stage::Moved(Box::new(Moved {
            identity,
            past,
            servers,
            looks_cloned,
            started: now,
            needed_since: None,
            reminder: Reminder::default(),
            next: now,
        }));
    }

    pub(super) fn poll_moved(&mut self, now: Instant) -> Result<(), StartError> {
        let (Stage::Moved(moved), Some(writer)) = (&mut self.stage, &self.disk.writer) else {
            return Ok(());
        };
        if now < moved.next {
            return Ok(());
        }
        moved.next = now.plus_nanos(POLL_INTERVAL);
        let stored = moved.identity.id;
        let is_free = !self.roster.is_running(stored);
        let obstacle = moved.obstacle(self.id, &self.roster, self.settings.has_seeds);
        moved.needed_since = obstacle.is_none().then(|| moved.needed_since.unwrap_or(now));
        let grace = self.settings.election * GRACE_TIMEOUTS;
        let is_declared = is_free && writer.files().exists(MOVED);
        // A sole voter waits too: without a join list, gossip may yet find the original by the members in its snapshot.
        let has_waited = moved.needed_since.is_some_and(|since| since + grace <= now);
        if has_waited && !is_declared && moved.servers.voters().eq([stored]) {
            // The pause after a disk error.
            moved.next = now + grace;
            return self.settle_alone(now);
        }
        if is_declared || has_waited {
            return self.settle_as(stored, now);
        }
        let is_due = moved.reminder.is_due(true, now);
        let reason = obstacle.filter(|it| moved.started + it.usual_time(grace) <= now).map(|obstacle| format!(
            "its data directory last ran elsewhere and may be a copy, and {obstacle}. If the original will never run again, \
             run on this server: consul operator raft confirm-move {}",
            writer.files().path("").display()
        ));
        if (self.announce_wait(reason.as_deref()) || is_due)
            && let Some(reason) = reason
        {
            tracing::warn!(target: "agent", "this server does not vote: {reason}");
        }
        Ok(())
    }

    /// Begins a new cluster with the data, as a recovery does.
    fn settle_alone(&mut self, now: Instant) -> Result<(), StartError> {
        let (Stage::Moved(moved), Some(writer)) = (&self.stage, &mut self.disk.writer) else {
            return Ok(());
        };
        let Settings { peer, compaction, mutant, .. } = &self.settings;
        let (past, mut identity);
        (*writer, past, identity) =
            storage::open(writer.request_recovery()?, peer, *compaction, *mutant, &mut self.rng)?;
        identity.owner.clone_from(&moved.identity.owner);
        let earlier = moved.identity.predecessors.iter().rev().take(PREDECESSORS_MAX - 1).rev();
        identity.predecessors =
            earlier.copied().chain(self.cluster.zip(Some(moved.past.last()))).collect();
        writer.save_identity(&identity)?;
        self.predecessors = identity.predecessors.iter().copied().collect_tree();
        self.id = identity.id;
        identity.cluster.map_or(Ok(()), |cluster| self.start_replica(cluster, past, now))
    }

    /// Stores this id, and starts the replica with the log that the directory has.
    pub(super) fn settle_as(&mut self, id: ServerId, now: Instant) -> Result<(), StartError> {
        let (Stage::Moved(moved), Some(writer), Some(cluster)) =
            (&mut self.stage, &self.disk.writer, self.cluster)
        else {
            return Ok(());
        };
        let mut identity = moved.identity.clone();
        identity.id = id;
        let saved = writer.save_identity(&identity);
        if id == moved.identity.id {
            tracing::info!(target: "agent", "this server was renamed or moved, and keeps its Raft id");
        } else {
            // Only a new id must be durable. A full disk does not keep a renamed server from answering reads.
            saved?;
            tracing::info!(target: "agent", "this data directory was copied or moved: the server joins under a new Raft id");
        }
        let past = std::mem::replace(&mut moved.past, RecoveredState::new(None));
        self.id = id;
        self.start_replica(cluster, past, now)
    }

    /// Once other voters work with this server, later changes count from here. A sole voter has nobody to tell it from a
    /// clone that gets its address in one start and its name in the next.
    pub(super) fn forget_accepted_move(&mut self) {
        let View { status, raft, .. } = &*self.view;
        let is_accepted =
            |_: &mut Owner| raft.current_at.is_some() && status.servers.voters().count() > 1;
        if let Some((owner, writer)) =
            self.new_owner.take_if(is_accepted).zip(self.disk.writer.as_ref())
            && let Err(error) = writer.edit_identity(|it| it.owner = Some(owner))
        {
            tracing::warn!(target: "agent", "this server's new name, address or volume is not recorded: {error}");
        }
    }

    /// A later copy of the directory must not find the operator's declaration.
    pub(super) fn remove_moved_file(&self) {
        let files = self.disk.writer.as_ref().map(|writer| writer.files());
        if let Some(files) = files.filter(|files| files.exists(MOVED))
            && let Err(error) = files.remove(MOVED)
        {
            tracing::warn!(target: "agent", "cannot remove {}: {}", files.path(MOVED).display(), files.describe(&error));
        }
    }
}
