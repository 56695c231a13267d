//! Runs many random scenarios side by side. Outcomes come in the order of the seeds, whatever the number of threads.

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use uwasa_sim_base::parallel;
use uwasa_sim_engine::check::Excuses;
use uwasa_sim_engine::run::plugin::Plugin;
use uwasa_sim_scenario::{Nanos, ScenarioErrors, Spec};

use super::document::{Document, span};
use super::draw::SECOND;
use super::trial::{Coverage, Trial};
use super::{Bounds, Generated, Tally};

/// Seeds between two looks at whether to go on. Fixed, so that it does not depend on the machine where a swarm stops.
const BATCH: u64 = 32;
/// Every so many seeds a scenario is run twice.
const TWICE_EVERY: u64 = 50;

/// How long a run goes on after its scenario while a checker waits for an outcome.
const OVERTIME_MAX: Nanos = 900 * SECOND;

/// When a swarm ends.
#[derive(Clone, Copy, Debug)]
pub enum Limit {
    /// After so many scenarios.
    Count(u64),
    /// At the first batch that would begin after this moment.
    Until(Instant),
}

/// What a swarm is to do.
#[derive(Clone, Debug)]
pub struct Campaign {
    /// The first seed; the others count up from it.
    pub seed: u64,
    /// When to end.
    pub limit: Limit,
    /// Goes on after a failure.
    pub keep_going: bool,
    /// What the scenarios have in common.
    pub bounds: Bounds,
}

/// A scenario that broke something.
#[derive(Clone, Debug)]
pub struct Broken {
    /// The scenario.
    pub generated: Generated,
    /// Its run.
    pub trial: Trial,
}

/// What came of a swarm.
#[derive(Clone, Debug, Default)]
pub struct Outcome {
    /// Counters.
    pub tally: Tally,
    /// What broke, in order of the seeds.
    pub broken: Vec<Broken>,
}

impl Campaign {
    /// Runs the scenario of each seed on the current thread pool, until the batch in which `stop` becomes true. `progress` is
    /// called after each batch. It also tells for how long the checkers were off.
    ///
    /// # Errors
    /// The parser refused a generated scenario: the generator is wrong.
    pub fn run_each(
        &self,
        plugin: Option<&dyn Plugin>,
        scenario: &(dyn Fn(u64) -> Generated + Sync),
        stop: &AtomicBool,
        progress: &mut dyn FnMut(&Outcome),
    ) -> Result<(Outcome, Excuses), ScenarioErrors> {
        let (mut outcome, mut excuses) = (Outcome::default(), Excuses::default());
        let mut next = self.seed;
        loop {
            let batch = match self.limit {
                Limit::Count(count) => BATCH.min(count - outcome.tally.scenarios),
                Limit::Until(end) if Instant::now() >= end => 0,
                Limit::Until(_) => BATCH,
            };
            let Some(last) = next.checked_add(batch).filter(|_| batch > 0) else { break };
            let seeds: Vec<u64> = (next..last).collect();
            let done: Vec<_> = parallel::map(&seeds, &|_, seed| one(scenario(*seed), plugin));
            for result in done {
                let (generated, (trial, coverage)) = result?;
                excuses.add(&coverage.excuses);
                for (state, is_reached) in coverage.rare.iter().flat_map(|it| it.all()) {
                    *outcome.tally.sometimes.entry(state).or_default() += u64::from(is_reached);
                }
                outcome.tally.add(&generated, &trial, is_twice(generated.seed));
                if !trial.failures.is_empty() {
                    outcome.broken.push(Broken { generated, trial });
                }
            }
            next = last;
            progress(&outcome);
            if !outcome.broken.is_empty() && !self.keep_going {
                outcome.broken.truncate(1);
                break;
            }
            if stop.load(Ordering::Relaxed) {
                break;
            }
        }
        Ok((outcome, excuses))
    }
}

fn is_twice(seed: u64) -> bool {
    seed.is_multiple_of(TWICE_EVERY)
}

fn one(
    generated: Generated,
    plugin: Option<&dyn Plugin>,
) -> Result<(Generated, (Trial, Coverage)), ScenarioErrors> {
    let seed = generated.seed;
    let name = format!("swarm-{seed}.toml");
    let parse = |it: &Document| Spec::parse(&it.render(), Path::new(&name), &[]);
    let spec = parse(&generated.document)?;
    let (end, twice) = (spec.root().duration, is_twice(seed));
    let Ok(longest) = parse(&lengthened(&generated.document, end, end + OVERTIME_MAX)) else {
        return Ok((generated, Trial::with_coverage(&spec, plugin, seed, twice, end)));
    };
    let (trial, coverage) = Trial::with_coverage(&longest, plugin, seed, twice, end);
    let Some(last) = trial.failures.last() else { return Ok((generated, (trial, coverage))) };
    // A capsule runs for its whole duration, and has the trace hash of that.
    let later = (last.at + 1).next_multiple_of(SECOND).clamp(end, end + OVERTIME_MAX);
    let document = lengthened(&generated.document, end, later);
    let again = Trial::of(&parse(&document)?, plugin, seed, twice);
    if again.failures.is_empty() {
        let document = lengthened(&generated.document, end, end + OVERTIME_MAX);
        return Ok((Generated { document, ..generated }, (trial, coverage)));
    }
    Ok((Generated { document, ..generated }, (again, coverage)))
}

/// The scenario with a later end. The clients that worked until the end go on.
fn lengthened(document: &Document, end: Nanos, later: Nanos) -> Document {
    let mut longer = document.with_parts(|_, part| {
        let mut works = Vec::from_iter(part.blocks("work").cloned());
        let ends = works.iter_mut().filter_map(|it| it.get_mut("until"));
        ends.filter(|it| **it == span(end)).for_each(|it| *it = span(later));
        part.set_blocks("work", works);
    });
    longer.0.insert("duration".into(), span(later));
    longer
}
