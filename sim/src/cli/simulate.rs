//! Runs the seeds of a scenario for a verb, and judges those that were finished.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Instant;

use super::summary::Judged;
use super::{Console, counted, progress};
use crate::engine::world;
use crate::report;
use crate::results::history::{Document, History};
use crate::results::metrics::SeedResult;
use crate::results::outcome::{Aftermath, Note, Outcome, Shown, Timing, WriteFigures};
use crate::run::runner::{self, Played, RunError};
use crate::scenario::Scenario;

/// How seeds are run.
pub(super) struct How<'a> {
    /// Most side by side; `None`: all cores.
    pub(super) jobs: Option<u16>,
    /// Most records in the history of the first seed; `None`: no history.
    pub(super) history: Option<usize>,
    /// No progress.
    pub(super) quiet: bool,
    /// Ends it early.
    pub(super) stop: &'a Arc<AtomicBool>,
}

impl How<'_> {
    /// How many seeds run at once. It says so if memory is the limit.
    pub(super) fn jobs_for(
        &self,
        scenario: &Scenario,
        seeds: &[u64],
        console: &mut Console,
    ) -> usize {
        let world = (scenario.hosts().max(scenario.nodes.len()), runner::world_bytes(scenario));
        let jobs = runner::jobs_here(world, seeds.len(), self.jobs);
        if let Some(limited) = jobs.limited.filter(|_| !self.quiet) {
            console.error(format!("{}: {limited}", scenario.name));
        }
        jobs.count
    }
}

/// What came of the seeds that were finished.
pub(super) struct Simulated {
    pub(super) results: Vec<SeedResult>,
    /// The same seeds under Serf's rules, for the report.
    pub(super) under_serf: Vec<SeedResult>,
    pub(super) outcome: Outcome,
    pub(super) aftermath: Aftermath,
    /// If there are servers.
    pub(super) writes: Option<WriteFigures>,
    /// That of the first seed.
    pub(super) history: Option<Document>,
}

/// Runs the seeds with progress on standard error.
pub(super) fn simulate(
    scenario: &Scenario,
    seeds: &[u64],
    how: &How<'_>,
    console: &mut Console,
) -> Result<Simulated, RunError> {
    let (jobs, started) = (how.jobs_for(scenario, seeds, console), Instant::now());
    let all = progress::shown(scenario, seeds.len(), how, |progress| {
        runner::play(scenario, seeds, jobs, how.history, progress)
    })?;
    let timing = Timing::new(started.elapsed(), scenario.duration, all.len(), jobs);
    let mut simulated = Simulated::of(scenario, all, timing);
    simulated.note_unfinished(scenario, seeds, console);
    Ok(simulated)
}

impl Simulated {
    pub(super) fn of(scenario: &Scenario, all: Vec<Played>, timing: Timing) -> Self {
        let (mut results, mut seen, mut written, mut history) =
            (Vec::new(), Vec::new(), Vec::new(), None);
        for (one, writes) in all {
            written.extend(writes);
            results.push(one.result);
            seen.push(one.aftermath);
            history = history.or(one.history);
        }
        let (outcome, aftermath) =
            (Outcome::judge(scenario, &results, timing), Aftermath::of(scenario, seen));
        Self {
            results,
            under_serf: Vec::new(),
            outcome,
            aftermath,
            writes: WriteFigures::of(written),
            history,
        }
    }

    /// Runs the seeds again under Serf's rules, if the scenario asks for that.
    pub(super) fn compare_with_serf(
        mut self,
        scenario: &Scenario,
        how: &How<'_>,
        console: &mut Console,
    ) -> Result<Self, RunError> {
        if let Some(scenario) = scenario.with_serf_rules() {
            let seeds: Vec<u64> = self.results.iter().map(|it| it.seed).collect();
            let jobs = how.jobs_for(&scenario, &seeds, console);
            self.under_serf = progress::shown(&scenario, seeds.len(), how, |progress| {
                runner::run(&scenario, &seeds, jobs, progress)
            })?;
        }
        Ok(self)
    }

    pub(super) fn note_unfinished(
        &mut self,
        scenario: &Scenario,
        seeds: &[u64],
        console: &mut Console,
    ) {
        if self.results.len() < seeds.len() {
            let text = format!(
                "interrupted: {} of {} are finished",
                self.results.len(),
                counted(seeds.len(), "seed")
            );
            console.error(format!("{}: {text}", scenario.name));
            self.outcome.notes.insert(0, Note { text, first_seed: 0, seeds: 0 });
        }
    }

    pub(super) const fn judged(&self) -> Judged<'_> {
        (&self.outcome, &self.aftermath, self.writes.as_ref())
    }

    /// Whether every expectation and invariant held in every seed, whatever share of them would have been enough.
    pub(super) fn has_no_miss(&self) -> bool {
        let held = self.results.iter().flat_map(|it| &it.verdicts).all(|verdict| verdict.held);
        held && self.outcome.invariants.iter().all(|invariant| invariant.fail == 0)
    }

    /// The seed that the verdict is about, unless it is the one whose history is kept.
    pub(super) fn unrecorded_seed(&self) -> Option<u64> {
        let shown = Shown::of(&self.outcome, &self.results, self.writes.as_ref())?;
        self.history.as_ref().is_none_or(|it| it.seed != shown.seed).then_some(shown.seed)
    }

    /// Keeps the history of this run instead.
    pub(super) fn take_history(&mut self, (recorded, written): &mut Played) {
        self.history = recorded.history.take();
        if let Some(writes) = &mut self.writes {
            writes.record(written.take().and_then(|it| it.history));
        }
    }

    /// Runs the seed that the verdict is about again, if necessary, for a history of at most `limit` records.
    pub(super) fn record_shown_seed(&mut self, scenario: &Scenario, limit: usize) {
        if let Some(seed) = self.unrecorded_seed() {
            let history = History::new(scenario, limit);
            self.take_history(&mut world::play(scenario, seed, Some(history), &mut |_| {}));
        }
    }

    /// What its report is made of.
    pub(super) fn run<'a>(
        &'a self,
        scenario: &'a Scenario,
        configuration: &'a [(&'static str, String)],
    ) -> report::Run<'a> {
        let Self { results, under_serf, outcome, aftermath, writes, history } = self;
        let (aftermath, writes, recorded) = (Some(aftermath), writes.as_ref(), history.as_ref());
        report::Run {
            scenario,
            results,
            under_serf,
            outcome,
            aftermath,
            writes,
            recorded,
            configuration,
        }
    }
}
