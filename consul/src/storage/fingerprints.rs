//! Whether HashiCorp's Consul has run on a data directory after Uwasa.
//!
//! Uwasa never changes Consul's files, and Consul changes some of them whenever it runs. So Uwasa records a fingerprint of each.
//! Unlike the times of the files, the fingerprints survive a copy of the directory.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Read as _};
use std::path::Path;

use sha2::{Digest as _, Sha256};
use uwasa_agent::file::write_atomically;

use super::local_state::{Error, failed};
use super::traces;

/// Each line has a fingerprint and the name of its file. An operator empties it to accept Consul's files as they are.
pub(super) const FILE: &str = "consul-fingerprints";
pub(super) const GOSSIP_SNAPSHOT: &str = "serf/local.snapshot";
const RAFT_FILES: [&str; 2] = ["raft/raft.db", "raft/wal/wal-meta.db"];
/// A Raft log may be large, but each transaction changes its first pages.
const HASHED_BYTES_MAX: u64 = 1 << 20;
/// The fingerprint of an empty file. Such a file is an operator's marker, and no sign that Consul has run.
const EMPTY: &str = "empty";
/// The fingerprint of a file that Uwasa may not read, such as one of another user. It shows no change, and stops no start.
const UNREAD: &str = "unread";

type ByName = BTreeMap<String, String>;

/// The fingerprints of a data directory.
pub(super) struct Fingerprints<'a> {
    data_dir: &'a Path,
    /// `None` if Uwasa has never seen a file of Consul here, or only a release before 0.2.0 has.
    recorded: Option<ByName>,
    present: ByName,
}

impl<'a> Fingerprints<'a> {
    /// `has_copies`: Uwasa has a gossip snapshot of its own, so the one in `serf/` is Consul's.
    pub(super) fn read(data_dir: &'a Path, has_copies: bool) -> Result<Self, Error> {
        let recorded = recorded(data_dir)?;
        let was_consuls = recorded.as_ref().is_some_and(|it| it.contains_key(GOSSIP_SNAPSHOT));
        let mut names = Vec::from(RAFT_FILES.map(str::to_owned));
        names.extend((has_copies || was_consuls).then(|| GOSSIP_SNAPSHOT.to_owned()));
        for folder in ["services", "checks"] {
            let entries = fs::read_dir(data_dir.join(folder)).into_iter().flatten().flatten();
            let files = entries.filter_map(|it| it.file_name().into_string().ok());
            // Consul names these files by a hash. Any other file there is the operator's.
            let hashes =
                files.filter(|it| it.len() >= 32 && it.bytes().all(|it| it.is_ascii_hexdigit()));
            names.extend(hashes.map(|it| format!("{folder}/{it}")));
        }
        let mut present = ByName::new();
        for name in names {
            let path = data_dir.join(&name);
            if path.is_file() {
                present.insert(name, fingerprint(&path).unwrap_or_else(|_| UNREAD.to_owned()));
            }
        }
        Ok(Self { data_dir, recorded, present })
    }

    pub(super) const fn are_recorded(&self) -> bool {
        self.recorded.is_some()
    }

    /// A file that Consul has written after Uwasa's last start. A file that is gone does not count, because operators delete
    /// Consul's files after a move.
    pub(super) fn changed(&self) -> Option<&str> {
        let mut files =
            self.present.iter().filter(|(_, print)| ![EMPTY, UNREAD].contains(&print.as_str()));
        let found = match &self.recorded {
            Some(recorded) if recorded.is_empty() => None,
            Some(recorded) => files.find(|(name, print)| {
                recorded.get(*name).is_none_or(|it| it != *print && it != UNREAD)
            }),
            None => files.find(|(name, _)| traces::is_later(self.data_dir, name)),
        };
        found.map(|(name, _)| name.as_str())
    }

    /// Records the present files. The record of a file that is gone stays, because the operator may move it back.
    pub(super) fn record(self, has_copies: bool) -> Result<(), Error> {
        let mut all = self.recorded.clone().unwrap_or_default();
        all.extend(self.present);
        if !has_copies {
            all.remove(GOSSIP_SNAPSHOT);
        }
        if all == self.recorded.unwrap_or_default() {
            return Ok(());
        }
        let lines = Vec::from_iter(all.iter().map(|(name, print)| format!("{print} {name}\n")));
        let path = self.data_dir.join(FILE);
        write_atomically(&path, lines.concat().as_bytes(), 0o600).map_err(failed("write", &path))
    }
}

/// Whether Uwasa has ever found a Raft log of Consul in this directory.
pub(super) fn has_seen_log(data_dir: &Path) -> bool {
    let recorded = recorded(data_dir).ok().flatten().unwrap_or_default();
    RAFT_FILES.iter().any(|name| recorded.contains_key(*name))
}

fn recorded(data_dir: &Path) -> Result<Option<ByName>, Error> {
    let path = data_dir.join(FILE);
    let bytes = match fs::read(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        bytes => bytes.map_err(failed("read", &path))?,
    };
    let text = String::from_utf8_lossy(&bytes);
    let pairs = text.lines().filter_map(|line| line.split_once(' '));
    Ok(Some(pairs.map(|(print, name)| (name.to_owned(), print.to_owned())).collect()))
}

fn fingerprint(path: &Path) -> io::Result<String> {
    let (file, mut start) = (File::open(path)?, Vec::new());
    let length = file.metadata()?.len();
    if length == 0 {
        return Ok(EMPTY.to_owned());
    }
    file.take(HASHED_BYTES_MAX).read_to_end(&mut start)?;
    let hash: String = Sha256::digest(start).iter().map(|byte| format!("{byte:02x}")).collect();
    Ok(format!("{length}:{hash}"))
}
