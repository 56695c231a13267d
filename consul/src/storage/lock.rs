//! One agent per data directory.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use rustix::fs::{FlockOperation, flock};
use thiserror::Error;
use uwasa_agent::go::errors::os_text;

/// Why an agent cannot have its data directory.
#[derive(Debug, Error)]
pub(crate) enum LockError {
    #[error("cannot create data_dir {}: {}", .0.display(), os_text(.1))]
    Create(PathBuf, io::Error),
    #[error("data_dir {} is in use by another agent: stop that one, or give this one another data_dir", .0.display())]
    InUse(PathBuf),
    #[error("cannot lock data_dir {}: {}: use a file system that supports flock", .0.display(), os_text(.1))]
    Lock(PathBuf, io::Error),
}

/// An exclusive lock that the kernel releases when the process ends, however it ends.
///
/// It is on the directory itself: a lock file could be deleted by somebody who takes it for stale.
pub(crate) struct DataDirLock {
    _directory: File,
}

impl DataDirLock {
    /// Creates the directory if needed, and locks it. Nothing else in it may be touched before.
    ///
    /// # Errors
    /// [`LockError`].
    pub(crate) fn acquire(dir: &Path) -> Result<Self, LockError> {
        let directory = fs::create_dir_all(dir).and_then(|()| File::open(dir));
        let directory = directory.map_err(|error| LockError::Create(dir.to_owned(), error))?;
        match flock(&directory, FlockOperation::NonBlockingLockExclusive) {
            Ok(()) => Ok(Self { _directory: directory }),
            Err(rustix::io::Errno::WOULDBLOCK) => Err(LockError::InUse(dir.to_owned())),
            Err(error) => Err(LockError::Lock(dir.to_owned(), error.into())),
        }
    }
}
