//! `sim tune`: settings that meet targets, found by formulas first and by simulation then.
//!
//! The formulas look at every point of a lattice and leave out what cannot meet the targets. What remains is simulated:
//! all with one seed, the better half with more, and so on, until one is left that is run until its targets are proven or
//! the budget is used up. Nothing that is reported comes from a formula unless it says so.
//!
//! `for_scenario` takes its goals from a scenario instead. It shares the rounds, the files and the page.

mod bounds;
pub(crate) mod for_scenario;
mod output;
mod page;
mod pareto;
mod rounds;
mod space;
mod trial;
mod wish;

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::ops::Deref;
use std::path::Path;

use serde::Serialize;
use thiserror::Error;
use uwasa_core::collections::Order as _;

use self::rounds::{Contest, halve};
use crate::study::sweep::PoolRow;
use uwasa_sim_base::{count, counted, parallel, trimmed};
use uwasa_sim_engine::results::metric_table::{FLAPS, RECOVERY};
use uwasa_sim_engine::results::outcome::Quantiles;
use uwasa_sim_engine::results::statistic::Sample;
use uwasa_sim_engine::run::runner::{Progress, RunError};
use uwasa_sim_scenario::{Nanos, ScenarioErrors, Spec};

pub use bounds::{binomial_upper, poisson_upper};
pub use output::{agent_words, fresh_seeds, write_with};
pub use space::{Guess, Setting};
pub use trial::{Answer, Standing, Trial, WEEK, scenario};
pub use uwasa_sim_base::folder::Unwritable as WriteError;
pub use wish::{Pauses, Want, Wish, latency, loss};

/// What is asked for.
#[derive(Clone, Debug)]
pub struct Ask {
    /// Members.
    pub nodes: u32,
    /// Share of lost datagrams and segments of streams, 0 to below 1.
    pub loss: f64,
    /// Median and 99th percentile of the one-way delay.
    pub latency: (Nanos, Nanos),
    /// Nodes that stop for moments.
    pub pauses: Option<Pauses>,
    /// The targets, at least one.
    pub wants: Vec<Want>,
    /// Seeds to search with; no setting runs with a seed twice.
    pub seeds: Vec<u64>,
    /// Most runs.
    pub budget: usize,
}

impl Ask {
    /// The loss as people wrote it: a hundred times 0.07 is not quite 7.
    pub(crate) fn loss_percent(&self) -> String {
        trimmed(100.0 * self.loss, 6)
    }
}

/// One setting that was simulated.
#[derive(Clone, Debug, Serialize)]
pub struct Tried {
    /// The setting.
    pub setting: Setting,
    /// What the formulas said.
    pub guess: Guess,
    /// What its runs showed.
    pub trial: Trial,
    /// Whether no other setting was better in every respect: detection, false failures, bytes.
    pub pareto: bool,
}

/// What the search found.
#[derive(Clone, Debug)]
pub struct Tuned {
    /// Every setting that was simulated, best first.
    pub tried: Vec<Tried>,
    /// Settings that the formulas looked at.
    pub looked_at: f64,
    /// Runs.
    pub runs: usize,
}

impl Tuned {
    /// The settings that nothing beats, the fastest to detect first.
    pub(crate) fn front(&self) -> Vec<&Tried> {
        let time = |it: &Tried| it.trial.detect_p95().unwrap_or(f64::INFINITY);
        let mut front: Vec<_> = self.tried.iter().filter(|it| it.pareto).collect();
        front.order_by(|a, b| time(a).total_cmp(&time(b)));
        front
    }
}

/// The result of a search, with the recovery times.
#[derive(Clone, Debug)]
pub struct Searched {
    /// What the search found.
    pub tuned: Tuned,
    /// How long after the last crash of a run the cluster had converged, in seconds, for each of [`Tuned::tried`]. Of no
    /// run if pauses go on to the end.
    pub whole_again_s: Vec<Quantiles>,
}

impl Deref for Searched {
    type Target = Tuned;

    fn deref(&self) -> &Tuned {
        &self.tuned
    }
}

/// Why there is no answer.
#[derive(Debug, Error)]
pub enum TuneError {
    /// The conditions make no scenario.
    #[error("the options do not give a valid scenario: {0}")]
    Scenario(#[from] ScenarioErrors),
    /// A run failed.
    #[error(transparent)]
    Run(#[from] RunError),
    /// The worker threads could not be started.
    #[error("the worker threads could not be started: {0}")]
    Threads(#[from] rayon::ThreadPoolBuildError),
}

/// Settings in the first round, and for each later round how many stay and how many more seeds they get.
const FIRST_ROUND: usize = 28;
const ROUNDS: [(usize, usize); 3] = [(10, 2), (6, 4), (3, 8)];
/// Settings of which variants are tried after the first round.
const VARIED: usize = 2;
/// Seeds at a time for the one that is to be proven.
const PROOF_STEP: usize = 8;

/// Searches with at most `jobs` runs at once, which does not affect the result. After a stop it ranks the finished runs.
///
/// It also returns a warning if the best settings let paused nodes be declared failed. No target counts those verdicts.
pub(crate) fn search_and_warn(
    ask: &Ask,
    jobs: usize,
    progress: &Progress,
) -> Result<(Searched, Option<String>), TuneError> {
    let chosen = space::candidates(ask, FIRST_ROUND);
    let mut search = Search::new(ask, chosen.into_iter().map(untried).collect(), jobs, progress)?;
    let mut alive: Vec<usize> = (0..search.tried.len()).collect();
    search.run(&alive, 1)?;
    alive = search.ranked(alive);
    let best: Vec<Setting> =
        alive.iter().take(VARIED).map(|at| search.tried[*at].setting.clone()).collect();
    let first = search.tried.len();
    let variants = best.iter().flat_map(|setting| space::variants(ask, setting));
    search.tried.extend(variants.map(untried));
    let added: Vec<usize> = (first..search.tried.len()).collect();
    search.run(&added, 1)?;
    alive.extend(added);
    alive = halve(&mut search, alive, &ROUNDS)?;
    loop {
        alive = search.ranked(alive);
        let Some(&best) = alive.first() else { break };
        let answers = search.tried[best].trial.answers(ask);
        let proven = answers.iter().all(|answer| answer.standing == Standing::Met);
        if proven || search.run(&[best], PROOF_STEP)? == 0 {
            break;
        }
    }
    let order = search.ranked((0..search.tried.len()).collect());
    // What ran with many seeds stands before what was dropped after one lucky one.
    let (last, dropped): (Vec<usize>, Vec<usize>) =
        order.into_iter().partition(|at| alive.contains(at));
    let warning = last.first().and_then(|best| search.evictions(*best));
    let Search { mut tried, mut recovery, runs, .. } = search;
    let objectives: Vec<[f64; 3]> = tried.iter().map(|it| objectives(&it.trial)).collect();
    for (it, undominated) in tried.iter_mut().zip(pareto(&objectives)) {
        it.pareto = undominated;
    }
    let order = [last, dropped].concat();
    let tried = order.iter().map(|at| tried[*at].clone()).collect();
    let times = order.iter().map(|at| Quantiles::of(recovery.remove(at).unwrap_or_default()));
    let whole_again_s = times.collect();
    let tuned = Tuned { tried, looked_at: space::looked_at(ask), runs };
    Ok((Searched { tuned, whole_again_s }, warning))
}

/// Runs that tell how fast the default settings are.
const DEFAULT_RUNS: usize = 8;

/// How long it takes with the profile `lan`, under the conditions asked for, until 95 of 100 crashes are known to every living
/// node; `None`: longer than is looked at. Also tells how many runs that took.
///
/// # Errors
/// [`TuneError`].
pub fn default_detection(
    ask: &Ask,
    jobs: usize,
    progress: &Progress,
) -> Result<(Option<f64>, usize), TuneError> {
    // Without a target that names a time, crashes are looked at for long enough.
    let ask = Ask { wants: Vec::new(), ..ask.clone() };
    let guess = Guess::new(&ask, &Setting::LAN);
    let tried = vec![untried((Setting::LAN, guess))];
    let mut search = Search::new(&ask, tried, jobs, progress)?;
    search.run(&[0], DEFAULT_RUNS)?;
    let trial = &search.tried[0].trial;
    Ok((trial.detect_p95().filter(|_| trial.runs > 0), search.runs))
}

fn untried((setting, guess): (Setting, Guess)) -> Tried {
    Tried { setting, guess, trial: Trial::default(), pareto: false }
}

struct Search<'a> {
    ask: &'a Ask,
    pool: rayon::ThreadPool,
    progress: &'a Progress,
    tried: Vec<Tried>,
    /// Of each that ran, seconds from the last crash of each run until the cluster had converged.
    recovery: BTreeMap<usize, Vec<Option<f64>>>,
    /// Of each that ran, how often a live node was declared failed and came back, all runs together.
    flaps: BTreeMap<usize, usize>,
    runs: usize,
}

impl<'a> Search<'a> {
    fn new(
        ask: &'a Ask,
        tried: Vec<Tried>,
        jobs: usize,
        progress: &'a Progress,
    ) -> Result<Self, TuneError> {
        let (recovery, flaps) = Default::default();
        Ok(Self { ask, pool: parallel::pool(jobs)?, progress, tried, recovery, flaps, runs: 0 })
    }

    /// The flaps per node and hour with these settings, if nodes pause.
    fn flap_rate(&self, at: usize) -> f64 {
        let flaps = self.flaps.get(&at).filter(|_| self.ask.pauses.is_some());
        3_600.0 * count(*flaps.unwrap_or(&0)) / self.tried[at].trial.node_seconds.max(1.0)
    }

    /// Says how often paused nodes were declared failed with these settings; `None`: never.
    fn evictions(&self, at: usize) -> Option<String> {
        let rate = Some(self.flap_rate(at)).filter(|it| *it > 0.0)?;
        Some(format!(
            "With these settings, paused nodes are declared failed and come back: {} in {}, or {} per node-hour. They do not \
             count as false positives. To keep paused nodes listed, allow a detection time above the longest pause.",
            counted(self.flaps[&at], "flap"),
            counted(self.tried[at].trial.runs, "run"),
            trimmed(rate, 2)
        ))
    }
}

impl Contest for Search<'_> {
    fn run(&mut self, which: &[usize], seeds: usize) -> Result<usize, TuneError> {
        let mut units: Vec<(usize, u64)> = Vec::new();
        for step in 0..seeds {
            for at in which {
                let seed = self.ask.seeds.get(self.tried[*at].trial.runs + step);
                units.extend(seed.map(|seed| (*at, *seed)));
            }
        }
        units.truncate(self.ask.budget.saturating_sub(self.runs));
        let run = |(at, seed): &(usize, u64)| {
            let text = scenario(self.ask, &self.tried[*at].setting, "1");
            let spec = Spec::parse(&text, Path::new("tuned.toml"), &[])?;
            let done = self.progress.run(&spec, None, *seed, None)?;
            Ok(done.map(|it| (*at, PoolRow::of(spec.root(), it.root()))))
        };
        let done: Vec<Result<_, TuneError>> =
            self.pool.install(|| parallel::map(&units, &|_, unit| run(unit)));
        let before = self.runs;
        for one in done {
            // A run that was given up says nothing.
            let Some((at, row)) = one? else { continue };
            self.tried[at].trial.add_run(&row);
            *self.flaps.entry(at).or_default() += row.values.count(FLAPS);
            let applies = row.values.sample(RECOVERY) != Sample::Absent;
            self.recovery.entry(at).or_default().extend(applies.then(|| row.values.get(RECOVERY)));
            self.runs += 1;
        }
        Ok(self.runs - before)
    }

    /// The best are nearest to the targets, then have the fewest flaps of paused nodes, the fewest false failures by the
    /// formulas, and the fewest bytes. Those without a run are last.
    fn ranked(&self, mut which: Vec<usize>) -> Vec<usize> {
        let key = |at: usize| {
            let it = &self.tried[at];
            let distance =
                if it.trial.runs == 0 { f64::INFINITY } else { it.trial.distance(self.ask) };
            [distance, self.flap_rate(at), it.guess.false_failure_rate, it.trial.bytes_mean()]
        };
        which.order_by(|left, right| {
            let pairs = key(*left).into_iter().zip(key(*right));
            pairs.fold(Ordering::Equal, |order, (left, right)| order.then(left.total_cmp(&right)))
        });
        which
    }
}

/// What is to be small: seconds of detection, false failures, bytes.
fn objectives(trial: &Trial) -> [f64; 3] {
    if trial.runs == 0 {
        return [f64::INFINITY; 3];
    }
    let detect = trial.detect_p95().unwrap_or(f64::INFINITY);
    [detect, trial.false_failures_per_node_week(), trial.bytes_mean()]
}

/// Which points no other point beats: as good in every respect and better in one.
#[must_use]
pub fn pareto(points: &[[f64; 3]]) -> Vec<bool> {
    let beats = |a: &[f64; 3], b: &[f64; 3]| {
        a.iter().zip(b).all(|(a, b)| a <= b) && a.iter().zip(b).any(|(a, b)| a < b)
    };
    let possible = |point: &[f64; 3]| point.iter().all(|value| value.is_finite());
    points
        .iter()
        .map(|point| possible(point) && points.iter().all(|other| !beats(other, point)))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_front_holds_what_nothing_beats() {
        let points = [
            [1.0, 0.0, 9.0],
            [2.0, 0.0, 5.0],
            [2.0, 1.0, 5.0],
            [3.0, 0.0, 5.0],
            [3.0, 0.0, 1.0],
            [f64::INFINITY, 0.0, 0.0],
            [1.0, 0.0, 9.0],
        ];
        assert_eq!(pareto(&points), [true, true, false, false, true, false, true]);
        assert!(pareto(&[]).is_empty());
    }

    #[test]
    fn a_search_stays_within_its_budget_and_does_not_depend_on_jobs() {
        let ask = Ask {
            nodes: 8,
            loss: 0.0,
            latency: (500_000, 3_000_000),
            pauses: None,
            wants: vec!["detect=8s".parse().unwrap(), "bytes=20kB/s".parse().unwrap()],
            seeds: (1..=40).collect(),
            budget: 45,
        };
        let progress = Progress::default();
        let tuned = search_and_warn(&ask, 1, &progress).unwrap().0;
        assert!(tuned.runs <= 45, "{}", tuned.runs);
        assert_eq!(progress.seeds_done(), tuned.runs);
        let again = search_and_warn(&ask, 3, &Progress::default()).unwrap().0;
        assert_eq!(tuned.tried[0].setting, again.tried[0].setting);
        assert!(tuned.tried[0].trial.distance(&ask) < 1e-9);
    }
}
