//! Runs the units of a sweep that are not finished yet.

use std::cmp::Reverse;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, PoisonError};

use uwasa_core::collections::Order as _;
use uwasa_sim_base::parallel;
use uwasa_sim_engine::run::runner::{Progress, RunError};

use super::SweepError;
use super::convergence::Curve;
use super::maps::Drawing;
use super::places::Places;
use super::plan::Plan;
use super::row::{Line, RunRow};
use super::store::{Completed, Store};

/// The result of a sweep.
#[derive(Clone, Debug)]
pub struct Done {
    /// The summary table.
    pub table: String,
    /// Units of this part.
    pub units: usize,
    /// Units that an earlier start had finished.
    pub resumed: usize,
    /// Units that missed an expectation.
    pub missed: usize,
    /// Units that broke an invariant.
    pub broken: usize,
}

/// Where finished rows go, and what went wrong.
struct Sink {
    store: Store,
    places: Places,
    failed: Option<SweepError>,
    panics: Vec<(String, RunError)>,
}

/// A sweep and its folder.
#[derive(Debug)]
pub struct Sweep {
    plan: Plan,
    store: Store,
    places: Places,
    drawing: Drawing,
}

impl Sweep {
    /// Opens the folder, or makes it, and finds what is finished.
    ///
    /// # Errors
    /// [`SweepError`] if the folder holds another sweep, or cannot be used.
    pub fn open(plan: Plan, dir: &Path) -> Result<Self, SweepError> {
        let (store, places) = Store::resume(dir, plan.manifest.clone())?;
        Ok(Self { plan, store, places, drawing: Drawing::default() })
    }

    /// Chooses the maps and labels that it ends with.
    pub(crate) fn with(self, drawing: Drawing) -> Self {
        Self { drawing, ..self }
    }

    /// Units that are not finished, in the order in which they run: seed by seed, and the largest world first.
    ///
    /// A weight is only an estimate. In this order the time left soon rests on runs of every point.
    #[must_use]
    pub fn pending(&self) -> Vec<usize> {
        let Self { plan, places, .. } = self;
        let mut units =
            Vec::from_iter(plan.manifest.own_units().filter(|it| !places.contains(*it)));
        units.order_by_key(|it| (it % plan.manifest.seeds.len(), Reverse(plan.cost(*it))));
        units
    }

    /// Runs what is pending, at most `jobs` units at once, and writes results and tables. Also returns what the terminal shows.
    ///
    /// # Errors
    /// [`SweepError`]; whatever is finished stays in the folder, and the next start goes on from there.
    pub(crate) fn complete(
        self,
        jobs: usize,
        progress: &Progress,
    ) -> Result<(Done, Completed), SweepError> {
        let (plan, pending, resumed) = (&self.plan, self.pending(), self.places.len());
        let pool = parallel::pool(jobs)?;
        let (store, places) = (self.store, self.places);
        let sink = Mutex::new(Sink { store, places, failed: None, panics: Vec::new() });
        let stop = AtomicBool::new(false);
        pool.install(|| {
            parallel::for_each(pending.len(), &|at| {
                if !stop.load(Ordering::Relaxed) && !progress.stopped() {
                    keep(&sink, &stop, pending[at], run_unit(plan, pending[at], progress));
                }
            });
        });
        let sink = sink.into_inner().unwrap_or_else(PoisonError::into_inner);
        if let Some(error) = sink.failed {
            return Err(error);
        }
        if !sink.panics.is_empty() {
            return Err(SweepError::Runs(sink.panics));
        }
        let (finished, units) = (sink.places.len(), resumed + pending.len());
        if finished < units {
            return Err(SweepError::Input(vec![format!(
                "interrupted: {finished} of {units} units are finished; rerun the same command to resume"
            )]));
        }
        let (mut missed, mut broken) = (0, 0);
        let completed = sink.store.complete(sink.places.lines()?, &self.drawing, |row| {
            missed += usize::from(!row.run.root.held);
            broken += usize::from(row.run.root.broken() > 0);
        })?;
        Ok((Done { table: completed.table.clone(), units, resumed, missed, broken }, completed))
    }
}

/// The row of one unit; `None`: it was cancelled.
fn run_unit(plan: &Plan, unit: usize, progress: &Progress) -> Result<Option<String>, SweepError> {
    let Some((point, seed)) = plan.manifest.unit(unit) else {
        return Err(SweepError::Input(vec![format!("unit {unit} is not in the sweep")]));
    };
    // Read anew for each unit: a thousand worlds of ten thousand nodes are not kept for later.
    let spec = plan.source.spec(&point).map_err(|errors| SweepError::Input(errors.messages))?;
    let failed = |error| SweepError::Runs(vec![(plan.manifest.unit_in_words(unit), error)]);
    let run = progress.run_weighted(&spec, plan.source.plugin, seed, None, plan.weight(unit));
    let Some(run) = run.map_err(failed)? else { return Ok(None) };
    let curves = Curve::all(&spec, &run);
    let mut run = RunRow::of(&spec, run);
    if !plan.manifest.caveats.is_empty() {
        // Without the key, the row would take the caveats of the other points.
        run.caveats.get_or_insert_default();
    }
    let line = Line { unit, point: point.values(), seed, run, curves };
    serde_json::to_string(&line).map(Some).map_err(|error| {
        SweepError::Input(vec![format!("cannot encode unit {unit} as JSON: {error}")])
    })
}

/// Stores a row. A full disk stops the sweep; a unit that failed does not stop the others.
fn keep(
    sink: &Mutex<Sink>,
    stop: &AtomicBool,
    unit: usize,
    row: Result<Option<String>, SweepError>,
) {
    let mut sink = sink.lock().unwrap_or_else(PoisonError::into_inner);
    let Sink { store, places, .. } = &mut *sink;
    let kept = row.and_then(|line| line.map_or(Ok(()), |line| store.keep(unit, &line, places)));
    match kept {
        Ok(()) => {}
        Err(SweepError::Runs(panics)) => sink.panics.extend(panics),
        Err(error @ (SweepError::Input(_) | SweepError::Disk { .. } | SweepError::Threads(_))) => {
            stop.store(true, Ordering::Relaxed);
            sink.failed.get_or_insert(error);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::{Grid, Order, Shard};
    use super::*;
    use crate::testing::PROGRAM;

    #[test]
    fn the_time_left_weighs_runs_by_their_size() {
        let dir = std::env::temp_dir().join(format!("uwasa-weights-{}", std::process::id()));
        std::fs::create_dir_all(&dir).unwrap();
        let file = dir.join("s.toml");
        std::fs::write(&file, "title = 't'\nnodes = 2\nduration = '1s'").unwrap();
        let grid = Grid(vec!["nodes=2,100".parse().unwrap()]);
        let order =
            Order { file, sets: Vec::new(), grid, seeds: Some(vec![1, 2]), shard: Shard::WHOLE };
        let plan = Plan::new(&PROGRAM, order).unwrap();
        assert!(plan.cost(2) >= 40 * plan.cost(0));
        let progress = Progress::default();
        run_unit(&plan, 0, &progress).unwrap();
        assert!(progress.weighted_nanos().abs_diff(plan.cost(0)) < plan.cost(0) / 100);
        assert_eq!(Sweep::open(plan, &dir.join("out")).unwrap().pending(), [2, 0, 3, 1]);
        std::fs::remove_dir_all(dir).unwrap();
    }
}
