//! The first start on a data directory of HashiCorp's Consul. Its files are only read, so that Consul can start on them again.
//!
//! Services and checks become local state. The files that both programs write in one format are copied to `uwasa/`.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use uwasa_agent::file::{ReadError, read_text, write_atomically};
use uwasa_catalog::local::takeover::{Problem, Takeover};
use uwasa_catalog::local::{Item, Record};

use super::local_state::{self, Error, LocalStateDir, failed};

const COPIES: &str = "uwasa";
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

/// The Raft log that a Consul server has left in a data directory.
pub(crate) fn consul_log(data_dir: &str) -> Option<PathBuf> {
    RAFT_LOGS
        .iter()
        .map(|name| Path::new(data_dir).join(name))
        .find(|path| !data_dir.is_empty() && path.exists())
}

/// Whether Consul has used this directory, and Uwasa has not.
pub(crate) fn is_due(data_dir: &Path) -> bool {
    let has = |name: &&str| data_dir.join(name).exists();
    ![local_state::NAME, "server"].iter().any(has)
        && ["serf/local.snapshot", "services", "checks"].iter().chain(&RAFT_LOGS).any(has)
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
            let text =
                read_text(&path).map_err(|(ReadError::Open(error) | ReadError::Read(error))| {
                    failed("read", &path)(error)
                })?;
            problems
                .extend(take(&mut takeover, text.as_bytes()).err().map(|problem| (path, problem)));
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

/// Consul has run on a data directory after Uwasa.
#[derive(Debug, thiserror::Error)]
#[error(
    "Consul seems to have used {} after Uwasa, which would serve its own older data. To take over Consul's, delete local/, uwasa/ \
     and a server's server/ there while Uwasa is stopped: see docs/consul/migration.md", .0.display()
)]
pub(crate) struct Outdated(PathBuf);

/// Each program appends to its own gossip snapshot whenever it runs. A copy may change the times, so this stops no start.
pub(crate) fn outdated(data_dir: &Path) -> Option<Outdated> {
    let written = |dir: &Path| fs::metadata(dir.join("serf/local.snapshot")).ok()?.modified().ok();
    (written(data_dir)? > written(&data_dir.join(COPIES))?).then(|| Outdated(data_dir.into()))
}

/// Takes the directory over if that is due. The local state appears last, so a crash repeats all of it.
pub(crate) fn run(data_dir: &Path) -> Result<(), Error> {
    if !is_due(data_dir) {
        if let Some(outdated) = outdated(data_dir) {
            tracing::warn!(target: "agent", "{outdated}");
        }
        return Ok(());
    }
    let Found { records, problems } = read(data_dir)?;
    // Consul has run here since Uwasa wrote this file, so the cluster that it names need not be this node's any more.
    let known_servers = data_dir.join(uwasa_catalog::agent::KNOWN_SERVERS_FILE);
    if known_servers.exists() {
        fs::remove_file(&known_servers).map_err(failed("remove", &known_servers))?;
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
