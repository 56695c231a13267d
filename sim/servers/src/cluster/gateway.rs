//! The boundary of a datacenter in a federation: what waits to leave it, and how things enter.

use std::net::SocketAddr;

use uwasa_consul_core::agent::{Input, LinkId};
use uwasa_consul_core::rpc::{Hello, Message};
use uwasa_core::time::Instant;
use uwasa_sim_engine::fact::{HostState, Moment, RemoteCall, ServerFact, WriteId};
use uwasa_sim_engine::world::host::ProcessId;
use uwasa_sim_scenario::{Nanos, NodeIndex};

use super::Cluster;

/// What a server does on the WAN.
#[expect(clippy::large_enum_variant, reason = "a box would cost an allocation per frame")]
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
