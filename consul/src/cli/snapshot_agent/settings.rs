//! The settings of the snapshot agent. Flags override the `snapshot_agent` blocks, and those override the environment.

use std::collections::BTreeMap;
use std::path::PathBuf;

use tracing::Level;
use uwasa_agent::log::parse_level;
use uwasa_consul_core::fields::Fields;
use uwasa_core::duration;
use uwasa_core::time::SECOND;

use super::{SnapshotAgentError, destinations, unsupported};
use crate::cli::api::{Api, SetupError};
use crate::cli::call::Call;
use crate::cli::{session, warn};
use crate::config::read_blocks;
use Type::{Duration, Number, Switch, Text};

const HOUR: u64 = 3_600 * SECOND;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Type {
    Text,
    Switch,
    Number,
    Duration,
}

/// Each setting with its inner block, its key, its flag and its type.
const KEYS: [(&str, &str, &str, Type); 22] = [
    ("", "http_addr", "http-addr", Text),
    ("", "token", "token", Text),
    ("", "token_file", "token-file", Text),
    ("", "datacenter", "datacenter", Text),
    ("", "ca_file", "ca-file", Text),
    ("", "ca_path", "ca-path", Text),
    ("", "cert_file", "client-cert", Text),
    ("", "key_file", "client-key", Text),
    ("", "tls_server_name", "tls-server-name", Text),
    ("log", "level", "log-level", Text),
    ("log", "enable_syslog", "syslog", Switch),
    ("log", "syslog_facility", "syslog-facility", Text),
    ("snapshot", "interval", "interval", Duration),
    ("snapshot", "retain", "retain", Number),
    ("snapshot", "stale", "stale", Switch),
    ("snapshot", "lock_key", "lock-key", Text),
    ("snapshot", "max_failures", "max-failures", Number),
    ("snapshot", "service", "service", Text),
    ("snapshot", "deregister_after", "deregister-after", Duration),
    ("snapshot", "local_scratch_path", "local-scratch-path", Text),
    ("snapshot", "copy_command", "copy-command", Text),
    ("local_storage", "path", "local-path", Text),
];

/// The blocks that say where and how backups are saved. Beside `snapshot_agent` instead of inside it they would be skipped, and
/// the backups would go to the working directory.
const INNER_BLOCKS: [&str; 6] = [
    "snapshot",
    "backup_destinations",
    "local_storage",
    "aws_storage",
    "azure_blob_storage",
    "google_storage",
];

/// Validated settings. Durations are in nanoseconds.
pub(super) struct Settings {
    /// Zero asks for a single run.
    pub(super) interval: u64,
    pub(super) retain: usize,
    pub(super) directory: PathBuf,
    pub(super) further_directories: Vec<PathBuf>,
    pub(super) copy_command: Option<String>,
    pub(super) lock_key: String,
    pub(super) max_failures: u32,
    pub(super) service: String,
    pub(super) deregister_after: u64,
    pub(super) log_level: Level,
    /// `None` if syslog is off.
    pub(super) syslog_facility: Option<String>,
}

/// The merged values of files and flags, by the name of the flag.
#[derive(Default)]
pub(super) struct Given {
    /// A switch that is on has the text `true`. An empty text counts as unset.
    texts: BTreeMap<&'static str, String>,
    numbers: BTreeMap<&'static str, i64>,
    /// The directories under `backup_destinations`, of all files.
    destinations: Vec<String>,
    /// A file has that block, so the working directory is not meant.
    has_destinations: bool,
}

impl Given {
    pub(super) fn read(call: &Call) -> Result<Self, SnapshotAgentError> {
        let (mut given, mut warnings) = (Self::default(), Vec::new());
        let paths = call.merged_lists(&["config-file", "config-dir"]);
        let read = |fields: &mut Fields| given.merge_block(fields);
        if !read_blocks(&paths, "snapshot_agent", &INNER_BLOCKS, &mut warnings, read)?
            && !paths.is_empty()
        {
            return Err(SnapshotAgentError::NoBlock(paths.join(", ")));
        }
        warnings.iter().for_each(warn);
        if call.has("token-file") {
            // The client prefers a token to a token file, but a flag must override the block.
            given.texts.remove("token");
        }
        if !call.text("local-path").is_empty() {
            given.destinations.clear();
        }
        for (_, _, flag, kind) in KEYS.into_iter().filter(|it| call.has(it.2)) {
            match kind {
                Text => drop(given.texts.insert(flag, call.text(flag).to_owned())),
                Switch => drop(given.texts.insert(flag, switch_text(call.is(flag)))),
                Number | Duration => given.numbers.extend(call.number(flag).map(|it| (flag, it))),
            }
        }
        Ok(given)
    }

    fn merge_block(&mut self, fields: &mut Fields) {
        self.merge_keys(fields, "");
        for block in ["log", "snapshot", "local_storage"] {
            fields.inner(block, |fields| self.merge_keys(fields, block));
        }
        fields.take("license_path");
        unsupported::refuse_login(fields);
        unsupported::refuse_cloud_storage(fields);
        fields.inner("backup_destinations", |fields| {
            unsupported::refuse_cloud_storage(fields);
            self.has_destinations = true;
            self.destinations.extend(destinations::directories(fields));
        });
    }

    fn merge_keys(&mut self, fields: &mut Fields, block: &str) {
        for (_, key, flag, kind) in KEYS.into_iter().filter(|it| it.0 == block) {
            match kind {
                Text => self
                    .texts
                    .extend(fields.text(key).filter(|it| !it.is_empty()).map(|it| (flag, it))),
                Switch => self.texts.extend(fields.boolean(key).map(|it| (flag, switch_text(it)))),
                Number => self.numbers.extend(fields.integer(key).map(|it| (flag, it))),
                Duration => self.numbers.extend(fields.duration(key).map(|it| (flag, it))),
            }
        }
    }

    fn text(&self, flag: &str) -> Option<&str> {
        self.texts.get(flag).map(String::as_str).filter(|text| !text.is_empty())
    }

    /// A number or a duration, which must fit `T` and pass `is_valid`.
    fn number<T: TryFrom<i64>>(
        &self,
        flag: &str,
        default: T,
        is_valid: impl Fn(&T) -> bool,
        remedy: &'static str,
    ) -> Result<T, SnapshotAgentError> {
        let Some(&number) = self.numbers.get(flag) else { return Ok(default) };
        let is_duration = KEYS.iter().any(|it| it.2 == flag && it.3 == Duration);
        let shown = if is_duration { duration::format(number) } else { number.to_string() };
        T::try_from(number).ok().filter(is_valid).ok_or_else(|| invalid(flag, shown, remedy))
    }

    pub(super) fn settings(&self) -> Result<Settings, SnapshotAgentError> {
        let text = |flag, default| self.text(flag).unwrap_or(default);
        let level = text("log-level", "info");
        let log_level =
            parse_level(if level.eq_ignore_ascii_case("error") { "err" } else { level })
                .ok_or_else(|| {
                    invalid(
                        "log-level",
                        format!("{level:?}"),
                        "use trace, debug, info, warn or err",
                    )
                })?;
        let key = text("lock-key", "consul-snapshot/lock");
        let lock_key = session::prefix(key);
        if lock_key.is_empty() {
            return Err(invalid(
                "lock-key",
                format!("{key:?}"),
                "name a key, such as backups/lock",
            ));
        }
        let is_interval = |it: &u64| *it == 0 || *it >= SECOND;
        let listed = self.destinations.iter().map(String::as_str);
        let mut directories = self.text("local-path").into_iter().chain(listed).map(PathBuf::from);
        let default = (!self.has_destinations).then(|| ".".into());
        let directory = directories.next().or(default).ok_or(SnapshotAgentError::NoDestination)?;
        Ok(Settings {
            interval: self.number(
                "interval",
                HOUR,
                is_interval,
                "use 1s or more, or 0 to save once",
            )?,
            retain: self.number("retain", 30, |_| true, "use 1 or more, or 0 to keep all")?,
            directory,
            further_directories: directories.collect(),
            copy_command: self.text("copy-command").map(str::to_owned),
            lock_key,
            max_failures: self.number("max-failures", 3, |it| *it > 0, "use 1 or more")?,
            service: text("service", "consul-snapshot").to_owned(),
            deregister_after: self.number(
                "deregister-after",
                72 * HOUR,
                |_| true,
                "use a positive duration, or 0 for never",
            )?,
            log_level,
            syslog_facility: self
                .text("syslog")
                .map(|_| text("syslog-facility", "LOCAL0").to_owned()),
        })
    }

    /// An API client with these settings, except for the flags in `without`.
    pub(super) fn api(&self, without: &[&str]) -> Result<Api, SetupError> {
        Api::new(|flag| self.text(flag).filter(|_| !without.contains(&flag)).map(str::to_owned))
    }
}

fn switch_text(is_on: bool) -> String {
    if is_on { "true".to_owned() } else { String::new() }
}

/// Names both the flag and the key, since the value may come from either.
fn invalid(flag: &str, value: String, remedy: &'static str) -> SnapshotAgentError {
    let key = KEYS.iter().find(|it| it.2 == flag).map(|(block, key, ..)| format!("{block}.{key}"));
    let setting = format!("-{flag} ({})", key.unwrap_or_default());
    SnapshotAgentError::Value { setting, value, remedy }
}
