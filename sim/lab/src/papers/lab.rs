//! Runs the cells of an experiment: one scenario file with other values, over some seeds.

use std::panic::resume_unwind;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

use uwasa_sim_base::parallel;
use uwasa_sim_engine::results::metrics::SeedResult;
use uwasa_sim_engine::run::memory::{Footprint, memory_available};
use uwasa_sim_engine::run::runner::GivenUp;
use uwasa_sim_engine::run::{Options, Simulation};
use uwasa_sim_scenario::{Library, Spec};

use super::{Effort, PapersError, Tally};

/// The name of a scenario in `scenarios/papers/`.
#[derive(Clone, Copy, Debug)]
pub(super) struct File(pub(super) &'static str);

/// What one seed gave.
#[derive(Debug)]
pub(super) struct Run {
    /// As `sim run` has it.
    pub(super) result: SeedResult,
    /// What only papers count.
    pub(super) tally: Tally,
}

/// Where experiments run.
pub(super) struct Lab<'a> {
    /// How much is run.
    pub(super) effort: Effort,
    library: &'a Library,
    jobs: usize,
    pool: rayon::ThreadPool,
    log: &'a (dyn Fn(&str) + Sync),
    stop: &'a AtomicBool,
}

impl<'a> Lab<'a> {
    /// A lab that runs up to `jobs` worlds at once, tells `log` what it does, and gives up when `stop` becomes true.
    pub(super) fn new(
        library: &'a Library,
        effort: Effort,
        jobs: usize,
        log: &'a (dyn Fn(&str) + Sync),
        stop: &'a AtomicBool,
    ) -> Result<Self, PapersError> {
        let jobs = jobs.max(1);
        let pool = parallel::pool(jobs)?;
        Ok(Self { effort, library, jobs, pool, log, stop })
    }

    /// One of two numbers: in full, or quick. A tiny experiment has at most two of anything.
    pub(super) const fn pick(&self, full: u64, quick: u64) -> u64 {
        match self.effort {
            Effort::Full => full,
            Effort::Quick => quick,
            Effort::Tiny => {
                if quick < 2 {
                    quick
                } else {
                    2
                }
            }
        }
    }

    /// Whether clusters of that size are run: all of them, up to `quick` members, or the smallest.
    pub(super) const fn fits(&self, nodes: u32, quick: u32) -> bool {
        match self.effort {
            Effort::Full => true,
            Effort::Quick => nodes <= quick,
            Effort::Tiny => nodes <= 55,
        }
    }

    /// Says what comes.
    pub(super) fn say(&self, text: impl AsRef<str>) {
        (self.log)(text.as_ref());
    }

    /// Seeds 1 to `seeds`, results only.
    pub(super) fn run(
        &self,
        file: File,
        sets: &[String],
        seeds: u64,
    ) -> Result<Vec<SeedResult>, PapersError> {
        let scenario = self.scenario(file, sets)?;
        Ok(self.each(&scenario, seeds, |seed| self.run_seed(&scenario, seed, None)))
    }

    /// Seeds 1 to `seeds`, with counts.
    pub(super) fn count(
        &self,
        file: File,
        sets: &[String],
        seeds: u64,
    ) -> Result<Vec<Run>, PapersError> {
        let scenario = self.scenario(file, sets)?;
        Ok(self.each(&scenario, seeds, |seed| self.counted(&scenario, seed)))
    }

    /// One seed of each of many cells; `keep` takes what is needed of a run.
    pub(super) fn cells<T: Send>(
        &self,
        file: File,
        cells: &[Vec<String>],
        seed: u64,
        keep: impl Fn(usize, Run) -> T + Sync,
    ) -> Result<Vec<T>, PapersError> {
        let scenarios: Vec<Spec> =
            cells.iter().map(|sets| self.scenario(file, sets)).collect::<Result<_, _>>()?;
        Ok(self.pool.install(|| {
            parallel::map(&scenarios, &|index, scenario| keep(index, self.counted(scenario, seed)))
        }))
    }

    /// The scenario of a cell.
    pub(super) fn scenario(&self, File(name): File, sets: &[String]) -> Result<Spec, PapersError> {
        let found = self.library.papers.iter().find(|(known, _)| *known == name);
        let (_, text) = found.expect("the library has the scenarios of the papers");
        Ok(Spec::parse(text, Path::new(&format!("scenarios/papers/{name}.toml")), sets)?)
    }

    /// Does something on the lab's threads.
    pub(super) fn inside<T: Send>(&self, work: impl FnOnce() -> T + Send) -> T {
        self.pool.install(work)
    }

    fn run_seed(&self, spec: &Spec, seed: u64, tally: Option<&mut Tally>) -> SeedResult {
        let stop_if_asked = |_| {
            if self.stop.load(Ordering::Relaxed) {
                resume_unwind(Box::new(GivenUp));
            }
        };
        stop_if_asked(0);
        let options = Options { progress: Some(&stop_if_asked), ..Options::unchecked() };
        let tally = tally.map(|it| Box::new(it) as _);
        let spec = spec.for_seed(seed);
        Simulation::observed(&spec, seed, &options, tally).finish().into_root()
    }

    fn counted(&self, spec: &Spec, seed: u64) -> Run {
        let mut tally = Tally::new(spec.root());
        Run { result: self.run_seed(spec, seed, Some(&mut tally)), tally }
    }

    fn each<T: Send>(&self, spec: &Spec, seeds: u64, one: impl Fn(u64) -> T + Sync) -> Vec<T> {
        let count = usize::try_from(seeds).unwrap_or(usize::MAX);
        let jobs = Footprint::of(spec).jobs_within(count, self.jobs, memory_available()).count;
        let seeds: Vec<u64> = (1..=seeds).collect();
        self.pool.install(|| {
            // What does not fit into memory together runs one after the other.
            let batches = seeds.chunks(if jobs < self.jobs { jobs } else { seeds.len().max(1) });
            batches.flat_map(|batch| run_batch(batch, &one)).collect()
        })
    }
}

fn run_batch<T: Send>(seeds: &[u64], one: &(impl Fn(u64) -> T + Sync)) -> Vec<T> {
    parallel::map(seeds, &|_, seed| one(*seed))
}

/// `--set` values from pairs.
pub(super) fn sets<const N: usize>(pairs: [(&str, String); N]) -> Vec<String> {
    pairs.into_iter().map(|(key, value)| format!("{key}={value}")).collect()
}
