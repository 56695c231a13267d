//! A semaphore in the KV store: each contender has its own key, and one key lists the holders.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use uwasa_agent::go::base64;

use super::LockError;
use crate::cli::session::{Attempt, RETRY_INTERVAL, Session};
use crate::watch::Pair;

/// The KV flags that mark a semaphore key.
const FLAGS: u64 = 16_210_313_421_097_356_768;

/// The limit and the current holders.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Holders {
    limit: i64,
    #[serde(default)]
    holders: BTreeMap<String, bool>,
}

/// One contender for a semaphore.
pub(super) struct Semaphore<'a> {
    pub(super) session: &'a Session<'a>,
    pub(super) prefix: String,
    pub(super) limit: i64,
}

impl Semaphore<'_> {
    fn own(&self) -> String {
        format!("{}/{}", self.prefix, self.session.id)
    }

    fn list(&self) -> String {
        format!("{}/.lock", self.prefix)
    }

    /// The entry that lists the holders, if it exists, and the holders whose sessions are still alive.
    fn holders<'r>(&self, rows: &'r [Pair]) -> Result<(Option<&'r Pair>, Holders), LockError> {
        let list = self.list();
        let row = rows.iter().find(|row| row.key == list);
        let mut known = Holders { limit: self.limit, holders: BTreeMap::new() };
        if let Some(row) = row {
            if row.flags != FLAGS {
                return Err(LockError::NotASemaphore { key: list, flags: row.flags });
            }
            let value = base64::decode(row.value.as_deref().unwrap_or_default())
                .map_err(|reason| LockError::HoldersEncoding { key: list.clone(), reason })?;
            known = serde_json::from_slice(&value)
                .map_err(|error| LockError::Holders { key: list, error })?;
            if known.limit != self.limit {
                return Err(LockError::LimitConflict { stored: known.limit, local: self.limit });
            }
        }
        let is_alive = |id: &String| {
            let key = format!("{}/{id}", self.prefix);
            rows.iter().any(|row| row.key == key && &row.session == id)
        };
        known.holders.retain(|id, _| is_alive(id));
        Ok((row, known))
    }

    async fn write(&self, row: Option<&Pair>, holders: &Holders) -> Result<bool, LockError> {
        let index = row.map_or(0, |row| row.modify_index).to_string();
        let value = serde_json::to_vec(holders)
            .map_err(|error| LockError::Holders { key: self.list(), error })?;
        Ok(self.session.write(&self.list(), ("cas", &index), FLAGS, value).await?)
    }

    /// Writes the contender key, which shows that this session is alive.
    ///
    /// # Errors
    /// The request failed or was refused.
    pub(super) async fn contend(&self) -> Result<(), LockError> {
        let acquired =
            self.session.write(&self.own(), ("acquire", &self.session.id), FLAGS, "").await?;
        if acquired { Ok(()) } else { Err(LockError::Contender) }
    }

    /// Blocks on `index`, then takes a slot if one is free.
    ///
    /// # Errors
    /// The keys are not those of this semaphore, or the request failed.
    pub(super) async fn attempt(&self, mut index: u64) -> Result<Attempt, LockError> {
        loop {
            let (rows, at) = self.session.rows(&format!("{}/", self.prefix), true, index).await?;
            let (row, mut known) = self.holders(&rows)?;
            if known.holders.contains_key(&self.session.id) {
                return Ok(Attempt::Held);
            }
            if !i64::try_from(known.holders.len()).is_ok_and(|held| held < self.limit) {
                return Ok(Attempt::Busy(at));
            }
            known.holders.insert(self.session.id.clone(), true);
            if self.write(row, &known).await? {
                return Ok(Attempt::Held);
            }
            // Another contender won the check-and-set.
            index = 0;
        }
    }

    /// Whether the slot is still held, and the index of the response.
    ///
    /// # Errors
    /// The query failed.
    pub(super) async fn is_held(&self, index: u64) -> Result<(bool, u64), LockError> {
        let (rows, at) = self.session.rows(&format!("{}/", self.prefix), true, index).await?;
        Ok((self.holders(&rows)?.1.holders.contains_key(&self.session.id), at))
    }

    /// Releases the slot; the last holder deletes the list.
    pub(super) async fn release(&self) {
        for _ in 0..10 {
            let Ok((rows, _)) = self.session.rows(&format!("{}/", self.prefix), true, 0).await
            else {
                return;
            };
            let Ok((row, mut known)) = self.holders(&rows) else { return };
            let own = self.own();
            known.holders.remove(&self.session.id);
            let written = match row {
                Some(row) if known.holders.is_empty() => {
                    self.session.delete(row).await;
                    true
                }
                Some(_) => self.write(row, &known).await.unwrap_or(false),
                None => true,
            };
            if written {
                if let Some(row) = rows.iter().find(|row| row.key == own) {
                    self.session.delete(row).await;
                }
                return;
            }
            tokio::time::sleep(RETRY_INTERVAL / 10).await;
        }
    }
}
