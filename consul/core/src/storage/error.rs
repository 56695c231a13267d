//! Storage errors.

use std::path::{Path, PathBuf};

use thiserror::Error;

/// Why the files of a server cannot be used.
#[derive(Clone, Debug, Error)]
pub enum StorageError {
    /// A file operation failed.
    #[error("cannot {verb} {}: {reason}", path.display())]
    Io {
        /// The operation.
        verb: &'static str,
        /// The file or directory.
        path: PathBuf,
        /// The error of the file system.
        reason: String,
    },
    /// A write of the WAL has failed with this error, and the disk may have its records all the same.
    #[error(transparent)]
    InDoubt(Box<Self>),
    /// A file is damaged or missing.
    #[error("{} {problem}. Nothing was changed. {}", path.display(), remedy(path, *is_salvageable))]
    Corrupt {
        /// The file.
        path: PathBuf,
        /// What is wrong with it.
        problem: String,
        /// Whether the file `recover` gets the server going again.
        is_salvageable: bool,
    },
    /// The file `recover`, at this path, was created on a server without data.
    #[error("{} asks to go on with the data of this server, which has none: remove the file, and make it on one that has", .0.display())]
    NothingToRecover(PathBuf),
    /// The file `recover` in this data directory is too old to be trusted.
    #[error(
        "a recovery was requested over an hour ago, and the lost servers may be back. If they are not, run `consul operator raft recover {0}` again; else run `consul operator raft recover -cancel {0}`"
    )]
    StaleRecovery(String),
    /// This data directory has no log.
    #[error("{} holds nothing of a cluster", .0.display())]
    Empty(PathBuf),
}

fn remedy(path: &Path, is_salvageable: bool) -> String {
    let dir = path.parent().unwrap_or(path).display();
    let usual = format!(
        "Move {dir} away and start again: the server gets its data from the other servers, or, if there are none, from `consul snapshot restore`"
    );
    if !is_salvageable {
        return usual;
    }
    format!(
        "{usual}. To go on alone with what can still be read, create the file {dir}/recover, as `consul operator raft recover` does"
    )
}
