//! The local state on disk: the directory `local/`, with one file per record. Everything here blocks.

use std::fs;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use sha2::{Digest as _, Sha256};
use tempfile::TempPath;
use uwasa_agent::go::errors::os_text;
use uwasa_consul_core::local::{Item, Record, RecordError};
use uwasa_platform::fs::{rename, sync, sync_path};
use uwasa_platform_runtime::files::restrict;

pub(super) const NAME: &str = "local";
/// An empty file which says that Uwasa has signed its last start in the gossip snapshot. Releases before 0.2.0 do not sign, and
/// delete the files with this extension at their start.
pub(super) const SIGNED: &str = "signed.tmp";
/// Extensions of files that are set aside: damaged ones, and checks whose service is gone.
const BROKEN: &str = "broken";
const ORPHANED: &str = "orphaned";

/// Why the local state cannot be read or written.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    #[error("cannot {action} {}: {}", path.display(), os_text(error))]
    Io { action: &'static str, path: PathBuf, error: io::Error },
    #[error("cannot read {}: {error}: run the version that wrote it, or remove the file", path.display())]
    Newer { path: PathBuf, error: RecordError },
    /// This error came after a file was replaced or removed.
    #[error(transparent)]
    InDoubt(Box<Self>),
}

pub(super) fn failed(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Error {
    move |error| Error::Io { action, path: path.to_owned(), error }
}

fn sync_dir(dir: &Path) -> Result<(), Error> {
    sync_path(dir).map_err(failed("sync", dir))
}

/// The directory of the local state.
#[derive(Clone, Debug)]
pub(crate) struct LocalStateDir {
    dir: PathBuf,
}

impl LocalStateDir {
    /// Creates the directory if it is missing. The caller holds the lock of the data directory.
    pub(crate) fn open(data_dir: &Path) -> Result<Self, Error> {
        let dir = data_dir.join(NAME);
        if !dir.is_dir() {
            fs::create_dir_all(&dir).map_err(failed("create", &dir))?;
            sync_dir(data_dir)?;
        }
        Ok(Self { dir })
    }

    /// Creates the directory with these records, whole or not at all.
    pub(super) fn create(
        data_dir: &Path,
        records: Vec<(Item, Option<Record>)>,
    ) -> Result<(), Error> {
        let new = Self { dir: data_dir.join("local.new") };
        // A start that has crashed may have left it.
        let _ = fs::remove_dir_all(&new.dir);
        fs::create_dir(&new.dir).map_err(failed("create", &new.dir))?;
        new.write(records)?;
        rename(&new.dir, &data_dir.join(NAME)).map_err(failed("rename", &new.dir))?;
        sync_dir(data_dir)
    }

    /// The file of an item. Its name is a hash, because ids may be long and contain any character.
    fn path(&self, item: &Item) -> PathBuf {
        let (kind, id) = match item {
            Item::Service(id) => ("service", id),
            Item::Check(id) => ("check", id),
        };
        let hash = Sha256::digest(id.as_bytes());
        let name: String = hash.iter().take(16).map(|byte| format!("{byte:02x}")).collect();
        self.dir.join(format!("{kind}-{name}.json"))
    }

    /// Writes and removes records in this order, durably. No file is replaced until all new ones are on disk, so a full disk
    /// changes nothing.
    pub(crate) fn write(&self, records: Vec<(Item, Option<Record>)>) -> Result<(), Error> {
        let mut prepared = Vec::new();
        for (item, record) in records {
            let path = self.path(&item);
            let new = record.map(|record| self.prepare(&record.encode())).transpose();
            prepared.push((new.map_err(failed("write", &path))?, path));
        }
        let mut has_changed = false;
        self.install(prepared, &mut has_changed)
            .map_err(|error| if has_changed { Error::InDoubt(Box::new(error)) } else { error })
    }

    /// Renames the new files to their paths, and removes the paths without one.
    fn install(
        &self,
        prepared: Vec<(Option<TempPath>, PathBuf)>,
        has_changed: &mut bool,
    ) -> Result<(), Error> {
        for (new, path) in prepared {
            match new {
                Some(mut new) => {
                    rename(&new, &path).map_err(failed("write", &path))?;
                    new.disable_cleanup(true);
                }
                None => match fs::remove_file(&path) {
                    Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
                    done => done.map_err(failed("remove", &path))?,
                },
            }
            *has_changed = true;
        }
        if *has_changed { sync_dir(&self.dir) } else { Ok(()) }
    }

    /// A synced temporary file, which only its owner can read.
    fn prepare(&self, text: &str) -> io::Result<TempPath> {
        let (mut file, path) =
            tempfile::Builder::new().suffix(".tmp").tempfile_in(&self.dir)?.into_parts();
        restrict(&path, 0o600)?;
        file.write_all(text.as_bytes())?;
        sync(&file)?;
        Ok(path)
    }

    /// All records. A damaged file is set aside and logged; one that the system cannot read is an error.
    pub(crate) fn load(&self) -> Result<Vec<(Item, Record)>, Error> {
        let entries = fs::read_dir(&self.dir).and_then(Iterator::collect::<io::Result<Vec<_>>>);
        let mut records = Vec::new();
        for path in entries.map_err(failed("read", &self.dir))?.iter().map(fs::DirEntry::path) {
            match path.extension().and_then(|extension| extension.to_str()) {
                Some("json") => records.extend(self.read(path)?),
                _ if path.ends_with(SIGNED) => {}
                // Left by a crash, and never acknowledged. The next start tries again.
                Some("tmp") => drop(fs::remove_file(&path)),
                Some(BROKEN) => tracing::warn!(
                    target: "agent",
                    "{} was set aside as damaged: register its service or check again, then delete the file",
                    path.display()
                ),
                _ => {}
            }
        }
        Ok(records)
    }

    fn read(&self, path: PathBuf) -> Result<Option<(Item, Record)>, Error> {
        let damage = match Record::decode(&fs::read(&path).map_err(failed("read", &path))?) {
            Ok((item, record)) if self.path(&item) == path => return Ok(Some((item, record))),
            // It could never be removed under this name.
            Ok(_) => "its name does not match its id".to_owned(),
            Err(error @ RecordError::Newer(_)) => return Err(Error::Newer { path, error }),
            Err(error) => error.to_string(),
        };
        set_aside(&path, BROKEN)?;
        tracing::error!(
            target: "agent",
            "{} is damaged ({damage}): it is set aside as .{BROKEN}; register its service or check again",
            path.display()
        );
        Ok(None)
    }

    /// Sets aside checks whose service is gone: they must not come back with a later service of that id.
    pub(crate) fn set_orphans_aside(&self, orphans: &[Item]) -> Result<(), Error> {
        for item in orphans {
            let (Item::Check(id) | Item::Service(id)) = item;
            let path = self.path(item);
            set_aside(&path, ORPHANED)?;
            tracing::warn!(
                target: "agent",
                "check {id:?} is not restored, because its service is gone: {} is set aside as .{ORPHANED}",
                path.display()
            );
        }
        if orphans.is_empty() { Ok(()) } else { sync_dir(&self.dir) }
    }
}

/// Renames a file without replacing one that was set aside earlier.
fn set_aside(path: &Path, extension: &str) -> Result<(), Error> {
    let (mut aside, mut number) = (path.with_extension(extension), 1);
    while aside.exists() {
        number += 1;
        aside = path.with_extension(format!("{number}.{extension}"));
    }
    rename(path, &aside).map_err(failed("set aside", path))
}
