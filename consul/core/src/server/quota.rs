//! Keeps the state within the memory of the process. The leader decides before it proposes, so the log means the same on every server.

use std::collections::VecDeque;

use super::{Failed, Request};
use crate::entry::{Details, StoreCommand};
use crate::replica::{Ask, Replica};
use crate::store::restore::Step;
use crate::store::{Growth, Priority, Store};

/// What the process needs without any state.
const BASE_BYTES: u64 = 64 << 20;
/// Unapplied writes may take this fraction of the memory. Each exists as a request, a log entry, a WAL record and Raft messages.
const IN_FLIGHT_DIVISOR: u64 = 128;
/// Smaller writes never wait for that budget, so bulk writers cannot hold up health updates and locks.
const BULK_BYTES: u64 = 16 << 10;

/// The size up to which the state takes new data. It may exist twice while a snapshot is written, received or replayed, and the
/// Raft log and requests need the rest.
pub(super) fn limit(memory: u64) -> u64 {
    (memory - BASE_BYTES.min(memory / 2)) / 3
}

#[derive(Default)]
pub(super) struct Quota {
    memory: u64,
    /// The unapplied proposals with their log indexes, and their sums.
    pending: VecDeque<(u64, Growth)>,
    growing: u64,
    writing: u64,
    /// The last restore, and the least size of the state that this server has seen as the leader since then.
    least: Option<(Option<u64>, u64)>,
    has_warned: bool,
    has_refused: bool,
}

fn growth(request: &Request, store: &Store) -> Growth {
    match request {
        Request::Propose(change, details) => store.growth(&StoreCommand::decode(change, details)),
        Request::Ask(Ask::Change(change)) => {
            store.growth(&StoreCommand::decode(change, &Details::default()))
        }
        Request::Acl(command) => store.acl_growth(&command.change),
        Request::Restore(Step::Chunk(_, _, rows)) => {
            // Chunks limit their own number in flight, and a retry would reorder them.
            Growth { written: 0, ..Growth::new(0, rows.len() as u64, Priority::Restore) }
        }
        _ => Growth::default(),
    }
}

impl Quota {
    pub(super) fn new(memory: u64) -> Self {
        Self { memory, ..Self::default() }
    }

    /// Judges a request, and counts it as the next entry of the log.
    pub(super) fn admit(&mut self, request: &Request, replica: &Replica) -> Result<(), Failed> {
        if !replica.is_leader() || request.is_read() {
            return Ok(());
        }
        self.release(replica);
        let store = replica.store();
        let (growth, limit) = (growth(request, store), limit(self.memory));
        // The rows of an abandoned restore stay for minutes, and must not stop other writes.
        let live = store.bytes() - store.staged_bytes();
        // An upgrade, a restore or less memory can leave the state above the limit. Locks and new agents still need their reserve.
        let base = self.least_size(store.restored_at(), live).max(limit);
        let ceiling = match growth.priority {
            Priority::Data => limit,
            Priority::Coordination => base + limit / 16,
            Priority::Cluster => base + limit / 8,
            Priority::Restore => base.max(2 * limit) + limit / 4,
            Priority::Vital => u64::MAX,
        };
        let held = if growth.priority == Priority::Restore { store.bytes() } else { live };
        let bytes = held + self.growing + growth.bytes;
        if bytes > ceiling {
            let full = Failed::Full { bytes, limit: ceiling, memory: self.memory };
            if !std::mem::replace(&mut self.has_refused, true) {
                tracing::error!(target: "agent", "{full}");
            }
            return Err(full);
        }
        if growth.written > BULK_BYTES && self.writing > self.memory / IN_FLIGHT_DIVISOR {
            return Err(Failed::Overloaded);
        }
        self.growing += growth.bytes;
        self.writing += growth.written;
        self.pending.push_back((replica.last().index + 1, growth));
        Ok(())
    }

    fn least_size(&mut self, restored: Option<u64>, bytes: u64) -> u64 {
        let known = self.least.filter(|(since, _)| *since == restored);
        let least = known.map_or(bytes, |(_, least)| least.min(bytes));
        self.least = Some((restored, least));
        least
    }

    /// Forgets the proposals that are applied, and those that Raft has not taken.
    fn release(&mut self, replica: &Replica) {
        let unapplied = replica.store().index() + 1..=replica.last().index;
        let is_over = |(index, _): &(u64, Growth)| !unapplied.contains(index);
        loop {
            let ended = if self.pending.front().is_some_and(is_over) {
                self.pending.pop_front()
            } else if self.pending.back().is_some_and(is_over) {
                self.pending.pop_back()
            } else {
                None
            };
            let Some((_, growth)) = ended else { return };
            self.growing -= growth.bytes;
            self.writing -= growth.written;
        }
    }

    /// Warns at 80% of the limit, and again after the state was below 70%. A follower does too: it may have less memory.
    pub(super) fn observe(&mut self, store: &Store) {
        let (bytes, limit) = (store.bytes(), limit(self.memory));
        if bytes < limit / 10 * 7 {
            (self.has_warned, self.has_refused) = (false, false);
        } else if bytes >= limit / 10 * 8 && !std::mem::replace(&mut self.has_warned, true) {
            tracing::warn!(
                target: "agent",
                "the state takes {} MiB, and new data is refused at its memory limit of {} MiB: delete keys or services, or restart the servers with more memory (see limits.memory_mb)",
                bytes >> 20, limit >> 20
            );
        }
    }
}
