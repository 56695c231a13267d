//! The boundary between the world and its cluster: the world lends its parts, and carries out what concerns a whole host.

use uwasa_catalog::agent::Input;
use uwasa_core::command::Command;
use uwasa_core::trace::MemberState;

use crate::engine::world::World;
use crate::engine::world::workload::OperationKind;
use super::host::Task;
use super::{Around, Cluster};
use crate::engine::fact::{End, GroundTruth};
use crate::engine::net::{EngineEvent, Power};
use crate::scenario::{Nanos, NodeIndex, OnDisk, Role, fault_label};

/// What the world must do for the cluster.
pub(super) enum Order {
    /// The agent's graceful leave has reached gossip.
    LeaveGossip(NodeIndex),
    /// The process has left, and exits after this time.
    Exit { host: NodeIndex, life: u32, after: Nanos },
    /// The process exits without leaving.
    Quit(NodeIndex),
    /// Some other member forces this one to leave.
    ForceLeave(NodeIndex),
    /// The power fails.
    Crash(NodeIndex),
    /// The power is back, unless something else has started the host since this life.
    Boot { host: NodeIndex, life: u32 },
    /// The process is killed and started again.
    Restart(NodeIndex),
    /// The trigger of this fault has come.
    BeginFault(u32),
}

impl Cluster {
    /// Asks the agent of a host to leave gracefully. Returns whether there is one.
    pub(crate) fn leave(&mut self, host: NodeIndex, exit_after: Nanos) -> bool {
        let process = self.hosts.get_mut(host as usize).and_then(|it| it.process.as_mut());
        let Some(process) = process else { return false };
        process.exit_after = exit_after;
        self.give(host, Task::Input(Input::Leave));
        true
    }

    /// The gossip node of a host has left, as its agent asked.
    pub(crate) fn left_gossip(&mut self, host: NodeIndex) {
        self.give(host, Task::Input(Input::GossipLeft));
    }
}

impl World<'_> {
    /// The cluster does what is due at `at`.
    pub(crate) fn step_cluster(&mut self, at: Nanos) {
        self.advance(at);
        self.with_cluster(Cluster::step);
        self.settle_cluster(false);
    }

    /// The cluster catches up with the world. `has_changed`: a fault has begun or ended.
    pub(crate) fn settle_cluster(&mut self, mut has_changed: bool) {
        while let Some(cluster) = &mut self.cluster {
            if std::mem::take(&mut has_changed) || cluster.hosts_changed {
                self.with_cluster(Cluster::follow_hosts);
            } else if !cluster.orders.is_empty() {
                let order = cluster.orders.remove(0);
                self.obey(order);
            } else if !cluster.runnable.is_empty() {
                self.with_cluster(|_, _| {});
            } else {
                return;
            }
        }
    }

    /// The run is over: requests in flight are reported, and so is the final state.
    pub(crate) fn end_cluster(&mut self) {
        self.with_cluster(|cluster, around| {
            cluster.note_missed_faults(around);
            cluster.interrupt_clients();
            cluster.observe_end();
        });
    }

    /// Replaces the roles in the fault with this index by their present hosts.
    pub(crate) fn resolve_fault(&mut self, index: u32) {
        let Some(plan) = self.cluster.as_ref().map(|it| std::sync::Arc::clone(&it.plan)) else {
            return;
        };
        let new_server = plan.new_server(index);
        if let Some(written) = plan.role_fault(index) {
            let mut kind = written.clone();
            let label = fault_label(self.scenario, written, self.variants.get(&index));
            self.with_cluster(|cluster, around| {
                let roles: Vec<Role> = written.roles().into_iter().map(|(role, _)| role).collect();
                cluster.emit_resolved(label, &roles, around);
                let mut hosts = Role::ALL.map(|(role, _)| cluster.hosts_in(role));
                // A client agent that is down is no server to replace.
                hosts[Role::Down as usize]
                    .retain(|host| new_server.is_none() || cluster.hosts[*host as usize].is_server);
                kind = written.resolved(&|role| hosts[role as usize].clone());
            });
            let resolved = self.resolved.get_or_insert_with(|| Box::new(self.scenario.clone()));
            resolved.faults[index as usize].kind = kind;
            self.emit_truth(GroundTruth::FaultResolved(index));
        }
    }

    fn obey(&mut self, order: Order) {
        let now = self.fabric.now;
        match order {
            Order::LeaveGossip(host) => self.leave_gossip(host, OperationKind::AgentLeave),
            Order::Exit { host, life, after } => {
                return self
                    .fabric
                    .queue
                    .push(now.saturating_add(after), EngineEvent::Exit { node: host, life });
            }
            Order::Quit(host) if self.fabric.presence(host).is_up() => {
                self.depart(host, MemberState::Dead);
                self.quit(host, End::Quit);
            }
            Order::ForceLeave(host) => {
                let name = self.scenario.node_name(host);
                let Some(from) = self.acting_node(None, &format!("remove_server of {name}")) else {
                    return;
                };
                self.issue(
                    from,
                    OperationKind::Other,
                    Command::ForceLeave { name: name.into(), prune: false },
                );
            }
            Order::Crash(host) => self.crash(host),
            Order::Boot { host, life } => {
                let presence = self.fabric.presence(host);
                if presence.life != life || presence.power != Power::Off {
                    return;
                }
                self.restart(host, OnDisk::Kept);
            }
            Order::Restart(host) => self.restart(host, OnDisk::Kept),
            Order::BeginFault(index) => {
                self.begin_fault(index);
                return self.settle_cluster(true);
            }
            Order::Quit(_) => return,
        }
        self.emit_truth(GroundTruth::Disturbed);
    }

    /// Lets the cluster act, runs the agents that got tasks, and emits the resulting facts.
    pub(super) fn with_cluster(&mut self, act: impl FnOnce(&mut Cluster, &mut Around<'_>)) {
        let Some(cluster) = &mut self.cluster else { return };
        let scenario = self.resolved.as_deref().unwrap_or(self.scenario);
        let mut around = Around {
            scenario,
            fabric: &mut self.fabric,
            clocks: &self.clocks,
            hosts: &self.hosts,
            nodes: &self.nodes,
            pool: &self.pool,
            digest: &mut self.digest,
            notes: &mut self.notes,
        };
        cluster.facts.now = around.fabric.now;
        act(cluster, &mut around);
        cluster.settle(&mut around);
        if cluster.ledger.has_new_voters {
            cluster.follow_reach(&around);
        }
        for sent in cluster.links.sent.drain(..) {
            self.observers.monitor.count_bytes(self.fabric.now, sent);
        }
        for (moment, fact) in cluster.facts.list.drain(..) {
            self.observers.emit_server(moment, &fact, view!(self));
            if let Some(gateway) = &mut cluster.gateway
                && cluster.plan.has_acls()
                && fact.concerns_acls()
            {
                gateway.acl_facts.push((moment, fact));
            }
        }
    }
}
