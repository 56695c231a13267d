//! A server whose data directory last ran elsewhere. It may be a copy, and two servers with one Raft id would vote twice.
//!
//! So it greets under a new id, and keeps that once a leader adds it. It returns to the stored id only if the cluster
//! cannot elect a leader without it and all other voters are in sight, as after a rename of all servers.

use uwasa_core::time::{Instant, MILLISECOND};

use super::bootstrap_warning::Reminder;
use super::{Server, Stage, StartError};
use crate::entry::{Membership, ServerId};
use crate::raft::RecoveredState;
use crate::replica::bootstrap::{Identity, Owner};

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
    /// Since when the cluster has needed the stored id.
    needed_since: Option<Instant>,
    reminder: Reminder,
    pub(super) next: Instant,
}

/// Whether the directory may be a copy. A new address alone is routine, and so are copied files at the same address.
pub(super) fn is_moved(identity: &Identity, past: &RecoveredState, now: &Owner) -> bool {
    let is_other = |name: &str, node_id: &str| now.name != name || now.node_id != node_id;
    match &identity.owner {
        Some(was) => {
            is_other(&was.name, &was.node_id)
                || (was.address != now.address && was.directory != now.directory)
        }
        // Earlier releases have stored no owner.
        None => past
            .latest_servers()
            .get(identity.id)
            .is_some_and(|was| is_other(&was.name, &was.node_id)),
    }
}

impl Moved {
    pub(super) fn new(identity: Identity, past: RecoveredState, now: Instant) -> Self {
        let (servers, reminder) = (past.latest_servers(), Reminder::default());
        Self { identity, past, servers, needed_since: None, reminder, next: now }
    }
}

impl Server {
    pub(super) fn poll_moved(&mut self, now: Instant) -> Result<(), StartError> {
        let (Stage::Moved(moved), Some(writer)) = (&mut self.stage, &self.disk.writer) else {
            return Ok(());
        };
        if now < moved.next {
            return Ok(());
        }
        moved.next = now.plus_nanos(POLL_INTERVAL);
        let stored = moved.identity.id;
        let is_free = !self.roster.is_taken(stored, self.id);
        let is_needed = is_free
            && !self.settings.has_seeds
            && self.roster.ungreeted().is_empty()
            && self.roster.lacks_quorum_without(stored, &moved.servers);
        moved.needed_since = is_needed.then(|| moved.needed_since.unwrap_or(now));
        let grace = if moved.servers.voters().count() > 1 { GRACE_TIMEOUTS } else { 0 };
        let is_due =
            moved.needed_since.is_some_and(|since| since + self.settings.election * grace <= now);
        if is_due || (is_free && writer.files().exists(MOVED)) {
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
