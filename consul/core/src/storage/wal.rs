//! The WAL on disk: segments `log-INDEX` that are written once from start to end, the watermark `synced`, and compaction behind snapshots.
//!
//! [`crate::raft::wal`] has the format, and decides what recovery accepts.

use std::io::{self, ErrorKind};
use std::ops::Range;
use std::sync::Arc;

use super::StorageError;
use super::files::{DIR, Files, WriteFile, failed, numbered, numbers, read_optional, sync};
use super::snapshots::{self, Newest, Saved};
use crate::invariant::{Checked, ensure};
use crate::mutant::Planted;
use crate::raft::wal::{Corruption, Position, Recovered, Recovery, Watermark, marker};
use crate::raft::{LogCorruption, RecoveredState};
use crate::store::Snapshot;

pub(super) const PREFIX: &str = "log-";
pub(super) const WATERMARK: &str = "server/synced";
/// A segment is prefilled with zeros in steps of this size.
const PREFILL_BYTES: u64 = 256 << 10;
/// No step follows a write above this size, because such writes would gain less than the zeros cost.
const SMALL_WRITE_BYTES: u64 = PREFILL_BYTES / 8;

/// When a server takes snapshots and drops log entries. The default is what `consul` uses.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Compaction {
    /// A snapshot is taken after this many WAL writes, if they amount to a sixteenth of the last snapshot.
    pub snapshot_writes: u64,
    /// A snapshot is also taken after this many bytes, if they amount to the last snapshot.
    pub snapshot_bytes: u64,
    /// A WAL segment is closed at this size. Only closed segments are deleted.
    pub segment_bytes: u64,
    /// Applied entries that stay in memory, so that a slightly lagging follower needs no snapshot.
    pub trailing_entries: usize,
}

impl Default for Compaction {
    fn default() -> Self {
        Self {
            snapshot_writes: 16_384,
            snapshot_bytes: 64 << 20,
            segment_bytes: 8 << 20,
            trailing_entries: 1_024,
        }
    }
}

/// The WAL of one server.
pub(super) struct Wal {
    files: Arc<dyn Files>,
    compaction: Compaction,
    /// `None` until the disk, which was full at the start, takes a write.
    open: Option<OpenFiles>,
    /// The end of the segment that grows.
    end: Position,
    /// That segment has zeros from its end up to this offset.
    prefilled: u64,
    /// The ends of the segments before it.
    closed: Vec<Position>,
    /// The next write begins a new segment: this one is full, or the last write failed.
    pub(super) is_closing: bool,
    watermark: Watermark,
    /// Writes and bytes since the last snapshot began.
    pub(super) since_snapshot: (u64, u64),
    /// The newest snapshot that is known to be durable.
    pub(super) snapshot: Saved,
}

struct OpenFiles {
    segment: Box<dyn WriteFile>,
    watermark: Box<dyn WriteFile>,
}

/// A failed operation, with the name of its file.
struct OpenError(&'static str, String, io::Error);

impl OpenError {
    fn is_full(&self) -> bool {
        matches!(self.2.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded)
    }

    fn describe(self, files: &dyn Files) -> StorageError {
        failed(files, self.0, &self.1)(self.2)
    }
}

impl OpenFiles {
    /// Syncs the watermark, which must precede any other write, and opens the segment.
    fn new(files: &dyn Files, watermark: &Watermark, end: Position) -> Result<Self, OpenError> {
        let file = files.open_write(WATERMARK).and_then(|mut file| {
            file.write_at(0, &watermark.encode()).and_then(|()| file.sync()).map(|()| file)
        });
        let watermark = file.map_err(|error| OpenError("write", WATERMARK.to_owned(), error))?;
        Ok(Self { watermark, segment: open_segment(files, end)? })
    }
}

/// Opens a segment for appending at its end, and drops what lies behind.
fn open_segment(files: &dyn Files, end: Position) -> Result<Box<dyn WriteFile>, OpenError> {
    let name = numbered(PREFIX, end.segment);
    let file = files.open_write(&name).and_then(|mut file| file.set_len(end.offset).map(|()| file));
    let file = file.map_err(|error| OpenError("create", name, error))?;
    files.sync(DIR).map_err(|error| OpenError("sync", DIR.to_owned(), error))?;
    Ok(file)
}

/// Shortens a segment to its records, if only prefilled zeros follow them. Anything else stays for an operator to look at.
fn drop_zeros(files: &dyn Files, end: Position) -> io::Result<()> {
    let name = numbered(PREFIX, end.segment);
    let bytes = files.read(&name)?;
    let tail = usize::try_from(end.offset).ok().and_then(|at| bytes.get(at..)).unwrap_or_default();
    if !tail.is_empty() && *tail == vec![0; tail.len()] {
        files.open_write(&name)?.set_len(end.offset)?;
    }
    Ok(())
}

/// `has_data`: a snapshot or an entry comes before the damage. Without one, a recovery would yield an empty store.
fn corrupt(files: &dyn Files, corruption: &Corruption, has_data: bool) -> StorageError {
    let path = files.path(&numbered(PREFIX, corruption.segment()));
    let mut problem = corruption.to_string();
    if !has_data && matches!(corruption, Corruption::Records(_, LogCorruption::Missing { .. })) {
        problem += &format!(", and so is the snapshot {}INDEX that held it", snapshots::PREFIX);
    }
    StorageError::Corrupt { path, problem, is_salvageable: has_data }
}

/// Feeds all segments to a recovery. The inner error is the first corruption.
fn replay(
    files: &dyn Files,
    recovery: &mut Recovery,
) -> Result<Result<(), Corruption>, StorageError> {
    let segments = numbers(files, PREFIX)?;
    for (at, number) in segments.iter().enumerate() {
        let name = numbered(PREFIX, *number);
        let bytes = files.read(&name).map_err(failed(files, "read", &name))?;
        if let Err(corruption) =
            recovery.read(*number, &bytes.into(), segments.get(at + 1).copied())
        {
            return Ok(Err(corruption));
        }
    }
    Ok(Ok(()))
}

/// Reads snapshot and WAL, and writes nothing.
pub(super) fn read(files: &dyn Files, mutant: Planted) -> Result<(Recovered, Saved), StorageError> {
    let Newest { snapshot, saved, damaged } = snapshots::newest(files)?;
    // Without a readable watermark, recovery relies on the WAL alone.
    let synced = read_optional(files, WATERMARK)?.and_then(|bytes| Watermark::decode(&bytes));
    let mut recovery = Recovery::with(snapshot, synced.as_ref(), mutant);
    let replayed = replay(files, &mut recovery)?;
    let has_data = recovery.has_data();
    let recovered = replayed.and_then(|()| recovery.finish(synced));
    if let Some((needed, error)) = damaged
        && !recovered.as_ref().is_ok_and(|recovered| recovered.past.last() >= needed)
    {
        return Err(error);
    }
    Ok((recovered.map_err(|corruption| corrupt(files, &corruption, has_data))?, saved))
}

/// Replaces the WAL by the snapshot that `rebuild` makes of all that can still be read. Segments with damage are kept under
/// other names. After a crash it can be done again.
pub(super) fn salvage(
    files: &dyn Files,
    rebuild: impl FnOnce(RecoveredState) -> Result<Snapshot, StorageError>,
) -> Result<(), StorageError> {
    let (past, is_damaged) = match read(files, Planted::default()) {
        Ok((recovered, _)) => (recovered.past, recovered.lost.is_some()),
        Err(StorageError::Corrupt { is_salvageable: true, .. }) => {
            let mut recovery = Recovery::new(snapshots::newest(files)?.snapshot);
            // The replay stops at the corruption.
            let _ = replay(files, &mut recovery)?;
            (recovery.salvage(), true)
        }
        Err(error) => return Err(error),
    };
    snapshots::write(files, &rebuild(past)?)?;
    let emptied = files.open_write(WATERMARK).and_then(|mut file| file.set_len(0));
    emptied.map_err(failed(files, "write", WATERMARK))?;
    for number in numbers(files, PREFIX)?.into_iter().rev() {
        let name = numbered(PREFIX, number);
        let gone = if is_damaged {
            files.rename(&name, &format!("{name}.damaged"))
        } else {
            files.remove(&name)
        };
        gone.map_err(failed(files, "remove", &name))?;
    }
    files.remove(WATERMARK).map_err(failed(files, "remove", WATERMARK))?;
    sync(files, DIR)
}

impl Wal {
    /// Recovers the WAL, and opens it for writing. No file has changed yet when `accept` sees what was read.
    pub(super) fn open(
        shared: &Arc<dyn Files>,
        compaction: Compaction,
        mutant: Planted,
        accept: &dyn Fn(&RecoveredState) -> Result<(), StorageError>,
    ) -> Result<(Self, RecoveredState), StorageError> {
        let files = &**shared;
        files.create_dir(DIR).map_err(failed(files, "create", DIR))?;
        sync(files, "")?;
        let (Recovered { past, ends: mut closed, watermark, lost }, snapshot) =
            read(files, mutant)?;
        accept(&past)?;
        if let Some(lost) = lost.filter(|_| past.last() > 0) {
            tracing::warn!(
                target: "agent",
                "the WAL in {} ends at entry {}, but entry {} was synced: this server waits for the leader to send the rest, and stands for no election until then. If no leader can be elected, see `consul operator raft inspect`",
                files.path(DIR).display(), past.last(), lost.index
            );
        }
        snapshots::remove_partial(files);
        super::set_aside::former_history(files, past.last() == 0)?;
        if let Some(last) = closed.last() {
            // Each start begins a segment, so a server that keeps crashing would pile up zeros. Failing to drop them is harmless.
            let _ = drop_zeros(files, *last);
            // A killed process may have left its last write in the page cache, and it counts from now on.
            sync(files, &numbered(PREFIX, last.segment))?;
        }
        // A new segment, so that nothing is written behind a torn tail; the last one again if it has no entry yet.
        let next = past.last() + 1;
        let end = closed.pop_if(|last| last.segment >= next).unwrap_or(Position::new(next, 0));
        let open = match OpenFiles::new(files, &watermark, end) {
            // The server still answers reads.
            Err(error) if error.is_full() => None,
            open => Some(open.map_err(|error| error.describe(files))?),
        };
        if open.is_some() {
            // A crash may have left an older snapshot. The history would prune its segments but not the snapshot, and begin with a gap.
            snapshots::remove_before(files, snapshot.last.index);
        }
        // Otherwise every restart would postpone the snapshot, until the WAL no longer fits into memory.
        let replayed =
            closed.iter().filter(|it| it.segment > snapshot.last.index).map(|it| it.offset).sum();
        let wal = Self {
            files: Arc::clone(shared),
            compaction,
            open,
            end,
            prefilled: 0,
            closed,
            is_closing: false,
            watermark,
            since_snapshot: (past.last() - snapshot.last.index, replayed),
            snapshot,
        };
        Ok((wal, past))
    }

    fn opened(&mut self) -> Result<&mut OpenFiles, StorageError> {
        let files = &*self.files;
        let open =
            self.open.take().map_or_else(|| OpenFiles::new(files, &self.watermark, self.end), Ok);
        Ok(self.open.insert(open.map_err(|error| error.describe(files))?))
    }

    pub(super) fn check_invariants(&self, written: Option<u64>) -> Checked {
        let first = self.closed.first().unwrap_or(&self.end).segment;
        ensure(first <= self.snapshot.last.index + 1, "the WAL continues the newest snapshot")?;
        let is_ordered = self.closed.last().is_none_or(|last| last.segment < self.end.segment);
        ensure(is_ordered, "segment numbers grow")?;
        ensure(written.is_none_or(|it| it <= self.last_index()), "the WAL has the whole log")
    }

    /// The index of the last entry.
    pub(super) fn last_index(&self) -> u64 {
        self.watermark.last_index()
    }

    /// Appends and syncs records. `first` is the index of their first entry, or of the next entry if they hold none.
    /// After an error, none of the records counts as written. After [`StorageError::InDoubt`], a restart may still find them.
    pub(super) fn append(&mut self, first: u64, records: &[u8]) -> Result<(), StorageError> {
        if self.is_closing {
            self.begin_segment(first)?;
        }
        let write = [&marker(self.end.offset, self.closed.last().copied()), records].concat();
        let (offset, zeros) = (self.end.offset, self.next_prefill(write.len() as u64));
        let file = &mut self.opened()?.segment;
        let written = file.write_at(offset, &write);
        let has_reached_sync = written.is_ok();
        let synced = written.and_then(|()| {
            if let Some(zeros) = zeros.clone()
                && file.prefill(zeros.clone()).is_err()
            {
                // A disk that is nearly full keeps its space for records.
                let _ = file.set_len(zeros.start);
            }
            file.sync()
        });
        if let Err(error) = synced {
            // If this fails too, the next segment overrides what is left.
            let cut = file.set_len(offset);
            // A failed write may have stored some records. After a failed sync, a later one proves nothing about the disk.
            let is_undone = !has_reached_sync && cut.and_then(|()| file.sync()).is_ok();
            self.is_closing = true;
            let error = failed(&*self.files, "write", &numbered(PREFIX, self.end.segment))(error);
            return Err(if is_undone { error } else { StorageError::InDoubt(Box::new(error)) });
        }
        self.end.offset += write.len() as u64;
        self.prefilled = zeros.map_or(self.prefilled, |zeros| zeros.end);
        self.is_closing = self.end.offset >= self.compaction.segment_bytes;
        self.since_snapshot.0 += 1;
        self.since_snapshot.1 += write.len() as u64;
        self.watermark.wrote(records, self.end);
        self.save_watermark();
        Ok(())
    }

    /// The zeros that go behind a write of this length, if that write uses up the earlier ones.
    fn next_prefill(&self, length: u64) -> Option<Range<u64>> {
        let (start, full) = (self.end.offset + length, self.compaction.segment_bytes);
        let is_due = (self.prefilled..full).contains(&start) && length <= SMALL_WRITE_BYTES;
        is_due.then(|| start..(start + 1).next_multiple_of(PREFILL_BYTES).min(full))
    }

    fn save_watermark(&mut self) {
        // A stale watermark detects less, but never rejects a sound WAL.
        let _ = self.open.as_mut().map(|open| open.watermark.write_at(0, &self.watermark.encode()));
    }

    /// Numbers grow with time, also when entries replace older ones: recovery reads segments in that order.
    fn begin_segment(&mut self, first: u64) -> Result<(), StorageError> {
        let is_same = first == self.end.segment;
        let end =
            if is_same { self.end } else { Position::new(first.max(self.end.segment + 1), 0) };
        let zeros_from = (self.prefilled > self.end.offset).then_some(self.end.offset);
        let (files, open) = (Arc::clone(&self.files), self.opened()?);
        let _ = zeros_from.map(|offset| open.segment.set_len(offset));
        open.segment = open_segment(&*files, end).map_err(|error| error.describe(&*files))?;
        self.closed.extend((!is_same).then_some(self.end));
        (self.end, self.prefilled, self.is_closing) = (end, 0, false);
        Ok(())
    }

    /// A snapshot replaces all that was written before.
    pub(super) fn replace(&mut self, snapshot: &Snapshot) -> Result<(), StorageError> {
        self.opened()?;
        self.snapshot = self.snapshot.max(snapshots::write(&*self.files, snapshot)?);
        self.watermark.replaced(snapshot);
        self.save_watermark();
        self.begin_segment(snapshot.index + 1)
    }

    /// Whether a snapshot is due. The larger the state, the later: snapshots cost in proportion to what is written.
    pub(super) fn is_snapshot_due(&self) -> bool {
        let ((writes, bytes), state) = (self.since_snapshot, self.snapshot.bytes);
        (writes >= self.compaction.snapshot_writes && bytes >= state / 16)
            || bytes >= self.compaction.snapshot_bytes.max(state)
    }

    /// Removes the segments that the newest snapshot covers.
    pub(super) fn compact(&mut self) {
        while let Some(oldest) = self.closed.first() {
            // All entries of a segment come before the first of the next one.
            let next = self.closed.get(1).unwrap_or(&self.end).segment;
            if next > self.snapshot.last.index + 1
                || self.files.remove(&numbered(PREFIX, oldest.segment)).is_err()
            {
                break;
            }
            self.closed.remove(0);
        }
    }
}
