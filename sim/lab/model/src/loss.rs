//! When a node assumes loss, and when it is congested instead: docs/protocol.md, "Transmit limit".

use uwasa_core::time::duration_nanos;
use uwasa_core::trace::MemberState;
use uwasa_sim_scenario::Nanos;

use super::gossip::gossips_eagerly;
use super::process::Process;
use super::step::Step;
use super::table::Row;

const MEMORY_INTERVALS: u64 = 10;

/// Until when each observation counts.
#[derive(Default)]
pub(super) struct Loss {
    indirect_ack: Nanos,
    relayed_ack: Nanos,
    burst: Nanos,
    congestion: Nanos,
}

impl Loss {
    pub(super) fn on_indirect_ack(&mut self, step: &Step<'_>) {
        self.indirect_ack = expiry(step);
    }

    pub(super) fn on_relayed_ack(&mut self, step: &Step<'_>) {
        self.relayed_ack = expiry(step);
    }

    pub(super) fn on_burst(&mut self, step: &Step<'_>) {
        self.burst = expiry(step);
    }

    pub(super) fn on_delayed_ack(&mut self, step: &Step<'_>) {
        if step.now < self.burst {
            self.congestion = expiry(step);
        }
    }

    pub(super) const fn is_congested(&self, step: &Step<'_>) -> bool {
        step.now < self.congestion
    }
}

fn expiry(step: &Step<'_>) -> Nanos {
    step.now + MEMORY_INTERVALS * duration_nanos(step.config.probe_interval)
}

impl Process {
    pub(super) fn sees_loss(&self, step: &Step<'_>) -> bool {
        let has_sign = step.now < self.loss.indirect_ack
            || (self.loss.burst..self.loss.relayed_ack).contains(&step.now)
            || self.reach.is_cut_off()
            || self.are_many_silent();
        has_sign && !self.loss.is_congested(step) && gossips_eagerly(&self.table, step)
    }

    pub(super) fn are_many_silent(&self) -> bool {
        let is_silent =
            |it: &Row| matches!(it.state, Some(MemberState::Suspect | MemberState::Dead));
        self.table.count(is_silent) >= (self.table.len() / 32).max(8)
    }
}
