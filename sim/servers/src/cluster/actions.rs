//! Roles, faults of disks and services, and the commands of operators.

use uwasa_core::collections::Order as _;
use uwasa_core::rng::Rng;
use uwasa_sim_base::nanos_text;
use uwasa_sim_engine::fact::{DiskDamage, HostState, ServerFact};
use uwasa_sim_engine::world::application::{Effect, HostSoftware as _};
use uwasa_sim_scenario::{ActionKind, Nanos, NodeIndex, Role, action_label};

use super::{Cluster, Context, SECOND};

/// How long a process stays up after its leave, as for the `leave` work.
const EXIT_AFTER: Nanos = SECOND;

/// Who has which role.
pub(super) struct Roles {
    rng: Rng,
    /// The server that began to lead last.
    last_leader: Option<NodeIndex>,
    /// The instant of the last lookup, with its leader and its followers, of which the first is "the follower".
    resolved: Option<(Nanos, Option<NodeIndex>, Vec<NodeIndex>)>,
}

impl Roles {
    pub(super) const fn new(rng: Rng) -> Self {
        Self { rng, last_leader: None, resolved: None }
    }

    pub(super) const fn note_leader(&mut self, host: NodeIndex, leads: bool) {
        if leads {
            self.last_leader = Some(host);
        }
    }
}

impl Cluster {
    /// The leader, or during an election the last one, if its process runs.
    pub(super) fn leader(&self) -> Option<NodeIndex> {
        self.roles.last_leader.filter(|host| self.hosts[*host as usize].server().is_some())
    }

    /// The hosts that have a role now. All lookups of one instant agree, whatever the faults between them do.
    pub(super) fn hosts_in(&mut self, role: Role) -> Vec<NodeIndex> {
        let now = self.facts.now;
        if self.roles.resolved.as_ref().is_none_or(|(at, ..)| *at != now) {
            let leader = self.leader();
            let follows = |host: &NodeIndex| {
                Some(*host) != leader
                    && !self.facts.strays.contains(host)
                    && self.hosts[*host as usize].server().is_some()
            };
            let mut followers: Vec<_> = (0..self.plan.hosts()).filter(follows).collect();
            self.roles.rng.shuffle(&mut followers);
            self.roles.resolved = Some((now, leader, followers));
        }
        let Some((_, leader, followers)) = &self.roles.resolved else { return Vec::new() };
        let mut hosts: Vec<NodeIndex> = match role {
            Role::Leader => leader.iter().copied().collect(),
            Role::Follower => followers.iter().copied().take(1).collect(),
            Role::Followers => followers.clone(),
            Role::Down => {
                let down =
                    (0..).zip(&self.hosts).filter(|(_, it)| it.life > 0 && it.process.is_none());
                down.map(|(host, _)| host).collect()
            }
        };
        hosts.order();
        hosts
    }

    /// Makes this host "the follower" of the present instant, if it is one.
    pub(super) fn prefer_follower(&mut self, host: NodeIndex) {
        self.hosts_in(Role::Follower);
        if let Some((.., followers)) = &mut self.roles.resolved
            && let Some(position) = followers.iter().position(|it| *it == host)
        {
            followers.swap(0, position);
        }
    }

    /// Reports the hosts for which the roles of a fault or action stand.
    pub(super) fn emit_resolved(
        &mut self,
        label: String,
        roles: &[Role],
        context: &mut Context<'_>,
    ) {
        let mut hosts: Vec<_> = roles.iter().flat_map(|role| self.hosts_in(*role)).collect();
        hosts.order();
        hosts.dedup();
        if hosts.is_empty() && roles != [Role::Down] {
            let at = nanos_text(self.facts.now);
            context.notes.push(format!("at {at} no running server had the role in \"{label}\"."));
        }
        self.facts.emit(0, ServerFact::Resolved { label, hosts });
    }

    /// An action of the plan begins or ends.
    pub(super) fn act(&mut self, index: u32, begins: bool, context: &mut Context<'_>) {
        let plan = std::sync::Arc::clone(&self.plan);
        let action = &plan.actions[index as usize];
        if begins {
            let (roles, mut hosts): (Vec<_>, Vec<_>) =
                action.hosts.iter().partition(|it| Role::of(**it).is_some());
            let roles: Vec<Role> =
                roles.into_iter().filter_map(Role::of).map(|(role, _)| role).collect();
            if !roles.is_empty() {
                self.emit_resolved(action_label(context.scenario, &plan, action), &roles, context);
                hosts.extend(roles.iter().flat_map(|role| self.hosts_in(*role)));
                hosts.order();
                hosts.dedup();
            }
            hosts.retain(|host| {
                let Some(why) = self.hindrance(*host, action.kind) else { return true };
                let label = action_label(context.scenario, &plan, action);
                let (at, name) = (nanos_text(self.facts.now), context.scenario.node_name(*host));
                context.notes.push(format!("at {at} \"{label}\" had no effect: {name} {why}."));
                false
            });
            self.struck.insert(index, hosts);
        }
        if let ActionKind::Backup(_) | ActionKind::Restore(_) = action.kind {
            return self.begin_operation(action.kind);
        }
        for host in self.struck.get(&index).cloned().unwrap_or_default() {
            self.strike(host, index, action.kind, begins);
        }
        self.follow_reach(context);
    }

    fn strike(&mut self, host: NodeIndex, index: u32, kind: ActionKind, begins: bool) {
        let it = &mut self.hosts[host as usize];
        match kind {
            ActionKind::HangDisk => self.hang_disk(host, index, begins),
            ActionKind::SlowDisk(by) => self.slow_disk(host, by, begins),
            ActionKind::BusyRaft(_) | ActionKind::DelayRaft(_) | ActionKind::Firewall => {
                self.impair(host, index, begins)
            }
            ActionKind::SlowDownload => {
                self.egress(host).into_iter().for_each(|it| it.download(index, begins));
                self.give(host, super::host::Task::Egress);
            }
            ActionKind::CloneDisk(clone) => self.clone_disk(host, clone),
            ActionKind::StrayClone(clone) => self.clone_to_stray(host, clone),
            ActionKind::MoveCopy(to) => self.move_copy(host, to),
            ActionKind::RequestRecovery => self.request_recovery(host),
            ActionKind::CopyDisk => self.copy_disk(host),
            ActionKind::MoveDisk(to) => self.move_disk(host, to),
            ActionKind::RollBackDisk => self.roll_back_disk(host, index, begins),
            ActionKind::Reconfigure(overrides) => self.reconfigure(host, overrides),
            ActionKind::TransferLeader => self.transfer_leader(host),
            ActionKind::Recover => self.recover(host),
            ActionKind::FillDisk => self.fill_disk(host, begins),
            ActionKind::TearDisk => it.disk.arm_tear(index, false, begins),
            ActionKind::TearReplacement => it.disk.arm_tear(index, true, begins),
            ActionKind::CorruptSnapshot => self.damage_disk(host, DiskDamage::BitFlipped),
            ActionKind::ZeroDisk => self.damage_disk(host, DiskDamage::Zeroed),
            ActionKind::TruncateDisk => self.damage_disk(host, DiskDamage::Truncated),
            ActionKind::FailService { service, how } => {
                self.fail_service(host, service, index, begins.then_some(how));
            }
            ActionKind::RevokeToken(owner) => self.revoke_token(host, index, owner, begins),
            ActionKind::AskReady if begins => self.ask_ready(host, index),
            ActionKind::AskReady => {}
            ActionKind::Doctor => super::doctor::Examiner(self).examine(host),
            ActionKind::Verify => self.verify(host),
            ActionKind::RemovePeer => self.remove_peer(host),
            ActionKind::ReplaceCa => self.replace_ca(host),
            ActionKind::ConfirmMove => self.confirm_move(host),
            ActionKind::ClaimClients => self.claim_clients(host),
            ActionKind::Diverge => self.give(host, super::host::Task::Diverge),
            ActionKind::Edit(edit) => self.give(host, super::host::Task::Edit(edit, begins)),
            ActionKind::RemoveServer if it.process.is_none() => {
                self.effects.push(Effect::ForceLeave(host))
            }
            ActionKind::RemoveServer => _ = self.leave(host, EXIT_AFTER),
            ActionKind::WallClock { offset } => {
                it.wall_clock.step(if begins { offset } else { -offset });
                it.process
                    .iter_mut()
                    .for_each(|process| it.wall_clock.show_to(&mut process.agent, self.head_start));
            }
            ActionKind::Terminate if !begins => {
                self.effects.extend((it.state != HostState::Off).then_some(Effect::Restart(host)));
            }
            ActionKind::Terminate => {
                if self.plan.agent.leave_on_terminate.unwrap_or(it.server().is_none()) {
                    self.leave(host, 0);
                } else if it.state != HostState::Off {
                    self.effects.push(Effect::Quit(host));
                }
            }
            ActionKind::Backup(_) | ActionKind::Restore(_) => {}
        }
    }
}
