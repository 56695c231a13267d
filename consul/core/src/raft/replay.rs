//! Replays a WAL one entry at a time, for a reader that wants every state and not only the last.
//!
//! Recovery's own code reads the segments, so both agree on which entries are replaced and which are committed.

use bytes::Bytes;

use super::wal::{Corruption, Position, stated_previous};
use super::{Content, LogCorruption, LogId, RecoveredState, apply, wire};
use crate::mutant::Planted;
use crate::store::{Snapshot, Store};

/// A state, and the entries that were read after it but are not applied yet.
pub(crate) struct Replay {
    past: RecoveredState,
    /// Where the whole records of the last segment end.
    end: Option<Position>,
}

impl Replay {
    /// Begins with a snapshot, or with the empty state.
    pub(crate) fn new(snapshot: Option<Snapshot>) -> Self {
        Self { past: RecoveredState::new(snapshot), end: None }
    }

    pub(crate) fn store(&self) -> &Store {
        &self.past.store
    }

    pub(crate) fn store_mut(&mut self) -> &mut Store {
        &mut self.past.store
    }

    /// The index of the last applied entry.
    pub(crate) fn applied(&self) -> u64 {
        self.past.log.base.index
    }

    /// The commit index that the segments have stated so far.
    pub(crate) fn committed(&self) -> u64 {
        self.past.log.hard.commit
    }

    /// Whether this entry was read and waits to be applied.
    pub(crate) fn has(&self, id: LogId) -> bool {
        self.past.log.get(id.index).is_some_and(|entry| entry.term == id.term)
    }

    /// Where the whole records of the last segment that was read end.
    pub(crate) fn end(&self) -> Position {
        self.end.unwrap_or_default()
    }

    /// Reads a segment; `next` is the number of the one after it. Returns `false` if entries or a segment are missing
    /// before it.
    pub(crate) fn read(
        &mut self,
        number: u64,
        bytes: &Bytes,
        next: Option<u64>,
    ) -> Result<bool, Corruption> {
        if let (Some(stated), Some(found)) = (stated_previous(bytes), self.end) {
            if stated.segment != found.segment {
                return Ok(false);
            }
            if found < stated {
                return Err(Corruption::Lost(stated));
            }
        }
        match self.past.read_segment(bytes, next.unwrap_or(u64::MAX), true) {
            Ok(whole) => self.end = Some(Position::new(number, whole as u64)),
            Err(LogCorruption::Missing { .. }) => return Ok(false),
            Err(corruption) => return Err(Corruption::Records(number, corruption)),
        }
        Ok(true)
    }

    /// Applies the next entry, unless its index is above `limit`. Returns its term and its content.
    pub(crate) fn apply_next(&mut self, limit: u64) -> Option<(u64, Content)> {
        let index = self.applied().checked_add(1).filter(|index| *index <= limit)?;
        let entry = self.past.log.get(index)?;
        let (term, content) = (entry.term, wire::decoded(entry));
        apply(&mut self.past.store, index, &content, Planted::default());
        self.past.log.applied = LogId { index, term };
        self.past.log.compact(0, 0, index);
        Some((term, content))
    }
}
