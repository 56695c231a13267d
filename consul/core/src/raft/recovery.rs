//! Rebuilds a server's state at startup from the latest snapshot and the WAL after it.

use ::raft::eraftpb::{Entry, HardState};
use bytes::{Buf as _, Bytes};
use thiserror::Error;

use super::log::{Log, conf_state};
use super::record::{self, Next};
use super::{Content, LogId, SPARE_BYTES, wal, wire};
use crate::entry::{self, Command, Membership, Peer, ServerId};
use crate::mutant::{Mutant, Planted};
use crate::store::{Applied, Snapshot, Store, restore};

/// The first content byte of a hard-state record, which holds term, vote and commit index.
const STATE: u8 = 0xf0;
const ZEROS: &[u8] = &[0; 512];

/// Corruption within one WAL segment.
#[derive(Clone, PartialEq, Eq, Debug, Error)]
pub enum LogCorruption {
    /// A broken record is followed by later writes, so it is not a torn tail.
    #[error("damaged at byte {at}: whole entries follow a broken one")]
    Broken {
        /// The byte offset in the segment.
        at: usize,
    },
    /// A record has a valid checksum but cannot be decoded.
    #[error("damaged at byte {at}: {why}")]
    Senseless {
        /// The byte offset in the segment.
        at: usize,
        /// The decoding error.
        why: String,
    },
    /// The log has a gap.
    #[error("damaged at byte {at}: entry {index} is missing")]
    Missing {
        /// The byte offset in the segment.
        at: usize,
        /// The index of the first missing entry.
        index: u64,
    },
}

/// A server's snapshot, log and hard state, built up one WAL segment at a time.
pub struct RecoveredState {
    pub(super) store: Store,
    pub(super) servers: Membership,
    pub(super) log: Log,
    /// Whether the WAL holds a hard state. Logs in the single-server format have none.
    has_state: bool,
    /// The last of the synced entries that the WAL has lost.
    pub(super) lost: Option<LogId>,
    /// The planted bug of recovery, and of the replica that starts from this state.
    pub(crate) mutant: Planted,
}

/// Appends a hard-state record. It precedes the entries of the same write.
pub(super) fn put_state(out: &mut Vec<u8>, hard: &HardState) {
    let mut content = [STATE; 17];
    content[1..9].copy_from_slice(&hard.vote.to_le_bytes());
    content[9..].copy_from_slice(&hard.commit.to_le_bytes());
    record::put(out, 0, hard.term, &content);
}

/// The vote and commit index in a hard-state record; `None` for any other record.
pub(super) fn state(content: &[u8]) -> Option<(ServerId, u64)> {
    let mut numbers = content.strip_prefix(&[STATE])?;
    Some((numbers.try_get_u64_le().ok()?, numbers.try_get_u64_le().ok()?))
}

/// Appends an entry.
pub(super) fn put_entry(out: &mut Vec<u8>, entry: &Entry) {
    record::put(out, entry.index, entry.term, &wire::content(entry));
}

impl RecoveredState {
    /// Starts from the latest snapshot, or empty if there is none.
    #[must_use]
    pub fn new(snapshot: Option<Snapshot>) -> Self {
        let mut log = Log::default();
        let Some(snapshot) = snapshot else {
            let (store, servers) = (Store::default(), Membership::default());
            return Self {
                store,
                servers,
                log,
                has_state: false,
                lost: None,
                mutant: Planted::default(),
            };
        };
        let (servers, log_id) =
            (snapshot.servers.clone(), LogId { index: snapshot.index, term: snapshot.term });
        log.restart(log_id, conf_state(&servers));
        Self {
            store: snapshot.store(log_id.index),
            servers,
            log,
            has_state: false,
            lost: None,
            mutant: Planted::default(),
        }
    }

    /// The state after applying the entry `log_id`, with no entries after it.
    pub(super) fn from_applied(
        store: Store,
        servers: Membership,
        log_id: LogId,
        (term, vote): (u64, ServerId),
    ) -> Self {
        let mut log = Log::default();
        log.restart(log_id, conf_state(&servers));
        (log.hard.term, log.hard.vote, log.hard.commit) = (term, vote, log_id.index);
        Self { store, servers, log, has_state: true, lost: None, mutant: Planted::default() }
    }

    /// Whether there is no snapshot, entry or hard state.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.log.base.index == 0
            && self.log.entries.is_empty()
            && !self.has_state
            && self.lost.is_none()
    }

    /// The index of the last entry.
    #[must_use]
    pub fn last(&self) -> u64 {
        self.log.base.index + self.log.entries.len() as u64
    }

    /// The index and term of the last entry. Of two logs, the one with the higher term is more up to date, then the
    /// longer one.
    #[must_use]
    pub fn last_log_id(&self) -> LogId {
        let term = self.log.entries.back().map_or(self.log.base.term, |entry| entry.term);
        LogId { index: self.last(), term }
    }

    /// Outage recovery: a snapshot with this server as the only voter, for when the quorum is lost for good. The whole
    /// log counts as committed, because its tail may have been acknowledged and no peer is left to ask.
    #[must_use]
    pub fn recover(mut self, me: ServerId, peer: Peer) -> Snapshot {
        self.log.hard.commit = self.last();
        self.finish(me, peer.clone());
        let mut snapshot = Snapshot::of(&self.store);
        (snapshot.index, snapshot.term) = (self.last() + 1, self.log.hard.term + 1);
        snapshot.servers = Membership::voting([(me, peer)]);
        snapshot
    }

    /// Reads the records of one segment. Entries from index `end` on are skipped, because the next segment replaces
    /// them.
    ///
    /// Returns the length of the valid prefix, in bytes.
    ///
    /// # Errors
    /// [`LogCorruption`]. A torn tail is not an error, because it was never acknowledged.
    pub fn read(&mut self, file: &Bytes, end: u64) -> Result<usize, LogCorruption> {
        self.read_segment(file, end, false)
    }

    /// [`Self::read`]. `is_marked`: the segment was written with markers, even if its first record cannot be read.
    pub(super) fn read_segment(
        &mut self,
        file: &Bytes,
        end: u64,
        is_marked: bool,
    ) -> Result<usize, LogCorruption> {
        let (mut at, mut has_markers, mut commit) = (0, false, 0);
        while let Next::Record(record, next) = record::next(file, at) {
            if record.index == 0 {
                has_markers |= wal::as_marker(&record, at).is_some();
                commit = self.read_state(record.term, record.content).unwrap_or(commit);
            } else if record.index < end {
                let content = file.slice_ref(record.content);
                self.read_entry(at, (record.index, record.term), content)?;
                self.commit_to(commit.min(record.index));
            }
            at = next;
        }
        if self.ends_at_zeros(file, at) {
            return Ok(at);
        }
        if self.is_written_behind(file, at, has_markers || (is_marked && at == 0)) {
            Err(LogCorruption::Broken { at })
        } else {
            Ok(at)
        }
    }

    /// [`Mutant::ZeroedBlock`]: whether zeros at `at` are taken for the end of the WAL.
    pub(super) fn ends_at_zeros(&self, file: &[u8], at: usize) -> bool {
        self.mutant.is(Mutant::ZeroedBlock)
            && at < file.len()
            && record::next(file, at) == Next::End
    }

    /// Whether a later write follows the broken record at `at`. In a segment without markers any valid record counts.
    fn is_written_behind(&self, file: &[u8], at: usize, has_markers: bool) -> bool {
        // Only plausible headers are checksummed, or the search would be quadratic.
        let indexes = 1..=self.last().saturating_add(file.len() as u64);
        // No record begins in the zeros with which a segment is prefilled.
        let zeros = file.rchunks_exact(ZEROS.len()).take_while(|block| *block == ZEROS).count();
        (at + 1..file.len() - zeros * ZEROS.len()).any(|later| {
            let Some((record, _)) = record::peek(file, later) else { return false };
            let is_plausible = || match record.index {
                0 => state(record.content).is_some(),
                index => indexes.contains(&index) && u32::try_from(record.term).is_ok(),
            };
            (wal::as_marker(&record, later).is_some() || (!has_markers && is_plausible()))
                && matches!(record::next(file, later), Next::Record(..))
        })
    }

    /// Reads a hard-state record: restores term and vote, and returns the commit index.
    ///
    /// That index refers to the log after the entries of the same write. If the write was torn, conflicting entries of
    /// an earlier leader may still be in their place. So the index applies only to entries known to be this leader's:
    /// those that follow the record, and a log whose last entry is of this term.
    fn read_state(&mut self, term: u64, content: &[u8]) -> Option<u64> {
        let (vote, commit) = state(content)?;
        self.remember((term, vote));
        if self.last_log_id().term == term || self.mutant.is(Mutant::TornAfterCommit) {
            self.commit_to(commit);
        }
        self.has_state = true;
        Some(commit)
    }

    fn commit_to(&mut self, index: u64) {
        self.log.hard.commit = self.log.hard.commit.max(index.min(self.last()));
    }

    /// Restores a term and its vote, unless later ones are known.
    pub(super) fn remember(&mut self, (term, vote): (u64, ServerId)) {
        let hard = &mut self.log.hard;
        if term > hard.term || (term == hard.term && hard.vote == 0) {
            (hard.term, hard.vote) = (term, vote);
        }
    }

    /// The number of voters after all membership changes in the log; 0 if no membership is recorded.
    #[must_use]
    pub fn voters(&self) -> usize {
        self.latest_servers().voters().count()
    }

    /// The state store and the membership after the entries that this server knows to be committed.
    pub(crate) fn committed_state(&self, me: ServerId) -> (Store, Membership) {
        let mut copy = Self {
            store: self.store.clone(),
            servers: self.servers.clone(),
            log: self.log.clone(),
            ..*self
        };
        copy.finish(me, Peer::default());
        (copy.store, copy.servers)
    }

    /// The membership after all changes in the log, committed or not.
    pub(crate) fn latest_servers(&self) -> Membership {
        let mut servers = self.servers.clone();
        for entry in &self.log.entries {
            if let Content::Servers(change) = wire::decoded(entry) {
                servers.change(&change);
            }
        }
        servers
    }

    fn read_entry(
        &mut self,
        at: usize,
        (index, term): (u64, u64),
        content: Bytes,
    ) -> Result<(), LogCorruption> {
        let last = self.last();
        // Skip entries that the snapshot covers or, if it came from a leader, has superseded.
        if index <= self.log.base.index || term < self.log.base.term {
            return Ok(());
        }
        if index > last + 1 {
            return Err(LogCorruption::Missing { at, index: last + 1 });
        }
        let invalid = |why: String| LogCorruption::Senseless { at, why };
        if content
            .first()
            .is_some_and(|kind| ![wire::SERVERS, restore::TAG, entry::ACL_TAG].contains(kind))
        {
            entry::Entry::decode(&content).map_err(|error| invalid(error.to_string()))?;
        }
        let entry = wire::entry(index, term, content)
            .ok_or_else(|| invalid("a change of servers cannot be read".to_owned()))?;
        self.log.append(&[entry]);
        Ok(())
    }

    /// Applies the committed entries. A log in the single-server format is committed as a whole, with this server as
    /// the only voter.
    pub(super) fn finish(&mut self, me: ServerId, peer: Peer) {
        let last = self.last();
        let alone = !self.has_state && last > 0 && self.servers.all().next().is_none();
        if alone {
            let hard = &mut self.log.hard;
            (hard.term, hard.vote, hard.commit) = (1, me, last);
            self.servers = Membership::voting([(me, peer)]);
        }
        let written = self.last_log_id();
        let hard = &mut self.log.hard;
        hard.term = hard.term.max(written.term);
        hard.commit = hard.commit.clamp(self.log.base.index, last);
        for index in self.log.base.index + 1..=last {
            let Some(entry) = self.log.get(index) else { break };
            let (term, decoded) = (entry.term, wire::decoded(entry));
            if index > self.log.hard.commit {
                // A sole voter stores its commit index only for membership changes. It has acknowledged the other entries,
                // and must serve them even if its disk is too full to begin a term.
                let is_sole_voter = self.lost.is_none() && self.servers.voters().eq([me]);
                if !is_sole_voter || matches!(decoded, Content::Servers(_)) {
                    break;
                }
                self.log.hard.commit = index;
            }
            if let Content::Servers(change) = &decoded {
                self.servers.change(change);
            }
            apply(&mut self.store, index, &decoded, self.mutant);
            self.log.applied = LogId { index, term };
            // The segments are freed while the state grows.
            self.log.compact(usize::MAX, SPARE_BYTES, index);
            // No blocking query is waiting yet.
            self.store.take_changed();
        }
        self.log.servers = conf_state(&self.servers);
        if alone {
            // The log does not record the first voter, so compact it: a new server must get the membership from a
            // snapshot.
            let applied = self.log.applied;
            self.log.restart(applied, conf_state(&self.servers));
        }
    }
}

/// Applies a committed entry to the state store. Returns the result if it is a command.
pub(crate) fn apply(
    store: &mut Store,
    index: u64,
    decoded: &Content,
    mutant: Planted,
) -> Option<Applied> {
    if let Content::Entry(bytes) = decoded {
        if let Some((at, step)) = restore::Step::decode(bytes) {
            return Some(Applied::Change(store.restore(index, at, step, mutant).map(|()| true)));
        }
        if let Some((at, command)) = entry::AclCommand::decode(bytes) {
            return Some(Applied::Change(store.change_acls(index, at, command)));
        }
        if let Ok(command) = entry::decode::<Command>(bytes) {
            store.drop_abandoned_restore(command.at);
            let applied = store.execute(index, &command);
            if mutant.is(Mutant::TxnWithoutRollback)
                && let Applied::Transaction(Err(failed)) = &applied
                && let entry::Change::Transaction(steps) = &command.change
            {
                let change = entry::Change::Transaction(steps[..failed[0].0].to_vec());
                store.apply(index, &entry::Entry { at: command.at, change });
            }
            return Some(applied);
        }
    }
    store.pass(index);
    None
}
