//! Why the snapshot agent does not start, or a backup fails.

use std::io;
use std::path::PathBuf;

use uwasa_agent::go::errors::os_text;
use uwasa_agent::log::SyslogError;

use crate::cli::api::ApiError;
use crate::cli::snapshot::SnapshotError;
use crate::config::ConfigError;
use crate::process::{JobError, StartError};

#[derive(Debug, thiserror::Error)]
pub(in crate::cli) enum SnapshotAgentError {
    #[error(transparent)]
    Config(#[from] ConfigError),
    #[error("No configuration file in {0} has a snapshot_agent block: add one, or use only flags")]
    NoBlock(String),
    #[error("backup_destinations names no directory: give it a local_storage with a path")]
    NoDestination,
    #[error("{setting} cannot be {value}: {remedy}")]
    Value { setting: String, value: String, remedy: &'static str },
    #[error("-{flag} {reason}")]
    Unsupported { flag: String, reason: &'static str },
    #[error("Syslog setup failed: {0}")]
    Syslog(SyslogError),
    #[error("Cannot use {} for snapshots: {}; check -local-path or local_storage.path", path.display(), os_text(error))]
    Directory { path: PathBuf, error: io::Error },
    #[error(
        "A daemon saves only its agent's datacenter, not {0:?}: run it in that datacenter, or save once with -interval=0"
    )]
    OtherDatacenter(String),
    #[error("Error registering the service {service:?}: {error}")]
    Register { service: String, error: ApiError },
    #[error("The key {0:?} exists and is not a lock: delete it, or name another with -lock-key")]
    NotALock(String),
    #[error("Error saving snapshot: the download did not end within {0} minutes")]
    SaveTimeout(u64),
    #[error(transparent)]
    Snapshot(#[from] SnapshotError),
    #[error("Error saving snapshot: {0}")]
    Verifier(#[from] tokio::task::JoinError),
    #[error("The copy command did not start: {0}")]
    CopyStart(#[from] StartError),
    #[error("The copy command failed: {0}")]
    Copy(#[from] JobError),
    #[error("The copy command was stopped, because it ran longer than the interval")]
    CopyTimeout,
    #[error("Interrupted before the backup was complete")]
    Interrupted,
}
