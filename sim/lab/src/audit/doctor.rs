//! Scores `consul doctor` against what was planted. The plugin of the servers has the cases.

use std::sync::atomic::{AtomicBool, Ordering};

use serde::Serialize;
use uwasa_sim_base::{count, parallel};
use uwasa_sim_engine::run::plugin::{Diagnosed, Outcome, Plugin};
use uwasa_sim_scenario::{Nanos, ScenarioErrors};

/// The goals: the share of right answers, and the time for an answer.
const RIGHT_MIN: f64 = 0.95;
const TIME_MAX: Nanos = 10_000_000_000;

/// The answers in one kind of case.
#[derive(Debug, Default, Serialize)]
pub(crate) struct Row {
    pub(crate) case: &'static str,
    pub(crate) is_healthy: bool,
    pub(crate) right: usize,
    pub(crate) missed: usize,
    pub(crate) wrong: usize,
    /// The longest examination, in nanoseconds.
    pub(crate) longest: Nanos,
    /// The most live agents without a report.
    pub(crate) unexamined: usize,
}

#[derive(Debug, Default, Serialize)]
pub(crate) struct Scores {
    pub(crate) rows: Vec<Row>,
    /// The cases whose answer was not right, with their seeds.
    pub(crate) mistakes: Vec<(u64, Diagnosed)>,
}

impl Scores {
    pub(crate) fn cases(&self) -> usize {
        self.rows.iter().map(|row| row.right + row.missed + row.wrong).sum()
    }

    pub(crate) fn share_right(&self) -> f64 {
        count(self.cases() - self.mistakes.len()) / count(self.cases().max(1))
    }

    pub(crate) fn false_alarms(&self) -> usize {
        self.rows.iter().filter(|row| row.is_healthy).map(|row| row.wrong).sum()
    }

    pub(crate) fn meet_goals(&self) -> bool {
        self.share_right() >= RIGHT_MIN
            && self.false_alarms() == 0
            && self.rows.iter().all(|row| row.longest <= TIME_MAX)
    }

    fn add(&mut self, seed: u64, answer: Diagnosed) {
        let Diagnosed { case, is_healthy, .. } = answer;
        let at = self.rows.iter().position(|row| row.case == case).unwrap_or_else(|| {
            self.rows.push(Row { case, is_healthy, ..Row::default() });
            self.rows.len() - 1
        });
        let row = &mut self.rows[at];
        row.longest = row.longest.max(answer.took);
        row.unexamined = row.unexamined.max(answer.unexamined);
        match answer.outcome {
            Outcome::Right => return row.right += 1,
            Outcome::Missed => row.missed += 1,
            Outcome::Wrong => row.wrong += 1,
        }
        self.mistakes.push((seed, answer));
    }
}

/// The scores of the cases of `seeds`. Those that have not begun when `stop` is set are left out.
pub(crate) fn score(
    plugin: Option<&dyn Plugin>,
    seeds: &[u64],
    sets: &[String],
    stop: &AtomicBool,
) -> Result<Scores, ScenarioErrors> {
    let answers = parallel::map(seeds, &|_, &seed| {
        plugin.filter(|_| !stop.load(Ordering::Relaxed))?.diagnose(seed, sets)
    });
    let mut scores = Scores::default();
    for (seed, answer) in seeds.iter().zip(answers) {
        answer.transpose()?.into_iter().for_each(|answer| scores.add(*seed, answer));
    }
    Ok(scores)
}
