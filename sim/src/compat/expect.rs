//! The released module `expect`.

pub use crate::base::nanos_text as seconds;
pub use crate::results::expect::*;
use crate::results::metrics::{Verdict, Writes};
use crate::scenario::Scenario;

pub type Scene<'a> = Evidence<'a>;

pub fn judge_writes(scenario: &Scenario, writes: Option<&Writes>) -> Vec<Verdict> {
    scenario.servers().zip(writes).map_or_else(Vec::new, |(it, writes)| judge_servers(&it, writes))
}
