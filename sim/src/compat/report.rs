//! The released entry points of `report`.

use std::path::{Path, PathBuf};

use uwasa_sim_engine::results::history::Document;
use uwasa_sim_engine::results::metric_table::{BY_DEGRADED, BY_HEALTHY, LAST_FAULT, RECOVERY};
use uwasa_sim_engine::results::metrics::SeedResult;
use uwasa_sim_engine::results::{PoolRun, PoolSummary};
use uwasa_sim_report::overlay::{Measured, Overlay, OverlayError, draw};
use uwasa_sim_report::{ReportError, save_pool};
use uwasa_sim_scenario::Scenario;

use super::outcome::{Aftermath, Outcome, WriteFigures};

pub fn write(
    scenario: &Scenario,
    results: &[SeedResult],
    outcome: &Outcome,
    out: &Path,
) -> Result<Vec<PathBuf>, ReportError> {
    write_with(scenario, results, outcome, None, out)
}

pub fn write_with(
    scenario: &Scenario,
    results: &[SeedResult],
    outcome: &Outcome,
    history: Option<&Document>,
    out: &Path,
) -> Result<Vec<PathBuf>, ReportError> {
    write_all(scenario, results, (outcome, None), history, out)
}

pub fn write_all(
    scenario: &Scenario,
    results: &[SeedResult],
    judged: (&Outcome, Option<&Aftermath>),
    history: Option<&Document>,
    out: &Path,
) -> Result<Vec<PathBuf>, ReportError> {
    write_with_servers(scenario, results, (judged.0, judged.1, None), history, out)
}

pub fn write_with_servers(
    scenario: &Scenario,
    results: &[SeedResult],
    (outcome, aftermath, writes): (&Outcome, Option<&Aftermath>, Option<&WriteFigures>),
    history: Option<&Document>,
    out: &Path,
) -> Result<Vec<PathBuf>, ReportError> {
    let mut runs = Vec::from_iter(results.iter().cloned().map(PoolRun::from));
    let recoveries = aftermath.iter().flat_map(|it| &it.seeds);
    runs.iter_mut().zip(recoveries).for_each(|(run, it)| run.recovery = it.clone());
    let datacenter = scenario.to_datacenter();
    let mut pool = PoolSummary::new(&datacenter, runs, &outcome.timing);
    (pool.outcome, pool.writes, pool.history) =
        (outcome.clone(), writes.cloned(), history.cloned());
    pool.cluster_size = aftermath.map(|it| it.cluster_size.clone());
    let unmeasured = [BY_DEGRADED, BY_HEALTHY, LAST_FAULT, RECOVERY].map(|it| it.key);
    for values in pool.values.iter_mut().skip(aftermath.map_or(0, |it| it.seeds.len())) {
        values.0.retain(|(metric, _)| !unmeasured.contains(&metric.key));
    }
    save_pool(&pool, &[], out)
}

pub fn write_overlay(
    scenario: &Scenario,
    results: &[SeedResult],
    measured: &Path,
    out: &Path,
) -> Result<Overlay, OverlayError> {
    draw(scenario, results, &Measured::read(measured)?, out)
}
