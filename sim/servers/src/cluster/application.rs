//! The cluster as the [`HostSoftware`] of a world.

use std::sync::Arc;

use uwasa_consul_core::agent::Input;
use uwasa_core::event::{MemberEvent, UserEvent};
use uwasa_core::pool::Pool;
use uwasa_core::tags::Tags;
use uwasa_sim_engine::fact::WorldView;
use uwasa_sim_engine::observer::Observers;
use uwasa_sim_engine::world::application::{Context, HostSoftware, Pending};
use uwasa_sim_engine::world::host::ProcessId;
use uwasa_sim_engine::world::tap::Tapped;
use uwasa_sim_scenario::{FaultKind, Nanos, NodeIndex, Role, Scenario, fault_label};

use super::Cluster;
use super::host::Task;
use uwasa_consul_core::agent::join::Contact;
use uwasa_core::time::Instant;

impl Cluster {
    /// Acts, and then runs the agents that got tasks.
    pub(super) fn turn<T>(
        &mut self,
        context: &mut Context<'_>,
        act: impl FnOnce(&mut Self, &mut Context<'_>) -> T,
    ) -> T {
        (self.facts.now, context.head_start) = (context.fabric.now, self.head_start);
        let result = act(self, context);
        self.settle(context);
        if self.ledger.has_new_voters {
            self.follow_reach(context);
        }
        result
    }
}

impl HostSoftware for Cluster {
    fn deadline(&self) -> Nanos {
        self.queue.next()
    }

    fn step(&mut self, context: &mut Context<'_>) {
        self.turn(context, Self::handle_next);
    }

    fn pending(&mut self) -> Option<Pending> {
        if self.hosts_changed {
            Some(Pending::Work)
        } else if self.effects.is_empty() {
            (!self.runnable.is_empty()).then_some(Pending::Work)
        } else {
            Some(Pending::Effect(self.effects.remove(0)))
        }
    }

    fn catch_up(&mut self, context: &mut Context<'_>) {
        self.turn(context, |cluster, context| {
            if std::mem::take(&mut cluster.must_warm_up) {
                super::warm_up::WarmUp(cluster).run(context);
            } else if cluster.hosts_changed {
                cluster.follow_hosts(context);
            }
        });
    }

    /// Requests in flight are reported, and so is the final state.
    fn finish(&mut self, context: &mut Context<'_>) {
        self.turn(context, |cluster, context| {
            cluster.note_missed_faults(context);
            cluster.interrupt_clients();
            cluster.observe_end();
        });
    }

    fn report(&mut self, observers: &mut Observers<'_>, world: WorldView<'_>) {
        for sent in self.links.sent.drain(..) {
            observers.monitor.count_bytes(world.fabric.now, sent);
        }
        for (moment, fact) in self.facts.list.drain(..) {
            observers.emit_server(moment, &fact, world);
            if let Some(gateway) = &mut self.gateway
                && self.plan.has_acls()
                && fact.concerns_acls()
            {
                gateway.acl_facts.push((moment, fact));
            }
        }
    }

    fn on_hosts_changed(&mut self) {
        self.hosts_changed = true;
    }

    fn on_members(&mut self, process: ProcessId, event: &MemberEvent, pool: &Pool) {
        self.on_gossip(process, event, pool);
    }

    fn on_user_event(&mut self, process: ProcessId, event: &UserEvent) {
        self.pass_claim_on(process, event);
    }

    fn on_tapped(&mut self, process: ProcessId, told: Tapped) {
        super::doctor::Examiner(self).take(process, told);
    }

    fn contact(&self, host: NodeIndex, now: Instant) -> Contact {
        let agent = self.hosts.get(host as usize).and_then(|it| it.agent());
        let now = Instant::from_nanos(now.as_nanos().saturating_add(self.head_start));
        agent.map_or(Contact::Full, |it| it.contact(now))
    }

    fn on_join_done(&mut self, host: NodeIndex) {
        if self.hosts.get_mut(host as usize).is_some_and(|it| std::mem::take(&mut it.has_seeds)) {
            self.give(host, Task::SeedsTried);
        }
    }

    fn leave(&mut self, host: NodeIndex, exit_after: Nanos) -> bool {
        let process = self.hosts.get_mut(host as usize).and_then(|it| it.process.as_mut());
        let Some(process) = process else { return false };
        process.exit_after = exit_after;
        self.give(host, Task::Input(Input::Leave));
        true
    }

    fn on_left(&mut self, host: NodeIndex) {
        self.give(host, Task::Input(Input::GossipLeft));
    }

    fn renew(&mut self, host: NodeIndex, is_wiped: bool) {
        self.make_new_server(host, is_wiped);
    }

    fn tags(&self, host: NodeIndex) -> Option<Tags> {
        super::tags::of(&self.hosts, host, &self.plan)
    }

    fn defers_fault(&mut self, fault: u32) -> bool {
        self.defers(fault)
    }

    fn misses_fault(&mut self, fault: u32) -> bool {
        self.misses(fault)
    }

    fn has_roles(&self, fault: u32) -> bool {
        self.plan.role_fault(fault).is_some()
    }

    fn resolve_fault(
        &mut self,
        fault: u32,
        written: &Scenario,
        context: &mut Context<'_>,
    ) -> FaultKind {
        let plan = Arc::clone(&self.plan);
        let kind = plan.role_fault(fault).expect("the fault has roles");
        let (label, is_renewal) = (fault_label(written, kind), kind.makes_servers());
        self.turn(context, |cluster, context| {
            let roles: Vec<Role> = kind.roles().into_iter().map(|(role, _)| role).collect();
            cluster.emit_resolved(label, &roles, context);
            let mut hosts = Role::ALL.map(|(role, _)| cluster.hosts_in(role));
            // A client agent that is down is no server to replace.
            hosts[Role::Down as usize]
                .retain(|host| !is_renewal || cluster.hosts[*host as usize].is_server);
            kind.resolved(&|role| hosts[role as usize].clone())
        })
    }
}
