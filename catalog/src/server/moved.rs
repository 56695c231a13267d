//! A server whose data directory last ran elsewhere. It may be a copy, and two servers with one Raft id would vote twice.
//!
//! So it greets under a new id, and keeps that once a leader adds it. It returns to the stored id only if the cluster
//! cannot elect a leader without it and all other voters are in sight, as after a move of all servers. A sole voter
//! begins a new cluster with its data instead, because its original may have grown into a larger one.

use std::sync::Arc;

use uwasa_core::time::{Instant, MILLISECOND};

use super::bootstrap_warning::Reminder;
use super::{Output, Server, Settings, Stage, StartError, Status, View};
use crate::entry::{Membership, ServerId};
use crate::raft::RecoveredState;
use crate::replica::bootstrap::{Identity, Owner};
use crate::storage;

/// An operator creates this file in the data directory to declare that it runs nowhere else.
const MOVED: &str = "server/moved";
/// How many election timeouts a leader gets to add this server, before it returns to the stored id.
const GRACE_TIMEOUTS: u32 = 3;
const POLL_INTERVAL: u64 = 250 * MILLISECOND;

pub(super) struct Moved {
    /// The stored identity, with the new owner.
    pub(super) identity: Identity,
    past: RecoveredState,
    servers: Membership,
    /// The files or the node id are new too, which a rename or a new address does not explain.
    is_copy: bool,
    /// Since when the cluster has needed the stored id.
    needed_since: Option<Instant>,
    reminder: Reminder,
    pub(super) next: Instant,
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

impl Server {
    /// Starts to wait under a new id. Stale reads and backups work meanwhile.
    pub(super) fn begin_moved(
        &mut self,
        mut identity: Identity,
        owner: Owner,
        past: RecoveredState,
        now: Instant,
    ) {
        let (servers, reminder) = (past.latest_servers(), Reminder::default());
        let is_copy = identity.owner.as_ref().is_some_and(|was| was.directory != owner.directory)
            || servers.get(identity.id).is_none_or(|was| was.node_id != owner.node_id);
        identity.owner = Some(owner);
        let status = Arc::new(Status { servers: servers.clone(), ..Status::default() });
        self.view = Arc::new(View {
            store: Arc::new(past.committed_state(identity.id)),
            status,
            ..View::default()
        });
        self.outputs.push(Output::Update(Arc::clone(&self.view), Vec::new()));
        self.id = storage::new_identity(&mut self.rng).id;
        self.stage = Stage::Moved(Box::new(Moved {
            identity,
            past,
            servers,
            is_copy,
            needed_since: None,
            reminder,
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
        let is_needed = is_free
            && !self.settings.has_seeds
            && self.roster.ungreeted().is_empty()
            && !self.roster.has_other_copy(stored, self.id)
            && self.roster.lacks_quorum_without(stored, &moved.servers)
            && (!moved.is_copy
                || moved.servers.voters().all(|id| id == stored || self.roster.has_moved(id)));
        moved.needed_since = is_needed.then(|| moved.needed_since.unwrap_or(now));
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
        if moved.reminder.is_due(true, now) {
            tracing::warn!(
                target: "agent",
                "this data directory last ran under another name, node ID or address, and may be a copy: the server does not vote until a leader adds it. If there is no leader, and the original will never run again, create the file {}",
                writer.files().path(MOVED).display()
            );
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
        writer.save_identity(&identity)?;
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
