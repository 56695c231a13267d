//! Applies and reverts the faults of hosts and networks. Those of disks and services are the application's.

use std::borrow::Cow;

use uwasa_core::trace::MemberState;
use uwasa_sim_scenario::{Fault, FaultKind, Nanos, NodeIndex, OnDisk};

use super::World;
use super::guest::Notice;
use crate::fact::{End, Fact, GroundTruth};
use crate::net::Power;
use crate::observer::Io;

impl<'a> World<'a> {
    /// Fault number `index`, with its roles resolved if it has begun.
    pub fn fault(&self, index: u32) -> Cow<'a, Fault> {
        match &self.resolved {
            Some(resolved) => Cow::Owned(resolved.faults[index as usize].clone()),
            None => Cow::Borrowed(&self.scenario.faults[index as usize]),
        }
    }

    /// Fault number `index` begins.
    pub(crate) fn begin_fault(&mut self, index: u32) {
        if self.application.as_mut().is_some_and(|it| it.defers_fault(index)) {
            return;
        }
        self.resolve_fault(index);
        self.emit(0, &Fact::FaultBegan(index));
        let fault = self.fault(index);
        self.emit_truth(GroundTruth::FaultBegan(index));
        self.emit_truth(GroundTruth::Disturbed);
        let kind = &fault.kind;
        match kind {
            FaultKind::Crash { nodes } => nodes.iter().for_each(|&node| self.crash(node)),
            FaultKind::Restart { nodes, snapshot, .. } => {
                nodes.iter().for_each(|&node| self.restart(node, *snapshot));
            }
            FaultKind::AddServer { nodes } => self.start_new_servers(nodes, false),
            FaultKind::ReplaceServer { nodes } => self.start_new_servers(nodes, true),
            FaultKind::Wipe { nodes } => {
                nodes.iter().for_each(|&node| self.notify_guest(node, Notice::Wiped));
                nodes.iter().for_each(|&node| self.restart(node, OnDisk::None));
            }
            FaultKind::Pause { .. } | FaultKind::Block { .. } => self.begin_phase(index, true),
            FaultKind::Partition { .. }
            | FaultKind::Ring { .. }
            | FaultKind::Cut { .. }
            | FaultKind::Degrade(_) => {
                self.emit_truth(GroundTruth::Rewired);
                self.fabric.impair(index, kind, self.scenario.members_len());
            }
            FaultKind::Slow { nodes, per_input } => {
                nodes.iter().for_each(|&node| self.slow_down(node, index, *per_input));
            }
            FaultKind::Clock { nodes, drift_ppm, jump } => {
                for &node in nodes {
                    self.change_clock(node, index, *drift_ppm, *jump);
                }
            }
            // The guest applies the offset itself. It is told here that its time has changed.
            FaultKind::WallClock { nodes, .. } => {
                nodes.iter().for_each(|&node| self.change_clock(node, index, 0, 0));
            }
            FaultKind::Move { node, to, .. } if self.moves_live(*node, *to) => {}
            FaultKind::Move { node, to, snapshot } => {
                self.kill(*node);
                self.fabric.packets.strand(*node);
                self.fabric.topology.relocate(*node, *to);
                self.restart(*node, *snapshot);
            }
            FaultKind::Rekey { nodes, keyring, snapshot } => {
                for &node in nodes {
                    let host = &mut self.hosts[node as usize];
                    host.configured.clone_from(keyring);
                    host.keyring.clone_from(keyring);
                    self.restart(node, *snapshot);
                }
            }
        }
    }

    /// Fault number `index` ends.
    pub(crate) fn end_fault(&mut self, index: u32) {
        if self.application.as_mut().is_some_and(|it| it.misses_fault(index)) {
            return;
        }
        self.emit(0, &Fact::FaultEnded(index));
        self.emit_truth(GroundTruth::Disturbed);
        let kind = &self.fault(index).kind;
        match kind {
            FaultKind::Partition { .. }
            | FaultKind::Ring { .. }
            | FaultKind::Cut { .. }
            | FaultKind::Degrade(_) => {
                self.emit_truth(GroundTruth::Rewired);
                self.fabric.repair(index, kind);
            }
            FaultKind::Pause { nodes, .. } => nodes.iter().for_each(|&node| self.resume(node)),
            FaultKind::Block { nodes, .. } => nodes.iter().for_each(|&node| self.unblock(node)),
            FaultKind::Slow { nodes, .. } => {
                nodes.iter().for_each(|&node| self.speed_up(node, index));
            }
            FaultKind::Clock { nodes, .. } | FaultKind::WallClock { nodes, .. } => {
                let now = self.fabric.now;
                for &node in nodes {
                    self.clocks[node as usize].steady(now, index);
                    self.follow_clock(node);
                }
            }
            FaultKind::Crash { .. }
            | FaultKind::Restart { .. }
            | FaultKind::AddServer { .. }
            | FaultKind::ReplaceServer { .. }
            | FaultKind::Wipe { .. }
            | FaultKind::Move { .. }
            | FaultKind::Rekey { .. } => {}
        }
    }

    fn start_new_servers(&mut self, hosts: &[NodeIndex], is_wiped: bool) {
        if let Some(application) = &mut self.application {
            hosts.iter().for_each(|host| application.renew(*host, is_wiped));
        }
        hosts.iter().for_each(|host| self.restart(*host, OnDisk::None));
    }

    /// The machine is switched off. What has left it already still arrives; what waits for its line does not.
    pub fn crash(&mut self, node: NodeIndex) {
        if self.fabric.presence(node).is_up() {
            self.depart(node, MemberState::Dead);
            self.streams.crash(node);
        }
        let now = self.local_now(node);
        if let Some(disk) = &mut self.hosts[node as usize].disk {
            disk.lose_power_at(now, &mut self.fault_rng);
            self.show_file(node, &|file| Io::PowerLost { now: now.as_nanos(), file });
        }
        self.fabric.cut_line(node);
        self.end_node(node, Power::Off, End::Crashed);
    }

    fn change_clock(&mut self, node: NodeIndex, index: u32, drift_ppm: i32, jump: Nanos) {
        let now = self.fabric.now;
        let clock = &mut self.clocks[node as usize];
        clock.jump(now, jump);
        if drift_ppm != 0 {
            clock.drift(now, index, drift_ppm);
        }
        self.follow_clock(node);
    }

    fn follow_clock(&mut self, node: NodeIndex) {
        let clock = self.clocks[node as usize].clone();
        self.emit_truth(GroundTruth::ClockChanged { node, clock });
        self.notify_guest(node, Notice::Resumed);
        // What is due now is due now; what comes sooner than planned is planned anew.
        self.plan_wake(node);
    }

    /// The process is killed, if there is one.
    pub fn kill(&mut self, node: NodeIndex) {
        let now = self.local_now(node);
        if let Some(disk) = &mut self.hosts[node as usize].disk {
            disk.kill_at(now);
            self.show_file(node, &|file| Io::Stopped { now: now.as_nanos(), file });
        }
        if self.fabric.presence(node).is_up() {
            self.streams.stop(node, &mut self.fabric);
            self.live.set(node, false);
            self.emit_truth(GroundTruth::Killed(node));
            self.end_node(node, Power::Down, End::Killed);
        }
    }

    /// The process starts again; if it still runs, it is killed first.
    pub fn restart(&mut self, node: NodeIndex, snapshot: OnDisk) {
        self.kill(node);
        let mut rng = self.disk_rng(node, self.fabric.presence(node).life);
        if let Some(disk) = &mut self.hosts[node as usize].disk {
            match snapshot {
                OnDisk::Kept => {}
                OnDisk::None => disk.erase(),
                OnDisk::Torn => disk.tear(&mut rng),
                OnDisk::Stale => disk.turn_back(&mut rng),
            }
        }
        self.disown_snapshot(node);
        self.bring_up(node);
    }
}
