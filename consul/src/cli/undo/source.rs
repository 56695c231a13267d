//! `-from` and `-before`: where earlier keys come from.

use std::fs::{self, File};
use std::io::{self, BufRead as _, BufReader, IsTerminal as _, Write as _};
use std::path::Path;

use uwasa_consul_core::storage::history::{Point, Rows, keys_before, rows_of};
use uwasa_core::time::duration_nanos;

use super::exported::{self, Scope};
use super::{UndoError, printable};
use crate::backup::archive;
use crate::cli::call::Call;
use crate::cli::warn;
use crate::clock;
use crate::storage::Directory;

/// The keys under a prefix in a backup, in an export or at a point in the history.
pub(in crate::cli) struct Source {
    pub(in crate::cli) rows: Rows,
    /// If `-before` is an age: the index that names the same point at any time.
    pub(super) fixed_point: Option<u64>,
    /// Only an export has one.
    pub(super) scope: Option<Scope>,
}

/// The share of the history that has been read, on standard error if that is a terminal.
#[derive(Default)]
pub(super) struct Progress(Option<usize>);

impl Progress {
    pub(super) fn show(&mut self, percent: usize) {
        if io::stderr().is_terminal() && self.0.replace(percent) != Some(percent) {
            // A terminal that has gone away is no reason to stop.
            let _ = write!(io::stderr(), "\rReading the history: {percent:3}%");
        }
    }

    /// Erases the line, so that other output does not follow it.
    pub(super) fn clear(&mut self) {
        if self.0.take().is_some() {
            let _ = write!(io::stderr(), "\r{:25}\r", "");
        }
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        self.clear();
    }
}

/// The data directory that `-from` names; `None` if it names a file.
pub(super) fn directory(from: &str) -> Result<Option<Directory>, UndoError> {
    if from.is_empty() {
        return Err(UndoError::NoSource);
    }
    if !fs::metadata(from).map_err(|error| unreadable(from, error))?.is_dir() {
        return Ok(None);
    }
    if matches!(Path::new(from).join("server").try_exists(), Ok(false)) {
        return Err(UndoError::NoServer(from.to_owned()));
    }
    Ok(Some(Directory::new(from)))
}

fn unreadable(path: &str, error: io::Error) -> UndoError {
    UndoError::Open { path: path.to_owned(), error }
}

/// The nanoseconds of a `-before` that is an age.
fn age(before: &str) -> Option<u64> {
    u64::try_from(uwasa_core::duration::parse(before).ok()?).ok().filter(|nanos| *nanos > 0)
}

fn point(before: &str) -> Result<Point, UndoError> {
    let ago = |nanos| Point::Time(duration_nanos(clock::wall()).saturating_sub(nanos));
    let index = before.parse().ok().map(Point::Index);
    let point = index.or_else(|| Point::at(before)).or_else(|| age(before).map(ago));
    point.ok_or_else(|| UndoError::Point(before.to_owned()))
}

/// Reads an export, or a backup of either format, to its end, and keeps only the keys under the prefix.
fn read_file(path: &str, prefix: &[u8]) -> Result<(Rows, Option<Scope>), UndoError> {
    /// The first byte of a gzip stream. No text begins with it.
    const GZIP: u8 = 0x1f;
    // The file is opened only once, because it may be a pipe, as from `git show`.
    let mut file = BufReader::new(File::open(path).map_err(|error| unreadable(path, error))?);
    if file.fill_buf().map_err(|error| unreadable(path, error))?.first() != Some(&GZIP) {
        return exported::read(path, file, prefix).map(|(rows, scope)| (rows, Some(scope)));
    }
    let mut rows = Rows::new();
    let read = archive::read(file, |_, chunk| {
        rows.extend(rows_of(&chunk.store(0), prefix));
        true
    });
    read.map(|_| (rows, None)).map_err(|error| UndoError::Backup { path: path.to_owned(), error })
}

impl Source {
    /// Reads the source that the command line names.
    ///
    /// # Errors
    /// A flag is invalid, a file cannot be read, or the history lacks the point.
    pub(in crate::cli) fn read(call: &Call, prefix: &str) -> Result<Self, UndoError> {
        let (from, before) = (call.text("from"), call.text("before"));
        let point = if call.has("before") { point(before)? } else { Point::End };
        let source = if let Some(files) = directory(from)? {
            let mut progress = Progress::default();
            let found = keys_before(&files, prefix.as_bytes(), point, &mut |it| progress.show(it))?;
            progress.clear();
            if let Some(index) = found.uncommitted {
                warn(&format!(
                    "This includes changes from index {index} on, which that server has not stored as committed yet. To leave them out, add -before={index}."
                ));
            }
            Self {
                rows: found.rows,
                fixed_point: age(before).map(|_| found.index + 1),
                scope: None,
            }
        } else if call.has("before") {
            return Err(UndoError::BeforeWithoutHistory);
        } else {
            let (rows, scope) = read_file(from, prefix.as_bytes())?;
            Self { rows, fixed_point: None, scope }
        };
        if source.rows.is_empty() {
            warn(&format!(
                "That state has no keys with the prefix \"{}\".",
                printable(prefix.as_bytes())
            ));
        }
        Ok(source)
    }
}
