//! Maintains a snapshot file: buffering, syncing, compaction and error recovery.
//!
//! Lines are flushed when 4,096 bytes are pending, or 500 ms after the last write. Event and query clocks are flushed 5 ms after it. With
//! `catch_up_events` the event clock is also synced, at most once per second, so that a power failure does not repeat earlier events. The
//! file is compacted to the current state when it exceeds both 128 KiB and 256 bytes per member. After an error, the node tries every 5 s
//! to rewrite the whole file.

use core::mem;
use core::time::Duration;
use std::collections::BTreeMap;

use super::past::write_claim;
use super::{Clocks, Record, Restored, signature, write_alive};
use crate::base::time::{Instant, duration_nanos};

/// Size in bytes below which Serf never compacts a snapshot.
pub const COMPACT_BYTES_MIN: u64 = 128 * 1_024;
/// Room in a compacted file for each member, twice what a line is expected to take.
const COMPACT_BYTES_PER_MEMBER: u64 = 2 * 128;
/// Most bytes that wait for a flush.
const BUFFER_BYTES: usize = 4_096;
/// An append that comes later than this after the one that flushed last flushes again.
const FLUSH_INTERVAL: Duration = Duration::from_millis(500);
/// Shortest pause between two flushes for the sake of an event or query clock: no flood of events is a flood of writes.
const CLOCK_FLUSH_INTERVAL: Duration = Duration::from_millis(5);
/// The least time between two syncs of the event clock.
const SYNC_INTERVAL: Duration = Duration::from_secs(1);
/// Pause between two attempts to replace a damaged file. A full disk may have room again at any time.
const RECOVERY_INTERVAL: Duration = Duration::from_secs(5);

/// What to do to the file next. Actions are carried out in order; see [`Journal`] for errors.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum DiskAction {
    /// Cut the file to this length: its tail is a record that a crash tore.
    Truncate {
        /// New length in bytes.
        len: u64,
    },
    /// Append these bytes; they need not end with a whole line.
    Write(Vec<u8>),
    /// Sync all written data to disk.
    Sync,
    /// Replace the content atomically: write a temporary file, sync it, rename it over the old one, and sync the directory.
    Replace(Vec<u8>),
}

/// Settings of a [`Journal`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct JournalOptions {
    /// A leave keeps the members, so that the next start joins them again.
    pub rejoin_after_leave: bool,
    /// Size in bytes that the file may reach in any case before it is compacted; [`COMPACT_BYTES_MIN`].
    pub compact_bytes_min: u64,
}

/// Maintains a snapshot file without I/O: the driver carries out the [`DiskAction`]s.
///
/// Records are buffered. The buffer is flushed when it holds 4,096 bytes, on an append more than 500 ms after the last flush, on
/// a leave or shutdown, and when the driver finds a flush due. Event and query clocks are due at once, but at least 5 ms after
/// the last flush, so that a killed process does not deliver events again. A file that has grown too large is compacted.
///
/// If an action fails, the driver drops all actions up to the next [`DiskAction::Replace`] and calls [`Journal::write_failed`].
/// Nothing more is appended, so the file still restores to an earlier state. The next append or due flush replaces the file; if
/// that fails too, it is retried after 5 s.
#[derive(Clone, Debug)]
pub struct Journal {
    options: JournalOptions,
    members: BTreeMap<Box<str>, Box<str>>,
    clocks: Clocks,
    buffer: Vec<u8>,
    /// When an append flushed last.
    flushed_at: Option<Instant>,
    /// Since when the clock of an event or query waits.
    clock_since: Option<Instant>,
    /// Size of the file and the buffer.
    bytes: u64,
    /// Size after the last compaction.
    compacted_bytes: u64,
    is_broken: bool,
    /// When an append tried last to replace a broken file.
    recovered_at: Option<Instant>,
    /// The earliest time of the next sync of the event clock; `None`: it is not synced.
    sync_from: Option<Instant>,
    sync_due: Option<Instant>,
    /// The member that writes, and whether the event clock is its own: see [`super::past`].
    pub(super) owner: Option<Box<str>>,
    pub(super) is_claimed: bool,
    /// The member that writes, if it signs its starts: see [`signature`].
    signer: Option<Box<str>>,
}

impl Journal {
    /// Continues the file that was read as `restored`. Pass the default [`Restored`] for an empty file.
    ///
    /// Unlike Serf it cuts a torn last line off, which otherwise would swallow the next record.
    #[must_use]
    pub fn open(
        restored: &Restored,
        options: JournalOptions,
        actions: &mut Vec<DiskAction>,
    ) -> Self {
        if restored.torn_bytes > 0 {
            actions.push(DiskAction::Truncate { len: restored.whole_bytes });
        }
        Self {
            options,
            members: restored.members.clone(),
            clocks: restored.clocks,
            buffer: Vec::new(),
            flushed_at: None,
            clock_since: None,
            bytes: restored.whole_bytes,
            compacted_bytes: 0,
            is_broken: false,
            recovered_at: None,
            sync_from: None,
            sync_due: None,
            owner: None,
            is_claimed: false,
            signer: None,
        }
    }

    /// Syncs the event clock from now on. A node that catches up would otherwise repeat events after a power failure.
    #[doc(hidden)]
    pub fn sync_events(&mut self) {
        self.sync_from = Some(Instant::ZERO);
    }

    /// Signs the starts of the member `name` from now on.
    #[doc(hidden)]
    pub fn sign_as(&mut self, name: &str) {
        self.signer = Some(name.into());
    }

    /// Takes the next record. A record that does not fit a line is ignored.
    pub fn append(&mut self, record: &Record, now: Instant, actions: &mut Vec<DiskAction>) {
        if !record.fits_a_line() {
            return;
        }
        let leaves = *record == Record::Leave;
        let was_claimed = self.is_claimed;
        self.apply(record);
        let is_start =
            matches!(record, Record::Alive { name, .. } if Some(name) == self.owner.as_ref());
        if self.is_broken {
            let waited = self.recovered_at.is_none_or(|at| has_passed(RECOVERY_INTERVAL, at, now));
            if waited || leaves {
                self.recovered_at = Some(now);
                self.compact(actions);
            }
            return;
        }
        self.buffer_line(record, self.is_claimed && (is_start || !was_claimed), actions);
        if matches!(record, Record::EventClock(_)) {
            self.sync_due = self.sync_due.or(self.sync_from.map(|from| from.max(now)));
        }
        if matches!(record, Record::EventClock(_) | Record::QueryClock(_)) {
            self.clock_since.get_or_insert(now);
        }
        if self.flushed_at.is_none_or(|at| has_passed(FLUSH_INTERVAL, at, now)) {
            self.flushed_at = Some(now);
            self.flush(actions);
        }
        if self.bytes > self.compact_limit() {
            self.compact(actions);
        } else if leaves {
            self.flush(actions);
            actions.push(DiskAction::Sync);
        }
    }

    /// When to flush the buffer or replace a damaged file if no record follows; `None` if nothing is pending.
    ///
    /// Serf has no such deadline, so its lines can stay buffered indefinitely, and a killed process may handle an event twice.
    #[must_use]
    pub fn flush_due(&self) -> Option<Instant> {
        if self.is_broken {
            return Some(self.recovered_at.map_or(Instant::ZERO, |at| at + RECOVERY_INTERVAL));
        }
        let Some(at) = self.flushed_at.filter(|_| !self.buffer.is_empty()) else {
            return self.sync_due;
        };
        let clock = self.clock_since.map(|since| since.max(at + CLOCK_FLUSH_INTERVAL));
        Some(clock.unwrap_or(at + FLUSH_INTERVAL).min(self.sync_due.unwrap_or(Instant::MAX)))
    }

    /// Flushes the buffer, or replaces a damaged file.
    pub fn flush_now(&mut self, now: Instant, actions: &mut Vec<DiskAction>) {
        if self.is_broken {
            self.recovered_at = Some(now);
            return self.compact(actions);
        }
        self.flushed_at = Some(now);
        self.flush(actions);
        if self.sync_due.take_if(|due| *due <= now).is_some() {
            self.sync_from = Some(now + SYNC_INTERVAL);
            actions.push(DiskAction::Sync);
        }
    }

    /// Flushes everything before the process exits. A damaged file is replaced without waiting for the retry delay.
    pub fn shut_down(&mut self, actions: &mut Vec<DiskAction>) {
        if self.is_broken {
            self.compact(actions);
        } else {
            self.flush(actions);
            actions.push(DiskAction::Sync);
        }
    }

    /// An action failed: the end of the file is unknown until it is replaced.
    pub fn write_failed(&mut self) {
        self.is_broken = true;
        self.buffer.clear();
        self.clock_since = None;
    }

    /// Updates the state that a compaction writes. Unlike a replay, a leave keeps the clocks: the next life must not
    /// take old events for new ones.
    fn apply(&mut self, record: &Record) {
        match record {
            Record::Alive { name, addr } => {
                self.members.insert(name.clone(), addr.to_string().into());
            }
            Record::NotAlive { name } => {
                self.members.remove(name);
            }
            Record::Clock(time) => self.clocks.member = *time,
            Record::EventClock(time) => (self.clocks.event, self.is_claimed) = (*time, true),
            Record::QueryClock(time) => self.clocks.query = *time,
            Record::Leave => {
                if !self.options.rejoin_after_leave {
                    self.members.clear();
                    self.is_claimed = false;
                }
            }
        }
    }

    /// A full buffer goes out as it is, even if that cuts a line: a reader has to cope with torn lines anyway.
    fn buffer_line(&mut self, record: &Record, claims: bool, actions: &mut Vec<DiskAction>) {
        let before = self.buffer.len();
        if let Record::Alive { name, .. } = record
            && self.signer.as_ref() == Some(name)
        {
            signature::write(name, &mut self.buffer);
        }
        record.write(&mut self.buffer);
        self.owner.iter().filter(|_| claims).for_each(|it| write_claim(it, &mut self.buffer));
        self.bytes += (self.buffer.len() - before) as u64;
        while self.buffer.len() > BUFFER_BYTES {
            let rest = self.buffer.split_off(BUFFER_BYTES);
            actions.push(DiskAction::Write(mem::replace(&mut self.buffer, rest)));
        }
    }

    fn flush(&mut self, actions: &mut Vec<DiskAction>) {
        self.clock_since = None;
        if !self.buffer.is_empty() {
            actions.push(DiskAction::Write(mem::take(&mut self.buffer)));
        }
    }

    /// The size beyond which the file is compacted. Very long names can make a file exceed Serf's limit even when
    /// compact; it then has to double first, or every record would rewrite it.
    fn compact_limit(&self) -> u64 {
        let members = self.members.len() as u64;
        let limit = self.options.compact_bytes_min.max(COMPACT_BYTES_PER_MEMBER * members);
        if self.compacted_bytes > limit { 2 * self.compacted_bytes } else { limit }
    }

    /// Flushes first: if replacing fails, the old file is complete.
    fn compact(&mut self, actions: &mut Vec<DiskAction>) {
        self.flush(actions);
        let mut content = Vec::new();
        for (name, addr) in &self.members {
            write_alive(name, addr, &mut content);
        }
        self.signer.iter().for_each(|it| signature::write(it, &mut content));
        let Clocks { member, event, query } = self.clocks;
        for clock in [Record::Clock(member), Record::EventClock(event), Record::QueryClock(query)] {
            clock.write(&mut content);
        }
        self.owner.iter().filter(|_| self.is_claimed).for_each(|it| write_claim(it, &mut content));
        self.bytes = content.len() as u64;
        self.compacted_bytes = self.bytes;
        self.is_broken = false;
        actions.push(DiskAction::Replace(content));
    }
}

/// Whether more than `interval` lies between `since` and `now`.
fn has_passed(interval: Duration, since: Instant, now: Instant) -> bool {
    now.nanos_since(since) > duration_nanos(interval)
}
