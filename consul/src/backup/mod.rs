//! Backup and restore. Both are streamed: no agent holds an archive in memory, and Raft never waits for one.

pub(crate) mod archive;
mod gzip;
pub(crate) mod memory;
mod restore;
mod save;

use std::time::Duration;

pub(crate) use restore::restore;
pub(crate) use save::{Download, Downloads, save};

/// A transfer that makes no progress for so long is given up.
const STALL_TIMEOUT: Duration = Duration::from_secs(120);
/// Backups, and restores, that one agent works on at once. Each takes a thread.
const AT_ONCE: usize = 8;
