//! The directory of backups. Other clusters and other programs may keep their files in it too.

use std::fs::{self, File};
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};

use serde_json::Value;
use tempfile::NamedTempFile;
use tracing::{debug, info, warn};
use uwasa_agent::file::sync;
use uwasa_agent::go::errors::os_text;

use super::SnapshotAgentError;
use super::schedule::{self, file_name, id_of};
use crate::backup::archive;
use crate::cli::snapshot;
use crate::storage;

/// This file holds the name of the last backup that was copied, so that a restart does not forget a failed copy.
const LAST_COPIED: &str = ".last-copied";
/// So much of the beginning of a backup is enough to read its `meta.json`.
const HEAD_BYTES: u64 = 256 << 10;

/// The datacenter and the cluster ID in a backup's `meta.json`. Both are null in those of Consul and of 0.1.6.
fn cluster(meta: &Value) -> [&Value; 2] {
    [&meta["Datacenter"], &meta["ClusterID"]]
}

/// The path is absolute, so that the copy command may change its working directory.
#[derive(Clone)]
pub(super) struct Directory(PathBuf);

impl Directory {
    /// Creates the directory and tries a write, so that a standby does not fail only when it takes over.
    pub(super) fn open(path: &Path) -> Result<Self, SnapshotAgentError> {
        let prepare = || {
            fs::create_dir_all(path)?;
            tempfile::tempfile_in(path)?;
            std::path::absolute(path).map(Self)
        };
        prepare().map_err(|error| SnapshotAgentError::Directory { path: path.to_owned(), error })
    }

    pub(super) fn path(&self, id: u64) -> PathBuf {
        self.0.join(file_name(id))
    }

    pub(super) fn error(&self, error: io::Error) -> SnapshotAgentError {
        SnapshotAgentError::Directory { path: self.0.clone(), error }
    }

    /// The IDs of the regular files that are named like a backup.
    fn ids(&self) -> io::Result<Vec<u64>> {
        let mut ids = Vec::new();
        for entry in fs::read_dir(&self.0)? {
            let entry = entry?;
            let id = entry.file_name().to_str().and_then(id_of);
            ids.extend(id.filter(|_| entry.file_type().is_ok_and(|kind| kind.is_file())));
        }
        Ok(ids)
    }

    /// Verifies a download, stores it as the backup `id` and prunes. If an intact backup of the same cluster has an ID that
    /// `may_stand_in` accepts, the download is discarded instead. Returns the ID of the backup that counts.
    pub(super) fn store(
        &self,
        download: NamedTempFile,
        id: u64,
        may_stand_in: impl Fn(u64) -> bool,
        retain: usize,
    ) -> Result<u64, SnapshotAgentError> {
        let meta = snapshot::verify(download.as_file())?.meta;
        let ids = self.ids().map_err(|error| self.error(error))?;
        let is_intact = |old: &u64| {
            let contents = File::open(self.path(*old)).ok().map(|file| snapshot::verify(&file));
            contents.is_some_and(|it| it.is_ok_and(|it| cluster(&it.meta) == cluster(&meta)))
        };
        let found = ids.iter().copied().filter(|old| may_stand_in(*old)).filter(is_intact).max();
        if let Some(found) = found {
            info!(target: "agent", "The current interval already has snapshot {found}");
            return Ok(found);
        }
        // Unlike `snapshot save`, this never falls back to writing in place, which could leave a part under the final name.
        let install = || {
            sync(download.as_file())?;
            download.persist(self.path(id))?;
            storage::sync_dir(&self.0).map_err(io::Error::other)
        };
        install().map_err(|error| self.error(error))?;
        info!(target: "agent", "Saved snapshot {id}");
        if retain > 0 {
            self.prune(ids, id, &meta, retain);
        }
        Ok(id)
    }

    /// Prunes among `ids`, now that the backup `newest` with this `meta.json` is stored.
    fn prune(&self, mut ids: Vec<u64>, newest: u64, meta: &Value, retain: usize) {
        let all = ids.len();
        // A file that cannot be read may be another user's backup. One that is read but is no archive is nobody's.
        ids.retain(|id| {
            let mut head = Vec::new();
            let file = File::open(self.path(*id));
            file.and_then(|file| file.take(HEAD_BYTES).read_to_end(&mut head)).is_ok()
                && archive::read_meta(&*head).ok().is_none_or(|old| cluster(&old) == cluster(meta))
        });
        if ids.len() < all {
            let (others, path) = (all - ids.len(), self.0.display());
            warn!(target: "agent", "Snapshots of another cluster ID or user are never pruned, and {path} has {others}: delete them when no cluster needs them");
        }
        for id in schedule::expired(ids, newest, retain) {
            let path = self.path(id);
            match fs::remove_file(&path) {
                Ok(()) => debug!(target: "agent", "Pruned snapshot {id}"),
                Err(error) => {
                    warn!(target: "agent", "Cannot prune {}: {}", path.display(), os_text(&error));
                }
            }
        }
    }

    pub(super) fn is_copied(&self, id: u64) -> bool {
        fs::read_to_string(self.0.join(LAST_COPIED)).is_ok_and(|name| name.trim() == file_name(id))
    }

    pub(super) fn record_copy(&self, id: u64) {
        if let Err(error) = fs::write(self.0.join(LAST_COPIED), file_name(id)) {
            warn!(target: "agent", "Cannot write {LAST_COPIED}, so a restart repeats the copy: {}", os_text(&error));
        }
    }
}
