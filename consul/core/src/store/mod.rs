//! The state store: Raft's replicated state machine. This module applies entries, including their effects across
//! tables: deregistering a node invalidates its sessions, which releases their locks.

mod acl;
mod autopilot;
mod ca;
mod checks;
mod chunks;
mod coordinates;
pub(crate) mod delta;
mod error;
mod excerpt;
pub(crate) mod extract;
mod growth;
mod hash;
#[cfg(test)]
pub(crate) mod history;
mod journal;
mod key_tree;
mod kv;
mod modify_indexes;
mod nodes;
mod observations;
mod pattern;
mod preconditions;
mod queries;
mod recent;
mod registration;
pub mod restore;
mod services;
mod sessions;
mod snapshot;
mod spelling;
pub(crate) mod template;
#[cfg(test)]
mod tests;
mod topic;
mod transaction;
mod version;
mod watchers;
mod weight;

use std::sync::Arc;

use bytes::Bytes;
use uuid::Uuid;

use crate::acl::Authorizer;
use crate::entry::{Behavior, Command, Entry, KeyChange, Session, StoreCommand, folded};

pub(crate) use acl::{AclRow, Acls, Scope};
pub(crate) use autopilot::AutopilotRow;
pub use checks::{CheckRow, Checks};
pub use chunks::Chunks;
pub use coordinates::{CoordinateRow, Coordinates};
pub use delta::Subject;
pub use error::ApplyError;
pub use extract::{ORIGIN, RowSet};
pub(crate) use growth::{Growth, Priority};
use kv::Lock;
pub use kv::{Keys, Row};
pub use nodes::{NodeRow, Nodes};
pub use observations::Health;
pub(crate) use observations::{Condition, Grounds, Observation};
pub use queries::{Queries, QueryRow};
pub(crate) use recent::{RECENT_MAX, RecentChange};
pub use services::{ServiceRow, Services};
pub use sessions::{SessionRow, Sessions};
pub use snapshot::Snapshot;
pub use topic::{Topic, Watched};
pub use transaction::Found;
pub(crate) use transaction::Rollback;
pub(crate) use version::Version;
pub use watchers::Watchers;

/// The KV flags with which Consul's clients mark the keys of a semaphore.
pub(crate) const SEMAPHORE_FLAGS: u64 = 16_210_313_421_097_356_768;

/// From this many untaken changes on, repeated topics are dropped.
const CHANGES_DEDUP_MIN: usize = 65_536;

/// The state after all applied entries. The tables are persistent data structures, so a clone is a cheap, isolated
/// view.
#[derive(Clone, Default, Debug)]
pub struct Store {
    /// The log index of the last applied entry.
    index: u64,
    /// The cluster time of the last applied command.
    at: u64,
    keys: Keys,
    sessions: Sessions,
    nodes: Nodes,
    services: Services,
    checks: Checks,
    coordinates: Coordinates,
    queries: Queries,
    /// `None` until the first ACL entry.
    acls: Option<Arc<Acls>>,
    autopilot: Option<Arc<AutopilotRow>>,
    ca: Option<Arc<ca::CaRow>>,
    restores: restore::Restores,
    recent: recent::Recent,
    journal: journal::Journal,
    lineage: version::Lineage,
    /// The topics changed since the last [`Self::take_changed`].
    changed: Vec<Watched>,
    /// What the entry that is being applied has touched, and the observations since the last [`Self::take_observations`].
    touches: Vec<observations::Touch>,
    observations: Option<Vec<Observation>>,
}

/// The result of applying an entry.
#[derive(Clone, PartialEq, Debug)]
pub enum Applied {
    /// The result of a single change. `Ok(false)`: its condition, such as a compare-and-set, was not met.
    Change(Result<bool, ApplyError>),
    /// The rows that a transaction read or wrote, or the position and error of each failed operation.
    Transaction(Result<Vec<Found>, Vec<(usize, ApplyError)>>),
}

/// The modify index and cluster time of the entry that is being applied.
#[derive(Clone, Copy, Debug)]
struct When {
    index: u64,
    at: u64,
}

impl Store {
    /// The log index of the last applied entry.
    #[must_use]
    pub fn index(&self) -> u64 {
        self.index
    }

    /// The cluster time of the last applied command, in nanoseconds.
    #[must_use]
    pub fn at(&self) -> u64 {
        self.at
    }

    /// The KV store.
    #[must_use]
    pub fn keys(&self) -> &Keys {
        &self.keys
    }

    /// Sessions.
    #[must_use]
    pub fn sessions(&self) -> &Sessions {
        &self.sessions
    }

    /// Nodes.
    #[must_use]
    pub fn nodes(&self) -> &Nodes {
        &self.nodes
    }

    /// Service instances.
    #[must_use]
    pub fn services(&self) -> &Services {
        &self.services
    }

    /// Health checks.
    #[must_use]
    pub fn checks(&self) -> &Checks {
        &self.checks
    }

    /// Network coordinates.
    #[must_use]
    pub fn coordinates(&self) -> &Coordinates {
        &self.coordinates
    }

    /// Prepared queries.
    #[must_use]
    pub fn queries(&self) -> &Queries {
        &self.queries
    }

    /// The modify index of the last change of an ACL object.
    #[must_use]
    pub fn acl_version(&self) -> u64 {
        self.acls().index
    }

    /// Whether it has no keys, and no backup was ever restored into it.
    #[must_use]
    pub fn is_blank(&self) -> bool {
        self.keys.is_empty() && self.restored_at().is_none()
    }

    /// Takes the topics changed since the last call, to wake blocking queries.
    pub fn take_changed(&mut self) -> Vec<Watched> {
        // A copy of a server's store inherits the collecting, and nobody takes its observations.
        self.observations.iter_mut().for_each(Vec::clear);
        std::mem::take(&mut self.changed)
    }

    /// Advances the index past an entry that changes no table.
    pub(crate) fn pass(&mut self, index: u64) {
        self.index = index;
    }

    /// Records that all tables were replaced, which wakes every blocking query.
    pub(crate) fn replaced(&mut self) {
        self.mark_changed([Topic::All]);
    }

    /// Applies the entry with this log index. A change that fails leaves the tables as they were.
    pub fn apply(&mut self, index: u64, entry: &Entry) -> Applied {
        self.run(index, entry.at, (&entry.change).into(), Authorizer::open())
    }

    /// [`Self::apply`] for an entry with details. It is applied only if its caller still has the right to it.
    pub fn execute(&mut self, index: u64, entry: &Command) -> Applied {
        // A denied entry advances the index too.
        (self.index, self.at) = (index, entry.at);
        let command = StoreCommand::decode(&entry.change, &entry.details);
        let caller = self.guarded(entry.details.guard.as_ref());
        match caller.and_then(|caller| self.authorize(&command, &caller).map(|()| caller)) {
            Ok(caller) => self.run(index, entry.at, command, &caller),
            Err(denied) => Applied::Change(Err(denied.into())),
        }
    }

    fn run(
        &mut self,
        log_index: u64,
        at: u64,
        command: StoreCommand<'_>,
        caller: &Authorizer,
    ) -> Applied {
        (self.index, self.at) = (log_index, at);
        self.bound_changes();
        let applied = self.run_command(When { index: self.modify_index(), at }, command, caller);
        if !self.touches.is_empty() {
            self.observe_touched();
        }
        applied
    }

    fn run_command(
        &mut self,
        when: When,
        command: StoreCommand<'_>,
        caller: &Authorizer,
    ) -> Applied {
        let index = when.index;
        Applied::Change(match command {
            StoreCommand::Key { key, change } => self.change_key(when, key, change),
            StoreCommand::Transaction(steps) => {
                let done = self.transaction(when, &steps, caller);
                return Applied::Transaction(done.map(|(rows, _)| rows).map_err(Rollback::report));
            }
            StoreCommand::CreateSession(session) => {
                self.create_session(when, session).map(|()| true)
            }
            StoreCommand::DestroySession(id) => {
                self.end_session(when, id);
                Ok(true)
            }
            StoreCommand::Register(registration) => {
                self.atomically(|store| store.register(when, &registration)).map(|()| true)
            }
            StoreCommand::Deregister(gone) => self.deregister(when, gone).map(|()| true),
            StoreCommand::Coordinates(moved) => {
                for (node, coordinate) in moved {
                    let known = self.nodes.get(node).map(|row| row.node.name.clone());
                    if let Some(name) = known {
                        self.coordinates.put(index, &name, coordinate);
                        self.mark_changed([Topic::Coordinates]);
                    }
                }
                Ok(true)
            }
            StoreCommand::PutQuery(query, options) => {
                self.put_query(index, query, options).map(|()| true)
            }
            StoreCommand::DeleteQuery(id) => {
                if self.queries.remove(index, id) {
                    self.mark_changed([Topic::Queries]);
                }
                Ok(true)
            }
            StoreCommand::Restore(snapshot) => self.restore_whole(snapshot).map(|()| true),
            StoreCommand::Ca(change) => Ok(self.change_ca(index, change)),
            StoreCommand::SetAutopilot(config, expected) => {
                Ok(self.set_autopilot(index, config, expected))
            }
        })
    }

    /// Bounds the list of changed topics. It is not taken during a batch of entries, and each change of a node check adds a
    /// topic for every service on the node.
    fn bound_changes(&mut self) {
        let len = self.changed.len();
        if len >= CHANGES_DEDUP_MIN && len > self.changed.capacity() / 2 {
            self.changed.sort_unstable();
            self.changed.dedup();
            // The list must double before the next pass, which keeps the cost amortized.
            self.changed.reserve(3 * self.changed.len());
        }
    }

    /// Runs a change, and rolls it back if it fails.
    fn atomically<T, E>(&mut self, change: impl FnOnce(&mut Self) -> Result<T, E>) -> Result<T, E> {
        // Cloning the tables is cheap, but cloning the changed topics and the observations is not: they accumulate during a batch of entries.
        let mut changed = std::mem::take(&mut self.changed);
        let observations = self.observations.as_mut().map(std::mem::take);
        let before = self.clone();
        let done = change(self);
        if done.is_err() {
            *self = before;
        }
        changed.append(&mut self.changed);
        (self.changed, self.observations) = (changed, observations);
        done
    }

    fn change_key(
        &mut self,
        when: When,
        key: &Bytes,
        change: &KeyChange,
    ) -> Result<bool, ApplyError> {
        let When { index, at } = when;
        let row = self.keys.get(key);
        let (written, holder) =
            (row.map_or(0, |row| row.modify_index), row.and_then(|row| row.session));
        let (content, lock) = match change {
            KeyChange::Set { value, flags } => ((value, *flags), Lock::Keep),
            KeyChange::SetIf { index, .. } if *index != written => return Ok(false),
            KeyChange::SetIf { value, flags, .. } => ((value, *flags), Lock::Keep),
            KeyChange::Acquire { value, flags, session } => {
                if self.sessions.get(*session).is_none() {
                    return Err(ApplyError::NoSession(*session));
                }
                let is_free = holder.is_none() && !self.sessions.has_lock_delay(key, at);
                if !is_free && holder != Some(*session) {
                    return Ok(false);
                }
                ((value, *flags), Lock::Take(*session))
            }
            KeyChange::Release { session, .. } if holder != Some(*session) => return Ok(false),
            KeyChange::Release { value, flags, .. } => ((value, *flags), Lock::Drop),
            KeyChange::DeleteIf { index } if row.is_some() && *index != written => {
                return Ok(false);
            }
            KeyChange::Delete | KeyChange::DeleteIf { .. } => {
                self.delete_key(index, key);
                return Ok(true);
            }
            KeyChange::DeleteAll => {
                let all: Vec<Bytes> = self.keys.all(key).map(|(key, _)| key.clone()).collect();
                all.iter().for_each(|key| _ = self.keys.delete(index, key));
                self.mark_changed(all.into_iter().map(Topic::Key));
                return Ok(true);
            }
        };
        self.write_key(index, key, content, lock);
        Ok(true)
    }

    fn write_key(&mut self, index: u64, key: &Bytes, content: (&Bytes, u64), lock: Lock) {
        if self.keys.write(index, key, content, lock) {
            self.mark_changed([Topic::Key(key.clone())]);
        }
    }

    fn delete_key(&mut self, index: u64, key: &Bytes) {
        if self.keys.delete(index, key) {
            self.mark_changed([Topic::Key(key.clone())]);
        }
    }

    fn create_session(&mut self, when: When, session: &Session) -> Result<(), ApplyError> {
        if self.nodes.get(&session.node).is_none() {
            return Err(ApplyError::NoNode);
        }
        for id in session.checks() {
            let check = self.checks.get(&session.node, id);
            let check = check.ok_or_else(|| ApplyError::NoCheck(id.to_owned()))?;
            if check.is_critical() {
                return Err(ApplyError::CriticalCheck(id.to_owned()));
            }
        }
        self.sessions.begin(when.index, session);
        self.session_changed(session);
        Ok(())
    }

    fn session_changed(&mut self, session: &Session) {
        let on = Topic::SessionsOn(folded(&session.node));
        self.mark_changed([Topic::Sessions, Topic::Session(session.id), on]);
    }

    /// Invalidates a session, if it exists: releases or deletes its keys, starts their lock delay, and deletes its
    /// queries.
    fn end_session(&mut self, When { index, at }: When, id: Uuid) {
        let Some(session) = self.sessions.end(index, id) else { return };
        self.session_changed(&session);
        let held = self.keys.held_by(id);
        for key in &held {
            let row = self.keys.get(key).map(|row| (row.value.clone(), row.flags));
            match (session.behavior, row) {
                (Behavior::Release, Some((value, flags))) => {
                    self.write_key(index, key, (&value, flags), Lock::Drop);
                }
                (Behavior::Release | Behavior::Delete, _) => self.delete_key(index, key),
            }
        }
        if session.lock_delay > 0 {
            self.sessions.add_lock_delay(held, at, session.lock_delay);
        }
        self.remove_queries_of(index, id);
    }

    /// Invalidates the sessions of a node that depend on a check; `None`: all of the node's sessions.
    fn end_sessions(&mut self, when: When, node: &str, check: Option<&str>) {
        let ended = match check {
            Some(check) => self.sessions.of_check(node, check),
            None => self.sessions.of_node(node).map(|row| row.session.id).collect(),
        };
        ended.into_iter().for_each(|id| self.end_session(when, id));
    }
}
