//! [`LocalSync`], the part that writes this node, its services and its checks to the catalog.
//!
//! - **Decides** when checks run; when anti-entropy compares and what it sends, with which token; what follows a refusal; how long a
//!   registration waits for the catalog; and when this node's coordinate is reported.
//! - **Owns** the round of anti-entropy, the reads of alias checks, and the last coordinate that was sent.
//! - **May call** `Requests` and `Shared`.

mod aliases;
mod anti_entropy;
mod consul_servers;
mod own;
mod push;
mod reverted;
#[cfg(test)]
mod tests;
mod verification;
mod withdrawal;

use uwasa_core::time::Instant;

use aliases::Rounds;
use anti_entropy::AntiEntropy;
use own::OwnCoordinate;
pub(super) use own::own_registration;

use super::io::Output;
use super::requests::{RequestState, Requests};
use super::shared::{Shared, Timer};
use crate::acl::Denied;

/// What [`LocalSync`] keeps between calls.
#[derive(Default)]
pub(super) struct SyncState {
    anti_entropy: AntiEntropy,
    aliases: Rounds,
    coordinate: OwnCoordinate,
}

impl SyncState {
    pub(super) fn blocked(&self) -> impl Iterator<Item = (String, &Denied)> {
        self.anti_entropy.blocked()
    }
}

pub(super) struct LocalSync<'a> {
    now: Instant,
    anti_entropy: &'a mut AntiEntropy,
    aliases: &'a mut Rounds,
    coordinate: &'a mut OwnCoordinate,
    requests: &'a mut RequestState,
    shared: &'a mut Shared,
}

impl<'a> LocalSync<'a> {
    pub(super) fn new(
        state: &'a mut SyncState,
        requests: &'a mut RequestState,
        shared: &'a mut Shared,
    ) -> Self {
        let SyncState { anti_entropy, aliases, coordinate } = state;
        Self { now: shared.now, anti_entropy, aliases, coordinate, requests, shared }
    }

    fn requests(&mut self) -> Requests<'_> {
        Requests::new(self.requests, self.shared)
    }

    pub(super) fn run_checks(&mut self) {
        let jobs = self.shared.local.take_due(&self.shared.store(), self.now);
        self.shared.outputs.extend(jobs.into_iter().map(Output::Check));
        self.after_local_change();
    }

    pub(super) fn after_local_change(&mut self) {
        if self.shared.members.is_started {
            // At least a nanosecond ahead, so that firing timers always ends.
            self.shared
                .timers
                .set(Timer::Checks, self.shared.local.deadline().max(self.now.plus_nanos(1)));
            self.schedule_aliases();
        }
        for notice in self.shared.local.take_notices() {
            if notice.is_warning() {
                tracing::warn!(target: "agent", "{notice}");
            } else {
                tracing::info!(target: "agent", "{notice}");
            }
        }
        if self.shared.local.has_changes() {
            self.request_sync(false);
        }
    }
}
