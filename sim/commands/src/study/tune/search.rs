//! Tries the scenario's own settings, then every single change, and then further changes of the nearest candidates.
//!
//! A candidate gets one seed first. While it misses nothing it gets more, and at last the confirmation on seeds that no run
//! has used. The order of the runs depends only on their results, so the number of threads does not change the answer.

use thiserror::Error;
use uwasa_core::collections::Order as _;
use uwasa_core::trace::MemberState;
use uwasa_sim_base::{PPM, count, parallel, seconds};
use uwasa_sim_engine::results::metric_table::{FLAPS, Metric};
use uwasa_sim_engine::run::runner::{Progress, RunError};
use uwasa_sim_report::silence::Silence;
use uwasa_sim_scenario::{ExpectKind, ScenarioErrors};
use uwasa_sim_summary::outcome::misses_allowed;

use super::Question;
use super::knobs::{Choice, Space};
use crate::study::sweep::{Collector, Goal, Goals, Kind, RunRow, is_answered};

/// The seeds that a candidate must pass before its confirmation.
const SCREENED: usize = 16;
/// The seeds behind every figure that is shown of a candidate which is not confirmed.
const SHOWN: usize = 8;
/// A confirmation looks at its results after so many runs, and ends if it has failed.
const BATCH: usize = 20;
/// The nearest candidates that stay in each round, and the seeds that they get.
const ROUNDS: [(usize, usize); 2] = [(10, 1), (5, 2)];
/// So many of them are changed further.
const BEAM: usize = 3;
/// By how many positions a further change moves a value.
const STRIDES: [usize; 3] = [1, 2, 4];
/// The search ends after so many steps in a row that got no nearer.
const STALLS_MAX: usize = 2;
/// A further change must bring a candidate this much nearer, or else chance would pile up changes.
const CHANGE_COST: f64 = 0.05;
/// A median at this share of its limit has enough room. More room is no reason for a larger change.
const COMFORTABLE: f64 = 0.75;

/// Why there is no answer.
#[derive(Debug, Error)]
pub(crate) enum TuneError {
    #[error("the options do not give a valid scenario: {0}")]
    Scenario(#[from] ScenarioErrors),
    #[error(transparent)]
    Run(#[from] RunError),
    #[error("the worker threads could not be started: {0}")]
    Threads(#[from] rayon::ThreadPoolBuildError),
}

/// What some runs showed.
#[derive(Default)]
pub(super) struct Seen {
    pub(super) goals: Goals,
    pub(super) figures: Collector,
    pub(super) seeds: Vec<u64>,
    /// The number of runs in which some kind of request was never answered.
    pub(super) unanswered: usize,
}

impl Seen {
    /// The sum of a count over all runs and pools.
    #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "a count")]
    pub(super) fn total(&self, metric: &Metric) -> usize {
        let series = self.figures.series.iter().filter(|it| it.name.metric == metric);
        series.flat_map(|it| &it.samples).flatten().sum::<f64>() as usize
    }
}

pub(super) struct Candidate {
    pub(super) choice: Choice,
    /// All its runs, including those of a confirmation.
    pub(super) seen: Seen,
    pub(super) confirmation: Option<Seen>,
    /// How many of the search's seeds it has had.
    screened: usize,
    is_expanded: bool,
}

impl Candidate {
    /// Whether its misses could still be within the share that each goal allows.
    fn is_promising(&self) -> bool {
        let allowed =
            |it: &Goal| (it.runs as u64 * u64::from(PPM - it.seeds_ppm)).div_ceil(PPM.into());
        self.screened > 0
            && self.confirmation.is_none()
            && self.seen.goals.0.iter().all(|it| it.misses() as u64 <= allowed(it))
    }

    /// The goals that it misses.
    pub(super) fn missed(&self) -> Vec<Kind> {
        let judged = self.confirmation.as_ref().unwrap_or(&self.seen);
        judged.goals.0.iter().filter(|it| !it.is_met()).map(|it| it.kind).collect()
    }

    /// The sum of how near each median is to its limit, in tenths. Differences below that are mostly chance.
    fn tightness(&self) -> f64 {
        let share = |goal: &Goal| {
            let (limits, median) = (goal.limits?, goal.quantiles().median?);
            let upper = limits.at_most.filter(|it| *it > 0.0).map(|most| median / most);
            upper.or_else(|| Some(limits.at_least? / median.max(f64::MIN_POSITIVE)))
        };
        let shares = self.seen.goals.0.iter().filter_map(share);
        shares.map(|it| libm::round(10.0 * (it - COMFORTABLE).clamp(0.0, 1.0))).sum()
    }
}

/// The result of a search.
pub(crate) struct Found {
    /// In the order in which they were tried. The first has the scenario's own settings.
    pub(super) candidates: Vec<Candidate>,
    /// The positions of those that have run, the nearest first.
    pub(super) ranking: Vec<usize>,
    /// How many at the end of `ranking` have missed nothing, but are not chosen.
    pub(super) open: usize,
    /// The one that meets every goal, as far as it has run.
    pub(super) chosen: Option<usize>,
    pub(crate) runs: usize,
    /// Whether the budget ended the search.
    pub(super) is_cut_short: bool,
}

impl Found {
    /// All that have run, for people to read: the chosen one, then those that have missed nothing so far, and then the nearest.
    pub(super) fn listed(&self) -> Vec<usize> {
        let mut all = self.ranking.clone();
        all.order_by_key(|at| {
            (self.chosen != Some(*at), !self.candidates[*at].missed().is_empty())
        });
        all
    }
}

/// Searches with at most `jobs` runs at once. After a stop it returns what the finished runs show.
///
/// # Errors
/// [`TuneError`].
pub(crate) fn search(
    question: &Question,
    jobs: usize,
    progress: &Progress,
) -> Result<Found, TuneError> {
    let mut search = Search {
        question,
        pool: parallel::pool(jobs)?,
        progress,
        candidates: Vec::new(),
        seeds: question.seeds[..question.seeds.len().min(SCREENED)].to_vec(),
        last_seed: question.seeds.iter().copied().max().unwrap_or(0),
        limit: question.budget - question.confirmations.min(question.budget / 2),
        runs: 0,
        wants_answers: true,
    };
    let mut chosen = search.explore()?;
    let is_cut_short = search.runs >= search.limit;
    if chosen.is_none() {
        search.limit = question.budget;
        search.settle()?;
        // The budget or an interrupt may end the search before a confirmation. A few lucky runs are no recommendation.
        let is_tested = |it: &Candidate| it.screened >= SHOWN.min(question.seeds.len());
        let open = search.preferred().map(|at| (at, &search.candidates[at]));
        chosen = open.filter(|(_, it)| is_tested(it) && it.seen.goals.are_met()).map(|it| it.0);
    }
    // Those that have missed nothing only because they have hardly run come last.
    let (known, open): (Vec<_>, Vec<_>) = (search.ranked(search.simulated()).into_iter())
        .partition(|at| chosen == Some(*at) || !search.candidates[*at].missed().is_empty());
    let (open_len, ranking) = (open.len(), [known, open].concat());
    Ok(Found {
        candidates: search.candidates,
        ranking,
        open: open_len,
        chosen,
        runs: search.runs,
        is_cut_short,
    })
}

struct Search<'a> {
    question: &'a Question,
    pool: rayon::ThreadPool,
    progress: &'a Progress,
    candidates: Vec<Candidate>,
    /// The seeds that a candidate must pass before its confirmation, in the order in which it gets them.
    seeds: Vec<u64>,
    /// Confirmations count upwards from this seed, so that each has seeds of its own.
    last_seed: u64,
    /// The runs that the search may use. The rest of the budget is kept for the confirmation.
    limit: usize,
    runs: usize,
    /// False if the clients get no answers with the scenario's own settings either, which may be its purpose.
    wants_answers: bool,
}

impl Search<'_> {
    const fn space(&self) -> &Space {
        &self.question.space
    }

    /// Returns the candidate that has passed its confirmation, as far as that has run.
    fn explore(&mut self) -> Result<Option<usize>, TuneError> {
        self.begin()?;
        let (mut nearest, mut stalls) = (f64::INFINITY, 0);
        for step in 0.. {
            if let Some(confirmed) = self.challenge()? {
                return Ok(Some(confirmed));
            }
            let mut ranked = self.ranked(self.simulated());
            for (kept, seeds) in ROUNDS.into_iter().filter(|_| step > 0) {
                ranked.truncate(kept);
                self.run(&ranked, seeds)?;
                ranked = self.ranked(ranked);
            }
            let Some(distance) = ranked.first().map(|it| self.distance(*it)) else { break };
            stalls = if distance < nearest - CHANGE_COST { 0 } else { stalls + 1 };
            nearest = nearest.min(distance);
            let choices = match self.space().all(self.limit.saturating_sub(self.runs) / 3) {
                _ if step == 0 => self.neighbours(0, true),
                Some(all) => all.into_iter().filter(|it| self.is_valid(it)).collect(),
                None if stalls >= STALLS_MAX => break,
                None => self.beam().into_iter().flat_map(|it| self.neighbours(it, false)).collect(),
            };
            // Those that are too slow run only if no other passes. They can still show which goals conflict.
            let (slow, others): (Vec<_>, _) =
                choices.into_iter().partition(|it| self.is_too_slow(it));
            let runs = self.screen(others)?;
            if let Some(confirmed) = self.challenge()? {
                return Ok(Some(confirmed));
            }
            if runs + self.screen(slow)? == 0 {
                break;
            }
        }
        Ok(None)
    }

    /// Runs the scenario's own settings. The seeds in which they do worst come first from then on, because those tell most.
    fn begin(&mut self) -> Result<(), TuneError> {
        self.add(self.space().own());
        let first = self.seeds.len().min(SHOWN).min(self.limit.div_ceil(4));
        let units = Vec::from_iter(self.seeds[..first].iter().map(|seed| (0, *seed)));
        let rows = self.simulate(&units)?;
        self.wants_answers = rows.iter().any(|it| is_answered(&it.2.samples()) != Some(false));
        let mut hardness = Vec::new();
        for (_, seed, row) in &rows {
            let mut alone = Seen::default();
            note(&mut alone, *seed, row, self.wants_answers);
            note(&mut self.candidates[0].seen, *seed, row, self.wants_answers);
            hardness.push((*seed, alone.goals.distance()));
        }
        self.candidates[0].screened = rows.len();
        // The worst seeds first would be unfair to a goal that allows some misses.
        if self.candidates[0].seen.goals.expectations().all(|it| it.seeds_ppm == PPM) {
            hardness.order_by(|a, b| b.1.total_cmp(&a.1));
            self.seeds.iter_mut().zip(hardness).for_each(|(seed, hard)| *seed = hard.0);
        }
        Ok(())
    }

    /// Gives the preferred candidate more seeds, until one is confirmed or none is promising.
    fn challenge(&mut self) -> Result<Option<usize>, TuneError> {
        while let Some(best) = self.preferred().filter(|_| !self.progress.stopped()) {
            let more = (self.candidates[best].screened + 2).min(SHOWN);
            if self.run(&[best], more)? > 0 || self.screen(self.simplifications(best))? > 0 {
                continue;
            }
            if self.runs >= self.question.budget {
                break;
            }
            if self.confirm(best)? {
                return Ok(Some(best));
            }
        }
        Ok(None)
    }

    /// The promising candidate with the fewest changes, then with the most room, and then with the smallest changes.
    fn preferred(&self) -> Option<usize> {
        let promising = self.candidates.iter().enumerate().filter(|(_, it)| it.is_promising());
        let key = |(at, it): (usize, &Candidate)| {
            let (changes, steps) = (self.changes(at), self.space().steps(&it.choice));
            // No target of `--want` is about the flaps of paused hosts, but fewer are better.
            let flaps = if self.question.is_of_targets { it.seen.total(FLAPS) } else { 0 };
            let flaps = libm::round(count(flaps) / count(it.seen.seeds.len()));
            (at, [count(changes), it.seen.goals.distance(), flaps, it.tightness(), count(steps)])
        };
        promising.map(key).reduce(|best, it| if it.1 < best.1 { it } else { best }).map(|it| it.0)
    }

    /// Runs a candidate on new seeds, until they are enough or it has missed too many. Returns whether it has passed those
    /// that have run.
    fn confirm(&mut self, at: usize) -> Result<bool, TuneError> {
        let (wanted, mut seen) = (self.question.confirmations, Seen::default());
        let has_failed = |it: &Goal| it.misses() > misses_allowed(wanted, it.seeds_ppm);
        while !seen.goals.0.iter().any(has_failed) {
            let left = (wanted - seen.seeds.len()).min(self.question.budget - self.runs);
            let units = Vec::from_iter((0..left.min(BATCH)).map(|_| (at, self.new_seed())));
            let rows = self.simulate(&units)?;
            if rows.is_empty() {
                break;
            }
            for (_, seed, row) in &rows {
                let strict = |it: &Goals| it.0.iter().any(|it| it.seeds_ppm == PPM && !it.is_met());
                let had_missed = strict(&seen.goals);
                note(&mut seen, *seed, row, self.wants_answers);
                note(&mut self.candidates[at].seen, *seed, row, self.wants_answers);
                // A seed that has defeated one candidate is a good test of the next.
                self.seeds.extend((!had_missed && strict(&seen.goals)).then_some(*seed));
            }
        }
        let (has_run, has_passed) = (!seen.seeds.is_empty(), seen.goals.are_met());
        self.candidates[at].confirmation = has_run.then_some(seen);
        Ok(has_run && has_passed)
    }

    fn new_seed(&mut self) -> u64 {
        loop {
            self.last_seed = self.last_seed.wrapping_add(1);
            if !self.question.seeds.contains(&self.last_seed) {
                return self.last_seed;
            }
        }
    }

    /// The nearest candidates that have not been changed further yet. They miss different goals if possible.
    fn beam(&mut self) -> Vec<usize> {
        let mut open = self.ranked(self.simulated());
        open.retain(|it| !self.candidates[*it].is_expanded);
        let mut beam = representatives(&self.candidates, &open);
        beam.truncate(BEAM - 1);
        filled(beam, &open)
    }

    /// The valid choices that differ from a candidate's in one knob: by any value, or else only by [`STRIDES`].
    fn neighbours(&mut self, at: usize, is_any_value: bool) -> Vec<Choice> {
        self.candidates[at].is_expanded = true;
        let (choice, mut moves) = (&self.candidates[at].choice, Vec::new());
        for (knob, it) in self.space().knobs.iter().enumerate() {
            let all = (0..it.values.len()).map(|value| (choice[knob].abs_diff(value), knob, value));
            moves.extend(all.filter(|it| is_any_value || STRIDES.contains(&it.0)));
        }
        // If the budget does not reach, each knob gets its small changes before any gets its large ones.
        moves.order();
        let changed =
            moves.into_iter().map(|(_, knob, value)| (knob, Space::changed(choice, knob, value)));
        let new = changed.filter(|(_, choice)| !self.has(choice));
        new.filter_map(|(knob, it)| self.space().usable(&self.question.subject, &it, knob))
            .collect()
    }

    /// The valid choices that lack one of a candidate's changes.
    fn simplifications(&self, at: usize) -> Vec<Choice> {
        let (choice, own) = (&self.candidates[at].choice, self.space().own());
        let fewer = own.iter().enumerate().map(|(knob, own)| Space::changed(choice, knob, *own));
        fewer.filter(|it| !self.has(it) && self.is_valid(it)).collect()
    }

    fn has(&self, choice: &Choice) -> bool {
        self.candidates.iter().any(|it| it.choice == *choice)
    }

    fn is_valid(&self, choice: &Choice) -> bool {
        self.space().is_usable(&self.question.subject, choice)
    }

    /// Whether the formula says that most crashes are detected later than the scenario expects.
    fn is_too_slow(&self, choice: &Choice) -> bool {
        let Ok(spec) = self.question.subject.with(&self.space().sets(choice)) else { return false };
        spec.datacenters.iter().any(|pool| {
            let usual = Silence::of(pool).map_or(0.0, |it| it.crash_known(0.5));
            pool.expects.iter().any(|it| {
                matches!(it.kind, ExpectKind::Detected { state: MemberState::Dead, within, .. } if seconds(within) < usual)
            })
        })
    }

    fn add(&mut self, choice: Choice) {
        let (seen, confirmation) = (Seen::default(), None);
        self.candidates.push(Candidate {
            choice,
            seen,
            confirmation,
            screened: 0,
            is_expanded: false,
        });
    }

    /// Runs the first seed of those choices that are new. Returns the number of runs.
    fn screen(&mut self, choices: Vec<Choice>) -> Result<usize, TuneError> {
        let first = self.candidates.len();
        for choice in choices {
            if !self.has(&choice) {
                self.add(choice);
            }
        }
        self.run(&Vec::from_iter(first..self.candidates.len()), 1)
    }

    /// Nothing has passed. Runs more seeds of the candidates that the answer names, so that it does not rest on one lucky run.
    fn settle(&mut self) -> Result<(), TuneError> {
        loop {
            let mut named = nearest(&self.candidates, &self.ranked(self.simulated()));
            named.retain(|it| self.candidates[*it].screened < SHOWN);
            if self.run(&named, 2)? == 0 {
                return Ok(());
            }
        }
    }

    fn simulated(&self) -> Vec<usize> {
        (0..self.candidates.len()).filter(|it| self.candidates[*it].screened > 0).collect()
    }

    fn changes(&self, at: usize) -> usize {
        self.space().changes(&self.candidates[at].choice).count()
    }

    fn distance(&self, at: usize) -> f64 {
        self.candidates[at].seen.goals.distance() + CHANGE_COST * count(self.changes(at))
    }

    /// Runs candidates with seeds. A run that an interrupt has ended is left out.
    fn simulate(&mut self, units: &[(usize, u64)]) -> Result<Vec<(usize, u64, RunRow)>, TuneError> {
        let Question { subject, space, plugin, .. } = self.question;
        let run = |&(at, seed): &(usize, u64)| -> Result<_, TuneError> {
            let spec = subject.with(&space.sets(&self.candidates[at].choice))?;
            let run = self.progress.run(&spec, *plugin, seed, None)?;
            Ok(run.map(|run| (at, seed, RunRow::of(&spec, run))))
        };
        let mut rows = Vec::new();
        for done in self.pool.install(|| parallel::map(units, &|_, unit| run(unit))) {
            rows.extend(done?);
        }
        self.runs += rows.len();
        Ok(rows)
    }

    /// Runs each of these candidates with so many more seeds, as far as seeds and budget go. Returns the number of runs.
    fn run(&mut self, which: &[usize], seeds: usize) -> Result<usize, TuneError> {
        let mut units = Vec::new();
        for step in 0..seeds {
            for at in which {
                let seed = self.seeds.get(self.candidates[*at].screened + step);
                units.extend(seed.map(|seed| (*at, *seed)));
            }
        }
        units.truncate(self.limit.saturating_sub(self.runs));
        let rows = self.simulate(&units)?;
        for (at, seed, row) in &rows {
            let candidate = &mut self.candidates[*at];
            candidate.screened += 1;
            // The seed that defeated it in its confirmation has been counted there.
            if !candidate.seen.seeds.contains(seed) {
                note(&mut candidate.seen, *seed, row, self.wants_answers);
            }
        }
        Ok(rows.len())
    }

    /// These candidates, the nearest first.
    fn ranked(&self, which: Vec<usize>) -> Vec<usize> {
        let mut all = Vec::from_iter(which.into_iter().map(|at| (self.distance(at), at)));
        all.order_by(|a, b| a.0.total_cmp(&b.0).then(a.1.cmp(&b.1)));
        all.into_iter().map(|it| it.1).collect()
    }
}

fn note(seen: &mut Seen, seed: u64, row: &RunRow, wants_answers: bool) {
    let samples = row.samples();
    seen.goals.add(row, &samples);
    seen.goals.0.retain(|it| wants_answers || it.kind != Kind::Answers);
    seen.figures.add_run(&samples);
    seen.seeds.push(seed);
    seen.unanswered += usize::from(is_answered(&samples) == Some(false));
}

/// Of ranked candidates, those that meet a goal, or a combination of goals, which no better one meets.
fn representatives(candidates: &[Candidate], ranked: &[usize]) -> Vec<usize> {
    let mut chosen: Vec<(usize, Vec<Kind>)> = Vec::new();
    for at in ranked {
        let missed = candidates[*at].missed();
        if !chosen.iter().any(|(_, other)| other.iter().all(|it| missed.contains(it))) {
            chosen.push((*at, missed));
        }
    }
    chosen.into_iter().map(|it| it.0).collect()
}

/// Of ranked candidates, those that an answer names: the representatives, and the next best if they are fewer than [`BEAM`].
pub(super) fn nearest(candidates: &[Candidate], ranked: &[usize]) -> Vec<usize> {
    filled(representatives(candidates, ranked), ranked)
}

fn filled(mut chosen: Vec<usize>, ranked: &[usize]) -> Vec<usize> {
    let others = Vec::from_iter(ranked.iter().filter(|it| !chosen.contains(it)));
    chosen.extend(others.into_iter().take(BEAM.saturating_sub(chosen.len())));
    chosen
}

#[cfg(test)]
mod tests {
    use super::super::{Agent, Configuration, Subject, Tuning};
    use super::*;

    #[test]
    fn a_few_lucky_runs_are_no_recommendation() {
        let subject = Subject::of(
            "fault = [{ at = '1s', for = '12s', partition = 'host1' }]
             expect = [{ figure = { name = 'flaps', at_most = 0 } }]",
        );
        let named = ["suspicion_mult=30".parse().unwrap()];
        let question = Question {
            space: Space::new(&subject, Agent::Serf, &named).unwrap(),
            configuration: Configuration::of(&subject, Agent::Serf),
            subject,
            plugin: None,
            seeds: (1..=20).collect(),
            // Nothing is kept for a confirmation, as if an earlier one had failed.
            confirmations: 0,
            budget: 2,
            is_of_targets: false,
            proof: None,
        };
        let found = search(&question, 1, &Progress::default()).unwrap();
        let tuning =
            Tuning { question: &question, found, remarks: Vec::new(), caveats: Vec::new() };
        assert!(tuning.verdict().ends_with("1 candidate had too few runs to tell"));
        assert!(tuning.configuration().is_none() && tuning.conflict_words().is_empty());
        assert_eq!(tuning.nearest()[0].0, "the scenario's own settings");
    }
}
