//! How a driver gets an agent's report for `consul doctor`.

use uwasa_core::time::Instant;

use crate::agent::shared::Shared;
use crate::doctor::{HostFacts, Report};

/// An agent at one moment.
pub struct Reporter<'a> {
    pub(super) shared: &'a Shared,
    pub(super) now: Instant,
}

impl Reporter<'_> {
    /// Whether the report should wait a little, because the trials of [`Input::Examined`](crate::agent::Input::Examined) have only just
    /// begun.
    #[must_use]
    pub fn awaits_trials(&self) -> bool {
        self.shared.trials.delays_report(self.now)
    }

    /// The report, with the facts that the driver has read.
    #[must_use]
    pub fn report(&self, host: HostFacts) -> Report {
        self.shared.report(host, self.now)
    }

    /// The members about which [`HostFacts::causes`] should tell.
    #[must_use]
    pub fn failed_members(&self) -> Vec<String> {
        self.shared.failed_members()
    }

    /// See [`Settings::memory`](crate::agent::Settings::memory).
    #[must_use]
    pub const fn memory_limit(&self) -> u64 {
        self.shared.settings.memory
    }
}
