//! Runs the [`HostSoftware`] of a world: lends it the world's parts, and applies its effects.

use uwasa_core::command::Command;
use uwasa_core::io::Control;
use uwasa_core::trace::MemberState;
use uwasa_sim_scenario::{Nanos, OnDisk};

use super::World;
use super::application::{Context, Effect, HostSoftware, Pending};
use super::workload::OperationKind;
use crate::fact::{End, GroundTruth};
use crate::net::{EngineEvent, Power};

impl World<'_> {
    /// The application does what is due at `at`.
    pub(super) fn step_application(&mut self, at: Nanos) {
        self.advance(at);
        self.with_application(|application, context| application.step(context));
        self.settle_application(false);
    }

    /// The application catches up with the world. `has_changed`: a fault has begun or ended.
    pub fn settle_application(&mut self, has_changed: bool) {
        if has_changed && let Some(application) = &mut self.application {
            application.on_hosts_changed();
        }
        while let Some(pending) = self.application.as_mut().and_then(|it| it.pending()) {
            match pending {
                Pending::Work => {
                    self.with_application(|application, context| application.catch_up(context));
                }
                Pending::Effect(effect) => self.apply_effect(effect),
            }
        }
    }

    /// Lets the application act, and emits the resulting facts. `None`: there is no application.
    pub fn with_application<T>(
        &mut self,
        act: impl FnOnce(&mut dyn HostSoftware, &mut Context<'_>) -> T,
    ) -> Option<T> {
        let application = self.application.as_deref_mut()?;
        let result = act(application, &mut context!(self));
        application.report(&mut self.observers, view!(self));
        Some(result)
    }

    /// Replaces the roles in the fault with this index by their present hosts.
    pub(super) fn resolve_fault(&mut self, index: u32) {
        if !self.application.as_ref().is_some_and(|it| it.has_roles(index)) {
            return;
        }
        let written = self.scenario;
        let Some(kind) = self.with_application(|application, context| {
            application.resolve_fault(index, written, context)
        }) else {
            return;
        };
        let resolved = self.resolved.get_or_insert_with(|| Box::new(written.clone()));
        resolved.faults[index as usize].kind = kind;
        self.emit_truth(GroundTruth::FaultResolved(index));
    }

    fn apply_effect(&mut self, effect: Effect) {
        let now = self.fabric.now;
        match effect {
            Effect::LeaveGossip(host) => self.leave_gossip(host, OperationKind::AgentLeave),
            Effect::Exit { host, life, after } => {
                return self
                    .fabric
                    .queue
                    .push(now.saturating_add(after), EngineEvent::Exit { node: host, life });
            }
            Effect::Quit(host) if self.fabric.presence(host).is_up() => {
                self.depart(host, MemberState::Dead);
                self.quit(host, End::Quit);
            }
            Effect::ForceLeave(host) => {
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
            Effect::Broadcast(host, event) => {
                return self.issue(host, OperationKind::Other, *event);
            }
            Effect::Respond(host, response) => {
                return self.issue(host, OperationKind::Answer, *response);
            }
            Effect::TestPath(host, member) => return self.call(host, Control::TestPath(member)),
            Effect::Crash(host) => self.crash(host),
            Effect::Boot { host, life } => {
                let presence = self.fabric.presence(host);
                if presence.life != life || presence.power != Power::Off {
                    return;
                }
                self.restart(host, OnDisk::Kept);
            }
            Effect::Restart(host) => self.restart(host, OnDisk::Kept),
            Effect::BeginFault(index) => {
                self.begin_fault(index);
                return self.settle_application(true);
            }
            Effect::Quit(_) => return,
        }
        self.emit_truth(GroundTruth::Disturbed);
    }
}
