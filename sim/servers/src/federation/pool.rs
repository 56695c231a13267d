//! The WAN pool: each server's gossip node there follows its process, and tells the agent who the members are.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use uwasa_consul_core::agent::WanMember;
use uwasa_core::command::Command;
use uwasa_core::pool::NodeId;
use uwasa_core::rng::Rng;
use uwasa_core::trace::MemberState;
use uwasa_sim_engine::fact::{End, GroundTruth, HostState};
use uwasa_sim_engine::net::Power;
use uwasa_sim_engine::world::World;
use uwasa_sim_engine::world::disk::Disk;
use uwasa_sim_engine::world::host::ProcessId;
use uwasa_sim_engine::world::workload::OperationKind;
use uwasa_sim_scenario::{Nanos, NodeIndex, OnDisk};

use super::super::cluster::gateway::ServerHost;
use super::Federation;
use crate::cluster::site::Site;

/// The first of the WAN world's random streams for TCP; one per server follows.
const TCP_STREAMS: u64 = 36 << 32;

/// A host that can run a server.
pub(super) struct Seat {
    pub(super) datacenter: usize,
    /// Its index there.
    pub(super) host: NodeIndex,
    /// Its state when the federation last looked.
    pub(super) seen: ServerHost,
    /// When its process started.
    pub(super) started: Nanos,
    addr: SocketAddr,
    pub(super) rng: Rng,
}

impl Seat {
    /// The life of its server, if one runs.
    pub(super) fn life(&self) -> Option<u32> {
        (!matches!(self.seen.state, HostState::Off | HostState::Down)).then_some(self.seen.life)
    }
}

impl Federation<'_> {
    pub(super) fn seat_servers(&mut self) {
        self.wan.changed_views = Some(BTreeSet::new());
        self.wan.hosts.iter_mut().for_each(|host| host.disk = Some(Disk::default()));
        let mut node = 0;
        for (datacenter, plan) in self.plans.iter().enumerate() {
            self.first_seats.push(node);
            for host in 0..plan.hosts() {
                let (addr, seen) = (
                    self.wan.fabric.topology.addr(node),
                    ServerHost { state: HostState::Off, life: 0, generation: 0 },
                );
                let rng = Rng::from_seed_stream(self.wan.key, TCP_STREAMS + u64::from(node));
                self.datacenters[datacenter].set_wan_addr(host, addr);
                self.seats.push(Seat { datacenter, host, seen, started: 0, addr, rng });
                node += 1;
            }
        }
    }

    /// A `move` in the pool has restarted a gossip node at another address: its server restarts too.
    pub(super) fn follow_moves(&mut self) {
        for (node, seat) in (0..).zip(&mut self.seats) {
            let addr = self.wan.fabric.topology.addr(node);
            if std::mem::replace(&mut seat.addr, addr) != addr {
                self.datacenters[seat.datacenter].set_wan_addr(seat.host, addr);
                self.datacenters[seat.datacenter].restart_server(seat.host);
            }
        }
    }

    /// Returns whether a datacenter has reported a change of its hosts.
    pub(super) fn follow_servers(&mut self) -> bool {
        let mut has_changed = false;
        for gateway in self.datacenters.iter_mut().filter_map(Site::gateway) {
            has_changed |= std::mem::take(&mut gateway.hosts_changed);
        }
        for (node, seat) in (0..).zip(&mut self.seats).filter(|_| has_changed) {
            let now = self.datacenters[seat.datacenter].server_host(seat.host);
            let (was_running, before) = (seat.life(), std::mem::replace(&mut seat.seen, now));
            if seat.life().is_some() && seat.life() != was_running {
                seat.started = self.wan.now();
                self.wan.hosts[node as usize].agent_tags =
                    self.datacenters[seat.datacenter].tags(seat.host);
                self.wan.restart(
                    node,
                    if before.generation == now.generation { OnDisk::Kept } else { OnDisk::None },
                );
                // The agent learns of the pool even if nobody else is in it.
                self.wan.changed_views.get_or_insert_default().insert(node);
            }
            take_state(&mut self.wan, node, now.state);
        }
        has_changed
    }

    pub(super) fn join(&mut self, node: NodeIndex, to: SocketAddr) {
        // Nobody waits for the result: the agent asks again while a server is missing.
        self.wan.issue(
            node,
            OperationKind::Unattended,
            Command::Join { seeds: vec![to], replay_events: false },
        );
    }

    pub(super) fn publish_members(&mut self) {
        for node in self.wan.changed_views.as_mut().map(std::mem::take).unwrap_or_default() {
            let seat = &self.seats[node as usize];
            let Some((gossip, life)) = self.wan.node(node).zip(seat.life()) else { continue };
            let member = |(index, other): (u32, &Seat)| {
                let view = gossip.member(NodeId(index), &self.wan.pool)?;
                let (name, addr) = (self.wan.scenario.node_name(index), view.profile.socket_addr());
                // A host has one port in the simulated network.
                Some(WanMember::new(
                    name,
                    &self.datacenters[other.datacenter].world.scenario.name,
                    addr,
                    addr.port(),
                    view.status,
                ))
            };
            let members = (0..).zip(&self.seats).filter_map(member).collect();
            self.datacenters[seat.datacenter]
                .publish_wan_members(ProcessId { host: seat.host, life }, members);
        }
    }
}

/// Brings a node of the WAN pool into the state of its server's host.
fn take_state(wan: &mut World<'_>, node: NodeIndex, state: HostState) {
    let presence = wan.fabric.presence(node);
    let is_stalled = matches!(state, HostState::Paused | HostState::Blocked);
    wan.emit_truth(GroundTruth::Stalled { node, is_stalled });
    match state {
        HostState::Off if presence.power != Power::Off => wan.crash(node),
        HostState::Down if presence.is_up() => {
            wan.depart(node, MemberState::Dead);
            wan.quit(node, End::Quit);
        }
        HostState::Down => wan.fabric.presence[node as usize].power = Power::Down,
        HostState::Off => {}
        HostState::Paused => wan.pause(node, 0),
        HostState::Blocked => {
            wan.block(node, 0, false);
            wan.resume(node);
        }
        HostState::Up => {
            wan.resume(node);
            wan.unblock(node);
        }
    }
}
