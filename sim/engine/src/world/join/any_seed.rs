//! The planted bug `retired_seed_reused`: an agent joins the seeds that are not members without asking who is there.

use std::net::SocketAddr;
use std::time::Duration;

use uwasa_core::retry::JoinRetry;
use uwasa_core::time::Instant;
use uwasa_core::trace::MemberStatus;
use uwasa_sim_scenario::{JoinPlan, NodeIndex, Start};

use crate::world::World;
use crate::world::workload::OperationKind;

/// The seeds that a process has tried in this way, and those that it is joining.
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
