//! Replays all snapshots and segments of a data directory, oldest first. It writes nothing, and the server may be running.
//!
//! At each snapshot the replayed state must equal the stored one. If it does not, or entries are missing, the reader
//! reports a gap and goes on from that snapshot. This covers recoveries, and followers that were sent a snapshot.
//! A damaged file causes a gap too. It is an error only if no sound snapshot follows it.

use std::ops::ControlFlow;
use std::path::PathBuf;

use thiserror::Error;

use super::listing::{Listing, find, name_in};
use crate::mutant::{Mutant, Planted};
use crate::raft::record::{self, Next};
use crate::raft::wal::{Corruption, Position, Watermark};
use crate::raft::{Content, LogId, Replay};
use crate::storage::files::{DIR, read_optional};
use crate::storage::{Files, StorageError, snapshots, wal};
use crate::store::{Snapshot, Store, Watched};

/// Why the history cannot be read, or lacks the point that was asked for.
#[derive(Clone, Debug, Error)]
pub enum HistoryError {
    #[error(transparent)]
    Storage(StorageError),
    #[error("{} {problem}. Use the data directory of another server, or a backup", path.display())]
    Damaged { path: PathBuf, problem: String },
    #[error(
        "{} is missing, or is cut off before byte {length}. If this directory was copied while its server ran, delete \
         server/synced in the copy; otherwise use the data directory of another server, or a backup", path.display()
    )]
    EndsEarly { path: PathBuf, length: u64 },
    #[error("the history begins at index {0}: name a later point, or use a backup")]
    TooEarly(u64),
    #[error(
        "the history ends at index {0}: name an earlier point, or leave out -before to get the newest state"
    )]
    TooLate(u64),
    #[error(
        "this server lacks the changes from index {0} to {1}: use the data directory of another server"
    )]
    InGap(u64, u64),
    #[error(
        "the history does not show what the keys were at that time: its times are complete only from index {0} on. Name \
         an index that `consul kv history` lists, or use a backup"
    )]
    Undated(u64),
    #[error(
        "the leader's clock has jumped, so the times do not show whether the change at index {0} came before that time. \
         Name an index that `consul kv history` lists"
    )]
    ClockJump(u64),
}

impl From<StorageError> for HistoryError {
    fn from(error: StorageError) -> Self {
        match error {
            // Its text advises a server that cannot start to give up its data.
            StorageError::Corrupt { path, problem, .. } => Self::Damaged { path, problem },
            other => Self::Storage(other),
        }
    }
}

/// A step of the replay.
pub enum Event<'a> {
    /// The oldest state.
    Start(&'a Store),
    /// The state with which the history goes on, although the entries that lead to it are unknown.
    Gap(&'a Store),
    /// A file cannot be read. The replay goes on with a later snapshot.
    Damage(&'a HistoryError),
    /// An entry has been applied.
    Entry(Entry<'a>),
    /// So many percent of the segments have been read.
    Progress(usize),
}

/// An entry, with the state after it.
pub struct Entry<'a> {
    pub state: &'a Store,
    /// `false` beyond the stored commit index. That index lags, so most such entries are committed too.
    pub is_committed: bool,
    pub(super) term: u64,
    pub(super) content: &'a Content,
    pub(super) changed: &'a [Watched],
}

/// Why the replay ends before the last entry.
enum Halt {
    /// The visitor has seen enough.
    Done,
    Failed(HistoryError),
}

impl<E: Into<HistoryError>> From<E> for Halt {
    fn from(error: E) -> Self {
        Self::Failed(error.into())
    }
}

/// What a snapshot says about the state at its index. Its rows are dropped, so that at most two states are in memory.
struct Checkpoint {
    index: u64,
    /// The term of its last entry and the hash of its state; `None` if the file is damaged.
    content: Option<(u64, u64)>,
}

struct Reader<'a> {
    files: &'a dyn Files,
    listing: Listing,
    /// How far the WAL was synced before the files were listed.
    synced: Position,
    visit: &'a mut dyn FnMut(Event<'_>) -> ControlFlow<()>,
}

/// Shows every state of a data directory to `visit`, until that breaks off.
///
/// # Errors
/// The directory is not a server's, or a file that the newest state needs is damaged or cut off.
pub fn read(
    files: &dyn Files,
    mutant: Planted,
    visit: &mut dyn FnMut(Event<'_>) -> ControlFlow<()>,
) -> Result<(), HistoryError> {
    let watermark = read_optional(files, wal::WATERMARK)?.and_then(|it| Watermark::decode(&it));
    let synced = watermark.unwrap_or_default().end();
    match (Reader { files, listing: Listing::all(files)?, synced, visit }).run(mutant) {
        Ok(()) | Err(Halt::Done) => Ok(()),
        Err(Halt::Failed(error)) => Err(error),
    }
}

impl Reader<'_> {
    fn run(&mut self, mutant: Planted) -> Result<(), Halt> {
        let first = self.snapshot_from(0)?;
        if first.is_none() && self.listing.segments.is_empty() {
            return Err(StorageError::Empty(self.files.path("")).into());
        }
        let mut replay = Replay::new(first);
        self.show(Event::Start(replay.store()))?;
        while let Some(snapshot) = self.follow(&mut replay)? {
            let mut next = Replay::new(Some(snapshot));
            if mutant.is(Mutant::HistoryCrossesGap) {
                replay.store_mut().pass(next.applied());
                std::mem::swap(replay.store_mut(), next.store_mut());
            }
            replay = next;
            self.show(Event::Gap(replay.store()))?;
        }
        Ok(())
    }

    fn show(&mut self, event: Event<'_>) -> Result<(), Halt> {
        if (self.visit)(event).is_break() { Err(Halt::Done) } else { Ok(()) }
    }

    /// Replays up to the next gap, and returns the snapshot after it; `None` at the end of the WAL.
    fn follow(&mut self, replay: &mut Replay) -> Result<Option<Snapshot>, Halt> {
        let first = self.listing.first_after(replay.applied());
        let segments = Vec::from_iter(self.listing.segments.range(first..).copied());
        let skipped = self.listing.segments.len() - segments.len();
        let mut checkpoint = self.checkpoint_after(replay.applied());
        for (at, &number) in segments.iter().enumerate() {
            let continuity = self.read_segment(replay, number, segments.get(at + 1).copied());
            let unreached = self.apply_committed(replay, &mut checkpoint)?;
            if unreached.is_some() || !matches!(continuity, Ok(true)) {
                let index = unreached.unwrap_or(replay.applied() + 1);
                return self.resume(index, number, continuity.err());
            }
            self.show(Event::Progress(100 * (skipped + at + 1) / (skipped + segments.len())))?;
        }
        if let Some(Checkpoint { index, .. }) = checkpoint {
            return self.resume(index, replay.end().segment, None);
        }
        if replay.end() < self.synced && self.synced.offset > 0 {
            let path = self.path_of(self.synced.segment);
            return Err(HistoryError::EndsEarly { path, length: self.synced.offset }.into());
        }
        self.apply(replay, u64::MAX, false)?;
        Ok(None)
    }

    /// Returns `false` if the segment is gone, or does not continue what was read before.
    fn read_segment(
        &self,
        replay: &mut Replay,
        number: u64,
        next: Option<u64>,
    ) -> Result<bool, HistoryError> {
        let Some((_, mut bytes)) = find(self.files, wal::PREFIX, number, |it| self.files.read(it))?
        else {
            return Ok(false);
        };
        if next.is_none() {
            self.drop_concurrent_writes(number, &mut bytes);
        }
        replay.read(number, &bytes.into(), next).map_err(|corruption| {
            let problem = match corruption {
                Corruption::Lost(end) => {
                    format!("is damaged or cut off before byte {}", end.offset)
                }
                _ => corruption.to_string(),
            };
            HistoryError::Damaged { path: self.path_of(corruption.segment()), problem }
        })
    }

    /// A running server writes into the zeros of its last segment while that is being read. The bytes can then have a hole before
    /// later writes, which would pass for damage. So behind what was synced beforehand, they end with the last whole record.
    /// The copy of a running server's files has no watermark. There only zeros in place of a record count as such a hole.
    fn drop_concurrent_writes(&self, number: u64, bytes: &mut Vec<u8>) {
        if number < self.synced.segment {
            return;
        }
        let synced = if number == self.synced.segment { self.synced.offset } else { 0 };
        let mut end = usize::try_from(synced).unwrap_or(usize::MAX);
        while let Next::Record(_, next) = record::next(bytes, end) {
            end = next;
        }
        if self.synced != Position::default() || (end > 0 && record::next(bytes, end) == Next::End)
        {
            bytes.truncate(end);
        }
    }

    /// Applies the entries that are known to be committed. Returns the index of a snapshot that they do not lead to.
    fn apply_committed(
        &mut self,
        replay: &mut Replay,
        checkpoint: &mut Option<Checkpoint>,
    ) -> Result<Option<u64>, Halt> {
        while let Some(Checkpoint { index, content }) = *checkpoint {
            let Some((_, hash)) = content.filter(|&(term, _)| replay.has(LogId { index, term }))
            else {
                // A snapshot from the leader has replaced the end of this log, or may have done so if it cannot be read. The
                // commit index that was stored after it says nothing about the replaced entries.
                if replay.committed() >= index {
                    return Ok(Some(index));
                }
                break;
            };
            // The last entry of a snapshot is committed, and by Raft's log matching so are all before it.
            self.apply(replay, index, true)?;
            if replay.store().state_hash() != hash {
                return Ok(Some(index));
            }
            *checkpoint = self.checkpoint_after(index);
        }
        self.apply(replay, replay.committed(), true)?;
        Ok(None)
    }

    fn apply(&mut self, replay: &mut Replay, last: u64, is_committed: bool) -> Result<(), Halt> {
        while let Some((term, content)) = replay.apply_next(last) {
            let (changed, content) = (&replay.store_mut().take_changed(), &content);
            let state = replay.store();
            self.show(Event::Entry(Entry { state, is_committed, term, content, changed }))?;
        }
        Ok(())
    }

    /// The snapshot with which the history goes on after a gap that showed in this segment, perhaps as damage.
    fn resume(
        &mut self,
        index: u64,
        segment: u64,
        damage: Option<HistoryError>,
    ) -> Result<Option<Snapshot>, Halt> {
        // A running server may have compacted its WAL since the files were listed.
        self.listing = Listing::all(self.files)?;
        if let Some(damage) = damage {
            self.pass_over(damage, index)?;
        }
        let snapshot = self.snapshot_from(index)?.ok_or_else(|| HistoryError::Damaged {
            path: self.path_of(segment),
            problem: format!(
                "does not continue the history at index {index}: a file before it is missing"
            ),
        })?;
        Ok(Some(snapshot))
    }

    /// Reports damage. It is an error unless the replay can go on with a snapshot at or after this index.
    fn pass_over(&mut self, damage: HistoryError, index: u64) -> Result<(), Halt> {
        if self.listing.snapshots.range(index..).next().is_none() {
            return Err(damage.into());
        }
        self.show(Event::Damage(&damage))
    }

    fn checkpoint_after(&mut self, index: u64) -> Option<Checkpoint> {
        let (index, snapshot) = self.next_snapshot(index.saturating_add(1))?;
        // Damage is reported when the replay arrives there.
        let content = snapshot.ok().map(|it| (it.term, it.store(index).state_hash()));
        Some(Checkpoint { index, content })
    }

    /// The first sound snapshot at or after an index.
    fn snapshot_from(&mut self, mut index: u64) -> Result<Option<Snapshot>, Halt> {
        while let Some((number, snapshot)) = self.next_snapshot(index) {
            index = number.saturating_add(1);
            match snapshot {
                Ok(snapshot) => return Ok(Some(snapshot)),
                Err(damage) if number == u64::MAX => return Err(damage.into()),
                Err(damage) => self.pass_over(damage, index)?,
            }
        }
        Ok(None)
    }

    /// The number and the content of the first snapshot file at or after an index.
    fn next_snapshot(&mut self, index: u64) -> Option<(u64, Result<Snapshot, HistoryError>)> {
        loop {
            let number = *self.listing.snapshots.range(index..).next()?;
            if let Some(snapshot) = self.read_snapshot(number).transpose() {
                return Some((number, snapshot));
            }
        }
    }

    /// Returns `None` if the file is no longer listed.
    fn read_snapshot(&mut self, number: u64) -> Result<Option<Snapshot>, HistoryError> {
        let files = self.files;
        if let Some((name, file)) =
            find(files, snapshots::PREFIX, number, |it| files.open_read(it))?
        {
            let (snapshot, _) = snapshots::decode(files, &name, file)?;
            if snapshot.index != number {
                let problem = format!("holds the state at index {}", snapshot.index);
                return Err(HistoryError::Damaged { path: files.path(&name), problem });
            }
            return Ok(Some(snapshot));
        }
        // The server has deleted it, so it has written a newer one. A name that is still listed is a broken link.
        self.listing = Listing::all(files)?;
        if self.listing.snapshots.contains(&number) {
            let path = files.path(&name_in(DIR, snapshots::PREFIX, number));
            return Err(HistoryError::Damaged { path, problem: "cannot be opened".to_owned() });
        }
        Ok(None)
    }

    fn path_of(&self, segment: u64) -> PathBuf {
        let found = find(self.files, wal::PREFIX, segment, |it| self.files.open_read(it));
        let name = found.ok().flatten().map(|(name, _)| name);
        self.files.path(&name.unwrap_or_else(|| name_in(DIR, wal::PREFIX, segment)))
    }
}
