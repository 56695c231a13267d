//! What a set of runs has to achieve, and how many of the runs did: a point of a sweep, a side of a comparison, or one
//! candidate of `sim tune`.

use serde_json::{Value, json};
use uwasa_sim_base::{PPM, count, counted};
use uwasa_sim_engine::results::statistic::{Quantiles, Sample};
use uwasa_sim_report::expectations::brief;
use uwasa_sim_scenario::Measure;
use uwasa_sim_scenario::figures::{Name, ROUTE_ANSWER};
use uwasa_sim_summary::Ending;
use uwasa_sim_summary::outcome::misses_allowed;

use super::expectations::Limits;
use super::row::RunRow;

/// How far something that never happened is from its limit: as far as a figure that is twenty times too large.
const NEVER: f64 = 3.0;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Kind {
    /// The scenario's expectation at this position.
    Expectation(usize),
    /// Each kind of request succeeds at least once in a run. A cluster that answers nothing meets many expectations.
    Answers,
    Invariants,
}

/// One goal over several runs.
#[derive(Clone)]
pub(crate) struct Goal {
    pub(crate) kind: Kind,
    pub(crate) words: String,
    /// The share of the runs that must meet it, in millionths.
    pub(crate) seeds_ppm: u32,
    pub(crate) runs: usize,
    pub(crate) held: usize,
    /// `None`: no run has a figure for it.
    pub(crate) limits: Option<Limits>,
    /// The figure of each run that has one; `None`: it never happened.
    pub(crate) samples: Vec<Option<f64>>,
    /// The sum over the runs of [`excess`].
    excess: f64,
}

impl Goal {
    pub(crate) const fn misses(&self) -> usize {
        self.runs - self.held
    }

    /// The verdict that `sim run` would give over the same seeds.
    pub(crate) fn is_met(&self) -> bool {
        self.misses() <= misses_allowed(self.runs, self.seeds_ppm)
    }

    /// 0 if it is met. Otherwise it grows with the share of the runs that miss it, and with how far they do.
    pub(crate) fn distance(&self) -> f64 {
        if self.is_met() { 0.0 } else { (count(self.misses()) + self.excess) / count(self.runs) }
    }

    pub(crate) fn quantiles(&self) -> Quantiles {
        Quantiles::of(self.samples.iter().copied())
    }

    /// Whether the largest value is the worst one, as it is unless there is only a lower limit.
    pub(crate) fn is_less_better(&self) -> bool {
        self.limits.is_none_or(|it| it.at_most.is_some() || it.at_least.is_none())
    }

    /// The median and the worst figure with their unit; `None`: no run has a figure.
    pub(crate) fn median_and_worst(&self) -> Option<[String; 2]> {
        let (unit, it) = (self.limits?.unit, self.quantiles());
        let worst = if self.is_less_better() || it.never > 0 { it.max } else { it.min };
        Some([it.median, worst].map(|it| brief(it, unit)))
    }

    /// Its entry in the JSON of `sim compare` and `sim tune`.
    pub(crate) fn json(&self) -> Value {
        let figures = self.limits.map(|_| self.quantiles());
        json!({ "expected": self.words, "met": self.is_met(), "held": self.held, "seeds": self.runs, "figures": figures })
    }

    /// `met in 3 of 10 seeds`.
    pub(crate) fn tally(&self) -> String {
        format!("met in {} of {}", self.held, counted(self.runs, "seed"))
    }

    /// `met in 3 of 10 seeds; median 3.2 s, worst 5 s`.
    pub(crate) fn measured(&self) -> String {
        match self.median_and_worst() {
            Some([_, none]) if self.samples.iter().all(Option::is_none) => {
                format!("{}; {none}", self.tally())
            }
            Some([median, worst]) if median == worst => format!("{}; worst {worst}", self.tally()),
            Some([median, worst]) => format!("{}; median {median}, worst {worst}", self.tally()),
            None => self.tally(),
        }
    }
}

/// By how much a figure lies outside its limits, as a logarithm, so that figures of different units can be added.
fn excess(value: Option<f64>, limits: Limits) -> f64 {
    let Some(value) = value else { return NEVER };
    let beyond = |large: f64, small: f64| {
        libm::log(if small > 0.0 { large / small } else { 1.0 + large }).clamp(0.0, NEVER)
    };
    limits.at_most.map_or(0.0, |most| beyond(value, most))
        + limits.at_least.map_or(0.0, |least| beyond(least, value))
}

/// The scenario's expectations in their order, and then the goals that every scenario has. Beside them stands the state in which the
/// runs ended, which is no goal, because users simulate lasting outages on purpose.
#[derive(Clone, Default)]
pub(crate) struct Goals(pub(crate) Vec<Goal>, pub(crate) Ending);

/// Whether each kind of request succeeded at least once, in every datacenter and on every route; `None`: there are no clients.
pub(crate) fn is_answered(run: &[(Name, Sample)]) -> Option<bool> {
    // These figures have no sample unless a request of their kind has succeeded.
    use Measure::{
        DnsLatency, HttpLatency, LocksLost, ReadLatency, WatchesUnavailable, WriteLatency,
    };
    let witnesses =
        [WriteLatency, ReadLatency, DnsLatency, HttpLatency, WatchesUnavailable, LocksLost]
            .map(Measure::key);
    let is_served = |(name, sample): &(Name, Sample)| {
        let mut zones =
            run.iter().filter(|it| it.0.metric == name.metric && it.0.scope == name.scope);
        match name.metric {
            it if it == ROUTE_ANSWER => Some(*sample != Sample::Never),
            it => witnesses.contains(&it.key).then(|| zones.any(|it| it.1 != Sample::Never)),
        }
    };
    run.iter().filter_map(is_served).min()
}

impl Goals {
    /// `samples` are those of the row.
    pub(crate) fn add(&mut self, row: &RunRow, samples: &[(Name, Sample)]) {
        self.1.add(samples);
        for (index, verdict) in row.root.verdicts.iter().enumerate() {
            // Rows of releases up to 0.1.6 have only the verdicts.
            let name = || format!("expect[{index}]");
            let goal = self.count(Kind::Expectation(index), &name, verdict.held);
            let Some(it) = row.expectations.get(index) else { continue };
            goal.words.clone_from(&it.expected);
            goal.seeds_ppm = it.seeds_ppm;
            if let Some(figure) = &it.figure {
                goal.limits = Some(figure.limits);
                goal.samples.push(figure.value);
                goal.excess += if verdict.held { 0.0 } else { excess(figure.value, figure.limits) };
            }
        }
        if let Some(is_answered) = is_answered(samples) {
            self.count(Kind::Answers, &|| "the clients get answers".into(), is_answered);
        }
        self.count(Kind::Invariants, &|| "no invariant is violated".into(), row.root.broken() == 0);
    }

    fn count(&mut self, kind: Kind, words: &dyn Fn() -> String, is_held: bool) -> &mut Goal {
        let at = self.0.iter().position(|it| it.kind == kind).unwrap_or_else(|| {
            self.0.push(Goal {
                kind,
                words: words(),
                seeds_ppm: PPM,
                runs: 0,
                held: 0,
                limits: None,
                samples: Vec::new(),
                excess: 0.0,
            });
            self.0.len() - 1
        });
        let goal = &mut self.0[at];
        goal.runs += 1;
        goal.held += usize::from(is_held);
        goal
    }

    pub(crate) fn get(&self, kind: Kind) -> Option<&Goal> {
        self.0.iter().find(|it| it.kind == kind)
    }

    pub(crate) fn expectations(&self) -> impl Iterator<Item = &Goal> + Clone {
        self.0.iter().filter(|it| matches!(it.kind, Kind::Expectation(_)))
    }

    pub(crate) fn are_met(&self) -> bool {
        self.0.iter().all(Goal::is_met)
    }

    pub(crate) fn distance(&self) -> f64 {
        self.0.iter().map(Goal::distance).sum()
    }
}
