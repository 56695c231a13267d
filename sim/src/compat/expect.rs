//! The released module `expect`.

pub use uwasa_sim_base::nanos_text as seconds;
use uwasa_sim_engine::results::expect::judge_servers;
pub use uwasa_sim_engine::results::expect::{Checks, Evidence};
use uwasa_sim_engine::results::metrics::{Verdict, Writes};
use uwasa_sim_scenario::Scenario;

pub type Scene<'a> = Evidence<'a>;

pub fn judge_writes(scenario: &Scenario, writes: Option<&Writes>) -> Vec<Verdict> {
    scenario.servers().zip(writes).map_or_else(Vec::new, |(it, writes)| judge_servers(&it, writes))
}
