//! What can happen to a disk: its process dies in a job, the power fails, or synced bytes are damaged.

use std::io;

use uwasa_core::rng::Rng;

use super::super::files::{numbered, numbers};
use super::super::{Job, snapshots, wal};
use super::{Inode, MemoryFiles};
use crate::raft::record::{self, Next};

/// The unit in which a disk loses or zeroes data.
const BLOCK: usize = 512;

/// The process that uses the disk.
#[derive(Default, Debug)]
pub(super) enum Process {
    #[default]
    Running,
    /// It dies before an operation that this RNG picks.
    Dying(Box<Rng>),
    Dead,
}

impl Process {
    pub(super) fn reach_change(&mut self) -> io::Result<()> {
        self.reach(60_000)
    }

    /// A job spends most of its time in syncs, so that is where most crashes find it.
    pub(super) fn reach_sync(&mut self) -> io::Result<()> {
        self.reach(600_000)
    }

    /// Fails if the process is dead, or dies here with a probability given in millionths.
    fn reach(&mut self, millionths: u32) -> io::Result<()> {
        if let Self::Dying(rng) = self
            && rng.chance(millionths)
        {
            *self = Self::Dead;
        }
        match self {
            Self::Dead => Err(io::Error::other("the process has died")),
            Self::Running | Self::Dying(_) => Ok(()),
        }
    }
}

/// A number up to `most` whose bit length is uniform, so that the first records of a long write are hit too.
fn mostly_small(most: usize, rng: &mut Rng) -> usize {
    let bits = (usize::BITS - most.leading_zeros()) as usize;
    // Shorter prefixes hold no whole record.
    let bound = 1_usize << (7 + rng.index(bits.saturating_sub(6).max(1)));
    rng.index(bound.min(most) + 1)
}

impl Inode {
    fn lose_power(&mut self, rng: &mut Rng) {
        if let Some(durable) = self.overwritten.take()
            && rng.chance(500_000)
        {
            self.rolled_back = Some(std::mem::replace(&mut self.bytes, durable));
        }
        // A write into durable zeros is torn in the same ways as one that extends the file, but zeros follow what is left of it.
        self.prefilled = self.synced_prefilled;
        let (synced, unsynced) = (self.synced, self.bytes.len() - self.synced);
        if unsynced > 0 {
            match rng.below(4) {
                0 => self.bytes.truncate(synced + rng.index(unsynced + 1)),
                1 => self.bytes.truncate(synced + mostly_small(unsynced, rng)),
                // The new length is durable, but not all of the data.
                2 => self.bytes[synced + mostly_small(unsynced, rng)..].fill(0),
                // Blocks reach the disk in any order.
                _ => {
                    for start in (synced / BLOCK * BLOCK..self.bytes.len()).step_by(BLOCK) {
                        if rng.chance(500_000) {
                            let end = self.bytes.len().min(start + BLOCK);
                            self.bytes[start.max(synced)..end].fill(0);
                        }
                    }
                }
            }
        }
        self.sync();
    }
}

/// The offsets of the last entry in a segment that replaces an earlier one. `next` is the number of the segment.
fn last_replacement(segment: &[u8], mut next: u64) -> Option<(usize, usize)> {
    let (mut at, mut found) = (0, None);
    while let Next::Record(record, end) = record::next(segment, at) {
        if record.index > 0 {
            found = (record.index < next).then_some((at, end)).or(found);
            next = record.index + 1;
        }
        at = end;
    }
    found
}

impl MemoryFiles {
    /// Sets whether syncs fail. Writes keep working.
    pub fn fail_syncs(&self, fails: bool) {
        self.disk().fails_syncs = fails;
    }

    /// Runs a job of a process that dies meanwhile: the job stops before a random operation, or just completes. What it
    /// wrote stays in the page cache; call [`Self::power_cut`] next if the machine goes down too.
    pub fn interrupt(&self, job: Job, rng: &mut Rng) {
        let mut seed = [0; 32];
        rng.fill(&mut seed);
        self.disk().process = Process::Dying(Box::new(Rng::from_seed(seed)));
        drop(job.run());
        self.disk().process = Process::Running;
    }

    /// Cuts the power. Unsynced bytes are torn off or read as zeros, unsynced overwrites may be undone, and so may the
    /// latest unsynced changes of the directory. A correct server survives this on any number of hosts.
    pub fn power_cut(&self, rng: &mut Rng) {
        let mut disk = self.disk();
        let kept = rng.index(disk.earlier_names.len() + 1);
        if kept < disk.earlier_names.len() {
            disk.names = disk.earlier_names.swap_remove(kept);
        }
        disk.sync_names();
        disk.inodes.values_mut().for_each(|inode| inode.lose_power(rng));
    }

    /// Zeroes a block of the newest WAL segment of a stopped server, in half of all cases the first. Returns whether
    /// there was one.
    ///
    /// A correct server then refuses to start or, if only its last write is hit, acts as after [`Self::cut_wal_tail`].
    pub fn zero_wal_block(&self, rng: &mut Rng) -> bool {
        self.damage_wal(|_, segment| {
            let length = segment.bytes.len();
            let block = if rng.chance(500_000) { 0 } else { rng.index(length.div_ceil(BLOCK)) };
            segment.bytes[block * BLOCK..length.min((block + 1) * BLOCK)].fill(0);
        })
    }

    /// Cuts synced bytes off the newest WAL segment of a stopped server. If entries in it replace others, the cut is mostly
    /// within the first entry of that write. Returns whether there was a segment.
    ///
    /// A correct sole voter then refuses to start. Any other is no candidate until a leader has sent it the lost entries.
    pub fn cut_wal_tail(&self, rng: &mut Rng) -> bool {
        self.damage_wal(|number, segment| {
            let aimed = last_replacement(&segment.bytes, number).filter(|_| rng.chance(750_000));
            let (start, end) = aimed.unwrap_or((0, segment.bytes.len()));
            segment.set_len(start + rng.index(end - start));
        })
    }

    /// Flips one bit of the newest snapshot of a stopped server. Returns whether there was one.
    pub fn flip_snapshot_bit(&self, rng: &mut Rng) -> bool {
        let Some(newest) = numbers(self, snapshots::PREFIX).unwrap_or_default().pop() else {
            return false;
        };
        let mut disk = self.disk();
        let file = disk.file(&numbered(snapshots::PREFIX, newest)).ok();
        let Some(file) = file.filter(|it| !it.bytes.is_empty()) else { return false };
        let at = rng.index(file.bytes.len());
        file.bytes[at] ^= 1 << rng.below(8);
        true
    }

    /// Damages the newest segment that is not empty.
    ///
    /// The watermark counts as written back before. Damage together with a stale watermark can pass for a torn write,
    /// which is a documented limit and not what these faults test.
    fn damage_wal(&self, damage: impl FnOnce(u64, &mut Inode)) -> bool {
        let segments = numbers(self, wal::PREFIX).unwrap_or_default();
        let mut disk = self.disk();
        if let Ok(watermark) = disk.file(wal::WATERMARK) {
            if let Some(latest) = watermark.rolled_back.take() {
                watermark.bytes = latest;
            }
            watermark.sync();
        }
        for number in segments.into_iter().rev() {
            if let Ok(segment) = disk.file(&numbered(wal::PREFIX, number))
                && !segment.bytes.is_empty()
            {
                damage(number, segment);
                return true;
            }
        }
        false
    }
}
