//! The result of a search in words, for the terminal, the page and JSON.

use serde::Serialize;
use uwasa_core::collections::Order as _;
use uwasa_sim_base::counted;
use uwasa_sim_engine::results::metric_table::FALSE_FAILED;
use uwasa_sim_scenario::Caveat;
use uwasa_sim_summary::Ending;

use super::Question;
use super::agent::Configuration;
use super::search::{Candidate, Found, Seen, nearest};
use crate::study::sweep::{Goal, Kind};

/// The most candidates that are shown if none passes.
const NEAREST_MAX: usize = 4;
/// With fewer seeds, settings that fail in one run of ten may well pass their confirmation.
const CONFIRMED_MIN: usize = 30;

/// A question with what the search has found. At least one run has finished.
pub(crate) struct Tuning<'a> {
    pub(crate) question: &'a Question,
    pub(crate) found: Found,
    /// What else the user should know about the search.
    pub(crate) remarks: Vec<String>,
    /// What limits the meaning of the verdict.
    pub(crate) caveats: Vec<Caveat>,
}

/// The verdict on a goal, or on the whole search.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Standing {
    Met,
    /// The runs have met it, but are too few.
    Unproven,
    Missed,
}

/// One goal and its verdict.
pub(crate) struct Answer {
    /// The goal in words.
    pub(crate) wish: String,
    pub(crate) standing: Standing,
    /// What the runs have shown.
    pub(crate) measured: String,
}

impl Tuning<'_> {
    pub(super) fn own(&self) -> &Candidate {
        &self.found.candidates[0]
    }

    /// The chosen candidate, or else the nearest.
    pub(super) fn best(&self) -> &Candidate {
        &self.found.candidates[self.found.chosen.unwrap_or_else(|| self.found.ranking[0])]
    }

    /// The runs by which the best candidate is judged: those of its confirmation, if it has had one.
    pub(super) fn evidence(&self) -> &Seen {
        self.best().confirmation.as_ref().unwrap_or(&self.best().seen)
    }

    /// The state in which the runs of the best candidate ended.
    pub(crate) fn ending(&self) -> &Ending {
        &self.evidence().goals.1
    }

    fn confirmed(&self) -> usize {
        self.best().confirmation.as_ref().map_or(0, |it| it.seeds.len())
    }

    pub(crate) fn standing(&self) -> Standing {
        match self.found.chosen {
            None => Standing::Missed,
            Some(_) if self.confirmed() < self.question.confirmations => Standing::Unproven,
            Some(_) if self.rate().is_some_and(|it| it.standing != Standing::Met) => {
                Standing::Unproven
            }
            Some(_) => Standing::Met,
        }
    }

    /// The verdict on the rate of false positives, if that is a target and some settings pass.
    fn rate(&self) -> Option<Answer> {
        let proof = self.question.proof.filter(|_| self.found.chosen.is_some())?;
        let (seen, runs) = (self.evidence().total(FALSE_FAILED), self.evidence().seeds.len());
        let standing = if proof.holds(seen, runs) { Standing::Met } else { Standing::Unproven };
        Some(Answer { wish: proof.words(), standing, measured: proof.evidence(seen, runs) })
    }

    /// Each setting that the best candidate changes: its key, the scenario's value and the new one.
    pub(crate) fn changes(&self) -> Vec<[&str; 3]> {
        let changes = self.question.space.changes(&self.best().choice);
        changes.map(|(knob, value)| [&knob.key, &knob.values[knob.own], value]).collect()
    }

    /// The answer in one sentence.
    pub(crate) fn verdict(&self) -> String {
        let (changes, seeds) = (self.changes().len(), counted(self.confirmed(), "fresh seed"));
        let subject = match changes {
            0 => "The scenario's own settings meet every expectation".to_owned(),
            _ => format!("With {}, every expectation is met", counted(changes, "change")),
        };
        match self.standing() {
            Standing::Met => format!("{subject}, confirmed on {seeds}"),
            Standing::Unproven if self.confirmed() >= self.question.confirmations => {
                format!("{subject}, but the runs have too many false positives to prove their rate")
            }
            Standing::Unproven => format!(
                "{subject} so far, but only {} of {} have run",
                self.confirmed(),
                counted(self.question.confirmations, "fresh seed")
            ),
            Standing::Missed if self.found.open > 0 => format!(
                "The search ended without a result; {} had too few runs to tell",
                counted(self.found.open, "candidate")
            ),
            Standing::Missed => "No tested settings meet every expectation".into(),
        }
    }

    /// What the user must know before relying on the result.
    pub(crate) fn warnings(&self) -> Vec<String> {
        let others = [self.unanswered(), self.inexpressible(), self.advice()].into_iter().flatten();
        let caveats = self.caveats.iter().map(|it| it.text.clone());
        caveats.chain(self.evictions()).chain(others).collect()
    }

    /// Says that the chosen settings leave clients without answers, which no expectation of the scenario forbids.
    fn unanswered(&self) -> Option<String> {
        let Seen { unanswered, seeds, .. } = self.evidence();
        (self.found.chosen.is_some() && *unanswered > 0).then(|| {
            format!(
                "Some kind of request is never answered in {unanswered} of {}. If the cluster is meant to work, add an \
                 expectation on its clients.",
                counted(seeds.len(), "seed")
            )
        })
    }

    /// What to do about a search that its budget has ended, or about a confirmation that was too short.
    fn advice(&self) -> Option<String> {
        let budget = counted(self.question.budget, "run");
        let needed = self.question.proof.map_or(0, |it| it.runs_needed());
        let remedy = match self.standing() {
            Standing::Unproven if self.confirmed() >= self.question.confirmations => return None,
            Standing::Unproven if self.confirmed() < needed => &format!(
                "the rate of false positives needs {}, so raise --budget",
                counted(needed, "fresh seed")
            ),
            Standing::Unproven => "raise --budget, or lower --confirm",
            Standing::Missed => "raise --budget, or name fewer settings with --vary",
            Standing::Met if self.confirmed() < CONFIRMED_MIN => {
                return Some(format!(
                    "Settings that often fail can pass {} by chance: raise --confirm before you rely on them.",
                    counted(self.confirmed(), "seed")
                ));
            }
            Standing::Met => return None,
        };
        (self.found.is_cut_short || self.found.runs >= self.question.budget)
            .then(|| format!("The budget of {budget} ended the search: {remedy}."))
    }

    /// The goals that people read about: all expectations, and any other goal that the best or the scenario's own settings miss.
    /// Those that the best settings miss come first, and then those that they have repaired.
    pub(super) fn goals(&self) -> Vec<&Goal> {
        let is_shown = |it: &&Goal| {
            matches!(it.kind, Kind::Expectation(_))
                || !it.is_met()
                || self.own().missed().contains(&it.kind)
        };
        let mut goals = Vec::from_iter(self.evidence().goals.0.iter().filter(is_shown));
        goals.order_by_key(|it| (it.is_met(), !self.own().missed().contains(&it.kind)));
        goals
    }

    /// The verdict on each goal, and what the scenario's own settings gave if the best ones are others.
    pub(crate) fn answers(&self) -> Vec<(Answer, Option<&Goal>)> {
        let if_met = if self.standing() == Standing::Met || !self.best().missed().is_empty() {
            Standing::Met
        } else {
            Standing::Unproven
        };
        let answer = |goal: &Goal| {
            let standing = if goal.is_met() { if_met } else { Standing::Missed };
            let own = self.own().seen.goals.get(goal.kind).filter(|_| !self.changes().is_empty());
            let answer = Answer { wish: goal.words.clone(), standing, measured: goal.measured() };
            (answer, own)
        };
        self.rate()
            .map(|it| (it, None))
            .into_iter()
            .chain(self.goals().into_iter().map(answer))
            .collect()
    }

    /// The agents' settings with the changes; `None` if no candidate passes, so that nobody deploys one that fails.
    pub(crate) fn configuration(&self) -> Option<Configuration> {
        self.found.chosen?;
        let mut configuration = self.question.configuration.clone();
        self.changes().iter().for_each(|[key, _, value]| configuration.set(key, value));
        Some(configuration)
    }

    /// Names the simulated settings that the agent's file cannot express.
    fn inexpressible(&self) -> Option<String> {
        let configuration = self.configuration()?;
        let (_, lacking) = configuration.file();
        (!lacking.is_empty()).then(|| {
            format!(
                "The result also rests on {}, which the configuration of {} cannot express.",
                lacking.join(", "),
                configuration.agent.name()
            )
        })
    }

    /// The smallest sets of goals that no candidate meets together: single goals, or else pairs, or else all that the nearest miss.
    pub(super) fn conflicts(&self) -> Vec<Vec<&Goal>> {
        if self.found.chosen.is_some() || self.found.open > 0 {
            return Vec::new();
        }
        let missed = Vec::from_iter(self.nearest_all().map(Candidate::missed));
        let is_reached = |goals: &[&Goal]| {
            missed.iter().any(|missed| goals.iter().all(|it| !missed.contains(&it.kind)))
        };
        let all = &self.evidence().goals.0;
        let (alone, others): (Vec<_>, Vec<_>) = all.iter().partition(|it| !is_reached(&[it]));
        let mut conflicts = Vec::from_iter(alone.into_iter().map(|it| vec![it]));
        for (at, one) in others.iter().enumerate() {
            let pairs = others[at + 1..].iter().map(|other| vec![*one, *other]);
            conflicts.extend(pairs.filter(|it| !is_reached(it)));
        }
        if conflicts.is_empty() {
            conflicts.push(
                all.iter()
                    .filter(|it| missed.iter().flatten().any(|kind| *kind == it.kind))
                    .collect(),
            );
        }
        conflicts.retain(|it| !it.is_empty());
        conflicts
    }

    /// A sentence for each conflict.
    pub(crate) fn conflict_words(&self) -> Vec<String> {
        let sentence = |goals: Vec<&Goal>| match &goals[..] {
            [only] => format!("All tested settings miss this: {}.", only.words),
            _ => format!(
                "These conflict; each can be met, but not together: {}.",
                Vec::from_iter(goals.iter().map(|it| it.words.as_str())).join("; and ")
            ),
        };
        self.conflicts().into_iter().map(sentence).collect()
    }

    fn nearest_all(&self) -> impl Iterator<Item = &Candidate> {
        let Found { candidates, ranking, open, .. } = &self.found;
        nearest(candidates, &ranking[..ranking.len() - open]).into_iter().map(|at| &candidates[at])
    }

    /// If nothing passes, the nearest candidates: their changes, and each goal that they miss.
    pub(crate) fn nearest(&self) -> Vec<(String, Vec<String>)> {
        let describe = |it: &Candidate| {
            let goals = it.confirmation.as_ref().unwrap_or(&it.seen).goals.0.iter();
            let missed = goals.filter(|it| !it.is_met());
            (self.named(it), missed.map(|it| format!("{}: {}", it.words, it.measured())).collect())
        };
        let all = self.nearest_all().filter(|_| self.found.chosen.is_none());
        all.take(NEAREST_MAX).map(describe).collect()
    }

    /// A candidate's changes: `config.suspicion_mult=6, config.probe_interval=5s`.
    pub(super) fn named(&self, candidate: &Candidate) -> String {
        let changes = self.question.space.changes(&candidate.choice);
        match Vec::from_iter(changes.map(|(knob, value)| format!("{}={value}", knob.key)))
            .join(", ")
        {
            changes if changes.is_empty() => "the scenario's own settings".into(),
            changes => changes,
        }
    }

    /// `11 settings varied; 85 candidates simulated in 230 runs`.
    pub(crate) fn effort(&self) -> String {
        format!(
            "{} varied; {} simulated in {} on {}",
            counted(self.question.space.knobs.len(), "setting"),
            counted(self.found.ranking.len(), "candidate"),
            counted(self.found.runs, "run"),
            self.question.subject.spec.root().program()
        )
    }
}
