//! Lets the tests of the parts reach into an agent.

use uwasa_core::time::Instant;

use super::Agent;
use crate::agent::shared::Shared;

impl Agent {
    pub(in crate::agent) fn shared(&mut self) -> &mut Shared {
        &mut self.shared
    }

    pub(in crate::agent) fn now(&self) -> Instant {
        self.shared.now
    }
}
