//! Runs the seeds of a scenario side by side. Results come in the order of the seeds and do not depend on how many run
//! at once: every world is a value of its own.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};

use thiserror::Error;

use crate::base::machine;
use crate::base::parallel;
use crate::engine::world::{self, Federated, Recorded};
use crate::results::history::{Document, History};
use crate::results::metrics::{SeedResult, Writes};
use crate::scenario::{FaultKind, Nanos, Scenario, Start};

/// Memory of one observer's own row about one subject, with probe ring and slack; see reports/speed.md.
const BYTES_PER_PAIR: u64 = 24;
/// Pairs of which one byte of ground truth says who sees whom, once views differ much.
const PAIRS_PER_BYTE: u64 = 8;
/// Memory of a node apart from its table and coordinates: timers, generators, queues, what the world keeps about it.
const BYTES_PER_NODE: u64 = 10 << 10;
/// Memory of a peer's coordinate, in a hash table that is at most seven eighths full.
const BYTES_PER_PEER: u64 = 128;
/// Loss from which on members are suspected so often that in the end every row of a table differs from the start.
const LOSS_THAT_DIFFERS: u32 = 50_000;

/// How far a run has come, readable while it runs; and whether it is to go on.
#[derive(Debug, Default)]
pub struct Progress {
    seeds_done: AtomicUsize,
    virtual_nanos: AtomicU64,
    stop: Arc<AtomicBool>,
}

impl Progress {
    /// That of a run which ends early when `stop` becomes true: seeds that are under way are given up.
    #[must_use]
    pub fn until(stop: Arc<AtomicBool>) -> Self {
        Self { stop, ..Self::default() }
    }

    /// Whether the run is to end.
    #[must_use]
    pub fn stopped(&self) -> bool {
        self.stop.load(Ordering::Relaxed)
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
        /// What it said.
        message: String,
    },
}

/// What unwinds a world that is given up.
pub(crate) struct GivenUp;

/// Runs `seeds`, at most `jobs` at once. A run that was stopped has the results of the seeds that were finished.
///
/// # Errors
/// [`RunError`] if threads are missing or a world panics; the first such seed in order.
pub fn run(
    scenario: &Scenario,
    seeds: &[u64],
    jobs: usize,
    progress: &Progress,
) -> Result<Vec<SeedResult>, RunError> {
    let all = record(scenario, seeds, jobs, None, progress)?;
    Ok(all.into_iter().map(|it| it.result).collect())
}

/// The same, and the history of the first seed; `limit`: its most records, `None` for no history.
///
/// # Errors
/// As [`run`].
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

/// The same, with all that was measured; only the first seed has a history.
///
/// # Errors
/// As [`run`].
pub fn record(
    scenario: &Scenario,
    seeds: &[u64],
    jobs: usize,
    limit: Option<usize>,
    progress: &Progress,
) -> Result<Vec<Recorded>, RunError> {
    let all = play(scenario, seeds, jobs, limit, progress)?;
    Ok(all.into_iter().map(|(recorded, _)| recorded).collect())
}

/// All that comes of one seed, and how writes fared if there are servers.
pub type Played = (Recorded, Option<Writes>);

/// The same, and how writes fared if there are servers.
///
/// # Errors
/// As [`run`].
pub fn play(
    scenario: &Scenario,
    seeds: &[u64],
    jobs: usize,
    limit: Option<usize>,
    progress: &Progress,
) -> Result<Vec<Played>, RunError> {
    side_by_side(seeds, jobs, limit, |seed, limit| run_one(scenario, seed, limit, progress))
}

/// The same for a scenario with several datacenters. It has no results for any other.
///
/// # Errors
/// As [`run`].
pub fn play_federation(
    scenario: &Scenario,
    seeds: &[u64],
    jobs: usize,
    limit: Option<usize>,
    progress: &Progress,
) -> Result<Vec<Federated>, RunError> {
    side_by_side(seeds, jobs, limit, |seed, limit| {
        let work =
            |advance: &mut dyn FnMut(Nanos)| world::play_federation(scenario, seed, limit, advance);
        guarded((scenario.duration, seed), progress, work).map(Option::flatten)
    })
}

/// Calls `run` with each seed, and with `limit` for the first.
fn side_by_side<T: Send>(
    seeds: &[u64],
    jobs: usize,
    limit: Option<usize>,
    run: impl Fn(u64, Option<usize>) -> Result<Option<T>, RunError> + Sync,
) -> Result<Vec<T>, RunError> {
    let pool = rayon::ThreadPoolBuilder::new().num_threads(jobs.max(1)).build()?;
    let results: Vec<Result<T, RunError>> = pool.install(|| {
        let all = parallel::map(seeds, &|index, seed| run(*seed, limit.filter(|_| index == 0)));
        all.into_iter().filter_map(Result::transpose).collect()
    });
    results.into_iter().collect()
}

/// Runs one seed; with a `limit` of records it keeps a history. `None`: it was given up.
pub(crate) fn run_one(
    scenario: &Scenario,
    seed: u64,
    limit: Option<usize>,
    progress: &Progress,
) -> Result<Option<Played>, RunError> {
    guarded((scenario.duration, seed), progress, |advance| {
        world::play(scenario, seed, limit.map(|limit| History::new(scenario, limit)), advance)
    })
}

/// Runs `work`, which reports its virtual time, and catches its panic. `None`: it was given up.
fn guarded<T>(
    (duration, seed): (Nanos, u64),
    progress: &Progress,
    work: impl FnOnce(&mut dyn FnMut(Nanos)) -> T,
) -> Result<Option<T>, RunError> {
    if progress.stopped() {
        return Ok(None);
    }
    let mut reached: Nanos = 0;
    let mut advance = |now: Nanos| {
        if progress.stopped() && now < duration {
            // Unlike a panic this says nothing.
            resume_unwind(Box::new(GivenUp));
        }
        progress.virtual_nanos.fetch_add(now.saturating_sub(reached), Ordering::Relaxed);
        reached = reached.max(now);
    };
    let result = match catch_unwind(AssertUnwindSafe(|| work(&mut advance))) {
        Ok(result) => result,
        Err(panic) if panic.is::<GivenUp>() => return Ok(None),
        Err(panic) => {
            return Err(RunError::Panic { seed, message: panic_message(panic.as_ref()) });
        }
    };
    advance(duration);
    progress.seeds_done.fetch_add(1, Ordering::Relaxed);
    Ok(Some(result))
}

fn panic_message(panic: &(dyn std::any::Any + Send)) -> String {
    let text = panic.downcast_ref::<&str>().map(ToString::to_string);
    text.or_else(|| panic.downcast_ref::<String>().cloned()).unwrap_or_default()
}

/// How many worlds to run at once, and why not more.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Jobs {
    /// Worlds at once; at least one.
    pub count: usize,
    /// A sentence for the user when memory is the limit.
    pub limited: Option<String>,
}

/// Limits `wanted` jobs to what fits into half of the `available` memory.
#[must_use]
pub fn jobs_that_fit(
    scenario: &Scenario,
    seeds: usize,
    wanted: usize,
    available: Option<u64>,
) -> Jobs {
    jobs_of((scenario.nodes.len(), world_bytes(scenario)), seeds, wanted, available)
}

/// The same for worlds of so many nodes, each of which needs so many bytes.
#[must_use]
pub fn jobs_of(
    (nodes, world): (usize, u64),
    seeds: usize,
    wanted: usize,
    available: Option<u64>,
) -> Jobs {
    let wanted = wanted.min(seeds).max(1);
    let Some(available) = available else { return Jobs { count: wanted, limited: None } };
    let fitting = usize::try_from(available / 2 / world.max(1)).unwrap_or(usize::MAX);
    if fitting >= wanted {
        return Jobs { count: wanted, limited: None };
    }
    let about = format!("a simulation of {nodes} nodes needs about {}", gibibytes(world));
    let free = gibibytes(available);
    let limited = if world > available {
        format!("{about} of memory and only {free} are free: it may not fit")
    } else if wanted == 1 {
        return Jobs { count: 1, limited: None };
    } else {
        let count = fitting.max(1);
        let seeds = if count == 1 { "seed runs".into() } else { format!("{count} seeds run") };
        let only = if count == 1 { "one " } else { "" };
        format!("{about} and {free} are free: only {only}{seeds} at a time instead of {wanted}")
    };
    Jobs { count: fitting.clamp(1, wanted), limited: Some(limited) }
}

/// Memory that one world of this scenario will take, roughly.
#[must_use]
pub fn world_bytes(scenario: &Scenario) -> u64 {
    let nodes = scenario.nodes.len();
    let own = bytes_of(nodes, shares_tables(scenario), peers_met(scenario).min(nodes));
    scenario.datacenters().iter().map(world_bytes).fold(own, u64::saturating_add)
}

/// How many peers a node probes in the whole run at most, if it keeps their coordinates.
fn peers_met(scenario: &Scenario) -> usize {
    let interval = scenario.config.probe_interval.as_nanos();
    if !scenario.config.coordinates || interval == 0 {
        return 0;
    }
    usize::try_from(u128::from(scenario.duration) / interval).unwrap_or(usize::MAX)
}

/// Memory of a world of so many nodes, whether their tables are `shared` or each has its own. Each keeps the coordinates
/// of so many `peers`.
#[must_use]
pub fn bytes_of(nodes: usize, shared: bool, peers: usize) -> u64 {
    let count = |it: usize| u64::try_from(it).unwrap_or(u64::MAX);
    let (nodes, peers) = (count(nodes), count(peers));
    let pairs = nodes.saturating_mul(nodes);
    let differing = pairs.saturating_mul(BYTES_PER_PAIR).saturating_add(pairs / PAIRS_PER_BYTE);
    let tables = if shared { 0 } else { differing };
    let room = (peers.saturating_mul(8) / 7).checked_next_power_of_two().unwrap_or(u64::MAX);
    let coordinates = if peers == 0 { 0 } else { room.saturating_mul(BYTES_PER_PEER) };
    let each = BYTES_PER_NODE.saturating_add(coordinates);
    tables.saturating_add(nodes.saturating_mul(each))
}

/// Whether the nodes will hold most of their tables in common to the end: they start with the same one, and nothing in
/// the scenario changes much of it.
fn shares_tables(scenario: &Scenario) -> bool {
    let links = &scenario.network.links;
    let lossy = |ppm: u32| ppm >= LOSS_THAT_DIFFERS;
    let changed =
        scenario.faults.iter().map(|fault| match (fault.kind.nature().nodes, &fault.kind) {
            (Some(nodes), _) => nodes.len(),
            (None, FaultKind::Degrade(how))
                if how.burst.is_none() && !how.loss_ppm.is_some_and(lossy) =>
            {
                0
            }
            (None, _) => scenario.nodes.len(),
        });
    matches!(scenario.start, Start::Warm)
        && !links.iter().any(|link| lossy(link.loss_ppm))
        && changed.sum::<usize>() <= scenario.nodes.len() / 8
}

/// Memory that this process can still get, if the system says (Linux does): the smallest of what is free and what limits
/// of containers and users leave.
#[must_use]
pub fn memory_available() -> Option<u64> {
    machine::memory().map(|memory| memory.bytes)
}

/// Limits `wanted` jobs, or one per processor that this process may use, to what fits into the memory that it can get, and
/// says what sets that limit. A world has so many nodes and needs so many bytes.
#[must_use]
pub fn jobs_here(world: (usize, u64), seeds: usize, wanted: Option<u16>) -> Jobs {
    let processors = || std::thread::available_parallelism().map_or(1, usize::from);
    let wanted = wanted.map_or_else(processors, usize::from);
    let memory = machine::memory();
    let jobs = jobs_of(world, seeds, wanted, memory.as_ref().map(|memory| memory.bytes));
    let why = memory.map_or_else(String::new, |memory| format!(" ({})", memory.limit));
    Jobs { limited: jobs.limited.map(|text| text + &why), ..jobs }
}

fn gibibytes(bytes: u64) -> String {
    let tenths = bytes / ((1 << 30) / 10);
    format!("{}.{} GiB", tenths / 10, tenths % 10)
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::scenario::parse;

    const GIB: u64 = 1 << 30;

    fn scenario(nodes: u32, rest: &str) -> Scenario {
        let text = format!("title = \"t\"\nnodes = {nodes}\nduration = \"1s\"\n{rest}");
        parse(&text, Path::new("t.toml"), &[]).expect("a valid scenario")
    }

    #[test]
    fn small_worlds_are_not_limited() {
        let small = scenario(52, "start = \"cold\"");
        let jobs = jobs_that_fit(&small, 100, 8, Some(16 * GIB));
        assert_eq!(jobs, Jobs { count: 8, limited: None });
        assert_eq!(jobs_that_fit(&small, 3, 8, None).count, 3);
    }

    #[test]
    fn huge_worlds_run_one_after_the_other_and_say_so() {
        let jobs = jobs_that_fit(&scenario(10_000, "start = \"cold\""), 20, 8, Some(8 * GIB));
        assert_eq!(jobs.count, 1);
        let text = jobs.limited.expect("a reason");
        assert!(text.contains("only one seed runs at a time instead of 8"), "{text}");
    }

    #[test]
    fn a_world_beyond_the_memory_is_tried_with_a_warning() {
        let jobs = jobs_that_fit(&scenario(100_000, "start = \"cold\""), 1, 1, Some(8 * GIB));
        assert_eq!(jobs.count, 1);
        assert!(jobs.limited.expect("a warning").contains("may not fit"));
    }

    #[test]
    fn tables_in_common_are_not_counted_for_everybody() {
        let calm = "[[fault]]\nat = \"0s\"\ncrash = [\"host5\"]\n";
        let split = "[[fault]]\nat = \"0s\"\npartition = [0.5, 0.5]\n";
        let lossy = "network = { loss = 0.1 }\n";
        let bytes = |rest| world_bytes(&scenario(10_000, rest));
        let shared = bytes("");
        assert!(shared < GIB / 4, "{shared} bytes");
        assert_eq!(bytes(calm), shared);
        for rest in ["start = \"cold\"", split, lossy] {
            assert!(bytes(rest) > 2 * GIB, "{rest}");
        }
    }
}
