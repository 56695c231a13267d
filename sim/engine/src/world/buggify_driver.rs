//! `config.buggify_driver`: the driver uses the entry points of a node that no fault or work reaches.

use std::net::SocketAddr;

use uwasa_core::internal;
use uwasa_core::io::Control;
use uwasa_core::pool::NodeId;
use uwasa_core::rng::Rng;
use uwasa_core::time::SECOND;
use uwasa_core::why::Source;
use uwasa_sim_scenario::NodeIndex;

use super::World;
use crate::fact::{Arrived, Fact};
use crate::observer::{Driver, Io};

#[derive(Debug)]
pub(super) struct BuggifyDriver {
    rng: Rng,
    /// The target of the probe that the current input has started.
    pub(super) probed: Option<NodeId>,
}

impl BuggifyDriver {
    pub(super) const fn new(rng: Rng) -> Self {
        Self { rng, probed: None }
    }
}

impl World<'_> {
    pub(super) fn driver_of(&self, node: NodeIndex) -> Driver {
        Driver::of(self.buggify_driver.is_some(), &self.scenario.script, node)
    }

    /// True with this chance in percent, and never without `buggify_driver`.
    fn buggifies_driver(&mut self, percent: u32) -> bool {
        self.buggify_driver.as_mut().is_some_and(|it| it.rng.chance(percent * 10_000))
    }

    /// Sometimes sends an application message, tests a path or renews the nonces.
    pub(super) fn make_rare_call(&mut self) {
        let (Some(driver), scenario) = (&mut self.buggify_driver, self.scenario) else { return };
        let [node, other] = [(); 2].map(|()| {
            NodeIndex::try_from(driver.rng.index(scenario.nodes.len())).unwrap_or_default()
        });
        let (mut bytes, kind, len) = ([0; 32], driver.rng.index(8), driver.rng.index(33));
        driver.rng.fill(&mut bytes);
        let to = scenario.protocol_name(other);
        let state = self.nodes[node as usize].as_ref();
        let Some(state) = state.filter(|_| self.fabric.presence(node).takes_input()) else {
            return;
        };
        match (kind, self.pool.find(to).filter(|it| *it != state.id())) {
            (0..4, _) if self.guest.is_none() => {
                self.call(node, Control::SendDatagram { to, payload: &bytes[..len] });
            }
            (4, Some(member)) => self.call(node, Control::TestPath(member)),
            (5, _) => {
                self.tell(node, Control::Entropy(&bytes));
                self.observers.emit_io(node, Io::NoncesRenewed, view!(self));
            }
            (6, _) if self.guest.is_none() && !scenario.config.rules().is_serf() => {
                self.send_messages(node, to, bytes, len);
            }
            _ => {}
        }
    }

    /// Sends a long message, and sometimes a burst of short ones that exceeds the allowance for datagrams. `size` is at most 32.
    fn send_messages(&mut self, node: NodeIndex, to: &str, mut bytes: [u8; 32], size: usize) {
        // From just above a datagram to twice what a driver is handed at once.
        self.call(
            node,
            Control::SendMessage { to, payload: &bytes.repeat(33 + 4 * size * size).into() },
        );
        for number in (0..60).filter(|_| size.is_multiple_of(4)) {
            bytes[0] = number;
            self.call(node, Control::SendMessage { to, payload: &bytes.repeat(28).into() });
        }
    }

    /// In every eighth second, the application of a host has no room for messages.
    pub(super) fn describe_application(&mut self, node: NodeIndex) {
        if self.buggify_driver.is_some() {
            let is_busy = (self.fabric.now / SECOND + u64::from(node)).is_multiple_of(8);
            let backlog = if is_busy { internal::RECEIVER_ROOM } else { 0 };
            internal::set_application_backlog(&mut self.outbox, backlog);
        }
    }

    /// Sometimes the kernel refuses a ping that has no route.
    pub(super) fn refuse_ping(&mut self, node: NodeIndex) {
        let Some(target) = self.buggify_driver.as_mut().and_then(|it| it.probed.take()) else {
            return;
        };
        if target.0 < self.scenario.members_len()
            && self.fabric.topology.is_blocked(node, target.0)
            && self.buggifies_driver(10)
        {
            self.call(node, Control::PingUnsent);
        }
    }

    /// Sometimes a process outlives the move of its host. Returns whether it does.
    pub(super) fn moves_live(&mut self, node: NodeIndex, to: SocketAddr) -> bool {
        let is_live = self.live.contains(node)
            && self.fabric.presence(node).takes_input()
            && self.buggifies_driver(50);
        if is_live {
            self.fabric.packets.strand(node);
            self.fabric.topology.relocate(node, to);
            self.call(node, Control::MoveTo(to));
        }
        is_live
    }

    /// Sometimes a snapshot was last used by Go's agent, or comes from an image of another member.
    pub(super) fn disown_snapshot(&mut self, node: NodeIndex) {
        let (name, addr) =
            (self.scenario.protocol_name(node), self.fabric.topology.advertise(node));
        let line =
            if self.scenario.script.serf_snapshots.contains(&node) || self.buggifies_driver(12) {
                format!("alive: {name} {addr}\n")
            } else if self.buggifies_driver(12) {
                format!("# events of {name}-image\n")
            } else {
                return;
            };
        self.hosts[node as usize].disk.iter_mut().for_each(|it| it.add_line(&line));
    }

    pub(super) fn call(&mut self, node: NodeIndex, call: Control<'_>) {
        if self.nodes[node as usize].is_none() {
            return;
        }
        self.describe_application(node);
        let now = self.time_of_input(node);
        self.emit(node, &Fact::Input(Arrived::Timeout));
        self.observers.emit_io(node, Io::Call { now: now.as_nanos(), call }, view!(self));
        self.tell(node, call);
        self.after_input(node, Source::Own);
    }
}
