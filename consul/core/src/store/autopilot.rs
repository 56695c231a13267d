//! The stored autopilot configuration.

use serde::{Deserialize, Serialize};

use super::Store;
use crate::entry::AutopilotConfig;

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct AutopilotRow {
    pub(crate) config: AutopilotConfig,
    pub(crate) create_index: u64,
    pub(crate) modify_index: u64,
}

impl AutopilotRow {
    /// The row that is shown until the first write.
    pub(crate) fn initial(config: AutopilotConfig) -> Self {
        Self { config, create_index: 1, modify_index: 1 }
    }
}

impl Store {
    /// `None` until it is set through the API or restored.
    pub(crate) fn autopilot(&self) -> Option<AutopilotRow> {
        self.autopilot.as_deref().copied()
    }

    /// Returns whether the modify index was the `expected` one.
    pub(super) fn set_autopilot(
        &mut self,
        index: u64,
        config: AutopilotConfig,
        expected: Option<u64>,
    ) -> bool {
        let old = self.autopilot().unwrap_or(AutopilotRow::initial(config));
        let is_met = expected.is_none_or(|expected| expected == old.modify_index);
        if is_met {
            self.autopilot = Some(AutopilotRow { config, modify_index: index, ..old }.into());
        }
        is_met
    }
}
