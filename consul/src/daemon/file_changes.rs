//! Notices changes of the configuration files and certificates, for `auto_reload_config`.
//!
//! The files are read at intervals, and compared by content. That treats every way to replace a file alike, such as a rename, a copy
//! that keeps the time, or the swap of a symbolic link in a parent directory. Notifications of the system would follow the old file.

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::path::Path;
use std::time::{Duration, Instant};

use rustls::pki_types::UnixTime;
use uwasa_agent::file::read_text;
use uwasa_consul_config::files::{self, Select, Unread};

use crate::config::{self, Config};

pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// A half-written file often parses, so the files must have been unchanged for this long.
const QUIET_TIME: Duration = Duration::from_secs(2);

/// Hashes of the configuration files, and of the TLS files that those name.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Hashes {
    config: u64,
    tls: u64,
}

/// What is known of an agent's files. The methods that read them block.
#[derive(Clone)]
pub(super) struct FileChanges {
    words: Vec<String>,
    /// Those of the last valid configuration, even if they have yet to arrive, and those that were in force when it appeared.
    tls_paths: BTreeSet<String>,
    /// An automatic reload keeps some paths that the files no longer name.
    tls_paths_in_force: BTreeSet<String>,
    seen: Hashes,
    seen_since: Instant,
    /// The files at the start, or at the last attempt to reload. So a broken file is tried, and logged, only once.
    tried: Hashes,
    /// When a certificate that the last attempt has held back becomes valid.
    retry_at: Option<UnixTime>,
}

impl FileChanges {
    /// `config_hash` must be from before `config` was loaded, and the certificates must be loaded after this call. Otherwise a
    /// change during the start could go unnoticed.
    pub(super) fn new(words: &[String], config_hash: u64, config: &Config) -> Self {
        let tls_paths = tls_paths(config);
        let seen = Hashes { config: config_hash, tls: tls_hash(&tls_paths) };
        let tls_paths_in_force = tls_paths.clone();
        Self {
            words: words.to_vec(),
            tls_paths,
            tls_paths_in_force,
            seen,
            seen_since: Instant::now(),
            tried: seen,
            retry_at: None,
        }
    }

    /// Notes the configuration whose TLS settings a reload has put in force.
    pub(super) fn set_in_force(&mut self, config: &Config) {
        self.tls_paths_in_force = tls_paths(config);
    }

    /// Makes a reload due at this time, even if no file changes.
    pub(super) const fn retry_at(&mut self, time: Option<UnixTime>) {
        self.retry_at = time;
    }

    /// Reads the files. Returns whether they are worth another attempt, and have been unchanged for long enough.
    pub(super) fn is_reload_due(&mut self) -> bool {
        let config = config_hash(&self.words);
        if config != self.seen.config
            && let Ok(loaded) = config::load(&self.words)
        {
            self.tls_paths = &tls_paths(&loaded.config) | &self.tls_paths_in_force;
        }
        let hashes = Hashes { config, tls: tls_hash(&self.tls_paths) };
        if hashes != self.seen {
            (self.seen, self.seen_since) = (hashes, Instant::now());
        }
        let is_time = self.retry_at.is_some_and(|time| time <= UnixTime::now());
        (self.seen != self.tried || is_time) && self.seen_since.elapsed() >= QUIET_TIME
    }

    /// As [`Self::is_reload_due`], but a change that is due counts as tried from now on.
    pub(super) fn take_change(&mut self) -> bool {
        let is_due = self.is_reload_due();
        if is_due {
            self.tried = self.seen;
            self.retry_at = None;
        }
        is_due
    }

    /// Reads the files before a reload that an operator has asked for, so that no automatic one repeats it.
    pub(super) fn skip_change(&mut self) {
        self.is_reload_due();
        self.tried = self.seen;
        self.retry_at = None;
    }
}

fn tls_paths(config: &Config) -> BTreeSet<String> {
    config.rpc_tls.paths().chain(config.https_tls.paths()).cloned().collect()
}

fn tls_hash(paths: &BTreeSet<String>) -> u64 {
    // Any file in `ca_path` may hold a certificate.
    hash(&Vec::from_iter(paths.iter().cloned()), Select::Matching(|_| true))
}

/// The hash of the configuration files that the command line names.
pub(super) fn config_hash(words: &[String]) -> u64 {
    config::named_paths(words).map_or(0, |(paths, select)| hash(&paths, select))
}

/// Hashes the names and contents of files. A file that cannot be read counts too, so that a repaired permission is a change.
fn hash(paths: &[String], select: Select) -> u64 {
    // A pipe can be read only once.
    let read = |path: &Path| if path.is_file() { read_text(path) } else { Ok(String::new()) };
    let mut hasher = DefaultHasher::new();
    for source in files::load(paths, select, read) {
        if !matches!(source.text, Err(Unread::Skipped)) {
            (source.path, source.text.ok()).hash(&mut hasher);
        }
    }
    hasher.finish()
}
