//! Follows one KV prefix through the history, and reports what each entry did to it.
//!
//! Indexes here are modify indexes, as clients see them. They equal log indexes until a backup is restored.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow::Continue;

use bytes::Bytes;
use serde::Deserialize;
use uuid::Uuid;
use uwasa_core::collections::CollectTree as _;

use super::reader::{Entry, Event, HistoryError, read};
use crate::entry::{self, Command};
use crate::mutant::Planted;
use crate::raft::Content;
use crate::storage::Files;
use crate::store::{Row, Store, Topic, Watched};

/// The keys under a prefix.
pub type Rows = BTreeMap<Bytes, Row>;

/// The keys of a state that begin with `prefix`.
#[must_use]
pub fn rows_of(state: &Store, prefix: &[u8]) -> Rows {
    state.keys().all(prefix).map(|(key, row)| (key.clone(), row.clone())).collect_tree()
}

/// What [`changes`] reports. Times are nanoseconds since 1970, by the leader's clock.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Item {
    /// The first index of the history, with its first known time.
    Begins {
        index: u64,
        time: Option<u64>,
    },
    /// The changes from the first to the last of these indexes are unknown.
    Gap(u64, u64),
    /// Why a file cannot be read. The history goes on with a later snapshot.
    Damage(String),
    Change(Change),
    /// So many percent have been read.
    Progress(usize),
}

/// An entry that has changed keys under the prefix.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Change {
    pub index: u64,
    /// `None` if the leader was of a release that records no times.
    pub time: Option<u64>,
    pub is_committed: bool,
    /// `None` without ACLs, and for what the servers do by themselves, such as ending an expired session.
    pub token: Option<Token>,
    pub effects: Vec<Effect>,
}

/// The token of a change. Its description is empty if only the primary datacenter stores the token.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Token {
    pub accessor: Uuid,
    pub description: String,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Effect {
    /// A key was written, and now has this row.
    Set(Bytes, Row),
    /// A session has acquired the lock of a key.
    Lock(Bytes, Row),
    /// The lock of a key was released, or its session has ended.
    Unlock(Bytes, Row),
    /// A key was deleted, which had this row.
    Delete(Bytes, Row),
    /// A backup has replaced the whole state.
    Restore,
}

/// The keys under a prefix, as of the last entry that it has taken.
pub(super) struct Prefix<'a> {
    name: &'a [u8],
    pub(super) rows: Rows,
    pub(super) index: u64,
    /// The term, the cluster time and the wall time of the last entry that has a wall time.
    dated: Option<(u64, u64, u64)>,
}

/// The one field of a [`Command`] that is read from every entry.
#[derive(Deserialize)]
struct Dated {
    wall: Option<u64>,
}

impl Entry<'_> {
    fn decode<T: for<'a> Deserialize<'a>>(&self) -> Option<T> {
        let Content::Entry(bytes) = self.content else { return None };
        entry::decode(bytes).ok()
    }

    fn token(&self) -> Option<Token> {
        let accessor = self.decode::<Command>()?.details.accessor()?;
        let row = self.state.acls().token(accessor);
        Some(Token {
            accessor,
            description: row.map(|it| it.object.description.clone()).unwrap_or_default(),
        })
    }
}

impl<'a> Prefix<'a> {
    pub(super) fn new(name: &'a [u8]) -> Self {
        Self { name, rows: Rows::new(), index: 0, dated: None }
    }

    pub(super) fn reset(&mut self, state: &Store) {
        (self.rows, self.index) = (rows_of(state, self.name), state.modify_index());
    }

    /// The wall time of an entry. The steps of a restore have none of their own, but within one term the cluster time
    /// runs with the leader's clock.
    pub(super) fn time_of(&mut self, entry: &Entry<'_>) -> Option<u64> {
        if let Some(Dated { wall: Some(wall) }) = entry.decode() {
            self.dated = Some((entry.term, entry.state.at(), wall));
        }
        let (_, at, wall) = self.dated.filter(|(term, ..)| *term == entry.term)?;
        Some(wall.saturating_add(entry.state.at().saturating_sub(at)))
    }

    /// Moves past an entry, and returns what it has done to the prefix.
    pub(super) fn take(&mut self, entry: &Entry<'_>) -> Vec<Effect> {
        self.index = entry.state.modify_index();
        let mut keys = BTreeSet::new();
        for changed in entry.changed {
            match changed {
                Watched::Rows(Topic::All) => {
                    self.reset(entry.state);
                    return vec![Effect::Restore];
                }
                Watched::Rows(Topic::Key(key)) if key.starts_with(self.name) => {
                    _ = keys.insert(key)
                }
                _ => {}
            }
        }
        let effect = |key: &Bytes| {
            let Some(row) = entry.state.keys().get(key) else {
                return self.rows.remove(key).map(|old| Effect::Delete(key.clone(), old));
            };
            let holder = self.rows.insert(key.clone(), row.clone()).and_then(|old| old.session);
            let effect = match row.session {
                session if session == holder => Effect::Set,
                Some(_) => Effect::Lock,
                None => Effect::Unlock,
            };
            Some(effect(key.clone(), row.clone()))
        };
        keys.into_iter().filter_map(effect).collect()
    }
}

/// Reports every change under a prefix, oldest first.
///
/// # Errors
/// Those of [`read`]. The changes before the damage have been reported by then.
pub fn changes(
    files: &dyn Files,
    prefix: &[u8],
    report: &mut dyn FnMut(Item),
) -> Result<(), HistoryError> {
    let mut prefix = Prefix::new(prefix);
    // The beginning is reported once an entry gives it a time, or something else must be reported.
    let mut first = None;
    read(files, Planted::default(), &mut |event| {
        let (time, item) = match event {
            Event::Progress(percent) => {
                report(Item::Progress(percent));
                return Continue(());
            }
            Event::Damage(error) => {
                report(Item::Damage(error.to_string()));
                return Continue(());
            }
            Event::Start(state) => {
                prefix.reset(state);
                first = Some(prefix.index + 1);
                (None, None)
            }
            Event::Gap(state) => {
                let missing = (prefix.index + 1).min(state.modify_index());
                prefix.reset(state);
                (None, Some(Item::Gap(missing, prefix.index)))
            }
            Event::Entry(entry) => {
                let (time, effects) = (prefix.time_of(&entry), prefix.take(&entry));
                let (index, is_committed) = (prefix.index, entry.is_committed);
                let change = (!effects.is_empty()).then(|| Change {
                    index,
                    time,
                    is_committed,
                    token: entry.token(),
                    effects,
                });
                (time, change.map(Item::Change))
            }
        };
        if let Some(index) = first.take_if(|_| time.is_some() || item.is_some()) {
            report(Item::Begins { index, time });
        }
        item.into_iter().for_each(&mut *report);
        Continue(())
    })?;
    first.into_iter().for_each(|index| report(Item::Begins { index, time: None }));
    Ok(())
}
