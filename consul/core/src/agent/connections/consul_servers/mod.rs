//! A client under the servers of HashiCorp's Consul. Its driver translates the calls; this decides when it gives up on them.

#[cfg(test)]
mod tests;

use uwasa_core::time::SECOND;

use super::Connections;
use crate::agent::io::Output;
use crate::agent::shared::Timer;

/// How long after its start a client tries Consul's servers before it gives up. Gossip detects stopped servers sooner.
const TRIAL_TIMEOUT: u64 = 25 * SECOND;

impl Connections<'_> {
    /// Follows the kind of the chosen servers, and times the trial of Consul's.
    pub(super) fn follow_kind(&mut self) {
        let chosen = self.shared.discovery.chooser.uses_consul();
        if chosen == Some(true) && !self.shared.consul.has_synced {
            self.shared.advance_timer(Timer::ConsulTrial, SECOND);
        } else {
            self.shared.consul.unusable_since = None;
            self.shared.timers.clear(Timer::ConsulTrial);
        }
        let Some(is_consul) = chosen.filter(|it| *it != self.shared.consul.are_used) else {
            return;
        };
        self.shared.consul.are_used = is_consul;
        let program = if is_consul { "HashiCorp Consul" } else { "Uwasa" };
        tracing::info!(target: "agent", "this agent now uses the servers that run {program}");
        // A server changes its kind under the same name and address.
        for link in Vec::from_iter(self.shared.links.dialled.keys().copied()) {
            self.close_dialled(link);
            self.requests().fail_calls_on(link);
        }
    }

    /// Servers that only lack a leader are no reason to give up.
    pub(in crate::agent) fn check_consul_trial(&mut self) {
        let is_unusable =
            self.shared.consul.is_refused || self.shared.links.all_open().next().is_none();
        let since = &mut self.shared.consul.unusable_since;
        *since = is_unusable.then(|| since.unwrap_or(self.now));
        if since.is_some_and(|at| self.now.nanos_since(at) >= TRIAL_TIMEOUT) {
            self.shared.emit(Output::Stranded);
        } else {
            self.shared.set_timer(Timer::ConsulTrial, SECOND);
        }
    }
}
