//! Which of the files that compaction drops a server keeps, and for how long.
//!
//! [`Retainer`] stands between the server and its [`Files`]. It turns the removal of a segment or a snapshot into a move, so
//! compaction itself is the same with and without a history. [`Retainer::prune`] later deletes what the limits exclude.

use std::io::{self, ErrorKind, SeekFrom};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::time::Duration;

use super::listing::{FOLDER, Listing, find, name_in};
use crate::mutant::{Mutant, Planted};
use crate::storage::files::{DIR, failed};
use crate::storage::{Files, ReadFile, StorageError, WriteFile, snapshots, wal};

/// The history is deleted in about this many parts, each a snapshot with the segments after it.
const PARTS: u32 = 4;

/// The limits of `server/history/`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Retention {
    /// How long changes are kept.
    pub time: Duration,
    /// The most bytes in the folder.
    pub bytes: u64,
}

/// A data directory that retains what compaction removes.
pub(crate) struct Retainer {
    files: Arc<dyn Files>,
    pub(crate) limits: Retention,
    /// Snapshots up to this index are never thinned out, because entries may be missing before them.
    kept_through: AtomicU64,
    has_grown: AtomicBool,
    mutant: Planted,
}

/// The path of `server/history/`, if there are files in it.
pub(crate) fn folder_with_files(files: &dyn Files) -> Option<PathBuf> {
    let has_files = files.list(FOLDER).is_ok_and(|names| !names.is_empty());
    has_files.then(|| files.path(FOLDER))
}

impl Retainer {
    pub(crate) fn new(files: Arc<dyn Files>, limits: Retention, mutant: Planted) -> Self {
        let (kept_through, has_grown) = (AtomicU64::new(u64::MAX), AtomicBool::new(false));
        Self { files, limits, kept_through, has_grown, mutant }
    }

    /// Notes a snapshot that may not follow from the log before it: the one that the server starts from, or one that the
    /// leader has sent. The reader needs it to go on after a gap.
    pub(crate) fn keep_through(&self, index: u64) {
        self.kept_through.store(index, SeqCst);
    }

    /// Whether a file has arrived in the folder since the last call.
    pub(crate) fn take_growth(&self) -> bool {
        self.has_grown.swap(false, SeqCst)
    }

    /// Enforces the limits. Returns the age of the oldest snapshot that is left, from which the history begins.
    pub(crate) fn prune(&self) -> Result<Duration, StorageError> {
        let all = Listing::all(&*self.files)?;
        let mut retained = Listing::retained(&*self.files)?;
        let bases = self.thin_out(&all, &retained)?;
        retained.snapshots.retain(|index| bases.contains(index));
        let snapshot_bytes = retained.snapshots.iter().map(|it| self.size(snapshots::PREFIX, *it));
        let segment_bytes = retained.segments.iter().map(|it| self.size(wal::PREFIX, *it));
        let mut bytes: u64 = snapshot_bytes.chain(segment_bytes).sum();
        for (at, &base) in bases.iter().enumerate() {
            for &unneeded in retained.segments.range(..all.first_after(base)) {
                bytes = bytes.saturating_sub(self.delete(wal::PREFIX, unneeded)?);
            }
            retained.segments.retain(|number| *number >= all.first_after(base));
            // Every change in this part is older than the snapshot that begins the next.
            let is_over = |next: &u64| {
                self.snapshot_age(*next) > self.limits.time || bytes > self.limits.bytes
            };
            if !bases.get(at + 1).is_some_and(is_over) {
                return Ok(self.snapshot_age(base));
            }
            bytes = bytes.saturating_sub(self.delete(snapshots::PREFIX, base)?);
        }
        Ok(Duration::ZERO)
    }

    /// Deletes each retained snapshot whose neighbours are less than one part apart, and returns the others. A snapshot can
    /// be 16 times as large as the log since the last one, so keeping all would leave little room for the log.
    fn thin_out(&self, all: &Listing, retained: &Listing) -> Result<Vec<u64>, StorageError> {
        let mut bases: Vec<u64> = Vec::new();
        let mut snapshots = all.snapshots.iter().copied().peekable();
        while let Some(index) = snapshots.next() {
            let is_needless = bases.last().zip(snapshots.peek()).is_some_and(|(&last, &next)| {
                let between = all.segments.range(all.first_after(last)..all.first_after(next));
                let bytes = || between.map(|it| self.size(wal::PREFIX, *it)).sum::<u64>();
                index > self.kept_through.load(SeqCst)
                    && retained.snapshots.contains(&index)
                    && self.snapshot_age(last).saturating_sub(self.snapshot_age(next))
                        < self.limits.time / PARTS
                    && bytes() < self.limits.bytes / u64::from(PARTS)
            });
            if is_needless {
                self.delete(snapshots::PREFIX, index)?;
            } else {
                bases.push(index);
            }
        }
        Ok(bases)
    }

    /// The age of a snapshot, live or retained. A move keeps the time of a file.
    fn snapshot_age(&self, index: u64) -> Duration {
        let age = |folder| self.files.age(&name_in(folder, snapshots::PREFIX, index));
        age(DIR).or_else(|| age(FOLDER)).unwrap_or_default()
    }

    fn size(&self, prefix: &str, number: u64) -> u64 {
        let size = |name: &str| self.files.open_read(name)?.seek(SeekFrom::End(0));
        find(&*self.files, prefix, number, size).ok().flatten().map_or(0, |(_, size)| size)
    }

    /// Deletes a retained file, and returns its size.
    fn delete(&self, prefix: &str, number: u64) -> Result<u64, StorageError> {
        let (name, size) = (name_in(FOLDER, prefix, number), self.size(prefix, number));
        match self.files.remove(&name) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(0),
            removed => removed.map(|()| size).map_err(failed(&*self.files, "remove", &name)),
        }
    }
}

/// Deletes all retained files, because of this error. Returns whether there were any.
fn empty(files: &dyn Files, cause: &io::Error) -> bool {
    let Listing { snapshots, segments } = Listing::retained(files).unwrap_or_default();
    // Snapshots go first and in order, so that what a crash leaves is still a history without a hole.
    let snapshots = snapshots.into_iter().map(|it| name_in(FOLDER, snapshots::PREFIX, it));
    let names = snapshots.chain(segments.into_iter().map(|it| name_in(FOLDER, wal::PREFIX, it)));
    let has_deleted = names.filter(|name| files.remove(name).is_ok()).count() > 0;
    if has_deleted {
        tracing::warn!(target: "agent", "the history in {} was deleted: {}", files.path(FOLDER).display(), files.describe(cause));
    }
    has_deleted
}

/// Whether the operation has failed on a full disk, and deleting the history has made room.
fn has_made_room<T>(files: &dyn Files, result: &io::Result<T>) -> bool {
    let is_full = |error: &io::Error| {
        matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded)
    };
    result.as_ref().is_err_and(|error| is_full(error) && empty(files, error))
}

/// Runs an operation that needs space, and repeats it if the history had to give way.
fn with_room<T>(files: &dyn Files, mut operation: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    let result = operation();
    if has_made_room(files, &result) { operation() } else { result }
}

/// A failed fsync is not repeated, because the kernel may have dropped the data. The server writes it again.
fn after_sync(files: &dyn Files, result: io::Result<()>) -> io::Result<()> {
    has_made_room(files, &result);
    result
}

impl Files for Retainer {
    fn remove(&self, name: &str) -> io::Result<()> {
        let file = name.strip_prefix(DIR).and_then(|it| it.strip_prefix('/')).unwrap_or_default();
        let is_segment = file.starts_with(wal::PREFIX);
        let is_skipped =
            is_segment && file.ends_with('3') && self.mutant.is(Mutant::HistorySkipsSegment);
        if !(is_segment || file.starts_with(snapshots::PREFIX)) || is_skipped {
            return self.files.remove(name);
        }
        self.has_grown.store(true, SeqCst);
        // An operator may delete the folder at any time.
        let target = format!("{FOLDER}/{file}");
        let moved = self.files.create_dir(FOLDER).and_then(|()| self.files.rename(name, &target));
        moved.or_else(|error| {
            // Compaction must go on. The older files are of no use without this one.
            self.files.remove(name)?;
            tracing::warn!(target: "agent", "{} is not retained: {}", self.path(name).display(), self.describe(&error));
            empty(&*self.files, &error);
            Ok(())
        })
    }

    fn open_write(&self, name: &str) -> io::Result<Box<dyn WriteFile>> {
        let file = with_room(&*self.files, || self.files.open_write(name))?;
        Ok(Box::new(Writable { file, files: Arc::clone(&self.files) }))
    }

    fn create_dir(&self, dir: &str) -> io::Result<()> {
        with_room(&*self.files, || self.files.create_dir(dir))
    }

    fn replace(&self, name: &str, content: &[u8]) -> io::Result<()> {
        with_room(&*self.files, || self.files.replace(name, content))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        with_room(&*self.files, || self.files.rename(from, to))
    }

    fn sync(&self, name: &str) -> io::Result<()> {
        after_sync(&*self.files, self.files.sync(name))
    }

    fn path(&self, name: &str) -> PathBuf {
        self.files.path(name)
    }

    fn describe(&self, error: &io::Error) -> String {
        self.files.describe(error)
    }

    fn directory_id(&self, dir: &str) -> u64 {
        self.files.directory_id(dir)
    }

    fn age(&self, name: &str) -> Option<Duration> {
        self.files.age(name)
    }

    fn exists(&self, name: &str) -> bool {
        self.files.exists(name)
    }

    fn list(&self, dir: &str) -> io::Result<Vec<String>> {
        self.files.list(dir)
    }

    fn read(&self, name: &str) -> io::Result<Vec<u8>> {
        self.files.read(name)
    }

    fn open_read(&self, name: &str) -> io::Result<Box<dyn ReadFile>> {
        self.files.open_read(name)
    }
}

/// An open file whose writes take precedence over the history.
struct Writable {
    file: Box<dyn WriteFile>,
    files: Arc<dyn Files>,
}

impl WriteFile for Writable {
    fn write_at(&mut self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        with_room(&*self.files, || self.file.write_at(offset, bytes))
    }

    /// The history does not give way to zeros, which the WAL can do without.
    fn prefill(&mut self, range: std::ops::Range<u64>) -> io::Result<()> {
        self.file.prefill(range)
    }

    fn set_len(&mut self, length: u64) -> io::Result<()> {
        with_room(&*self.files, || self.file.set_len(length))
    }

    fn sync(&mut self) -> io::Result<()> {
        after_sync(&*self.files, self.file.sync())
    }
}
