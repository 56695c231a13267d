//! The WAL as bytes: how writes are framed, and how recovery tells a torn write from corruption.
//!
//! A segment is a sequence of [records](super::record). Each write begins with a marker that holds its own offset. Only
//! the last write can be torn, because a write begins after the one before is synced: a broken record with a marker behind
//! it is corruption. The first marker of a segment also holds the number and length of the segment before.
//!
//! Zeros may follow the last record, because the writer prefills its segment. A write that is torn there leaves zeros in place of
//! some of its blocks, as one that extends the file can.
//!
//! That leaves the end of the WAL, where damage looks like a torn write. The [`Watermark`], a file of its own, says how far
//! the WAL was synced. It is written after each sync and not synced itself, so it may lag but is never ahead.
//!
//! Markers have index 0, so a reader that does not know them skips them. Segments without markers stay readable.

use bytes::{Buf as _, BufMut as _, Bytes};
use thiserror::Error;

use super::record::{self, Next, Record};
use super::{LogCorruption, LogId, RecoveredState, recovery};
use crate::entry::ServerId;
use crate::mutant::Planted;
use crate::store::Snapshot;

/// The first byte of the content of a marker.
const MARKER: u8 = 0xf2;

/// A position in the WAL.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Debug)]
pub struct Position {
    /// The number in the name of the segment.
    pub segment: u64,
    /// Bytes from its start.
    pub offset: u64,
}

impl Position {
    /// This offset in this segment.
    #[must_use]
    pub fn new(segment: u64, offset: u64) -> Self {
        Self { segment, offset }
    }
}

/// The marker that begins a write at `offset`. `previous`: the end of the segment before, if there is one.
#[must_use]
pub fn marker(offset: u64, previous: Option<Position>) -> Vec<u8> {
    let mut content = vec![MARKER];
    content.put_u64_le(offset);
    if let Some(previous) = previous.filter(|_| offset == 0) {
        content.put_u64_le(previous.segment);
        content.put_u64_le(previous.offset);
    }
    let mut out = Vec::new();
    record::put(&mut out, 0, 0, &content);
    out
}

/// What follows the offset in a marker; `None`: the record at `at` is none. The offset keeps a copy of a WAL inside a KV
/// value from counting.
pub(super) fn as_marker<'a>(record: &Record<'a>, at: usize) -> Option<&'a [u8]> {
    let content = record.content.strip_prefix(&[MARKER]).filter(|_| record.index == 0)?;
    content.strip_prefix(&(at as u64).to_le_bytes())
}

/// The end of the segment before, as a segment states it.
pub(super) fn stated_previous(segment: &[u8]) -> Option<Position> {
    let Next::Record(record, _) = record::next(segment, 0) else { return None };
    let mut rest = as_marker(&record, 0)?;
    Some(Position::new(rest.try_get_u64_le().ok()?, rest.try_get_u64_le().ok()?))
}

/// What is known to have been synced.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub struct Watermark {
    end: Position,
    /// The term, and the vote in it.
    vote: (u64, ServerId),
    last: LogId,
    /// The last entry of a tail that was lost, while the leader has not replaced it.
    lost: LogId,
}

impl Watermark {
    /// That of a WAL that was set aside. Its server keeps its vote, and acts in elections as if it had the entry `lost`.
    pub(crate) fn emptied(vote: (u64, ServerId), lost: LogId) -> Self {
        Self { vote, lost, ..Self::default() }
    }

    /// These records are synced, and the WAL ends at `end`.
    pub fn wrote(&mut self, records: &[u8], end: Position) {
        for record in record::unchecked(records) {
            if record.index > 0 {
                self.last = LogId { index: record.index, term: record.term };
            } else if let Some((vote, _)) = recovery::state(record.content) {
                self.vote = (record.term, vote);
            }
        }
        self.end = end;
    }

    /// How far the WAL is synced.
    pub(crate) fn end(&self) -> Position {
        self.end
    }

    /// The index of the last synced entry.
    pub(crate) fn last_index(&self) -> u64 {
        self.last.index
    }

    /// This snapshot is synced, and replaces the log.
    pub fn replaced(&mut self, snapshot: &Snapshot) {
        self.last = LogId { index: snapshot.index, term: snapshot.term };
    }

    /// The content of its file, always of the same length.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let Self { end, vote, last, lost } = *self;
        let numbers =
            [end.segment, end.offset, vote.1, last.index, last.term, lost.index, lost.term];
        let content: Vec<u8> = numbers.into_iter().flat_map(u64::to_le_bytes).collect();
        let mut out = Vec::new();
        record::put(&mut out, 0, vote.0, &content);
        out
    }

    /// Reads its file; `None`: that is damaged.
    #[must_use]
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let Next::Record(Record { term, mut content, .. }, _) = record::next(bytes, 0) else {
            return None;
        };
        let mut number = || content.try_get_u64_le().ok();
        Some(Self {
            end: Position::new(number()?, number()?),
            vote: (term, number()?),
            last: LogId { index: number()?, term: number()? },
            lost: LogId { index: number()?, term: number()? },
        })
    }
}

/// Why the WAL cannot be used.
#[derive(Clone, PartialEq, Eq, Debug, Error)]
pub enum Corruption {
    /// Records of this segment are damaged.
    #[error("is {1}")]
    Records(u64, LogCorruption),
    /// This segment is shorter than it was when it was synced.
    #[error("has lost acknowledged writes: it is missing, or damaged or cut off before byte {}", .0.offset)]
    Lost(Position),
}

impl Corruption {
    /// The number of the segment.
    #[must_use]
    pub fn segment(&self) -> u64 {
        match self {
            Self::Records(segment, _) | Self::Lost(Position { segment, .. }) => *segment,
        }
    }
}

/// Reads a WAL, segment by segment.
pub struct Recovery {
    past: RecoveredState,
    /// Where the whole records of each segment end.
    ends: Vec<Position>,
    /// The first segment that is known to be written with markers.
    marked_from: u64,
    /// Only a planted bug sets this.
    ignores_watermark: bool,
}

/// What a WAL holds.
pub struct Recovered {
    /// The recovered state and log.
    pub past: RecoveredState,
    /// Where the valid records of each segment end. The bytes after that must be truncated.
    pub ends: Vec<Position>,
    /// To be synced before anything else is written.
    pub watermark: Watermark,
    /// Synced entries up to this one are lost. The server does not campaign until the leader has replaced them.
    pub lost: Option<LogId>,
}

impl Recovery {
    /// Begins with the newest snapshot.
    #[must_use]
    pub fn new(snapshot: Option<Snapshot>) -> Self {
        Self::with(snapshot, None, Planted::default())
    }

    /// [`Self::new`] with the watermark. Its writer also writes markers, so a segment's first write that has lost its marker
    /// in a power failure is not mistaken for a damaged segment of the older format.
    pub(crate) fn with(
        snapshot: Option<Snapshot>,
        synced: Option<&Watermark>,
        mutant: Planted,
    ) -> Self {
        let mut past = RecoveredState::new(snapshot);
        past.mutant = mutant;
        // The segment that the watermark names may be older than its writer; those after it are not.
        let marked_from = synced.map_or(u64::MAX, |Watermark { end, .. }| {
            end.segment.saturating_add(u64::from(end.offset > 0))
        });
        Self { past, ends: Vec::new(), marked_from, ignores_watermark: false }
    }

    /// Reads the segment with this number; `next`: the number of the one after it.
    ///
    /// # Errors
    /// [`Corruption`].
    pub fn read(
        &mut self,
        number: u64,
        bytes: &Bytes,
        next: Option<u64>,
    ) -> Result<(), Corruption> {
        let is_needed = number > self.past.log.base.index + 1;
        if let (Some(stated), Some(found)) = (stated_previous(bytes), self.ends.last())
            && is_needed
            && *found < stated
        {
            return Err(Corruption::Lost(stated));
        }
        let whole =
            self.past.read_segment(bytes, next.unwrap_or(u64::MAX), number >= self.marked_from);
        let whole = whole.map_err(|corruption| Corruption::Records(number, corruption))?;
        self.ignores_watermark |= self.past.ends_at_zeros(bytes, whole);
        self.ends.push(Position::new(number, whole as u64));
        Ok(())
    }

    /// Whether a snapshot or an entry was read.
    pub(crate) fn has_data(&self) -> bool {
        self.past.last() > 0
    }

    /// What was read before the damage, for an operator who accepts the loss.
    #[must_use]
    pub fn salvage(self) -> RecoveredState {
        self.past
    }

    /// Compares what was read with what was synced.
    ///
    /// # Errors
    /// Synced entries are gone, and there is no other voter that has them.
    pub fn finish(self, synced: Option<Watermark>) -> Result<Recovered, Corruption> {
        let Self { mut past, ends, ignores_watermark, .. } = self;
        let synced = synced.filter(|_| !ignores_watermark);
        let (synced, last) = (synced.unwrap_or_default(), past.last_log_id());
        let promised = if synced.lost.is_after(synced.last) { synced.lost } else { synced.last };
        let lost = promised.is_after(last).then_some(promised);
        let is_set_aside = synced.last.index == 0;
        if lost.is_some() && past.voters() < 2 && !is_set_aside {
            return Err(Corruption::Lost(synced.end));
        }
        let end = ends.last().copied().unwrap_or_default();
        let is_short =
            ends.iter().any(|end| end.segment == synced.end.segment && *end < synced.end);
        // A leader never resends what a follower has acknowledged. A higher term forces an election, which resets that
        // progress.
        let is_new_loss = (is_short || end < synced.end) && !past.is_empty();
        let vote = if is_new_loss { (synced.vote.0 + 1, 0) } else { synced.vote };
        past.remember(vote);
        past.lost = lost;
        let vote = (past.log.hard.term, past.log.hard.vote);
        let watermark = Watermark { end, vote, last, lost: lost.unwrap_or_default() };
        Ok(Recovered { past, ends, watermark, lost })
    }
}
