//! A server's files in the operating system's file system. [`uwasa_consul_core::storage`] decides what is written, and when.

use std::fs::{self, File, OpenOptions};
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

use uwasa_agent::file::write_atomically;
use uwasa_agent::go::errors::os_text;
use uwasa_consul_core::raft::LogId;
use uwasa_consul_core::storage::{self, Files, ReadFile, StorageError, WriteFile};
use uwasa_platform::fs::{rename, sync_data, sync_path, write_at};
use uwasa_platform_runtime::files;

/// The files hold KV values: only the owner reads them.
const MODE: u32 = 0o600;
const PAGE: &[u8] = &[0; 4_096];

/// A data directory.
pub(crate) struct Directory(PathBuf);

impl Directory {
    pub(crate) fn new(data_dir: impl Into<PathBuf>) -> Self {
        Self(data_dir.into())
    }
}

/// The last log entry in a data directory. Nothing is written.
///
/// # Errors
/// The directory has no log, or the log cannot be read.
pub(crate) fn last_entry(data_dir: &Path) -> Result<LogId, StorageError> {
    storage::last_entry(&Directory::new(data_dir))
}

/// Makes created, renamed and removed files of a directory durable.
///
/// # Errors
/// The operating system's, with the name of the directory.
pub(crate) fn sync_dir(dir: &Path) -> Result<(), StorageError> {
    let failed =
        |error| StorageError::Io { verb: "sync", path: dir.to_owned(), reason: os_text(&error) };
    Directory::new(dir).sync("").map_err(failed)
}

impl Files for Directory {
    fn path(&self, name: &str) -> PathBuf {
        if name.is_empty() { self.0.clone() } else { self.0.join(name) }
    }

    fn describe(&self, error: &io::Error) -> String {
        os_text(error)
    }

    /// The device number is left out: it changes when a volume is attached to another host.
    fn age(&self, name: &str) -> Option<std::time::Duration> {
        fs::metadata(self.path(name)).ok()?.modified().ok()?.elapsed().ok()
    }

    fn directory_id(&self, dir: &str) -> u64 {
        let path = self.path(dir);
        let (Ok(about), Ok((_, inode))) = (fs::metadata(&path), files::identity(&path)) else {
            return 0;
        };
        let born = about.created().ok().and_then(|at| at.duration_since(UNIX_EPOCH).ok());
        inode ^ born.map_or(0, |born| born.as_secs() << 32)
    }

    fn exists(&self, name: &str) -> bool {
        self.path(name).exists()
    }

    fn create_dir(&self, dir: &str) -> io::Result<()> {
        fs::create_dir_all(self.path(dir))
    }

    fn list(&self, dir: &str) -> io::Result<Vec<String>> {
        let mut names = Vec::new();
        for entry in fs::read_dir(self.path(dir))? {
            // A name that is not UTF-8 is not a server's.
            names.extend(entry?.file_name().into_string());
        }
        Ok(names)
    }

    fn read(&self, name: &str) -> io::Result<Vec<u8>> {
        fs::read(self.path(name))
    }

    fn open_read(&self, name: &str) -> io::Result<Box<dyn ReadFile>> {
        Ok(Box::new(File::open(self.path(name))?))
    }

    fn open_write(&self, name: &str) -> io::Result<Box<dyn WriteFile>> {
        let mut options = OpenOptions::new();
        options.create(true).write(true).truncate(false);
        Ok(Box::new(Writable(files::open(&mut options, &self.path(name), MODE)?)))
    }

    fn replace(&self, name: &str, content: &[u8]) -> io::Result<()> {
        write_atomically(&self.path(name), content, MODE)
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        rename(&self.path(from), &self.path(to))
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        fs::remove_file(self.path(name))
    }

    fn sync(&self, name: &str) -> io::Result<()> {
        sync_path(&self.path(name))
    }
}

struct Writable(File);

impl WriteFile for Writable {
    fn write_at(&mut self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        write_at(&self.0, bytes, offset)
    }

    fn prefill(&mut self, range: Range<u64>) -> io::Result<()> {
        // `fallocate` would not do: the first write to each of its blocks still changes the file's metadata. The zeros are written
        // page by page, because Linux would cache one large write in large folios, which make each small write to them costly.
        let mut at = range.start;
        while at < range.end {
            let length = (PAGE.len() as u64 - at % PAGE.len() as u64).min(range.end - at);
            write_at(&self.0, &PAGE[..usize::try_from(length).unwrap_or(PAGE.len())], at)?;
            at += length;
        }
        Ok(())
    }

    fn set_len(&mut self, length: u64) -> io::Result<()> {
        self.0.set_len(length)
    }

    fn sync(&mut self) -> io::Result<()> {
        sync_data(&self.0)
    }
}

#[cfg(test)]
#[cfg(unix)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "a test may stop at what must not happen")]

    use std::os::unix::fs::PermissionsExt as _;
    use std::sync::Arc;
    use std::time::Duration;

    use uwasa_consul_core::entry::Peer;
    use uwasa_consul_core::server::{Server, Settings};
    use uwasa_core::time::Instant;

    use super::*;

    #[test]
    fn only_the_owner_reads_the_files_of_a_server() {
        let dir = tempfile::tempdir().unwrap();
        let settings = Settings::new(Peer::default(), 1, Duration::from_secs(1));
        let files = Arc::new(Directory::new(dir.path()));
        Server::open(settings, Some(files.clone()), [0; 32], Instant::ZERO).unwrap();
        assert_eq!(last_entry(dir.path()).unwrap().index, 2);
        let names = files.list("server").unwrap();
        assert_eq!(names.len(), 4, "{names:?}");
        for name in names {
            let mode = fs::metadata(dir.path().join("server").join(&name)).unwrap().permissions();
            assert_eq!(mode.mode() & 0o077, 0, "{name}");
        }
    }

    #[test]
    fn an_error_names_the_file_in_the_words_of_go() {
        let dir = tempfile::tempdir().unwrap();
        let expected =
            format!("cannot read {}/server: no such file or directory", dir.path().display());
        assert_eq!(last_entry(dir.path()).unwrap_err().to_string(), expected);
    }
}
