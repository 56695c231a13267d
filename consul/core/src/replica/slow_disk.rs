//! A leader applies only what it has synced, so its own disk can hold up a quorum of faster followers. It then transfers
//! the leadership, or steps down if the disk has stalled. If all disks are slow it stays, since an election would not help.

use uwasa_core::time::{Instant, duration_nanos};

use super::Replica;
use super::latency::Latency;

/// A write is slow if it takes this many times as long as the commit. Group commit alone can double it.
const SLOW_FACTOR: u64 = 4;
/// The leadership moves after this many slow writes in a row, if they span as many election timeouts.
const SLOW_WRITES: u64 = 5;

#[derive(Default)]
pub(super) struct DiskMonitor {
    sync: Latency,
    commit: Latency,
    /// The number of slow writes in a row, and when the first one ended.
    slow: Option<(u64, Instant)>,
    /// The index at which the WAL has stalled behind the commit index, and since when.
    overtaken: Option<(u64, Instant)>,
    /// Proposals are refused until the pending ones are applied, so that the transfer leaves no outcome unknown.
    pub(super) is_draining: bool,
}

impl Replica {
    pub(super) fn check_disk(&mut self, now: Instant) {
        if !self.raft.is_leader() {
            self.disk = DiskMonitor::default();
            return;
        }
        let (election, stall) = (duration_nanos(self.settings.election), self.stall_timeout());
        let (synced, committed, last) =
            (self.raft.synced(), self.raft.committed(), self.raft.last());
        let disk = &mut self.disk;
        disk.commit.sample(committed, last, now);
        if let Some(index) = disk.sync.sample(synced, last, now) {
            let is_slow = index <= committed
                && disk.sync.last > SLOW_FACTOR * disk.commit.last + election / 20;
            let (count, since) = disk.slow.unwrap_or((0, now));
            disk.slow = is_slow.then_some((count + 1, since));
            disk.is_draining = is_slow
                && count + 1 >= SLOW_WRITES
                && now.nanos_since(since) >= SLOW_WRITES * election;
        }
        disk.overtaken = disk
            .overtaken
            .filter(|(at, _)| *at == synced)
            .or((synced < committed).then_some((synced, now)));
        let timeout = (2 * disk.commit.last).clamp(stall, 5 * stall);
        if disk.overtaken.is_some_and(|(_, since)| now.nanos_since(since) >= timeout) {
            // It cannot campaign again until a write completes.
            self.raft.step_down();
        } else if disk.is_draining && self.changes.is_empty() {
            let milliseconds = std::mem::take(disk).sync.last / 1_000_000;
            if self.transfer(None).is_ok() {
                tracing::warn!(target: "agent", "a WAL write takes {milliseconds} ms here, far longer than on the followers: transferring the leadership");
            }
        }
    }
}
