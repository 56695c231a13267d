//! Finds and orders the files of `-config-file` and `-config-dir`.
//!
//! Both flags take a file or a directory. Paths count in the order of the command line, and the files of a directory in
//! the order of their names. The caller reads the text, because each program has its own rules for pipes and devices.

use std::fs::{self, DirEntry};
use std::io;
use std::path::{Path, PathBuf};

use uwasa_core::collections::Order as _;

use crate::serf;

/// The size limit of a configuration file.
pub const BYTES_MAX: u64 = 16 << 20;

/// Which files of a directory are configuration.
#[derive(Clone, Copy, Debug)]
pub enum Select {
    /// Those that `serf` reads.
    Serf,
    /// Those whose path passes this test.
    Matching(fn(&Path) -> bool),
}

impl Select {
    /// Whether an entry is selected; `None` for a subdirectory.
    fn test(self, entry: &DirEntry) -> Option<bool> {
        match self {
            // Serf takes a link to a directory for a file, and fails to read it.
            Self::Serf => (!entry.file_type().ok()?.is_dir())
                .then(|| serf::is_config_file(&entry.file_name())),
            Self::Matching(test) => (!entry.path().is_dir()).then(|| test(&entry.path())),
        }
    }
}

/// A file, or a path that leads to none.
#[derive(Debug)]
pub struct Source<E> {
    /// Where it is, or would be.
    pub path: PathBuf,
    /// It was found in a directory, not named itself.
    pub is_found: bool,
    /// Its content, or why that cannot be read.
    pub text: Result<String, Unread<E>>,
}

/// Why a path yields no text.
#[derive(Debug)]
pub enum Unread<E> {
    /// The file is in a named directory, but is not selected.
    Skipped,
    /// The named path is missing or inaccessible.
    Open(io::Error),
    /// The directory's entries cannot be read.
    List(io::Error),
    /// The error of the caller's reader.
    Read(E),
}

/// The files that `paths` name, in merge order. A file is read only when the iterator reaches it.
pub fn load<E>(
    paths: &[impl AsRef<Path>],
    select: Select,
    read: fn(&Path) -> Result<String, E>,
) -> impl Iterator<Item = Source<E>> {
    paths.iter().map(AsRef::as_ref).flat_map(move |named| {
        let files = list(named, select).unwrap_or_else(|error| vec![(named.into(), Some(error))]);
        files.into_iter().map(move |(path, unread)| {
            let text = unread.map_or_else(|| read(&path).map_err(Unread::Read), Err);
            Source { is_found: path != named, path, text }
        })
    })
}

/// A path, and the reason not to read it.
type Listed<E> = (PathBuf, Option<Unread<E>>);

/// The file itself, or those of a directory: first the skipped ones, then the selected ones.
fn list<E>(path: &Path, select: Select) -> Result<Vec<Listed<E>>, Unread<E>> {
    // Do not open it here: a pipe can be read only once.
    if !fs::metadata(path).map_err(Unread::Open)?.is_dir() {
        return Ok(vec![(path.into(), None)]);
    }
    let mut files = Vec::new();
    for entry in fs::read_dir(path).map_err(Unread::Open)? {
        let entry = entry.map_err(Unread::List)?;
        files.extend(select.test(&entry).map(|is_selected| (is_selected, entry.path())));
    }
    files.order();
    let listed = |(is_selected, path): (bool, _)| (path, (!is_selected).then_some(Unread::Skipped));
    Ok(files.into_iter().map(listed).collect())
}
