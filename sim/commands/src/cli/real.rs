//! `sim run --real`: runs a scenario on real programs, and simulates it for comparison.

use std::path::{Path, PathBuf};
use std::time::Instant;

use uwasa_sim_engine::results::Run;
use uwasa_sim_engine::run::real::{RealRunner, RealScenario};
use uwasa_sim_scenario::Spec;
use uwasa_sim_scenario::config_files::Configured;
use uwasa_sim_summary::Summary;
use uwasa_sim_summary::outcome::{Note, Timing};

use super::simulate::Batch;
use super::{Console, Exit, progress};

/// How many seeds are simulated: as many as the scenario has, within these bounds.
const SIMULATED_MIN: usize = 20;
const SIMULATED_MAX: usize = 100;

/// Checks all scenarios before the first one starts. `None`: a problem has been reported.
pub(super) fn prepare(
    runner: &dyn RealRunner,
    scenarios: &[Configured],
    programs: &[PathBuf],
    console: &mut Console,
) -> Option<Vec<Box<dyn RealScenario>>> {
    let all = Vec::from_iter(scenarios.iter().map(|it| runner.prepare(it, programs)));
    for error in all.iter().filter_map(|it| it.as_ref().err()) {
        console.errors(&error.to_string());
    }
    all.into_iter().map(Result::ok).collect()
}

/// One scenario on real programs.
pub(super) struct RealBatch<'a> {
    pub(super) scenario: &'a dyn RealScenario,
    pub(super) programs: &'a [PathBuf],
    /// The directory of the report.
    pub(super) out: &'a Path,
    /// For the simulated seeds.
    pub(super) batch: Batch<'a>,
}

impl RealBatch<'_> {
    /// The verdict over the runs that finish before an interrupt. They run one after the other, so that none delays another.
    pub(super) fn summary<'s>(
        &self,
        spec: &'s Spec,
        seeds: &[u64],
        console: &mut Console,
    ) -> Result<Summary<'s>, Exit> {
        let (root, twin) = (spec.root(), self.scenario.simulated());
        let simulated =
            Vec::from_iter((1..).take(root.seeds.len().clamp(SIMULATED_MIN, SIMULATED_MAX)));
        let mut simulated = self.batch.summary(&twin, &simulated, console)?;
        let (began, total) = (Instant::now(), root.duration.saturating_mul(seeds.len() as u64));
        let work =
            progress::Work { name: root.name.clone(), noun: "real runs", runs: seeds.len(), total };
        let finished = progress::shown_work(work, self.batch.quiet, self.batch.stop, |progress| {
            let run = |seed: &u64| {
                self.scenario
                    .run(*seed, &self.out.join(format!("seed-{seed}")), progress)
                    .transpose()
            };
            seeds
                .iter()
                .take_while(|_| !progress.stopped())
                .map_while(run)
                .collect::<Result<Vec<_>, _>>()
        });
        let (runs, conditions): (Vec<_>, _) = finished
            .map_err(|error| {
                console.errors(&format!("{}: {error}", root.file.display()));
                Exit::Failed
            })?
            .into_iter()
            .map(|(run, it)| (Run { datacenters: vec![run], wan: None }, it))
            .unzip();
        let timing = Timing::new(began.elapsed(), root.duration, runs.len(), 1);
        let mut summary = Summary::new(spec, runs, &timing);
        let programs = (self.scenario.programs(), self.programs.into());
        let pool = summary.root_mut();
        pool.make_real(programs, conditions, simulated.datacenters.swap_remove(0));
        let notes =
            self.scenario.notes().into_iter().map(|text| Note { text, first_seed: 0, seeds: 0 });
        pool.outcome.notes.splice(..0, notes);
        Ok(summary)
    }
}
