//! Finds the snapshots and segments of a data directory, while a running server may move or delete them.

use std::collections::BTreeSet;
use std::io::{self, ErrorKind};

use crate::storage::files::{DIR, failed};
use crate::storage::{Files, StorageError, snapshots, wal};

/// The folder of the files that compaction has retained.
pub(in crate::storage) const FOLDER: &str = "server/history";

/// The name of the file with this prefix and number in a folder.
pub(super) fn name_in(folder: &str, prefix: &str, number: u64) -> String {
    format!("{folder}/{prefix}{number:020}")
}

/// The numbers of the snapshots and of the segments in one or more folders.
#[derive(Clone, Default)]
pub(super) struct Listing {
    pub(super) snapshots: BTreeSet<u64>,
    pub(super) segments: BTreeSet<u64>,
}

impl Listing {
    fn of(names: &[String]) -> Self {
        let numbers = |prefix| {
            let mut found = BTreeSet::new();
            found
                .extend(names.iter().filter_map(|it| it.strip_prefix(prefix)?.parse::<u64>().ok()));
            found
        };
        Self { snapshots: numbers(snapshots::PREFIX), segments: numbers(wal::PREFIX) }
    }

    /// The files in `server/history/`.
    pub(super) fn retained(files: &dyn Files) -> Result<Self, StorageError> {
        match files.list(FOLDER) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(Self::default()),
            names => Ok(Self::of(&names.map_err(failed(files, "read", FOLDER))?)),
        }
    }

    fn live(files: &dyn Files) -> Result<Self, StorageError> {
        Ok(Self::of(&files.list(DIR).map_err(failed(files, "read", DIR))?))
    }

    /// For the live files: the index below which their retained snapshots are. Compaction never moves the newest snapshot,
    /// so a retained one from this index on was left by another log.
    fn end_of_history(&self) -> u64 {
        self.snapshots.last().or(self.segments.last()).copied().unwrap_or(0)
    }

    /// The live files and the retained ones that precede them. The live ones are listed first, so a file that moves meanwhile
    /// is not missed.
    pub(super) fn all(files: &dyn Files) -> Result<Self, StorageError> {
        let mut all = Self::live(files)?;
        let (retained, end) = (Self::retained(files)?, all.end_of_history());
        // A recovery begins the WAL anew, and may leave a retained segment with a higher number than the new ones have.
        let first_live = all.segments.first().copied().unwrap_or(end.saturating_add(1));
        all.segments.extend(retained.segments.range(..first_live));
        all.snapshots.extend(retained.snapshots.range(..end));
        Ok(all)
    }

    /// The number of the first segment that a replay from the snapshot at this index needs.
    pub(super) fn first_after(&self, index: u64) -> u64 {
        self.segments.range(..=index.saturating_add(1)).next_back().copied().unwrap_or(0)
    }
}

/// The names of all retained files, if they cannot precede the live log: that log is empty, or older than they are. The
/// newest snapshot comes last, so the answer holds until the last of these files is gone.
pub(in crate::storage) fn of_former_log(files: &dyn Files, is_log_empty: bool) -> Vec<String> {
    // A folder that cannot be listed is no reason to refuse a start.
    let Listing { snapshots, segments } = Listing::retained(files).unwrap_or_default();
    let is_ahead =
        |newest: &u64| Listing::live(files).is_ok_and(|it| *newest >= it.end_of_history());
    if !(is_log_empty || snapshots.last().is_some_and(is_ahead)) {
        return Vec::new();
    }
    let segments = segments.into_iter().map(|it| name_in(FOLDER, wal::PREFIX, it));
    segments.chain(snapshots.into_iter().map(|it| name_in(FOLDER, snapshots::PREFIX, it))).collect()
}

/// Opens a listed file in whichever folder it is by now, and returns its name too; `None` if it has been deleted.
pub(super) fn find<T>(
    files: &dyn Files,
    prefix: &str,
    number: u64,
    open: impl Fn(&str) -> io::Result<T>,
) -> Result<Option<(String, T)>, StorageError> {
    for name in [DIR, FOLDER].map(|folder| name_in(folder, prefix, number)) {
        match open(&name) {
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            opened => {
                let opened = opened.map_err(failed(files, "read", &name))?;
                return Ok(Some((name, opened)));
            }
        }
    }
    Ok(None)
}
