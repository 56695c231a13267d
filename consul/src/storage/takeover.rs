//! The first start on a data directory of HashiCorp's Consul. Its files are only read, so that Consul can start on them again.
//!
//! Services and checks become local state. The files that both programs write in one format are copied to `uwasa/`. If Consul
//! runs on the directory again, the next start takes it over anew.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use uwasa_agent::file::{read_bytes, write_atomically};
use uwasa_consul_core::agent::{KNOWN_SERVERS_FILE, known_servers_after_consul};
use uwasa_consul_core::local::takeover::{Problem, Takeover};
use uwasa_consul_core::local::{Item, Record};
use uwasa_platform::fs::{rename, sync_path};

use super::fingerprints::{self, Fingerprints};
use super::local_state::{self, Error, LocalStateDir, failed};
use super::traces;

const COPIES: &str = "uwasa";
pub(super) const COPIED_GOSSIP: &str = "uwasa/serf";
/// The flight recording in [`COPIES`]. Every agent has one, so it is no sign of a takeover.
const RECORDING: &str = "gossip.flight";
pub(super) const SERVER: &str = "server";
const SHARED: [&str; 5] = [
    "serf/local.keyring",
    "serf/remote.keyring",
    "serf/local.snapshot",
    "serf/remote.snapshot",
    "acl-tokens.json",
];
/// The log of a Consul server: in BoltDB, or from 1.21 on in a WAL.
const RAFT_LOGS: [&str; 2] = ["raft/raft.db", "raft/wal"];
/// They hold secrets.
const MODE: u32 = 0o600;

/// The directory of the keyrings, the gossip snapshots and the saved tokens.
pub(crate) fn shared_files(data_dir: &str) -> PathBuf {
    let copies = Path::new(data_dir).join(COPIES);
    if copies.join("serf").is_dir() { copies } else { data_dir.into() }
}

/// The default path of the flight recording.
pub(crate) fn recording_path(data_dir: &str) -> PathBuf {
    Path::new(data_dir).join(COPIES).join(RECORDING)
}

/// The Raft log that a Consul server has left in a data directory.
pub(crate) fn consul_log(data_dir: &str) -> Option<PathBuf> {
    RAFT_LOGS
        .iter()
        .map(|name| Path::new(data_dir).join(name))
        .find(|path| !data_dir.is_empty() && path.exists())
}

/// Whether the operator has moved Consul's Raft log out of a data directory after Uwasa had found it there.
pub(crate) fn has_lost_consul_log(data_dir: &str) -> bool {
    !data_dir.is_empty()
        && consul_log(data_dir).is_none()
        && fingerprints::has_seen_log(Path::new(data_dir))
}

/// Why an agent cannot start on a data directory that Consul has used.
#[derive(Debug, thiserror::Error)]
pub(crate) enum TakeoverError {
    #[error(transparent)]
    Files(#[from] Error),
    /// Only the operator knows whether this was a way back, or an accidental start beside the only copy of the cluster's data.
    #[error(
        "Consul has run on {} after Uwasa ({file} has changed), so the data in server/ may be outdated. To move from Consul again, \
         move server/ out of that directory. If Consul ran only by accident, keep Uwasa's data with: truncate -s 0 {}. See \
         docs/consul/migration.md", dir.display(), dir.join(fingerprints::FILE).display()
    )]
    Outdated { dir: PathBuf, file: String },
}

pub(super) fn has_copies(data_dir: &Path) -> bool {
    data_dir.join(COPIED_GOSSIP).is_dir()
}

/// Whether Consul was the last program to use this directory.
///
/// # Errors
/// Consul's files cannot be read, or this is a server that has data from before Consul's last run.
pub(crate) fn is_due(data_dir: &Path, is_server: bool) -> Result<bool, TakeoverError> {
    let has = |name: &&str| data_dir.join(name).exists();
    let prints = Fingerprints::read(data_dir, has_copies(data_dir))?;
    // Consul's server always writes its Raft log.
    let has_client_run = || !has(&SERVER) && traces::has_consul_started(data_dir);
    match prints.changed().or_else(|| has_client_run().then_some(fingerprints::GOSSIP_SNAPSHOT)) {
        Some(file) if is_server && has(&SERVER) => {
            Err(TakeoverError::Outdated { dir: data_dir.into(), file: file.to_owned() })
        }
        Some(_) => Ok(true),
        // Consul's files are as they were at the takeover, so they are outdated even if the operator has deleted `local/`.
        None if prints.are_recorded() && has_copies(data_dir) => Ok(false),
        None => Ok(![local_state::NAME, SERVER].iter().any(has)
            && ["serf/local.snapshot", "services", "checks"].iter().chain(&RAFT_LOGS).any(has)),
    }
}

/// The services and checks in Consul's files.
pub(crate) struct Found {
    pub(crate) records: Vec<(Item, Record)>,
    pub(crate) problems: Vec<(PathBuf, Problem)>,
}

/// Reads Consul's services and checks, and changes nothing.
pub(crate) fn read(data_dir: &Path) -> Result<Found, Error> {
    type Take = fn(&mut Takeover, &[u8]) -> Result<(), Problem>;
    let kinds: [(&str, Take); 3] = [
        ("services", Takeover::service),
        ("checks", Takeover::check),
        ("checks/state", Takeover::check_state),
    ];
    let (mut takeover, mut problems) = (Takeover::default(), Vec::new());
    for (name, take) in kinds {
        for path in files(&data_dir.join(name))? {
            let bytes = read_bytes(&path).map_err(|error| failed("read", &path)(error.into()))?;
            problems.extend(take(&mut takeover, &bytes).err().map(|problem| (path, problem)));
        }
    }
    Ok(Found { records: takeover.into_records().collect(), problems })
}

/// The files of a directory, without Consul's unfinished ones; none if it is missing.
fn files(dir: &Path) -> Result<Vec<PathBuf>, Error> {
    let entries = match fs::read_dir(dir) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries
            .and_then(Iterator::collect::<io::Result<Vec<_>>>)
            .map_err(failed("read", dir))?,
    };
    let paths = entries.iter().map(fs::DirEntry::path);
    Ok(paths
        .filter(|path| path.is_file() && path.extension().is_none_or(|it| it != "tmp"))
        .collect())
}

/// Takes the directory over if that is due. The local state and the fingerprints appear last, so a crash repeats all of it.
pub(crate) fn run(data_dir: &Path, is_server: bool) -> Result<(), TakeoverError> {
    let record = || {
        let has_copies = has_copies(data_dir);
        Fingerprints::read(data_dir, has_copies)?.record(has_copies)
    };
    if is_due(data_dir, is_server)? {
        take_over(data_dir, is_server)?;
        record()?;
    } else if let Err(error) = record() {
        // An agent must be able to restart on a full disk.
        tracing::warn!(target: "agent", "{error}");
    }
    Ok(())
}

/// Moves what an earlier move to Uwasa has left into a new folder `earlier-move-N`.
fn set_aside(data_dir: &Path) -> Result<(), Error> {
    let names = [local_state::NAME, SERVER, KNOWN_SERVERS_FILE, COPIES];
    let mut found = Vec::from_iter(names.into_iter().filter(|name| data_dir.join(name).exists()));
    let is_recording = |it: fs::DirEntry| it.file_name().to_string_lossy().starts_with(RECORDING);
    if fs::read_dir(data_dir.join(COPIES)).is_ok_and(|it| it.flatten().all(is_recording)) {
        found.retain(|name| *name != COPIES);
    }
    let mut folders = (1..=u64::MAX).map(|number| data_dir.join(format!("earlier-move-{number}")));
    let Some(aside) = folders.find(|it| !it.exists()).filter(|_| !found.is_empty()) else {
        return Ok(());
    };
    fs::create_dir(&aside).map_err(failed("create", &aside))?;
    for name in found {
        let from = data_dir.join(name);
        rename(&from, &aside.join(name)).map_err(failed("move", &from))?;
    }
    for dir in [&aside, data_dir] {
        sync_path(dir).map_err(failed("sync", dir))?;
    }
    tracing::warn!(target: "agent", "Consul has used the data directory after Uwasa, whose older files are set aside in {}", aside.display());
    Ok(())
}

fn take_over(data_dir: &Path, is_server: bool) -> Result<(), Error> {
    let Found { records, problems } = read(data_dir)?;
    let known_servers = data_dir.join(KNOWN_SERVERS_FILE);
    let known = known_servers_after_consul(&fs::read(&known_servers).unwrap_or_default());
    set_aside(data_dir)?;
    if !is_server {
        write_atomically(&known_servers, known.as_bytes(), MODE)
            .map_err(failed("write", &known_servers))?;
    }
    let copies = data_dir.join(COPIES);
    fs::create_dir_all(copies.join("serf")).map_err(failed("create", &copies))?;
    for name in SHARED.into_iter().filter(|name| data_dir.join(name).exists()) {
        let (from, to) = (data_dir.join(name), copies.join(name));
        write_atomically(&to, &fs::read(&from).map_err(failed("read", &from))?, MODE)
            .map_err(failed("write", &to))?;
    }
    for (path, problem) in problems {
        tracing::warn!(target: "agent", "{}: {problem}", path.display());
    }
    let services = records.iter().filter(|(item, _)| matches!(item, Item::Service(_))).count();
    let checks = records.len() - services;
    LocalStateDir::create(
        data_dir,
        records.into_iter().map(|(item, record)| (item, Some(record))).collect(),
    )?;
    tracing::info!(target: "agent", "took over Consul's data directory, with {services} services and {checks} checks; its files stay as they are");
    Ok(())
}
