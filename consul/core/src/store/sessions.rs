//! The table of sessions, and the lock delays that invalidated sessions leave behind.

use bytes::Bytes;
use imbl::{OrdMap, OrdSet};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::modify_indexes::ModifyIndexes;
use super::weight::Table;
use crate::entry::{Session, folded};

/// A stored session.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct SessionRow {
    /// The session as it was created.
    pub session: Session,
    /// The index of the entry that created it.
    pub create_index: u64,
}

/// All sessions.
#[derive(Clone, Default, Debug)]
pub struct Sessions {
    pub(super) rows: Table<Uuid, SessionRow>,
    /// Session ids by folded node name.
    on_nodes: OrdSet<(String, Uuid)>,
    /// Session ids by folded node name and by each check that they depend on.
    by_check: OrdSet<(String, String, Uuid)>,
    /// By key: the cluster time until which it cannot be acquired.
    pub(super) lock_delays: OrdMap<Bytes, u64>,
    /// The entries of `lock_delays` in the order in which they expire.
    by_expiry: OrdSet<(u64, Bytes)>,
    ended: ModifyIndexes<Uuid>,
    /// By folded node name: the last creation or end of a session.
    changed_on: ModifyIndexes<String>,
    modify_index: u64,
}

impl Sessions {
    /// The session with this id.
    #[must_use]
    pub fn get(&self, id: Uuid) -> Option<&SessionRow> {
        self.rows.get(&id)
    }

    /// All sessions, ordered by id.
    pub fn all(&self) -> impl Iterator<Item = &SessionRow> {
        self.rows.values()
    }

    /// The sessions of a node.
    pub fn of_node(&self, node: &str) -> impl Iterator<Item = &SessionRow> {
        let node = folded(node);
        let here = self.on_nodes.range((node.clone(), Uuid::nil())..);
        here.take_while(move |(on, _)| *on == node).filter_map(|(_, id)| self.get(*id))
    }

    /// The ids of a node's sessions that depend on a check.
    pub(super) fn of_check(&self, node: &str, check: &str) -> Vec<Uuid> {
        let key = |id| (folded(node), check.to_owned(), id);
        self.by_check.range(key(Uuid::nil())..=key(Uuid::max())).map(|(.., id)| *id).collect()
    }

    /// The keys with a lock delay, and the cluster time at which each delay ends.
    pub fn lock_delays(&self) -> impl Iterator<Item = (&Bytes, u64)> {
        self.lock_delays.iter().map(|(key, until)| (key, *until))
    }

    /// The index at which any session was last created or ended.
    #[must_use]
    pub fn index(&self) -> u64 {
        self.modify_index
    }

    /// The index at which this session was created or ended.
    #[must_use]
    pub fn index_of(&self, id: Uuid) -> u64 {
        self.get(id).map_or_else(|| self.ended.of(&id), |row| row.create_index)
    }

    /// The index at which a session of this node was last created or ended.
    #[must_use]
    pub fn index_on(&self, node: &str) -> u64 {
        self.changed_on.of(&folded(node))
    }

    /// Whether a key is under a lock delay at cluster time `at`.
    #[must_use]
    pub fn has_lock_delay(&self, key: &[u8], at: u64) -> bool {
        self.lock_delays.get(key).is_some_and(|until| at < *until)
    }

    /// Adds rows of a snapshot.
    pub(super) fn load(&mut self, rows: Vec<SessionRow>, lock_delays: Vec<(Bytes, u64)>) {
        rows.into_iter().for_each(|row| self.insert(row));
        lock_delays.into_iter().for_each(|(key, until)| self.delay(key, until));
    }

    fn insert(&mut self, row: SessionRow) {
        let (node, id) = (folded(&row.session.node), row.session.id);
        self.remove(id);
        self.by_check
            .extend(row.session.checks().map(|check| (node.clone(), check.to_owned(), id)));
        self.on_nodes.insert((node, id));
        self.rows.insert(id, row);
    }

    fn remove(&mut self, id: Uuid) -> Option<Session> {
        let SessionRow { session, .. } = self.rows.remove(&id)?;
        let node = folded(&session.node);
        for check in session.checks() {
            self.by_check.remove(&(node.clone(), check.to_owned(), id));
        }
        self.on_nodes.remove(&(node, id));
        Some(session)
    }

    /// Sets the end of a key's lock delay.
    fn delay(&mut self, key: Bytes, until: u64) {
        if let Some(old) = self.lock_delays.insert(key.clone(), until) {
            self.by_expiry.remove(&(old, key.clone()));
        }
        self.by_expiry.insert((until, key));
    }

    /// Sets the table's indexes after loading. Earlier deletes count as made at this index.
    pub(super) fn loaded_at(&mut self, index: u64) {
        (self.ended, self.changed_on) = (ModifyIndexes::since(index), ModifyIndexes::since(index));
        self.modify_index = index;
    }

    pub(super) fn begin(&mut self, index: u64, session: &Session) {
        self.insert(SessionRow { session: session.clone(), create_index: index });
        self.changed_on.note(folded(&session.node), index);
        self.modify_index = index;
    }

    pub(super) fn end(&mut self, index: u64, id: Uuid) -> Option<Session> {
        let session = self.remove(id)?;
        self.ended.note(id, index);
        self.changed_on.note(folded(&session.node), index);
        self.modify_index = index;
        Some(session)
    }

    /// Starts the lock delay of keys, and forgets the delays that have expired.
    pub(super) fn add_lock_delay(
        &mut self,
        keys: impl IntoIterator<Item = Bytes>,
        at: u64,
        delay: u64,
    ) {
        while self.by_expiry.get_min().is_some_and(|(until, _)| *until <= at)
            && let Some((_, key)) = self.by_expiry.remove_min()
        {
            self.lock_delays.remove(&key);
        }
        let until = at.saturating_add(delay);
        keys.into_iter().for_each(|key| self.delay(key, until));
    }
}
