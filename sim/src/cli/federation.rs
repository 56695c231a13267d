//! `sim run` and `sim replay` for a scenario with several datacenters.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Instant;

use super::simulate::{How, Simulated};
use super::{Console, counted, progress, summary};
use crate::engine::world;
use crate::report::{self, ReportError};
use crate::results::outcome::{RouteFigures, Timing};
use crate::run::runner::{self, RunError};
use crate::scenario::Scenario;

/// What came of the seeds that were finished.
pub(super) struct Federation<'a> {
    pool: &'a Scenario,
    /// The WAN pool, with the verdict and the invariants of the whole run.
    pub(super) whole: Simulated,
    pub(super) datacenters: Vec<(Scenario, Simulated)>,
    pub(super) routes: Vec<RouteFigures>,
}

impl<'a> Federation<'a> {
    pub(super) fn simulate(
        pool: &'a Scenario,
        seeds: &[u64],
        how: &How<'_>,
        console: &mut Console,
    ) -> Result<Self, RunError> {
        let (scenarios, jobs, started) =
            (pool.datacenters(), how.jobs_for(pool, seeds, console), Instant::now());
        let all = progress::shown(pool, seeds.len(), how, |progress| {
            runner::play_federation(pool, seeds, jobs, how.history, progress)
        })?;
        let timing = Timing::new(started.elapsed(), pool.duration, all.len(), jobs);
        let (mut wholes, mut routes, mut each) =
            (Vec::new(), Vec::new(), vec![Vec::new(); scenarios.len()]);
        for seed in all {
            wholes.push((seed.whole, None));
            routes.push(seed.routes);
            each.iter_mut().zip(seed.datacenters).for_each(|(list, played)| list.push(played));
        }
        let routes = RouteFigures::all(&scenarios, &routes);
        let judge = |(scenario, played)| {
            let simulated = Simulated::of(&scenario, played, timing.clone());
            (scenario, simulated)
        };
        let datacenters: Vec<_> = scenarios.into_iter().zip(each).map(judge).collect();
        let mut whole = Simulated::of(pool, wholes, timing);
        whole.note_unfinished(pool, seeds, console);
        whole.outcome.met &= datacenters.iter().all(|(_, it)| it.outcome.met);
        Ok(Self { pool, whole, datacenters, routes })
    }

    /// Gives each datacenter the history of the seed that its verdict is about, with at most `limit` records.
    pub(super) fn record_shown_seeds(&mut self, limit: usize) {
        let mut replayed = BTreeMap::new();
        for (index, (_, it)) in self.datacenters.iter_mut().enumerate() {
            let Some(seed) = it.unrecorded_seed() else { continue };
            let play = || world::play_federation(self.pool, seed, Some(limit), &mut |_| {});
            if let Some(again) = replayed.entry(seed).or_insert_with(play) {
                it.take_history(&mut again.datacenters[index]);
            }
        }
    }

    pub(super) fn write_report(
        &self,
        configuration: &[(&'static str, String)],
        out: &Path,
    ) -> Result<Vec<PathBuf>, ReportError> {
        let runs: Vec<_> =
            self.datacenters.iter().map(|(scenario, it)| it.run(scenario, configuration)).collect();
        report::Federation {
            pool: self.pool,
            outcome: &self.whole.outcome,
            datacenters: &runs,
            routes: &self.routes,
        }
        .write(out)
    }

    /// The summary for the terminal.
    pub(super) fn lines(&self, sets: &[String]) -> Vec<String> {
        let mut lines = summary::head(self.pool, &self.whole.outcome);
        for (scenario, it) in &self.datacenters {
            lines.push(format!(
                "datacenter {}, {}",
                scenario.name,
                counted(scenario.members().len(), "node")
            ));
            lines.extend(summary::of_datacenter(scenario, it.judged(), &it.results, sets));
            lines.push(String::new());
        }
        lines.push("all datacenters".into());
        lines.extend(summary::invariants(&self.whole.outcome, sets));
        lines.extend(summary::notes(&self.whole.outcome));
        lines.extend(self.route_lines());
        lines.push(String::new());
        if let [only] = &self.whole.results[..] {
            lines.push(format!("  {:<16} {:016x}", "trace hash", only.trace_hash));
        }
        lines.push(summary::speed(&self.whole.outcome));
        lines
    }

    fn route_lines(&self) -> Vec<String> {
        let Some(width) = self.routes.iter().map(|it| it.heading().chars().count()).max() else {
            return Vec::new();
        };
        let line = |heading: &str, cells: [String; 5]| {
            let cell = |(cell, label): (&String, &str)| format!("  {cell:>0$}", label.len());
            format!(
                "  {heading:<width$}{}",
                cells.iter().zip(RouteFigures::LABELS).map(cell).collect::<String>()
            )
        };
        let head = [String::new(), line("clients", RouteFigures::LABELS.map(String::from))];
        let rows = self.routes.iter().map(|it| line(&it.heading(), it.cells()));
        head.into_iter().chain(rows).chain(["  Times are the worst of all seeds.".into()]).collect()
    }
}
