//! The directory of backups: saves into it, prunes it, and runs the copy command on its files.

use std::path::PathBuf;
use std::time::Duration;
use std::{fs, io};

use tokio::task::spawn_blocking;
use tokio::time::timeout;
use tracing::{debug, info, warn};
use uwasa_agent::go::errors::os_text;
use uwasa_core::time::duration_nanos;
use uwasa_platform_runtime::signal::Signal;

use super::SnapshotAgentError;
use super::schedule::{Due, Inventory, file_name, id_of};
use super::settings::Settings;
use crate::cli::api::Api;
use crate::cli::error::CliError;
use crate::cli::snapshot::{self, SnapshotError};
use crate::clock;
use crate::process::{self, Input, Job, Output, Spec, shell};

/// This file names the last backup that was copied, so that a restart does not forget a failed copy.
const LAST_COPIED: &str = ".last-copied";
/// A download that hangs must count as a failure, or its daemon would keep the lock for ever.
const DOWNLOAD_MINUTES_MAX: u64 = 30;
/// How much of the end of the copy command's output is logged.
const OUTPUT_BYTES: usize = 4_096;

/// The Unix time in nanoseconds.
pub(super) fn now() -> u64 {
    duration_nanos(clock::wall())
}

pub(super) struct Backups<'a> {
    api: &'a Api,
    settings: &'a Settings,
    /// The path is absolute, so that the copy command may change its working directory.
    directory: PathBuf,
}

impl<'a> Backups<'a> {
    /// Creates the directory and tries a write, so that a standby does not fail only when it takes over.
    pub(super) fn open(api: &'a Api, settings: &'a Settings) -> Result<Self, SnapshotAgentError> {
        let prepare = || {
            let directory = std::path::absolute(&settings.directory)?;
            fs::create_dir_all(&directory)?;
            tempfile::tempfile_in(&directory)?;
            Ok(Self { api, settings, directory })
        };
        prepare().map_err(|error| SnapshotAgentError::Directory {
            path: settings.directory.clone(),
            error,
        })
    }

    pub(super) fn path(&self, id: u64) -> PathBuf {
        self.directory.join(file_name(id))
    }

    fn inventory(&self) -> Result<Inventory, SnapshotAgentError> {
        let list = || -> io::Result<Vec<u64>> {
            let mut saved = Vec::new();
            for entry in fs::read_dir(&self.directory)? {
                let entry = entry?;
                let id = entry.file_name().to_str().and_then(id_of);
                saved.extend(id.filter(|_| entry.file_type().is_ok_and(|kind| kind.is_file())));
            }
            Ok(saved)
        };
        let saved = list().map_err(|error| SnapshotAgentError::Directory {
            path: self.directory.clone(),
            error,
        })?;
        let copied = fs::read_to_string(self.directory.join(LAST_COPIED)).ok();
        Ok(Inventory { saved, copied: copied.and_then(|name| id_of(name.trim())) })
    }

    /// Does what the current interval still needs, and returns the ID of its backup.
    pub(super) async fn complete_interval(&self) -> Result<u64, CliError> {
        let needs_copy = self.settings.copy_command.is_some();
        match self.inventory()?.due(now(), self.settings.interval, needs_copy) {
            Due::Save => self.save_and_copy().await,
            Due::Copy(id) => Ok(self.copy(id).await.map(|()| id)?),
            Due::Nothing(id) => {
                info!(target: "agent", "The current interval already has snapshot {id}");
                Ok(id)
            }
        }
    }

    /// Makes a new backup, and returns its ID.
    pub(super) async fn save_and_copy(&self) -> Result<u64, CliError> {
        let id = now();
        self.save(id).await?;
        info!(target: "agent", "Saved snapshot {id}");
        // Pruning does not wait for the copy, because an outage of the remote side would then fill the disk.
        for expired in self.inventory()?.expired(id, self.settings.retain) {
            let path = self.path(expired);
            match fs::remove_file(&path) {
                Ok(()) => debug!(target: "agent", "Pruned snapshot {expired}"),
                Err(error) => {
                    warn!(target: "agent", "Cannot prune {}: {}", path.display(), os_text(&error))
                }
            }
        }
        self.copy(id).await?;
        Ok(id)
    }

    /// The file gets its name only after it has been verified and synced.
    async fn save(&self, id: u64) -> Result<(), CliError> {
        let target = self.path(id);
        let path = target.display().to_string();
        let unwritten = move |error| SnapshotError::Write { path: path.clone(), error };
        let download = snapshot::fetch(self.api, || snapshot::spool(&target), &unwritten);
        let file = timeout(Duration::from_secs(DOWNLOAD_MINUTES_MAX * 60), download)
            .await
            .map_err(|_| SnapshotAgentError::SaveTimeout(DOWNLOAD_MINUTES_MAX))??;
        // A large file takes long to verify and to sync, and this thread must renew the session meanwhile.
        let installed = spawn_blocking(move || {
            snapshot::verify(file.as_file())?;
            snapshot::install(file, &target).map_err(unwritten)
        });
        Ok(installed.await.map_err(SnapshotAgentError::from)??)
    }

    /// Runs the copy command, if there is one. Dropping the future stops the command.
    async fn copy(&self, id: u64) -> Result<(), SnapshotAgentError> {
        let Some(command) = &self.settings.copy_command else { return Ok(()) };
        let mut job = Job::start(Spec {
            args: &shell::command(command),
            environment: &[("CONSUL_SNAPSHOT_FILE", &self.path(id).to_string_lossy())],
            input: Input::Null,
            capture: true,
            supervised: true,
        })?;
        let limit = match self.settings.interval {
            0 => Duration::MAX,
            interval => Duration::from_nanos(interval),
        };
        let mut output = Output::new(OUTPUT_BYTES);
        let status = timeout(limit, job.collect(&mut output)).await;
        if status.is_err() {
            let _ = job.stop(Signal::SIGTERM).await;
        }
        job.finish().await;
        let result = status
            .map_err(|_| SnapshotAgentError::CopyTimeout)
            .and_then(|status| Ok(process::check(status)?));
        // The output may hold credentials, so it goes to the log and not into the health check.
        for line in String::from_utf8_lossy(&output.tail).lines() {
            match result {
                Ok(()) => debug!(target: "agent", "Copy command: {line}"),
                Err(_) => warn!(target: "agent", "Copy command: {line}"),
            }
        }
        result?;
        info!(target: "agent", "Copied snapshot {id}");
        if let Err(error) = fs::write(self.directory.join(LAST_COPIED), file_name(id)) {
            warn!(target: "agent", "Cannot write {LAST_COPIED}, so a restart repeats the copy: {}", os_text(&error));
        }
        Ok(())
    }
}
