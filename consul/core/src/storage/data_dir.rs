//! A server's part of the data directory: its identity, the end of its log, and recovery from a lost quorum.

use std::sync::Arc;
use std::time::Duration;

use uwasa_core::rng::Rng;

use super::files::{DIR, Files, failed, read_optional, sync};
use super::wal::{self, Wal};
use super::{Compaction, StorageError, Writer};
use crate::entry::{self, Peer};
use crate::mutant::{Mutant, Planted};
use crate::raft::{LogId, RecoveredState};
use crate::replica::bootstrap::{Identity, Owner, Succession};

pub(super) const IDENTITY: &str = "server/identity";
/// An operator creates this file in the data directory to declare the other servers permanently lost.
pub const RECOVER: &str = "server/recover";
/// A stopped server cannot see that the others have returned.
const RECOVER_AGE_MAX: Duration = Duration::from_secs(3_600);
/// Consul's recovery file, which only causes a warning here.
const PEERS: &str = "raft/peers.json";

fn new_id(rng: &mut Rng) -> u64 {
    rng.next_u64().max(1)
}

/// The identity of a server without data.
pub(crate) fn new_identity(rng: &mut Rng) -> Identity {
    Identity::new(new_id(rng))
}

/// Recovers the WAL and the identity, and opens them for writing. Damage is an error even if [`RECOVER`] exists, because the server
/// must look for a leader first.
pub(crate) fn open(
    shared: Arc<dyn Files>,
    peer: &Peer,
    compaction: Compaction,
    mutant: Planted,
    rng: &mut Rng,
) -> Result<(Writer, RecoveredState, Identity), StorageError> {
    let files = &*shared;
    super::set_aside::complete(files)?;
    if files.age(RECOVER).is_some_and(|age| age > RECOVER_AGE_MAX) {
        return Err(StorageError::StaleRecovery(files.path("").display().to_string()));
    }
    if files.exists(RECOVER) && (mutant.is(Mutant::RecoverStaysArmed) || is_only_voter(files)?) {
        recover(files, peer, rng)?;
    }
    if files.exists(PEERS) {
        tracing::warn!(target: "agent", "{PEERS} has no effect: remove it, or HashiCorp's Consul applies it after a return to that. `consul operator raft inspect {}` says how to go on without lost servers", files.path("").display());
    }
    let identity = read_identity(files)?;
    let (wal, past) = Wal::open(&shared, compaction, mutant, &|past| match identity {
        None if past.voters() > 0 => Err(damaged_identity(files, "is missing")),
        _ => Ok(()),
    })?;
    let mut identity = identity.unwrap_or_else(|| new_identity(rng));
    if past.is_empty() {
        // A server with an empty log is free to join any cluster.
        identity.cluster = None;
    } else if identity.cluster.is_none() {
        let promised = identity.promised().map(|plan| plan.cluster);
        identity.cluster = Some(promised.unwrap_or_else(|| new_id(rng)));
    }
    Ok((Writer::new(shared, wal), past, identity))
}

/// Whether an intact log names no other voter that could have a quorum.
fn is_only_voter(files: &dyn Files) -> Result<bool, StorageError> {
    let past = wal::read(files, Planted::default())?.0.past;
    let own = read_identity(files).ok().flatten().map(|identity| identity.id);
    Ok(past.latest_servers().voters().all(|id| Some(id) == own))
}

/// Carries out the recovery of a server that runs, if that is still asked. The files must then be opened anew.
pub(crate) fn recover_in_place(
    files: &dyn Files,
    peer: &Peer,
    owner: Owner,
    rng: &mut Rng,
) -> Result<(), StorageError> {
    if files.exists(RECOVER) {
        recover(files, peer, rng)?;
    }
    edit_identity(files, |identity| identity.owner = Some(owner))
}

/// Turns this server into a single-server cluster. It gets a new server id and cluster id, so that an old server that
/// returns is refused. The marker file is removed last, so a crash repeats the recovery.
fn recover(files: &dyn Files, peer: &Peer, rng: &mut Rng) -> Result<(), StorageError> {
    let mut last = 0;
    wal::salvage(files, |past| {
        if past.last() == 0 {
            return Err(StorageError::NothingToRecover(files.path(RECOVER)));
        }
        last = past.last();
        let mut identity = new_identity(rng);
        identity.cluster = Some(new_id(rng));
        // Empty servers may have entered the former cluster while this one looked for its voters.
        identity.successions.extend(stored_cluster(files).map(|from| Succession {
            from,
            last: 0,
            heirs: [].into(),
        }));
        save_identity(files, &identity)?;
        Ok(past.recover(identity.id, peer.clone()))
    })?;
    files.remove(RECOVER).map_err(failed(files, "remove", RECOVER))?;
    sync(files, DIR)?;
    tracing::warn!(target: "agent", "recovered up to entry {last}: this server decides alone until others join it with empty data directories");
    Ok(())
}

/// The last log entry in a data directory. Nothing is written.
///
/// # Errors
/// The directory has no log, or the log cannot be read.
pub fn last_entry(files: &dyn Files) -> Result<LogId, StorageError> {
    let past = wal::read(files, Planted::default())?.0.past;
    if past.is_empty() {
        return Err(StorageError::Empty(files.path("")));
    }
    Ok(past.last_log_id())
}

/// The ID of the cluster that a data directory belongs to, unless its identity is missing or damaged.
#[must_use]
pub fn stored_cluster(files: &dyn Files) -> Option<u64> {
    read_identity(files).ok()??.cluster
}

pub(super) fn save_identity(files: &dyn Files, identity: &Identity) -> Result<(), StorageError> {
    let bytes = encode_identity(identity);
    // A restart must not need space on the disk. The directory is synced when the WAL opens.
    if files.read(IDENTITY).is_ok_and(|stored| stored == bytes) {
        return Ok(());
    }
    files.replace(IDENTITY, &bytes).map_err(failed(files, "write", IDENTITY))
}

pub(super) fn edit_identity(
    files: &dyn Files,
    edit: impl FnOnce(&mut Identity),
) -> Result<(), StorageError> {
    read_identity(files)?.map_or(Ok(()), |mut identity| {
        edit(&mut identity);
        save_identity(files, &identity)
    })
}

fn damaged_identity(files: &dyn Files, problem: &str) -> StorageError {
    StorageError::Corrupt {
        path: files.path(IDENTITY),
        problem: problem.to_owned(),
        is_salvageable: true,
    }
}

pub(super) fn read_identity(files: &dyn Files) -> Result<Option<Identity>, StorageError> {
    let Some(bytes) = read_optional(files, IDENTITY)? else { return Ok(None) };
    decode_identity(&bytes).map(Some).ok_or_else(|| damaged_identity(files, "is damaged"))
}

/// An identity, followed by its CRC-32. Readers that know no checksum ignore it.
fn encode_identity(identity: &Identity) -> Vec<u8> {
    let mut bytes = Vec::new();
    entry::encode(identity, &mut bytes);
    bytes.extend(crc32fast::hash(&bytes).to_le_bytes());
    bytes
}

/// Also reads a file that ends before the checksum, as the first format does.
fn decode_identity(bytes: &[u8]) -> Option<Identity> {
    let identity = entry::decode(bytes).ok()?;
    let (content, sum) = bytes.split_last_chunk()?;
    let is_sound = crc32fast::hash(content).to_le_bytes() == *sum
        || encode_identity(&identity).starts_with(bytes);
    is_sound.then_some(identity)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_damaged_identity_is_never_that_of_another_server() {
        let mut identity = Identity::new(u64::MAX / 3);
        identity.cluster = Some(u64::MAX / 5);
        let bytes = encode_identity(&identity);
        assert_eq!(decode_identity(&bytes[..bytes.len() - 4]).as_ref(), Some(&identity));
        for start in 0..bytes.len() {
            for end in start + 1..=bytes.len() {
                let (mut zeroed, mut flipped) = (bytes.clone(), bytes.clone());
                zeroed[start..end].fill(0);
                flipped[start..end].iter_mut().for_each(|byte| *byte ^= 1);
                for damaged in [&zeroed, &flipped, &bytes[..start]] {
                    assert!(
                        decode_identity(damaged).is_none_or(|read| read == identity),
                        "{start}..{end}"
                    );
                }
            }
        }
    }
}
