//! The released module `sweep`.

use crate::scenario::{Scenario, ScenarioErrors};
pub use crate::study::sweep::*;

impl Plan {
    pub fn scenario(&self, point: &Point) -> Result<Scenario, ScenarioErrors> {
        Ok(self.spec(point)?.root().scenario.clone())
    }
}
