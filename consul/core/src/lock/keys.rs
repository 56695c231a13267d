//! The KV entries of a lock. A mutex is one key that a session acquires. In a semaphore, that key lists the holders, and each
//! contender acquires a key of its own, which shows that its session is alive.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use serde::{Deserialize, Serialize};

use super::request::Row;
use super::{Error, Reply, Request};
use crate::store::SEMAPHORE_FLAGS;

/// The KV flags that mark the key of a mutex.
const MUTEX: u64 = 3_304_740_253_564_472_344;

/// The value of a semaphore's key.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Holders {
    limit: i64,
    #[serde(default)]
    holders: BTreeMap<String, bool>,
}

/// A lock as one contender has read it.
pub(super) enum State {
    Held,
    Busy,
    /// This request takes it.
    Free(Request),
}

/// What a contender removes when it goes.
#[derive(Default)]
pub(super) struct Cleanup {
    /// A check-and-set that must succeed first.
    pub(super) update: Option<Request>,
    pub(super) deletes: Vec<Request>,
}

/// The keys of a lock, for one session.
pub(super) struct Keys<'a> {
    pub(super) prefix: &'a str,
    pub(super) limit: i64,
    pub(super) session: &'a str,
}

impl Keys<'_> {
    pub(super) const fn is_mutex(&self) -> bool {
        self.limit == 1
    }

    fn key(&self, name: &str) -> String {
        format!("{}/{name}", self.prefix)
    }

    fn lock(&self) -> String {
        self.key(".lock")
    }

    pub(super) fn read(&self, index: u64) -> Request {
        if self.is_mutex() {
            Request::read(&self.lock(), index)
        } else {
            Request::read(&self.key(""), index).with("recurse", "")
        }
    }

    /// Writes the contender key of a semaphore.
    pub(super) fn contend(&self) -> Request {
        Request::write(&self.key(self.session), SEMAPHORE_FLAGS).with("acquire", self.session)
    }

    /// Releases a mutex.
    pub(super) fn unlock(&self) -> Request {
        Request::write(&self.lock(), MUTEX).with("release", self.session)
    }

    fn rows<E>(&self, reply: &Reply) -> Result<Vec<Row>, Error<E>> {
        let rows = serde_json::from_slice(reply.body.as_deref().unwrap_or(b"[]"));
        rows.map_err(|error| Error::Decode { path: self.read(0).path, error })
    }

    /// The entry that lists the holders, if it exists, and the holders whose sessions are still alive.
    fn holders<'r, E>(&self, rows: &'r [Row]) -> Result<(Option<&'r Row>, Holders), Error<E>> {
        let key = self.lock();
        let Some(row) = rows.iter().find(|row| row.key == key) else {
            return Ok((None, Holders { limit: self.limit, holders: BTreeMap::new() }));
        };
        if row.flags != SEMAPHORE_FLAGS {
            return Err(Error::WrongFlags { key, kind: "semaphore", flags: row.flags });
        }
        let value = BASE64_STANDARD
            .decode(row.value.as_deref().unwrap_or_default())
            .map_err(|error| Error::HoldersEncoding { key: key.clone(), error })?;
        let mut known: Holders =
            serde_json::from_slice(&value).map_err(|error| Error::Holders { key, error })?;
        if known.limit != self.limit {
            return Err(Error::LimitConflict { stored: known.limit, local: self.limit });
        }
        known.holders.retain(|id, _| {
            let key = self.key(id);
            rows.iter().any(|row| row.key == key && row.session == *id)
        });
        Ok((Some(row), known))
    }

    fn replace<E>(&self, row: Option<&Row>, holders: &Holders) -> Result<Request, Error<E>> {
        let value = serde_json::to_vec(holders)
            .map_err(|error| Error::Holders { key: self.lock(), error })?;
        let write = Request { body: value.into(), ..Request::write(&self.lock(), SEMAPHORE_FLAGS) };
        Ok(write.with("cas", row.map_or(0, |row| row.modify_index)))
    }

    pub(super) fn state<E>(&self, reply: &Reply) -> Result<State, Error<E>> {
        let rows = self.rows(reply)?;
        if self.is_mutex() {
            let key = self.lock();
            return match rows.first() {
                Some(row) if row.flags != MUTEX => {
                    Err(Error::WrongFlags { key, kind: "lock", flags: row.flags })
                }
                Some(row) if row.session == self.session => Ok(State::Held),
                Some(row) if !row.session.is_empty() => Ok(State::Busy),
                _ => Ok(State::Free(Request::write(&key, MUTEX).with("acquire", self.session))),
            };
        }
        let (row, mut known) = self.holders(&rows)?;
        if known.holders.contains_key(self.session) {
            return Ok(State::Held);
        }
        if !i64::try_from(known.holders.len()).is_ok_and(|held| held < self.limit) {
            return Ok(State::Busy);
        }
        known.holders.insert(self.session.to_owned(), true);
        self.replace(row, &known).map(State::Free)
    }

    pub(super) fn is_held<E>(&self, reply: &Reply) -> Result<bool, Error<E>> {
        let rows = self.rows(reply)?;
        if self.is_mutex() {
            return Ok(rows.first().is_some_and(|row| row.session == self.session));
        }
        Ok(self.holders(&rows)?.1.holders.contains_key(self.session))
    }

    /// The last one to go deletes the lock's key.
    pub(super) fn cleanup<E>(&self, reply: &Reply) -> Result<Cleanup, Error<E>> {
        let (rows, mut cleanup) = (self.rows(reply)?, Cleanup::default());
        if self.is_mutex() {
            let unused = rows.first().filter(|row| row.session.is_empty() && row.flags == MUTEX);
            cleanup.deletes.extend(unused.map(Request::delete));
            return Ok(cleanup);
        }
        let (row, mut known) = self.holders(&rows)?;
        known.holders.remove(self.session);
        if known.holders.is_empty() {
            cleanup.deletes.extend(row.map(Request::delete));
        } else {
            cleanup.update = Some(self.replace(row, &known)?);
        }
        let own = self.key(self.session);
        cleanup.deletes.extend(rows.iter().find(|row| row.key == own).map(Request::delete));
        Ok(cleanup)
    }
}
