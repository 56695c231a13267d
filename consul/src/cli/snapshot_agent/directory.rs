//! The directory of backups. Other clusters and other programs may keep their files in it too.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Read as _, Seek as _};
use std::path::{Path, PathBuf};

use serde_json::Value;
use tempfile::NamedTempFile;
use tracing::{debug, info, warn};
use uwasa_agent::file::sync;
use uwasa_agent::go::errors::os_text;

use super::SnapshotAgentError;
use super::lineage::{self, Exemption};
use super::schedule::{self, file_name, id_of};
use crate::backup::archive::{self, ArchiveError, HEAD_BYTES};
use crate::cli::snapshot;
use crate::storage;

/// This file holds the name of the last backup that was copied, so that a restart does not forget a failed copy.
const LAST_COPIED: &str = ".last-copied";

/// The path is absolute, so that the copy command may change its working directory.
#[derive(Clone)]
pub(super) struct Directory(PathBuf);

impl Directory {
    /// Creates the directory and tries a write, so that a standby does not fail only when it takes over.
    pub(super) fn open(path: &Path) -> Result<Self, SnapshotAgentError> {
        let prepare = || {
            uwasa_platform::fs::create_dir_durably(path)?;
            tempfile::tempfile_in(path)?;
            std::path::absolute(path).map(Self)
        };
        prepare().map_err(|error| SnapshotAgentError::Directory { path: path.to_owned(), error })
    }

    /// For a further directory, which must not prevent the other backups. Its own copies fail for as long as it is unusable.
    pub(super) fn open_or_warn(path: &Path) -> Self {
        Self::open(path).unwrap_or_else(|error| {
            warn!(target: "agent", "{error}");
            Self(path.to_owned())
        })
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
        let contents = snapshot::verify(download.as_file())?;
        let origin = contents.origin();
        let ids = self.ids().map_err(|error| self.error(error))?;
        let is_intact = |old: &u64| {
            let old =
                File::open(self.path(*old)).ok().and_then(|file| snapshot::verify(&file).ok());
            origin.is_some() && old.and_then(|it| it.origin()) == origin
        };
        let found = ids.iter().copied().filter(|old| may_stand_in(*old)).filter(is_intact).max();
        if let Some(found) = found {
            info!(target: "agent", "The current interval already has snapshot {found} in {}", self.0.display());
            return Ok(found);
        }
        // Unlike `snapshot save`, this never falls back to writing in place, which could leave a part under the final name.
        let install = || {
            sync(download.as_file())?;
            download.persist(self.path(id))?;
            storage::sync_dir(&self.0).map_err(io::Error::other)
        };
        install().map_err(|error| self.error(error))?;
        info!(target: "agent", "Saved snapshot {id} in {}", self.0.display());
        if retain > 0 {
            self.prune(ids, id, &contents.meta, retain);
        }
        Ok(id)
    }

    /// Stores a copy of the backup `id` of another directory, unless this one has it already, and prunes.
    pub(super) fn store_copy(
        &self,
        source: &Self,
        id: u64,
        retain: usize,
    ) -> Result<(), SnapshotAgentError> {
        let mut original = File::open(source.path(id)).map_err(|error| source.error(error))?;
        let mut copy = || {
            let mut file = snapshot::spool(&self.path(id))?;
            io::copy(&mut original, file.as_file_mut())?;
            file.rewind().map(|()| file)
        };
        let file = copy().map_err(|error| self.error(error))?;
        self.store(file, id, |old| old == id, retain).map(drop)
    }

    fn meta(&self, id: u64) -> Option<Value> {
        archive::read_meta(File::open(self.path(id)).ok()?.take(HEAD_BYTES)).ok()
    }

    fn is_intact(&self, id: u64) -> bool {
        let path = self.path(id);
        let file = File::open(&path).map_err(ArchiveError::from);
        let verified = file.and_then(archive::verify_checksums);
        if let Err(error) = &verified {
            warn!(target: "agent", "{} is damaged, and does not count as a retained snapshot: {error}", path.display());
        }
        verified.is_ok()
    }

    /// Prunes among `ids`, now that the backup `newest` with this `meta.json` is stored.
    fn prune(&self, mut ids: Vec<u64>, newest: u64, meta: &Value, retain: usize) {
        let mut exempt = BTreeMap::new();
        if !lineage::is_identified(meta) {
            exempt.insert(Exemption::Unidentified, 1_usize);
        }
        ids.sort_unstable_by_key(|id| Reverse(*id));
        let older = Vec::from_iter(ids.iter().map(|id| self.meta(*id)));
        let mut exemptions = lineage::exemptions(meta, &older).into_iter();
        ids.retain(|_| {
            let Some(why) = exemptions.next().flatten() else { return true };
            *exempt.entry(why).or_default() += 1;
            false
        });
        for (why, count) in exempt {
            warn!(target: "agent", "{}, and {} has {count}: delete them when no cluster needs them", why.text(), self.0.display());
        }
        for id in schedule::expired(ids, newest, retain, |id| self.is_intact(id)) {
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
