//! A server whose data directory last ran elsewhere. It may be a copy, and two servers with one Raft id would vote twice.
//!
//! So it greets under a new id, and keeps that once a leader adds it. If the cluster cannot elect a leader without it and every
//! voter is in sight exactly once, those servers go on under a new cluster id, which shuts their originals out. Only there does
//! it return to the stored id. docs/consul/operations.md, "Copied and renamed servers".

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use uwasa_core::collections::CollectTree as _;
use uwasa_core::time::{Instant, MILLISECOND};

use super::bootstrap_warning::Reminder;
use super::roster::Roster;
use super::{Output, Server, Settings, Stage, StartError, Status, View};
use crate::entry::{self, Membership, ServerId};
use crate::mutant::Mutant;
use crate::raft::RecoveredState;
use crate::replica::ClusterId;
use crate::replica::bootstrap::{Identity, Owner, Succession};
use crate::rpc::Hello;
use crate::storage::{self, MOVED};

/// How many changes of the cluster id a stopped server may miss, and still follow.
const SUCCESSIONS_MAX: usize = 16;
/// How many election timeouts a leader gets to add this server, before it returns to the stored id.
const GRACE_TIMEOUTS: u32 = 3;
/// Gossip has given up a stopped server by then.
const DETECTION_TIME: Duration = Duration::from_secs(30);
const POLL_INTERVAL: u64 = 250 * MILLISECOND;

pub(super) struct Moved {
    /// The stored identity, with the new owner.
    pub(super) identity: Identity,
    pub(super) past: RecoveredState,
    servers: Membership,
    /// It has a new node id, or both a new name and new files, as a clone for an additional server has.
    looks_cloned: bool,
    started: Instant,
    /// Since when the cluster has needed the stored id.
    needed_since: Option<Instant>,
    /// Since when the operator has declared that the original is gone.
    declared_since: Option<Instant>,
    /// That declaration counts now.
    pub(super) is_confirmed: bool,
    reminder: Reminder,
    pub(super) next: Instant,
}

pub(super) fn present_owner(settings: &Settings, files: Option<&dyn storage::Files>) -> Owner {
    Owner {
        name: settings.peer.name.clone(),
        node_id: settings.peer.node_id.clone(),
        address: settings.address.clone(),
        directory: files.map_or(0, |it| it.directory_id(storage::DIR)),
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
    #[error("{} run on the same data. Stop one of the two", .0.join(" and "))]
    Twins([String; 2]),
    #[error("the join list has not been tried")]
    Seeds,
    #[error("the server port of {0} does not answer")]
    Ungreeted(String),
    #[error("not all voters are in sight. Start {0}")]
    Missing(String),
    #[error("the other voters have a quorum, and their leader has yet to add it")]
    NotNeeded,
    #[error(
        "the other voters that it knows have no leader, so it may have missed a change of the voters"
    )]
    Leaderless,
    #[error("it looks like a clone, since its node ID, or both its name and its files, are new")]
    LooksCloned,
    #[error("{0} has a leader")]
    NotHalted(String),
    #[error(
        "{0} has committed entries that no moved server has (to keep them, recover from that one instead)"
    )]
    Stale(String),
    #[error("{0} decides for the moved servers: see its log")]
    NotFirst(String),
}

impl Obstacle {
    /// The reason for the wait, with the command that ends it.
    fn explain(&self, is_confirmed: bool, data_dir: &Path) -> String {
        let data_dir = data_dir.display();
        if is_confirmed {
            format!(
                "its move is confirmed, but no leader has added it, and too few other voters run or are confirmed. Start the \
                 others, and confirm those that have moved. If a quorum of them will never run again, stop the surviving servers, \
                 and start only the newest one, after this command on it: consul operator raft recover {data_dir}"
            )
        } else {
            format!(
                "its data directory last ran elsewhere and may be a copy, and {self}. If the original will never run again, run on \
                 this server: consul operator raft confirm-move {data_dir}"
            )
        }
    }

    /// For so long it is no reason to tell an operator. A leader adds a server only when gossip has given up its old address.
    fn usual_time(&self, grace: Duration) -> Duration {
        if let Self::NotNeeded | Self::Leaderless | Self::Twins(_) | Self::NotFirst(_) = self {
            DETECTION_TIME
        } else {
            grace
        }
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
        if let Some(names) = roster.twins() {
            Some(Obstacle::Twins(names))
        } else if !missing.is_empty() {
            Some(Obstacle::Missing(missing.join(", ")))
        } else if !ungreeted.is_empty() {
            Some(Obstacle::Ungreeted(ungreeted.join(", ")))
        } else if has_seeds {
            Some(Obstacle::Seeds)
        } else if voting > self.servers.voters().count() / 2 {
            let has_leader = members(roster).any(|it| it.halted_at.is_none());
            Some(if has_leader { Obstacle::NotNeeded } else { Obstacle::Leaderless })
        } else if let Some(it) = members(roster).find(|it| it.halted_at.is_none()) {
            Some(Obstacle::NotHalted(it.name.clone()))
        } else if let Some(it) = members(roster)
            .find(|it| it.halted_at.is_some_and(|(applied, _)| applied > self.last_index(roster)))
        {
            Some(Obstacle::Stale(it.name.clone()))
        } else if self.looks_cloned && !others().all(|(id, _)| roster.has_moved(id)) {
            // It would take an unmoved voter away from originals that may only be cut off.
            Some(Obstacle::LooksCloned)
        } else {
            // That one has the latest configuration.
            let first = waiting(roster).max_by_key(|it| (it.halted_at, it.stored_id));
            first.filter(|it| it.id != me).map(|it| Obstacle::NotFirst(it.name.clone()))
        }
    }

    /// Whether the unmoved and the confirmed voters are a quorum without a leader. A server that is ahead of `applied` may vote
    /// in a configuration that this one lacks.
    fn has_quorum(&self, applied: u64, roster: &Roster) -> bool {
        let votes = |it: &&Hello| {
            self.servers.voters().any(|id| id == it.stored_id.unwrap_or(it.id))
                || it.halted_at.is_some_and(|at| at.0 > applied)
        };
        let sure = members(roster).filter(|it| it.stored_id.is_none() || it.is_confirmed);
        members(roster).all(|it| it.halted_at.is_some())
            && sure.filter(votes).count() > self.servers.voters().count() / 2
    }

    /// The end of the longest log among the moved servers. No quorum can do without them, so no later entry is committed.
    fn last_index(&self, roster: &Roster) -> u64 {
        waiting(roster).filter_map(|it| Some(it.halted_at?.1)).fold(self.past.last(), u64::max)
    }

    /// The identity in a new cluster of the servers in sight. Two of them that do this at once get the same cluster id.
    fn successor(&self, from: ClusterId, place: u64, roster: &Roster) -> Identity {
        let last =
            members(roster).filter_map(|it| Some(it.halted_at?.1)).fold(self.past.last(), u64::max);
        let present = members(roster).map(|it| (it.stored_id.unwrap_or(it.id), it.place));
        let heirs = present.chain([(self.identity.id, Some(place))]).collect_tree();
        let (succession, mut bytes) = (Succession { from, last, heirs }, Vec::new());
        entry::encode(&succession, &mut bytes);
        let mut identity = self.identity.clone();
        identity.cluster = Some(xxhash_rust::xxh3::xxh3_64(&bytes).max(1));
        if identity.successions.len() >= SUCCESSIONS_MAX {
            identity.successions.remove(0);
            identity.predecessors.clear();
        }
        identity.successions.push(succession);
        identity
    }
}

fn members(roster: &Roster) -> impl Iterator<Item = &Hello> {
    roster.peers().filter(|it| it.cluster.is_some())
}

fn waiting(roster: &Roster) -> impl Iterator<Item = &Hello> {
    roster.peers().filter(|it| it.stored_id.is_some())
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
            self.remove_marker(MOVED);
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
            declared_since: None,
            is_confirmed: false,
            reminder: Reminder::default(),
            next: now,
        }));
    }

    pub(super) fn poll_moved(&mut self, now: Instant) -> Result<(), StartError> {
        let (Stage::Moved(moved), Some(writer), Some(cluster)) =
            (&mut self.stage, &self.disk.writer, self.cluster)
        else {
            return Ok(());
        };
        if now < moved.next || self.markers.is_recovering {
            return Ok(());
        }
        moved.next = now.plus_nanos(POLL_INTERVAL);
        let stored = moved.identity.id;
        let is_free = !self.roster.is_running(stored);
        let obstacle = moved.obstacle(self.id, &self.roster, self.settings.has_seeds);
        moved.needed_since = obstacle.is_none().then(|| moved.needed_since.unwrap_or(now));
        let grace = self.settings.election * GRACE_TIMEOUTS;
        moved.declared_since =
            writer.files().exists(MOVED).then(|| moved.declared_since.unwrap_or(now));
        // Without a join list, gossip may yet find the original by the members in its snapshot.
        let is_confirmed =
            is_free && moved.declared_since.is_some() && moved.started + grace <= now;
        if std::mem::replace(&mut moved.is_confirmed, is_confirmed) != is_confirmed {
            self.announce();
            return Ok(());
        }
        let keeps_cluster = self.settings.mutant.is(Mutant::OldServersBootAgain);
        if is_confirmed
            && (keeps_cluster || moved.has_quorum(self.view.store.index(), &self.roster))
            || moved.needed_since.is_some_and(|since| since + grace <= now)
        {
            // The pause after a disk error.
            moved.next = now + grace;
            let identity = if keeps_cluster {
                moved.identity.clone()
            } else {
                moved.successor(cluster, self.place, &self.roster)
            };
            return self.settle(identity, now);
        }
        if !is_free && moved.declared_since.is_some_and(|since| since + DETECTION_TIME <= now) {
            self.void_marker(MOVED, "another server runs under this Raft id");
            return Ok(());
        }
        let is_due = moved.reminder.is_due(true, now);
        let obstacle = obstacle.filter(|it| moved.started + it.usual_time(grace) <= now);
        let reason = obstacle.map(|it| it.explain(is_confirmed, &writer.files().path("")));
        if (self.announce_wait(reason.as_deref()) || is_due)
            && let Some(reason) = reason
        {
            tracing::warn!(target: "agent", "this server does not vote: {reason}");
        }
        Ok(())
    }

    /// Stores this identity, and starts the replica with the log that the directory has.
    pub(super) fn settle(&mut self, identity: Identity, now: Instant) -> Result<(), StartError> {
        let (Stage::Moved(moved), Some(writer), Some(cluster)) =
            (&mut self.stage, &self.disk.writer, identity.cluster)
        else {
            return Ok(());
        };
        let saved = writer.save_identity(&identity);
        if identity.id != moved.identity.id {
            saved?;
            tracing::info!(target: "agent", "this data directory was copied or moved: the server joins under a new Raft id");
        } else if identity.cluster != self.cluster {
            saved?;
            tracing::info!(target: "agent", "this server was renamed or moved, and keeps its Raft id under a new cluster ID");
        } else {
            // Only a new id must be durable. A full disk does not keep a renamed server from answering reads.
            tracing::info!(target: "agent", "this server was renamed or moved, and keeps its Raft id");
        }
        let past = std::mem::replace(&mut moved.past, RecoveredState::new(None));
        self.adopt(&identity);
        self.start_replica(cluster, past, now)
    }

    /// See [`Hello::halted_at`].
    pub(super) fn halted_at(&self) -> Option<(u64, u64)> {
        match &self.stage {
            Stage::Moved(moved) => Some((self.view.store.index(), moved.past.last())),
            Stage::Running(it)
                if it.leader().is_none() && waiting(&self.roster).next().is_some() =>
            {
                Some((it.store().index(), it.last().index))
            }
            Stage::Running(_) | Stage::Bootstrapping(_) | Stage::Damaged(_) => None,
        }
    }

    /// Once other voters work with this server, later changes count from here. A sole voter has nobody to tell it from a
    /// clone that gets its address in one start and its name in the next.
    pub(super) fn forget_accepted_move(&mut self) {
        let View { status, raft, .. } = &*self.view;
        let is_accepted = |_: &mut Owner| {
            raft.current_at.is_some() && status.servers.voters().any(|id| id != status.id)
        };
        if let Some((owner, writer)) =
            self.new_owner.take_if(is_accepted).zip(self.disk.writer.as_ref())
            && let Err(error) = writer.edit_identity(|it| it.owner = Some(owner))
        {
            tracing::warn!(target: "agent", "this server's new name, address or volume is not recorded: {error}");
        }
    }
}
