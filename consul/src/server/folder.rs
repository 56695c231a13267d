//! The folder of a server as a whole: who the server is, how new its log is, and the way out when the others are lost for good.

use std::path::Path;
use std::{fs, io};

use uwasa_agent::file::write_atomically;
use uwasa_agent::go::errors::os_text;
use uwasa_catalog::consensus::{Past, Place};
use uwasa_catalog::entry::{self, Peer};
use uwasa_catalog::replica::founding::Identity;

use super::journal::{self, Journal};
use crate::chance;

/// Names within the data folder.
const FOLDER: &str = "server";
const IDENTITY: &str = "server/identity";
/// Whoever makes this file says that the other servers will never come back.
pub(crate) const RECOVER: &str = "server/recover";
/// The same for Consul.
const PEERS: &str = "raft/peers.json";
/// Only the owner reads it.
const MODE: u32 = 0o600;

fn new_id() -> u64 {
    u64::from_le_bytes(chance::bytes()).max(1)
}

/// What a server begins with; without a data folder with nothing.
///
/// # Errors
/// A file cannot be read or written.
pub(super) fn open(
    dir: Option<&Path>,
    peer: &Peer,
) -> Result<(Option<Journal>, Past, Identity), String> {
    let Some(dir) = dir else { return Ok((None, Past::new(None), Identity::new(new_id()))) };
    let (mut journal, mut past) = Journal::open(&dir.join(FOLDER))?;
    let mut identity = read_identity(dir)?.unwrap_or_else(|| Identity::new(new_id()));
    if dir.join(RECOVER).exists() {
        (past, identity) = recover(dir, &mut journal, past, peer)?;
    } else if dir.join(PEERS).exists() {
        tracing::warn!(target: "agent", "{PEERS} has no effect: `consul operator raft inspect {}` says how to go on without lost servers", dir.display());
    }
    if past.is_empty() {
        // Who never got anything of a cluster is free to look for one.
        identity.cluster = None;
    } else if identity.cluster.is_none() {
        let promised = identity.promised().map(|plan| plan.cluster);
        identity.cluster = Some(promised.unwrap_or_else(new_id));
    }
    Ok((Some(journal), past, identity))
}

/// Makes a cluster of this server alone. It is a new server of a new cluster, so that one of the old that comes back after all
/// is refused. The file goes last: after a crash all of it is done again.
fn recover(
    dir: &Path,
    journal: &mut Journal,
    past: Past,
    peer: &Peer,
) -> Result<(Past, Identity), String> {
    let file = dir.join(RECOVER);
    if past.is_empty() {
        return Err(format!(
            "{} asks to go on with the data of this server, which has none: remove the file, and make it on one that has",
            file.display()
        ));
    }
    let last = past.last();
    let mut identity = Identity::new(new_id());
    identity.cluster = Some(new_id());
    save_identity(dir, &identity)?;
    let image = past.recover(identity.id, peer.clone());
    journal.replace(&image)?;
    fs::remove_file(&file)
        .map_err(|error| format!("cannot remove {}: {}", file.display(), os_text(&error)))?;
    journal::sync_dir(&dir.join(FOLDER))?;
    tracing::warn!(target: "agent", "recovered up to entry {last}: this server decides alone until others join it with empty data folders");
    Ok((Past::new(Some(image)), identity))
}

/// The last entry in the log of a data folder. Nothing is written.
///
/// # Errors
/// It has no log, or that cannot be read.
pub(crate) fn last_entry(dir: &Path) -> Result<Place, String> {
    let past = journal::read(&dir.join(FOLDER))?.past;
    if past.is_empty() {
        return Err(format!("{} holds nothing of a cluster", dir.display()));
    }
    Ok(past.written())
}

pub(super) fn save_identity(dir: &Path, identity: &Identity) -> Result<(), String> {
    let (path, mut bytes) = (dir.join(IDENTITY), Vec::new());
    entry::encode(identity, &mut bytes);
    write_atomically(&path, &bytes, MODE)
        .map_err(|error| format!("cannot write {}: {}", path.display(), os_text(&error)))
}

fn read_identity(dir: &Path) -> Result<Option<Identity>, String> {
    let path = dir.join(IDENTITY);
    match fs::read(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(format!("cannot read {}: {}", path.display(), os_text(&error))),
        Ok(bytes) => entry::decode(&bytes).map(Some).map_err(|error| {
            format!(
                "{} cannot be read: {error}. Without it this server is a new one: move its folder away, and the others send it all they have",
                path.display()
            )
        }),
    }
}
