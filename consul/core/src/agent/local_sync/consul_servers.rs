//! What a fetch of this node's rows shows about the servers, and how anti-entropy adapts to those of HashiCorp's Consul.

use uwasa_core::time::SECOND;

use super::LocalSync;
use crate::agent::io::ClusterError;
use crate::agent::shared::Timer;

/// After a return to Consul's servers, a restore may set this node's checks back, and they do not announce it. So for this
/// long, anti-entropy runs at a short interval.
const RESTORE_WINDOW: u64 = 600 * SECOND;
const RESTORE_SYNC_INTERVAL: u64 = 5 * SECOND;

impl LocalSync<'_> {
    /// Anti-entropy has fetched this node's rows, or has failed to.
    pub(super) fn note_fetch(&mut self, error: Option<&ClusterError>) {
        self.shared.consul.is_refused = error.is_some_and(ClusterError::is_refusal);
        self.shared.consul.has_synced |= error.is_none();
        self.shared.consul.has_fetched = error.is_none();
        if let Some(link) = self.shared.consul.fetched_on.take() {
            self.shared.confirm_servers(link);
        }
        if self.shared.consul.are_used && error.is_none() {
            self.shared.timers.clear(Timer::ConsulTrial);
            // Consul 1.8 does not store them, so they would differ in every round.
            self.shared.local.omits_timings = true;
            let returned_at = self.shared.consul.returned_at;
            if returned_at.is_some_and(|at| self.now.nanos_since(at) < RESTORE_WINDOW) {
                self.anti_entropy.advance_full_sync(self.now.plus_nanos(RESTORE_SYNC_INTERVAL));
            }
        }
    }
}
