//! The released module `runner`.

use uwasa_sim_engine::results::PoolRun;
use uwasa_sim_engine::results::history::Document;
use uwasa_sim_engine::results::metrics::{SeedResult, Writes};
use uwasa_sim_engine::run::Run;
use uwasa_sim_engine::run::memory::Footprint;
pub use uwasa_sim_engine::run::memory::{Jobs, bytes_of, memory_available};
use uwasa_sim_engine::run::runner::run_seeds;
pub use uwasa_sim_engine::run::runner::{Progress, RunError};
use uwasa_sim_scenario::Scenario;

use super::world::{Federated, Recorded};
use crate::whole::WHOLE;

pub type Played = (Recorded, Option<Writes>);

pub(super) fn played(PoolRun { result, recovery, writes, history, .. }: PoolRun) -> Played {
    (Recorded { result, aftermath: recovery, history }, writes)
}

pub(super) fn federated(Run { datacenters, wan, routes }: Run) -> Option<Federated> {
    Some(Federated {
        whole: played(wan?).0,
        datacenters: datacenters.into_iter().map(played).collect(),
        routes,
    })
}

pub fn run(
    scenario: &Scenario,
    seeds: &[u64],
    jobs: usize,
    progress: &Progress,
) -> Result<Vec<SeedResult>, RunError> {
    Ok(run_recorded(scenario, seeds, jobs, None, progress)?.0)
}

pub fn run_recorded(
    scenario: &Scenario,
    seeds: &[u64],
    jobs: usize,
    limit: Option<usize>,
    progress: &Progress,
) -> Result<(Vec<SeedResult>, Option<Document>), RunError> {
    let mut all = record(scenario, seeds, jobs, limit, progress)?;
    let first = all.first_mut().and_then(|it| it.history.take());
    Ok((all.into_iter().map(|it| it.result).collect(), first))
}

pub fn record(
    scenario: &Scenario,
    seeds: &[u64],
    jobs: usize,
    limit: Option<usize>,
    progress: &Progress,
) -> Result<Vec<Recorded>, RunError> {
    Ok(play(scenario, seeds, jobs, limit, progress)?.into_iter().map(|it| it.0).collect())
}

pub fn play(
    scenario: &Scenario,
    seeds: &[u64],
    jobs: usize,
    limit: Option<usize>,
    progress: &Progress,
) -> Result<Vec<Played>, RunError> {
    let all = run_seeds(&scenario.to_spec(), WHOLE.plugin, seeds, jobs, limit, progress)?;
    Ok(all.into_iter().map(Run::into_root).map(played).collect())
}

pub fn play_federation(
    scenario: &Scenario,
    seeds: &[u64],
    jobs: usize,
    limit: Option<usize>,
    progress: &Progress,
) -> Result<Vec<Federated>, RunError> {
    let spec = scenario.to_spec();
    let seeds = if spec.wan.is_some() { seeds } else { &[] };
    Ok(run_seeds(&spec, WHOLE.plugin, seeds, jobs, limit, progress)?
        .into_iter()
        .filter_map(federated)
        .collect())
}

pub fn jobs_that_fit(
    scenario: &Scenario,
    seeds: usize,
    wanted: usize,
    available: Option<u64>,
) -> Jobs {
    jobs_of((scenario.nodes.len(), world_bytes(scenario)), seeds, wanted, available)
}

pub fn jobs_of(world: (usize, u64), seeds: usize, wanted: usize, available: Option<u64>) -> Jobs {
    Footprint { nodes: world.0, bytes: world.1 }.jobs_within(seeds, wanted, available)
}

pub fn jobs_here((nodes, bytes): (usize, u64), seeds: usize, wanted: Option<u16>) -> Jobs {
    Footprint { bytes, nodes }.jobs(seeds, wanted)
}

pub fn world_bytes(scenario: &Scenario) -> u64 {
    Footprint::of(&scenario.to_spec()).bytes
}
