//! The boundary of a datacenter in a federation: what waits to leave it, and how things enter.

use std::net::SocketAddr;

use uwasa_catalog::agent::{Input, LinkId, WanMember};
use uwasa_catalog::rpc::{Hello, Message};
use uwasa_core::time::Instant;

use crate::engine::world::World;
use super::Cluster;
use super::host::Task;
use crate::engine::fact::{
    Answered, GroundTruth, HostState, KeyAccess, KvOperation, Moment, RemoteCall, ServerFact,
    WriteId,
};
use crate::engine::world::host::ProcessId;
use crate::scenario::{Nanos, NodeIndex, OnDisk};

/// What a server does on the WAN.
pub(crate) enum Outbound {
    Dial(LinkId, SocketAddr, Box<Hello>),
    /// It has taken this link, and greets.
    Accepted(u32, LinkId, Box<Hello>),
    Send(LinkId, Message),
    Close(LinkId),
    Join(SocketAddr),
    Leave,
}

/// What a server reads from the WAN.
pub(crate) enum Inbound {
    Accept(u32, Box<Hello>),
    /// An input about this link.
    Link(LinkId, Box<Input>),
}

impl Inbound {
    pub(crate) fn closed(id: LinkId) -> Self {
        Self::Link(id, Box::new(Input::Closed(id)))
    }
}

/// What has happened since the federation last looked.
#[derive(Default)]
pub(crate) struct Gateway {
    pub(crate) outbound: Vec<(ProcessId, Outbound)>,
    pub(crate) calls: Vec<RemoteCall>,
    /// The writes that servers have applied, with Raft cluster and log index.
    pub(crate) applied: Vec<((u64, u64), WriteId)>,
    /// The facts that concern ACLs, if those are on.
    pub(crate) acl_facts: Vec<(Moment, ServerFact)>,
    /// A process or a host may be in another state.
    pub(crate) hosts_changed: bool,
    /// The end of the last disk job that takes longer than an election.
    pub(super) disk_stalls_until: Nanos,
}

/// A host that can run a server.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct ServerHost {
    /// [`HostState::Down`] also while a client agent runs there.
    pub(crate) state: HostState,
    pub(crate) life: u32,
    /// How often its data directory was deleted.
    pub(crate) generation: u32,
}

/// The leader with its term, and the sum of all lives and states of hosts: it changes when any of these does.
pub(crate) type Constellation = (NodeIndex, u64, u64);

impl Cluster {
    pub(super) fn pass_out(&mut self, host: NodeIndex, outbound: Outbound) {
        let it = &self.hosts[host as usize];
        if let Some(gateway) = self.gateway.as_mut().filter(|_| it.server().is_some()) {
            gateway.outbound.push((ProcessId { host, life: it.life }, outbound));
        }
    }

    pub(super) fn send_wan(&mut self, host: NodeIndex, id: LinkId, message: Message) {
        if self.process(host).is_some_and(|it| it.wan_links.contains(&id)) {
            self.pass_out(host, Outbound::Send(id, message));
        }
    }

    pub(super) fn close_wan(&mut self, host: NodeIndex, id: LinkId) {
        if self.process(host).is_some_and(|it| it.wan_links.remove(&id)) {
            self.pass_out(host, Outbound::Close(id));
        }
    }

    pub(super) fn read_wan(&mut self, host: NodeIndex, inbound: Inbound, now: Instant) {
        let Some(process) = self.process(host) else { return };
        match inbound {
            Inbound::Accept(link, peer) => {
                let sent = process.agent.hello().clone();
                let id = process.agent.accept(&sent, *peer, now);
                process.wan_links.insert(id);
                self.pass_out(host, Outbound::Accepted(link, id, Box::new(sent)));
            }
            Inbound::Link(id, input) if process.wan_links.contains(&id) => {
                if matches!(*input, Input::Closed(_)) {
                    process.wan_links.remove(&id);
                }
                process.agent.handle(*input, now);
            }
            // The agent has closed it meanwhile.
            Inbound::Link(..) => {}
        }
    }
}

/// What a federation asks of a datacenter.
impl World<'_> {
    pub(crate) fn gateway(&mut self) -> Option<&mut Gateway> {
        self.cluster.as_mut()?.gateway.as_mut()
    }

    pub(crate) fn server_host(&self, host: NodeIndex) -> Option<ServerHost> {
        let it = &self.cluster.as_ref()?.hosts[host as usize];
        let state = if it.state == HostState::Off || it.server().is_some() {
            it.state
        } else {
            HostState::Down
        };
        Some(ServerHost { state, life: it.life, generation: it.generation })
    }

    /// `None` unless there is one leader, no disk stalls, and every agent that runs reaches a quorum.
    pub(crate) fn constellation(&self) -> Option<Constellation> {
        let Cluster { hosts, gateway, .. } = self.cluster.as_deref()?;
        gateway.as_ref().filter(|it| it.disk_stalls_until <= self.now())?;
        let mut leaders = (0..).zip(hosts).filter_map(|(host, it)| {
            let replica = it.server()?.server()?.replica().filter(|it| it.is_leader())?;
            Some((host, replica.last().term))
        });
        let (leader, term) = leaders.next().filter(|_| leaders.next().is_none())?;
        let are_served = hosts.iter().all(|it| it.reaches_quorum || it.process.is_none());
        let changes =
            hosts.iter().map(|it| 2 * u64::from(it.life) - u64::from(it.process.is_some()));
        are_served.then(|| (leader, term, changes.sum()))
    }

    /// Sets the WAN address that the server on a host announces in its LAN.
    pub(crate) fn set_wan_addr(&mut self, host: NodeIndex, addr: SocketAddr) {
        if let Some(it) = self.cluster.as_mut().map(|cluster| &mut cluster.hosts[host as usize]) {
            it.wan_addr = Some(addr);
            it.members.clear();
        }
    }

    pub(crate) fn restart_server(&mut self, host: NodeIndex) {
        self.restart(host, OnDisk::Kept);
        self.emit_truth(GroundTruth::Disturbed);
        self.settle_cluster(true);
    }

    /// The process of `host` in this life reads something from the WAN.
    pub(crate) fn pass_in(&mut self, process: ProcessId, inbound: Inbound) {
        self.give_server(process, Task::ReadWan(inbound));
    }

    pub(crate) fn publish_wan_members(
        &mut self,
        process: ProcessId,
        members: Vec<WanMember>,
    ) {
        self.give_server(process, Task::Input(Input::WanMembers(members)));
    }

    fn give_server(&mut self, ProcessId { host, life }: ProcessId, task: Task) {
        if let Some(cluster) =
            self.cluster.as_mut().filter(|it| it.hosts[host as usize].life == life)
        {
            cluster.give(host, task);
            self.settle_cluster(false);
        }
    }

    /// Emits the response that a client in another datacenter got about a key of this one.
    pub(crate) fn on_remote(
        &mut self,
        key: &str,
        began: Nanos,
        access: KeyAccess,
    ) {
        self.with_cluster(|cluster, _| {
            let Some((key, _)) = (0..).zip(&cluster.plan.keys).find(|(_, name)| *name == key)
            else {
                return;
            };
            let KeyAccess { index, value, deed, .. } = access;
            let index =
                if deed == KvOperation::Put { cluster.ledger.take_index_of(value) } else { index };
            cluster
                .facts
                .emit(0, ServerFact::RemoteAnswered(Answered { began, key, index, value, deed }));
        });
    }
}
