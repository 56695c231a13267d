//! The verdict over all seeds of one scenario: what was expected, what was measured, what was missed.
//!
//! Everything but [`Outcome::timing`] depends only on the scenario and its results, so it is the same on every machine.

mod invariants;
mod size;
mod words;
mod writes;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use serde::Serialize;
use uwasa_sim_base::{PPM, count, seconds};
use uwasa_sim_engine::check::PANIC;
use uwasa_sim_engine::results::metrics::SeedResult;
use uwasa_sim_engine::results::statistic::{Quantiles, Statistic};
use uwasa_sim_engine::results::words::figure;
use uwasa_sim_scenario::invariants::MODEL;
use uwasa_sim_scenario::{Expect, ExpectKind, FigureBound, Nanos, Scenario};

pub use invariants::{Failure, InvariantOutcome};
pub use size::{SizeFigures, size_in_words};
pub use words::{LONGEST, NO_FALSE_FAILURES, WHOLE_AGAIN, expectation_in_words, host_in_zone};
use writes::Counts;
pub use writes::WriteFigures;

/// The verdict on one scenario over all its seeds.
#[derive(Clone, Debug, Serialize)]
pub struct Outcome {
    /// Name of the scenario: `52-nodes`.
    pub scenario: String,
    /// Its one-line title.
    pub title: String,
    /// The file it was read from.
    pub file: PathBuf,
    /// Hash of the resolved scenario, 16 hexadecimal digits.
    pub config_hash: String,
    /// Seeds in the order they were asked for; results have the same order.
    pub seeds: Vec<u64>,
    /// Whether every expectation was met and no invariant was violated.
    pub met: bool,
    /// What limits the meaning of that verdict.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub caveats: Vec<uwasa_sim_scenario::Caveat>,
    /// One entry per expectation, in order of the file, those about servers last.
    pub expects: Vec<ExpectOutcome>,
    /// One entry per invariant, in the order of the checkers; empty if none was checked.
    pub invariants: Vec<InvariantOutcome>,
    /// Engine events of all seeds together.
    pub engine_events: u64,
    /// Observations made in any seed, those that differ only in their figures once.
    pub notes: Vec<Note>,
    /// How fast it ran. The only part that differs between two runs of the same thing.
    pub timing: Timing,
}

/// The verdict on one expectation over all seeds.
#[derive(Clone, Debug, Serialize)]
pub struct ExpectOutcome {
    /// Its location: `scenarios/52-nodes.toml:31`.
    pub place: String,
    /// What was expected, in words: `event "deploy" reaches 95 % of the nodes within 1 s`.
    pub expected: String,
    /// Why it is expected so; may be empty.
    pub reason: String,
    /// Whether enough seeds met it.
    pub met: bool,
    /// Seeds that met it.
    pub held: usize,
    /// Seeds that ran.
    pub seeds: usize,
    /// Smallest share of seeds that must meet it, in millionths.
    pub seeds_ppm: u32,
    /// How many seeds may miss it: the share that need not meet it times the seeds, rounded down.
    pub misses_allowed: usize,
    /// The seeds that missed it, in order.
    pub misses: Vec<Miss>,
    /// What was measured over seeds, in words with units.
    pub measured: String,
    /// The same as numbers, if the expectation measures one number per seed (seconds, or a count).
    pub figures: Option<Quantiles>,
}

impl ExpectOutcome {
    /// The first seed that missed it and what that seed measured, if it is not met.
    pub fn first_miss(&self) -> Option<String> {
        let miss = self.misses.first().filter(|_| !self.met)?;
        Some(format!("seed {}: {}", miss.seed, miss.measured))
    }
}

/// One seed that missed an expectation.
#[derive(Clone, Debug, Serialize)]
pub struct Miss {
    /// The seed.
    pub seed: u64,
    /// What was measured instead.
    pub measured: String,
}

/// One observation and how many seeds made it.
#[derive(Clone, Debug, Serialize)]
pub struct Note {
    /// The observation in words, with the figures of the first seed that made it.
    pub text: String,
    /// The first seed that made it.
    pub first_seed: u64,
    /// Seeds that made it; 0: it is about the run as a whole.
    pub seeds: usize,
}

/// How fast a run was.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Timing {
    /// Wall time in seconds.
    pub wall_s: f64,
    /// Virtual seconds of all seeds together.
    pub virtual_s: f64,
    /// Virtual seconds per wall second, all jobs together.
    pub virtual_per_wall: f64,
    /// Seeds that ran in parallel.
    pub jobs: usize,
}

impl Timing {
    /// Timing of `seeds` runs of `duration` each.
    #[must_use]
    pub fn new(wall: Duration, duration: Nanos, seeds: usize, jobs: usize) -> Self {
        let wall_s = wall.as_secs_f64();
        let virtual_s = seconds(duration) * count(seeds);
        let virtual_per_wall = if wall_s > 0.0 { virtual_s / wall_s } else { 0.0 };
        Self { wall_s, virtual_s, virtual_per_wall, jobs }
    }
}

impl Outcome {
    /// Whether a user's application has run. The invariants are then its own, and only its test can repeat the run.
    #[must_use]
    pub fn has_application(&self) -> bool {
        self.invariants.iter().any(|it| it.name == PANIC)
    }

    /// Whether the model of gossip has run.
    pub(crate) fn has_model(&self) -> bool {
        !self.has_application()
            && self.invariants.iter().any(|it| it.name == MODEL && !it.unchecked)
    }

    /// Judges `results`, which are in the order of the seeds.
    pub(crate) fn new(
        scenario: &Scenario,
        results: &[SeedResult],
        counts: &Counts<'_>,
        timing: Timing,
    ) -> Self {
        let expects: Vec<ExpectOutcome> = scenario
            .expects
            .iter()
            .enumerate()
            .map(|(index, expect)| judge_expect(scenario, results, index, expect))
            .chain(writes::judge(scenario, results, counts))
            .collect();
        let invariants = invariants::judge(scenario, results);
        Self {
            scenario: scenario.name.clone(),
            title: scenario.title.clone(),
            file: scenario.file.clone(),
            config_hash: format!("{:016x}", scenario.config_hash),
            seeds: results.iter().map(|result| result.seed).collect(),
            met: expects.iter().all(|expect| expect.met)
                && invariants.iter().all(|invariant| invariant.fail == 0),
            caveats: scenario.caveats(),
            expects,
            invariants,
            engine_events: results.iter().map(|result| result.totals.engine_events).sum(),
            notes: notes(results),
            timing,
        }
    }
}

/// How many of `seeds` runs may miss an expectation that `seeds_ppm` of them must meet.
#[must_use]
pub fn misses_allowed(seeds: usize, seeds_ppm: u32) -> usize {
    let spare = u64::from(PPM.saturating_sub(seeds_ppm));
    let allowed = u64::try_from(seeds).unwrap_or(u64::MAX).saturating_mul(spare) / u64::from(PPM);
    usize::try_from(allowed).unwrap_or(usize::MAX)
}

fn judge_expect(
    scenario: &Scenario,
    results: &[SeedResult],
    index: usize,
    expect: &Expect,
) -> ExpectOutcome {
    let counted = if expect.of_reachable { ", of those that the sender can reach" } else { "" };
    let tally = tally(results, index, expect.seeds_ppm);
    let (measured, figures) = if let Some(bound) = expect.figure() {
        measure_bound(bound, index, results)
    } else {
        let figures = measure(results, index, &expect.kind);
        (measured_in_words(results, index, figures.as_ref(), &expect.kind, tally.met), figures)
    };
    ExpectOutcome {
        place: scenario.place(expect.line),
        expected: words::recovery_in_words(scenario, expect)
            .unwrap_or_else(|| expectation_in_words(scenario, &expect.kind) + counted),
        reason: expect.reason.clone(),
        measured,
        figures,
        ..tally
    }
}

/// How many seeds met expectation number `index`. The caller adds the texts.
pub(super) fn tally(results: &[SeedResult], index: usize, seeds_ppm: u32) -> ExpectOutcome {
    let mut misses = Vec::new();
    for result in results {
        match result.verdicts.get(index) {
            Some(verdict) if verdict.held => {}
            Some(verdict) => {
                misses.push(Miss { seed: result.seed, measured: verdict.measured.clone() });
            }
            None => misses.push(Miss { seed: result.seed, measured: "not evaluated".into() }),
        }
    }
    let allowed = misses_allowed(results.len(), seeds_ppm);
    ExpectOutcome {
        place: String::new(),
        expected: String::new(),
        reason: String::new(),
        met: misses.len() <= allowed,
        held: results.len() - misses.len(),
        seeds: results.len(),
        seeds_ppm,
        misses_allowed: allowed,
        misses,
        measured: String::new(),
        figures: None,
    }
}

/// One number per seed for the expectations that have one: seconds, or a count of false failures.
fn measure(results: &[SeedResult], index: usize, kind: &ExpectKind) -> Option<Quantiles> {
    match kind {
        ExpectKind::EventCoverage { .. }
        | ExpectKind::Query { .. }
        | ExpectKind::Detected { .. }
        | ExpectKind::Coordinates { .. }
        | ExpectKind::ShutDown { .. } => Some(times(results, index)),
        ExpectKind::NoFalseFailures => Some(Quantiles::of(
            results.iter().map(|result| Some(count(result.false_failures.len()))),
        )),
        ExpectKind::Figure(_)
        | ExpectKind::FaultBegins { .. }
        | ExpectKind::ConvergedBy { .. }
        | ExpectKind::StateAt { .. }
        | ExpectKind::JoinedThenFailed { .. }
        | ExpectKind::Keys { .. }
        | ExpectKind::Tags { .. }
        | ExpectKind::Status { .. }
        | ExpectKind::ToldOnce { .. }
        | ExpectKind::Queues { .. }
        | ExpectKind::Up { .. } => None,
    }
}

/// When each seed got as far as expectation number `index` asks.
fn times(results: &[SeedResult], index: usize) -> Quantiles {
    Quantiles::of(
        results
            .iter()
            .map(|result| result.verdicts.get(index).and_then(|verdict| verdict.at).map(seconds)),
    )
}

fn measured_in_words(
    results: &[SeedResult],
    index: usize,
    figures: Option<&Quantiles>,
    kind: &ExpectKind,
    is_met: bool,
) -> String {
    if let [only] = results {
        return only.verdicts.get(index).map_or_else(String::new, |it| it.measured.clone());
    }
    let Some(figures) = figures else {
        // The seed that is named agrees with the verdict over all seeds.
        let mut verdicts = results.iter().filter_map(|it| Some((it.seed, it.verdicts.get(index)?)));
        return verdicts.find(|(_, verdict)| verdict.held == is_met).map_or_else(
            || "not evaluated".into(),
            |(seed, verdict)| format!("seed {seed}: {}", verdict.measured),
        );
    };
    if matches!(kind, ExpectKind::NoFalseFailures) {
        return format!("{} at most in one seed", figure(figures.max, 0, ""));
    }
    times_in_words(figures)
}

/// Median, 99th percentile and the slowest of some times.
fn times_in_words(figures: &Quantiles) -> String {
    let mut words = format!(
        "median {}, p99 {}, slowest {}",
        figure(figures.median, 3, " s"),
        figure(figures.p99, 3, " s"),
        figure(figures.max, 3, " s")
    );
    if figures.never > 0 {
        words.push_str(&format!("; never in {} of {} seeds", figures.never, figures.seeds));
    }
    words
}

/// The figure that expectation number `index` bounds, over the seeds, in words and as numbers.
fn measure_bound(
    bound: &FigureBound,
    index: usize,
    results: &[SeedResult],
) -> (String, Option<Quantiles>) {
    let all = Statistic::of(&mut results.iter().filter_map(|it| it.bounded.get(&index).copied()));
    let (it, unit) = (all.quantiles(), bound.name.metric.unit);
    let measured = match results.first().and_then(|it| it.verdicts.get(index)) {
        Some(first) if results.len() == 1 || it.seeds == 0 => first.measured.clone(),
        _ => {
            let [least, median, most] =
                [it.min, it.median, it.max].map(|it| figure(it, unit.decimals(), unit.suffix()));
            format!("minimum {least}, median {median}, maximum {most}{}", all.lacks("seeds"))
        }
    };
    (measured, Some(it.clone()))
}

/// Notes that differ only in their figures are one note: the first seed's, with the number of seeds.
fn notes(results: &[SeedResult]) -> Vec<Note> {
    let mut notes: Vec<(String, Note)> = Vec::new();
    for result in results {
        let mut seen = BTreeSet::new();
        for text in &result.notes {
            let gist = without_figures(text);
            if !seen.insert(gist.clone()) {
                continue;
            }
            match notes.iter_mut().find(|(known, _)| *known == gist) {
                Some((_, note)) => note.seeds += 1,
                None => {
                    let note = Note { text: text.clone(), first_seed: result.seed, seeds: 1 };
                    notes.push((gist, note));
                }
            }
        }
    }
    notes.into_iter().map(|(_, note)| note).collect()
}

/// Numbers that stand alone become `#`; those in names and addresses stay.
fn without_figures(text: &str) -> String {
    let word = |word: &str| if word.parse::<f64>().is_ok() { "#".into() } else { word.to_owned() };
    text.split(' ').map(word).collect::<Vec<String>>().join(" ")
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use uwasa_sim_engine::results::metrics::{EventSpread, Verdict};

    use super::*;

    const TEXT: &str = "title = \"T\"\nnodes = 4\nduration = \"10s\"\n[[work]]\nat = \"1s\"\nevent = \"x\"\n\
                        [[expect]]\nevent_coverage = { event = \"x\", within = \"1s\" }\nseeds_share = 0.75\n";

    /// A run in which the four nodes have the event after these delays (fewer: some never).
    fn seed(seed: u64, delays: &[Nanos], held: bool) -> SeedResult {
        SeedResult {
            seed,
            trace_hash: seed,
            events: vec![EventSpread {
                name: "x".into(),
                from: "host1".into(),
                sent_at: 0,
                audience: 4,
                delays: delays.to_vec(),
                by_push_pull: 0,
                packets_per_node: 1.0,
                coalescing: None,
            }],
            verdicts: vec![Verdict {
                held,
                measured: format!("seed {seed} measured"),
                at: delays.get(3).copied(),
            }],
            notes: vec![format!("host2 was late by 0.{seed} s, says host1")],
            ..SeedResult::default()
        }
    }

    fn judged(results: &[SeedResult]) -> Outcome {
        let spec = uwasa_sim_scenario::Spec::parse(TEXT, Path::new("my file.toml"), &[]).unwrap();
        let runs = results.to_vec();
        crate::PoolSummary::new(spec.root(), runs, &Timing::default()).outcome
    }

    #[test]
    fn the_share_of_seeds_decides_and_misses_are_named() {
        let good = |n| seed(n, &[0, 100, 200, 300_000_000], true);
        let bad = |n| seed(n, &[0, 100, 200], false);
        let outcome = judged(&[good(1), bad(2), good(3), good(4)]);
        let expect = &outcome.expects[0];
        assert!(expect.met && outcome.met, "one of four may miss");
        assert_eq!((expect.held, expect.misses_allowed, expect.misses[0].seed), (3, 1, 2));
        assert_eq!(
            expect.measured,
            "median 0.300 s, p99 never, slowest never; never in 1 of 4 seeds"
        );
        assert!(!judged(&[good(1), bad(2), bad(3), good(4)]).met);
    }

    #[test]
    fn few_seeds_round_the_allowance_down() {
        assert_eq!(misses_allowed(20, 980_000), 0);
        assert_eq!(misses_allowed(100, 980_000), 2);
        assert_eq!(misses_allowed(100, PPM), 0);
        assert_eq!(misses_allowed(0, 0), 0);
    }

    #[test]
    fn never_is_later_than_any_time() {
        let quantiles = Quantiles::of([Some(2.0), None, Some(1.0), Some(3.0)]);
        assert_eq!((quantiles.min, quantiles.median, quantiles.max), (Some(1.0), Some(2.0), None));
        assert_eq!((quantiles.seeds, quantiles.never), (4, 1));
        assert_eq!(Quantiles::of([]), Quantiles::default());
    }

    #[test]
    fn notes_that_differ_only_in_figures_are_one() {
        let outcome = judged(&[seed(1, &[0], false), seed(2, &[0], false)]);
        assert_eq!(outcome.notes.len(), 1);
        assert_eq!((outcome.notes[0].first_seed, outcome.notes[0].seeds), (1, 2));
    }

    #[test]
    fn a_note_that_recurs_in_a_seed_counts_that_seed_once() {
        let notes = ["at 1 s it failed", "at 2 s it failed"].map(String::from).into();
        assert_eq!(judged(&[SeedResult { notes, ..seed(1, &[0], false) }]).notes[0].seeds, 1);
    }
}
