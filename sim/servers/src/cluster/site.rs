//! What a federation asks of one datacenter.

use std::any::Any;
use std::net::SocketAddr;
use std::time::Duration;

use uwasa_consul_core::agent::{Input, WanMember};
use uwasa_core::tags::Tags;
use uwasa_sim_engine::fact::acl::AclEvent;
use uwasa_sim_engine::fact::{
    Answered, GroundTruth, HostState, KeyAccess, KvOperation, ServerFact,
};
use uwasa_sim_engine::world::World;
use uwasa_sim_engine::world::host::ProcessId;
use uwasa_sim_scenario::{Nanos, NodeIndex, OnDisk};

use super::Cluster;
use super::acl::MANAGEMENT;
use super::gateway::{Constellation, Gateway, Inbound, ServerHost};
use super::host::{Host, Task};

const HAS_CLUSTER: &str = "each datacenter of a federation has servers";

/// A world whose application is a [`Cluster`].
pub(crate) struct Site<'a> {
    pub(crate) world: World<'a>,
}

impl Site<'_> {
    fn cluster(&self) -> &Cluster {
        let application = self.world.application.as_deref();
        application.and_then(|it| (it as &dyn Any).downcast_ref()).expect(HAS_CLUSTER)
    }

    fn cluster_mut(&mut self) -> &mut Cluster {
        let application = self.world.application.as_deref_mut();
        application.and_then(|it| (it as &mut dyn Any).downcast_mut()).expect(HAS_CLUSTER)
    }

    /// Acts on the cluster, and emits the resulting facts.
    fn act(&mut self, act: impl FnOnce(&mut Cluster)) {
        self.world.with_application(|application, context| {
            let cluster: &mut Cluster =
                (application as &mut dyn Any).downcast_mut().expect(HAS_CLUSTER);
            cluster.turn(context, |cluster, _| act(cluster));
        });
    }

    pub(crate) fn gateway(&mut self) -> Option<&mut Gateway> {
        self.cluster_mut().gateway.as_mut()
    }

    pub(crate) fn server_host(&self, host: NodeIndex) -> ServerHost {
        let it = &self.cluster().hosts[host as usize];
        let state = if it.state == HostState::Off || it.server().is_some() {
            it.state
        } else {
            HostState::Down
        };
        ServerHost { state, life: it.life, generation: it.generation }
    }

    /// `None` unless there is one leader, no disk stalls, and every agent that runs reaches a quorum.
    pub(crate) fn constellation(&self) -> Option<Constellation> {
        let Cluster { hosts, gateway, .. } = self.cluster();
        gateway.as_ref().filter(|it| it.disk_stalls_until <= self.world.now())?;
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
        let it = &mut self.cluster_mut().hosts[host as usize];
        it.wan_addr = Some(addr);
        it.members.clear();
    }

    /// The gossip tags of the agent on a host.
    pub(crate) fn tags(&self, host: NodeIndex) -> Tags {
        let Cluster { hosts, plan, .. } = self.cluster();
        super::tags::of(hosts, host, plan).unwrap_or_default()
    }

    pub(crate) fn restart_server(&mut self, host: NodeIndex) {
        self.world.restart(host, OnDisk::Kept);
        self.world.emit_truth(GroundTruth::Disturbed);
        self.world.settle_application(true);
    }

    /// The process of `host` in this life reads something from the WAN.
    pub(crate) fn pass_in(&mut self, process: ProcessId, inbound: Inbound) {
        self.give_server(process, Task::ReadWan(inbound));
    }

    pub(crate) fn publish_wan_members(&mut self, process: ProcessId, members: Vec<WanMember>) {
        self.give_server(process, Task::Input(Input::WanMembers(members)));
    }

    fn give_server(&mut self, ProcessId { host, life }: ProcessId, task: Task) {
        let cluster = self.cluster_mut();
        if cluster.hosts[host as usize].life == life {
            cluster.give(host, task);
            self.world.settle_application(false);
        }
    }

    /// Emits the response that a client in another datacenter got about a key of this one.
    pub(crate) fn on_remote(&mut self, key: &str, began: Nanos, access: KeyAccess) {
        self.act(|cluster| {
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

    /// Whether a running server knows the management token without the primary.
    pub(crate) fn has_copied_tokens(&self) -> bool {
        let mut servers = self.cluster().hosts.iter().filter_map(Host::server);
        servers.any(|it| {
            it.gate().resolve(&it.view().store, &MANAGEMENT.into(), Duration::default).is_some()
        })
    }

    pub(crate) fn report_lack_of_tokens(&mut self, lacks: bool) {
        self.act(|cluster| cluster.facts.emit(0, AclEvent::LacksTokens(lacks).into()));
    }
}
