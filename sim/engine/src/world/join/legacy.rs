//! The joins that the capsules of releases up to 0.1.3 were recorded with. No agent joins like this.

use std::net::SocketAddr;
use std::time::Duration;

use uwasa_core::retry::{Check, JoinRetry, Step};
use uwasa_core::time::Instant;
use uwasa_core::trace::MemberStatus;
use uwasa_sim_scenario::{JoinPlan, NodeIndex, Start};

use crate::world::World;
use crate::world::workload::OperationKind;

/// With `legacy_joins`: company from a snapshot replaces the first join, and the first check follows that join after a pause.
#[derive(Debug)]
pub(super) struct LegacyJoins {
    retry: JoinRetry,
    is_restored: bool,
    pub(super) has_joined: bool,
    knows_seeds: bool,
    is_attempting: bool,
}

impl LegacyJoins {
    /// With `knows_seeds`, the first check is like any other.
    pub(super) const fn new(retry: JoinRetry, is_restored: bool, knows_seeds: bool) -> Self {
        Self { retry, is_restored, has_joined: false, knows_seeds, is_attempting: false }
    }

    pub(super) fn next(&mut self, now: Instant, is_alone: bool, is_answered: bool) -> Step {
        if std::mem::take(&mut self.is_attempting) {
            self.has_joined |= is_answered;
            if self.has_joined {
                return Step::Wait(self.retry.after_check(is_alone));
            }
            return self.retry.after_failure().map_or(Step::GiveUp, Step::Wait);
        }
        let is_check = std::mem::take(&mut self.is_restored) || self.has_joined;
        self.has_joined |= is_check && !is_alone;
        let is_due = is_check && self.retry.check(now, is_alone) != Check::Idle;
        if !self.has_joined {
            self.is_attempting = true;
            return Step::Join;
        }
        self.is_attempting = !std::mem::replace(&mut self.knows_seeds, true) || is_due;
        if self.is_attempting { Step::Rejoin } else { Step::Wait(self.retry.after_check(is_alone)) }
    }
}

/// With `legacy_rules`, or as a planted bug: seeds that are not members are joined without asking who is there.
#[derive(Debug)]
pub(super) struct AnySeed {
    tried: JoinRetry,
    joining: Option<Vec<SocketAddr>>,
}

impl Default for AnySeed {
    fn default() -> Self {
        Self { tried: JoinRetry::new(Duration::ZERO, 0), joining: None }
    }
}

impl AnySeed {
    pub(super) fn on_step(&mut self, now: Instant, is_answered: bool) {
        if let Some(strangers) = self.joining.take() {
            self.tried.strangers_tried(now, strangers, is_answered);
        }
    }
}

impl World<'_> {
    /// Ends at once if the start plan names no seeds.
    pub(super) fn join_strangers(&mut self, node: NodeIndex, life: u32) {
        let (now, strangers) = (self.local_now(node), self.strangers(node));
        match &mut self.hosts[node as usize].joiner {
            Some(joiner) if joiner.any_seed.tried.wants_strangers(now, &strangers) => {
                joiner.any_seed.joining = Some(strangers.clone());
                self.issue_join(node, strangers, OperationKind::Join);
            }
            _ => self.on_join_done(node, life, true),
        }
    }

    /// The configured seeds of `node` at whose address it has no member, or one that has left.
    fn strangers(&self, node: NodeIndex) -> Vec<SocketAddr> {
        let (Start::Cold { join: JoinPlan::Seeds(seeds), .. }, Some(state)) =
            (&self.scenario.start, &self.nodes[node as usize])
        else {
            return Vec::new();
        };
        let is_at = |seed: NodeIndex| {
            let member = self
                .pool
                .find(self.scenario.protocol_name(seed))
                .and_then(|id| state.member(id, &self.pool));
            member.is_some_and(|it| {
                it.status != MemberStatus::Left
                    && it.profile.socket_addr() == self.fabric.topology.addr(seed)
            })
        };
        self.addrs(node, &seeds.iter().copied().filter(|seed| !is_at(*seed)).collect::<Vec<_>>())
    }
}
