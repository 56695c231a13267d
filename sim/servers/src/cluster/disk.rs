//! The disk of a server: real WAL and snapshot bytes in memory, with the time that syncs take and the faults that hit them.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use uwasa_consul_core::agent::Input;
use uwasa_consul_core::raft::LogId;
use uwasa_consul_core::storage::{Compaction, Files, Job, Lane, MemoryFiles};
use uwasa_core::rng::Rng;
use uwasa_sim_engine::fact::guard::HistoryFact;
use uwasa_sim_engine::fact::{DiskDamage, HostState, ServerFact};
use uwasa_sim_engine::world::application::Effect;
use uwasa_sim_scenario::{Nanos, NodeIndex, Servers, Trigger, draw_latency};

use super::host::Task;
use super::{Cluster, Context, Event, SECOND};

/// A sync is reported as slow if it takes this part of the election timeout.
const SLOW: u64 = 4;
/// How long a host stays off after a torn write.
const REBOOT: Nanos = SECOND;
/// About the size of a client's write in the WAL.
const ENTRY_BYTES: u64 = 128;

#[derive(Default)]
pub(super) struct Disk {
    pub(super) files: MemoryFiles,
    /// The jobs of the WAL's lane and of the background lane. The first of each is in progress.
    lanes: [VecDeque<Job>; 2],
    /// The last index and the term of the server when it began the WAL write that is in progress.
    writing: LogId,
    /// What faults add to each fsync.
    slowness: Nanos,
    /// What an operator writes before the next process starts.
    pub(super) new_files: super::admin::Image,
    /// When each hang that is in force ends, by its action.
    hangs: Vec<(u32, Nanos)>,
    /// How many faults keep it full.
    fills: u32,
    /// The actions that wait for a write to tear, and whether it must replace entries.
    tears: Vec<(u32, bool)>,
    /// What happens to the files before the next process reads them.
    damage: Vec<DiskDamage>,
    /// It has lost something that was written since a server last began.
    has_lost: bool,
    /// It was moved and left no original, so a cluster that begins on it continues the history.
    pub(super) has_moved: bool,
    /// It was rolled back with all others, and its server has not applied a new entry since.
    pub(super) is_rewound: bool,
}

/// Snapshots after `entries`. The real thresholds are so high that no simulated run would reach them.
pub(super) fn compaction(entries: u64) -> Compaction {
    Compaction {
        snapshot_writes: entries,
        segment_bytes: entries * ENTRY_BYTES / 2,
        trailing_entries: usize::try_from(entries / 2).unwrap_or(usize::MAX),
        ..Compaction::default()
    }
}

impl Disk {
    pub(super) fn files(&self) -> Arc<dyn Files> {
        self.files.shared()
    }

    /// The history is pruned by the ages of its files.
    fn set_time(&self, plan: &Servers, now: Nanos) {
        if plan.history.is_some() {
            self.files.set_time(Duration::from_nanos(now));
        }
    }

    pub(super) fn works(&self) -> bool {
        self.hangs.is_empty() && self.fills == 0
    }

    /// Whether all that was ever written is still there.
    pub(super) fn take_whole(&mut self) -> bool {
        !std::mem::take(&mut self.has_lost)
    }

    /// The process dies in the middle of its jobs.
    pub(super) fn abandon_jobs(&mut self, rng: &mut Rng) {
        for lane in &mut self.lanes {
            if let Some(job) = std::mem::take(lane).pop_front() {
                self.files.interrupt(job, rng);
                self.has_lost = true;
            }
        }
    }

    pub(super) fn lose_power(&mut self, rng: &mut Rng) {
        self.files.power_cut(rng);
        self.has_lost = true;
    }

    pub(super) fn arm_tear(&mut self, action: u32, replacing: bool, is_armed: bool) {
        self.tears.retain(|(armed, _)| *armed != action);
        self.tears.extend(is_armed.then_some((action, replacing)));
    }

    pub(super) fn awaits_rollback(&self) -> bool {
        self.damage.contains(&DiskDamage::RolledBack)
    }

    pub(super) fn wipe_before_start(&mut self) {
        (self.has_moved, self.is_rewound) = (false, false);
        self.damage.push(DiskDamage::Wiped);
        self.new_files.clear();
    }
}

impl Cluster {
    pub(super) fn queue_job(&mut self, host: NodeIndex, job: Job, context: &mut Context<'_>) {
        context.digest.add_server(self.facts.now, host, u64::MAX, job.records());
        if job.installs_snapshot() {
            self.trigger(host, Trigger::SnapshotInstall);
            super::history::report(host, HistoryFact::Installs, &self.plan, &mut self.facts);
        } else if job.takes_snapshot() {
            self.trigger(host, Trigger::Snapshot);
        }
        let it = &mut self.hosts[host as usize];
        let lane = u8::from(job.lane() == Lane::Background);
        if let Some(replica) =
            it.agent().and_then(|it| it.server()?.replica()).filter(|_| lane == 0)
        {
            it.disk.writing = replica.last();
        }
        let fits =
            |(_, replacing): &(u32, bool)| lane == 0 && (!replacing || job.replaces_entries());
        if let Some(tear) = it.disk.tears.iter().position(fits) {
            it.disk.tears.remove(tear);
            self.facts.emit(host, ServerFact::DiskDamaged(DiskDamage::Torn));
            self.effects.push(Effect::Crash(host));
            self.queue.push(self.facts.now + REBOOT, Event::Boot { host, life: it.life });
        }
        let jobs = &mut it.disk.lanes[usize::from(lane)];
        jobs.push_back(job);
        if jobs.len() == 1 {
            self.begin_job(host, lane);
        }
    }

    fn begin_job(&mut self, host: NodeIndex, lane: u8) {
        if self.links.is_instant {
            return self.finish_after(host, lane, 0);
        }
        let it = &mut self.hosts[host as usize];
        let takes = draw_latency(&self.plan.sync, &mut it.rng).saturating_add(it.disk.slowness);
        #[cfg(test)]
        let takes =
            takes + self.script.as_mut().map_or(0, |it| it.disk_delay(host, lane, self.facts.now));
        self.finish_after(host, lane, takes);
    }

    fn finish_after(&mut self, host: NodeIndex, lane: u8, takes: Nanos) {
        if lane == 0 && takes >= self.plan.election / SLOW {
            self.facts.emit(host, ServerFact::SyncsSlowly { takes });
        }
        if let Some(gateway) = self.gateway.as_mut().filter(|_| takes > self.plan.election) {
            gateway.disk_stalls_until =
                gateway.disk_stalls_until.max(self.facts.now.saturating_add(takes));
        }
        let life = self.hosts[host as usize].life;
        self.queue.push(self.facts.now.saturating_add(takes), Event::Disk { host, life, lane });
    }

    pub(super) fn finish_job(&mut self, host: NodeIndex, life: u32, lane: u8) {
        let it = &mut self.hosts[host as usize];
        if it.life != life || it.process.is_none() {
            return;
        }
        let hang = it.disk.hangs.iter().map(|(_, until)| *until).max();
        if let Some(until) = hang.filter(|until| *until > self.facts.now) {
            return self.finish_after(host, lane, until - self.facts.now);
        }
        let jobs = &mut it.disk.lanes[usize::from(lane)];
        let Some(job) = jobs.pop_front() else { return };
        if !jobs.is_empty() {
            self.begin_job(host, lane);
        }
        self.hosts[host as usize].disk.set_time(&self.plan, self.facts.now);
        let (done, disk) = (job.run(), &self.hosts[host as usize].disk);
        if lane == 0 && done.error().is_none() {
            let LogId { index, term } = disk.writing;
            let unsynced = disk.files.unsynced_file().map(ServerFact::Unsynced);
            self.facts.emit(host, unsynced.unwrap_or(ServerFact::Synced { index, term }));
        }
        self.give(host, Task::Input(Input::Disk(done)));
    }

    pub(super) fn slow_disk(&mut self, host: NodeIndex, by: Nanos, begins: bool) {
        let total = &mut self.hosts[host as usize].disk.slowness;
        *total = if begins { total.saturating_add(by) } else { total.saturating_sub(by) };
        self.facts.emit(host, ServerFact::DiskSlow(*total));
    }

    pub(super) fn hang_disk(&mut self, host: NodeIndex, action: u32, begins: bool) {
        let hangs = &mut self.hosts[host as usize].disk.hangs;
        let before = !hangs.is_empty();
        hangs.retain(|(hung, _)| *hung != action);
        let until = self.plan.actions[action as usize].until.unwrap_or(Nanos::MAX);
        hangs.extend(begins.then_some((action, until)));
        if before == hangs.is_empty() {
            self.facts.emit(host, ServerFact::DiskHangs(!before));
        }
    }

    pub(super) fn fill_disk(&mut self, host: NodeIndex, begins: bool) {
        let disk = &mut self.hosts[host as usize].disk;
        disk.fills = if begins { disk.fills + 1 } else { disk.fills - 1 };
        if disk.fills == u32::from(begins) {
            disk.files.set_capacity(begins.then_some(0));
            self.facts.emit(host, ServerFact::DiskFull(begins));
        }
    }

    /// Damages synced bytes, which needs the process out of the way: a running server is restarted.
    pub(super) fn damage_disk(&mut self, host: NodeIndex, damage: DiskDamage) {
        let it = &mut self.hosts[host as usize];
        if it.is_server {
            it.disk.damage.push(damage);
            if it.state != HostState::Off && it.process.is_some() {
                self.effects.push(Effect::Restart(host));
            }
        }
    }

    /// Does the damage that waits for the next start.
    pub(super) fn prepare_disk(&mut self, host: NodeIndex) {
        self.hosts[host as usize].disk.set_time(&self.plan, self.facts.now);
        let it = &mut self.hosts[host as usize];
        for damage in std::mem::take(&mut it.disk.damage) {
            let is_done = match damage {
                DiskDamage::BitFlipped => it.disk.files.flip_snapshot_bit(&mut it.rng),
                DiskDamage::Zeroed => it.disk.files.zero_wal_block(&mut it.rng),
                DiskDamage::Truncated | DiskDamage::Torn => it.disk.files.cut_wal_tail(&mut it.rng),
                DiskDamage::Wiped | DiskDamage::RolledBack => {
                    it.disk.files.wipe();
                    it.saved.clear();
                    true
                }
            };
            if is_done {
                it.disk.has_lost = true;
                self.facts.emit(host, ServerFact::DiskDamaged(damage));
            }
        }
        let disk = &mut it.disk;
        disk.files.set_capacity(None);
        for (name, content) in disk.new_files.drain(..) {
            disk.files.replace(&name, &content).expect("the disk has no limit");
        }
        disk.files.set_capacity((disk.fills > 0).then_some(0));
    }
}
