//! The file operations that a server needs, and the names of its files.

use std::io::{self, Read, Seek};
use std::ops::Range;
use std::path::PathBuf;
use std::time::Duration;

use uwasa_core::collections::Order as _;

use super::StorageError;

/// The directory of a server's files.
pub(crate) const DIR: &str = "server";

/// A data directory. Names are relative to it and use `/`; the empty name is the directory itself.
///
/// Nothing is durable before it is synced. New files are readable only by their owner, because they hold KV values.
pub trait Files: Send + Sync {
    /// The path by which messages name a file.
    fn path(&self, name: &str) -> PathBuf;

    /// The text by which messages describe an error of these files.
    fn describe(&self, error: &io::Error) -> String {
        error.to_string()
    }

    /// A number that stays when a directory is renamed or mounted elsewhere, and changes when it is copied; 0 if unknown.
    fn directory_id(&self, _dir: &str) -> u64 {
        0
    }

    /// How long ago a file was last written, if that is known.
    fn age(&self, _name: &str) -> Option<Duration> {
        None
    }

    /// Whether a file exists.
    fn exists(&self, name: &str) -> bool;

    /// Creates a directory and its parents, unless they exist.
    fn create_dir(&self, dir: &str) -> io::Result<()>;

    /// The names within a directory, without the directory and in any order.
    fn list(&self, dir: &str) -> io::Result<Vec<String>>;

    /// Reads a whole file.
    fn read(&self, name: &str) -> io::Result<Vec<u8>>;

    /// Opens a file to be read as a stream.
    fn open_read(&self, name: &str) -> io::Result<Box<dyn ReadFile>>;

    /// Opens a file for writing, and creates it if it is missing. Its content stays.
    fn open_write(&self, name: &str) -> io::Result<Box<dyn WriteFile>>;

    /// Replaces the content of a small file, atomically and durably.
    fn replace(&self, name: &str, content: &[u8]) -> io::Result<()>;

    /// Renames a file, in place of any file with the new name.
    fn rename(&self, from: &str, to: &str) -> io::Result<()>;

    /// Removes a file.
    fn remove(&self, name: &str) -> io::Result<()>;

    /// Makes a file's content durable or, for a directory, the files created, renamed and removed in it.
    fn sync(&self, name: &str) -> io::Result<()>;
}

/// A file that is open for reading.
pub trait ReadFile: Read + Seek {}

impl<T: Read + Seek> ReadFile for T {}

/// A file that is open for writing.
pub trait WriteFile: Send {
    /// Writes all bytes at an offset. After an error, some of them may be written.
    fn write_at(&mut self, offset: u64, bytes: &[u8]) -> io::Result<()>;

    /// Writes zeros behind the end of the content. Later writes to that range change neither the length of the file nor its blocks,
    /// so that their sync need not wait for the journal of the file system.
    fn prefill(&mut self, range: Range<u64>) -> io::Result<()>;

    /// Truncates the file, or extends it with zeros.
    fn set_len(&mut self, length: u64) -> io::Result<()>;

    /// Makes the content durable.
    fn sync(&mut self) -> io::Result<()>;
}

/// Names the operation and the file in an error of the file system.
pub(super) fn failed(
    files: &dyn Files,
    verb: &'static str,
    name: &str,
) -> impl FnOnce(io::Error) -> StorageError {
    move |error| StorageError::Io { verb, path: files.path(name), reason: files.describe(&error) }
}

/// Reads a file; `None` if it is missing.
pub(super) fn read_optional(
    files: &dyn Files,
    name: &str,
) -> Result<Option<Vec<u8>>, StorageError> {
    match files.read(name) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        bytes => bytes.map(Some).map_err(failed(files, "read", name)),
    }
}

pub(super) fn sync(files: &dyn Files, name: &str) -> Result<(), StorageError> {
    files.sync(name).map_err(failed(files, "sync", name))
}

/// The name of a file with this prefix and number.
pub(super) fn numbered(prefix: &str, number: u64) -> String {
    format!("{DIR}/{prefix}{number:020}")
}

/// The numbers of the files with this prefix, in order.
pub(super) fn numbers(files: &dyn Files, prefix: &str) -> Result<Vec<u64>, StorageError> {
    let names = files.list(DIR).map_err(failed(files, "read", DIR))?;
    let mut found: Vec<u64> =
        names.iter().filter_map(|name| name.strip_prefix(prefix)?.parse().ok()).collect();
    found.order();
    Ok(found)
}
