//! Runs seeds in parallel. Results are in the order of the seeds, and do not depend on the number of threads.

use std::cell::Cell;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};

use thiserror::Error;
use uwasa_sim_base::parallel;
use uwasa_sim_scenario::{Nanos, Spec};

use super::plugin::Plugin;
use super::{Options, Run, run};

/// The progress of running seeds, and the flag that cancels them.
#[derive(Debug, Default)]
pub struct Progress {
    seeds_done: AtomicUsize,
    virtual_nanos: AtomicU64,
    weighted_nanos: AtomicU64,
    stop: Arc<AtomicBool>,
}

impl Progress {
    /// Cancels the running seeds when `stop` becomes true.
    #[must_use]
    pub fn until(stop: Arc<AtomicBool>) -> Self {
        Self { stop, ..Self::default() }
    }

    /// Whether the run is cancelled.
    #[must_use]
    pub fn stopped(&self) -> bool {
        self.stop.load(Ordering::Relaxed)
    }

    /// Counts time and seeds that did not run here.
    pub fn add(&self, time: Nanos, seeds: usize) {
        self.virtual_nanos.fetch_add(time, Ordering::Relaxed);
        self.weighted_nanos.fetch_add(time, Ordering::Relaxed);
        self.seeds_done.fetch_add(seeds, Ordering::Relaxed);
    }

    /// Seeds that are finished.
    #[must_use]
    pub fn seeds_done(&self) -> usize {
        self.seeds_done.load(Ordering::Relaxed)
    }

    /// Virtual time simulated so far, all seeds together.
    #[must_use]
    pub fn virtual_nanos(&self) -> Nanos {
        self.virtual_nanos.load(Ordering::Relaxed)
    }

    /// The same, with the time of each run multiplied by its [`Weight`].
    #[must_use]
    pub fn weighted_nanos(&self) -> Nanos {
        self.weighted_nanos.load(Ordering::Relaxed)
    }
}

/// What a virtual second of a run costs, as a share of what it costs in the largest run of a batch.
#[derive(Clone, Copy, Debug)]
pub struct Weight {
    own: u64,
    largest: u64,
}

impl Weight {
    /// The weight in a batch of equal runs.
    const FULL: Self = Self { own: 1, largest: 1 };

    /// From the sizes of the run and of the largest one, in any unit.
    #[must_use]
    pub fn new(own: u64, largest: u64) -> Self {
        Self { own, largest: largest.max(own).max(1) }
    }

    /// The weighted time.
    #[must_use]
    pub fn times(self, time: Nanos) -> Nanos {
        let weighted = u128::from(time) * u128::from(self.own) / u128::from(self.largest);
        Nanos::try_from(weighted).unwrap_or(time)
    }
}

/// Why a run could not be done.
#[derive(Debug, Error)]
pub enum RunError {
    /// The threads could not be started.
    #[error("the worker threads could not be started: {0}")]
    Threads(#[from] rayon::ThreadPoolBuildError),
    /// The simulator itself is at fault.
    #[error("seed {seed} stopped by a bug in the simulator: {message}")]
    Panic {
        /// The seed that shows it.
        seed: u64,
        /// The panic message.
        message: String,
    },
}

/// The payload that unwinds a cancelled run.
pub struct GivenUp;

/// Runs `seeds` on `jobs` threads, and returns those that finished before a stop. The first seed records up to `history` records.
pub fn run_seeds(
    spec: &Spec,
    plugin: Option<&dyn Plugin>,
    seeds: &[u64],
    jobs: usize,
    history: Option<usize>,
    progress: &Progress,
) -> Result<Vec<Run>, RunError> {
    let all = parallel::pool(jobs)?.install(|| {
        parallel::map(seeds, &|index, seed| {
            progress.run(spec, plugin, *seed, history.filter(|_| index == 0))
        })
    });
    all.into_iter().filter_map(Result::transpose).collect()
}

impl Progress {
    /// Runs one seed, counts it, and catches its panic. `None`: it was cancelled.
    pub fn run(
        &self,
        spec: &Spec,
        plugin: Option<&dyn Plugin>,
        seed: u64,
        history: Option<usize>,
    ) -> Result<Option<Run>, RunError> {
        self.run_weighted(spec, plugin, seed, history, Weight::FULL)
    }

    /// The same in a batch of runs of different sizes.
    pub fn run_weighted(
        &self,
        spec: &Spec,
        plugin: Option<&dyn Plugin>,
        seed: u64,
        history: Option<usize>,
        weight: Weight,
    ) -> Result<Option<Run>, RunError> {
        if self.stopped() {
            return Ok(None);
        }
        let reached = Cell::new(0);
        let advance = |now: Nanos| {
            if self.stopped() && now < spec.root().duration {
                // Unlike a panic, this prints nothing.
                resume_unwind(Box::new(GivenUp));
            }
            let step = now.saturating_sub(reached.replace(now));
            self.virtual_nanos.fetch_add(step, Ordering::Relaxed);
            self.weighted_nanos.fetch_add(weight.times(step), Ordering::Relaxed);
        };
        let options = Options { plugin, history, progress: Some(&advance), ..Options::default() };
        match catch_unwind(AssertUnwindSafe(|| run(spec, seed, &options))) {
            Ok(run) => {
                self.seeds_done.fetch_add(1, Ordering::Relaxed);
                Ok(Some(run))
            }
            Err(panic) if panic.is::<GivenUp>() => Ok(None),
            Err(panic) => Err(RunError::Panic { seed, message: panic_message(panic.as_ref()) }),
        }
    }
}

fn panic_message(panic: &(dyn std::any::Any + Send)) -> String {
    let text = panic.downcast_ref::<&str>().map(ToString::to_string);
    text.or_else(|| panic.downcast_ref::<String>().cloned()).unwrap_or_default()
}
