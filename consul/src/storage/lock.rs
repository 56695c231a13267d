//! One agent per data directory.

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};

use thiserror::Error;
use uwasa_agent::go::errors::os_text;
use uwasa_platform::fs::create_dir_durably;
use uwasa_platform_runtime::files;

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
pub(crate) struct DataDirLock {
    _directory: File,
}

impl DataDirLock {
    /// Creates the directory if needed, and locks it. Nothing else in it may be touched before.
    ///
    /// # Errors
    /// [`LockError`].
    pub(crate) fn acquire(dir: &Path) -> Result<Self, LockError> {
        let created = create_dir_durably(dir).map_err(files::LockError::Open);
        match created.and_then(|()| files::lock_dir(dir)) {
            Ok(directory) => Ok(Self { _directory: directory }),
            Err(files::LockError::Open(error)) => Err(LockError::Create(dir.to_owned(), error)),
            Err(files::LockError::Held) => Err(LockError::InUse(dir.to_owned())),
            Err(files::LockError::Unsupported(error)) => {
                Err(LockError::Lock(dir.to_owned(), error))
            }
        }
    }
}
