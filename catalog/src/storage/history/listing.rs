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

    /// The live and the retained files. The live ones are listed first, so a file that moves meanwhile is not missed.
    pub(super) fn all(files: &dyn Files) -> Result<Self, StorageError> {
        let mut all = Self::of(&files.list(DIR).map_err(failed(files, "read", DIR))?);
        let retained = Self::retained(files)?;
        // A recovery begins the WAL anew, and may leave a retained segment with a higher number than the new ones have.
        let first_live = all.segments.first().copied().unwrap_or(u64::MAX);
        all.segments.extend(retained.segments.range(..first_live));
        all.snapshots.extend(retained.snapshots);
        Ok(all)
    }

    /// The number of the first segment that a replay from the snapshot at this index needs.
    pub(super) fn first_after(&self, index: u64) -> u64 {
        self.segments.range(..=index.saturating_add(1)).next_back().copied().unwrap_or(0)
    }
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
