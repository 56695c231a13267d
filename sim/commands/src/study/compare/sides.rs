//! The answer of a comparison, which its page and the terminal share: where the expectations hold, and what differs most.

use uwasa_sim_engine::results::metric_table::Unit;
use uwasa_sim_scenario::{Caveat, Spec};

use super::{Comparison, Metric, PAIRS_WANTED};
use crate::study::sweep::{
    Collector, Figure, Finding, Goal, Goals, Name, RunRow, Series, Verdicts, fill_with_usual,
    varying,
};

pub(crate) const LETTERS: [&str; 2] = ["A", "B"];
/// The most figures that are shown beside those of the expectations.
const DIFFERING_MAX: usize = 4;

/// The runs of one side.
pub(crate) struct Side {
    /// Its file, and the changes that the other side lacks.
    pub(crate) name: String,
    /// Whose agent it simulates.
    pub(crate) agent: String,
    caveats: Vec<Caveat>,
    pub(crate) goals: Goals,
    /// The figures of each run.
    runs: Vec<Vec<Series>>,
}

impl Side {
    pub(crate) fn new(name: String, spec: &Spec) -> Self {
        Self {
            name,
            agent: spec.agent(),
            caveats: spec.caveats(),
            goals: Goals::default(),
            runs: Vec::new(),
        }
    }

    pub(crate) fn add(&mut self, row: &RunRow) {
        let (samples, mut all) = (row.samples(), Collector::default());
        self.goals.add(row, &samples);
        all.add_run(&samples);
        self.runs.push(all.series);
    }

    /// One sample of each figure for each seed, as the comparison pairs them.
    pub(super) fn series(&self) -> Vec<Series> {
        super::per_seed(&self.runs)
    }
}

/// Two sides over the same seeds.
pub(crate) struct Compared {
    pub(crate) sides: [Side; 2],
    /// The changes of both sides, as flags that each begin with a space.
    shared: String,
    pub(crate) seeds: Vec<u64>,
    pub(crate) comparison: Comparison,
    /// Those of each side.
    figures: [Vec<Figure>; 2],
}

impl Compared {
    pub(crate) fn new(sides: [Side; 2], seeds: Vec<u64>) -> Self {
        let figures = sides.each_ref().map(|it| Figure::all(&it.series()));
        let comparison = Comparison::of(&sides[0].runs, &sides[1].runs);
        Self { sides, shared: String::new(), seeds, comparison, figures }
    }

    pub(crate) fn sharing(self, shared: String) -> Self {
        Self { shared, ..self }
    }

    /// A label and a text for each side, and for the changes that they share.
    pub(crate) fn legend(&self) -> impl Iterator<Item = (&'static str, &str)> {
        let sides = LETTERS.into_iter().zip(self.sides.iter().map(|it| it.name.as_str()));
        sides.chain(self.shared.strip_prefix(' ').map(|it| ("both", it)))
    }

    /// Whose agents are simulated.
    pub(crate) fn agents(&self) -> String {
        let [a, b] = self.sides.each_ref().map(|it| &it.agent);
        if a == b { format!("on {a}") } else { format!("A on {a}, B on {b}") }
    }

    /// The sentences that answer the comparison.
    pub(crate) fn findings(&self) -> Vec<Finding> {
        let mut verdicts = Verdicts::default();
        self.sides.iter().for_each(|it| verdicts.add(&it.goals));
        let place = |holds: &[bool]| match holds {
            [true, true] => "with both A and B".into(),
            [true, false] => "with A, but not with B".into(),
            [false, true] => "with B, but not with A".into(),
            _ => "with neither A nor B".into(),
        };
        let mut findings = verdicts.findings(&place, &|at| LETTERS[at].into());
        let both_expect = self.sides.iter().all(|it| it.goals.expectations().next().is_some());
        if both_expect && self.expectations().iter().flatten().any(Option::is_none) {
            let is_down = self.sides.iter().any(|it| it.goals.1.outage > 0);
            findings[usize::from(is_down)].text +=
                " Their expectations differ, and each side is judged by its own.";
        }
        let [a, b] = self.sides.each_ref().map(|it| &it.caveats);
        findings.extend(a.iter().filter(|it| b.contains(it)).map(Finding::of_caveat));
        for (letter, own, other) in [(LETTERS[0], a, b), (LETTERS[1], b, a)] {
            let only_here = own.iter().filter(|it| !other.contains(it));
            findings.extend(
                only_here
                    .map(|it| Finding { is_good: false, text: format!("{letter}: {}", it.text) }),
            );
        }
        findings
    }

    /// The largest difference in one sentence.
    pub(crate) fn remark(&self) -> String {
        let largest = self.largest(false).into_iter().next();
        match largest.and_then(|name| Some((name.title(), self.medians(&name)?))) {
            Some((title, [a, b])) => {
                format!("{title}: {a} with A, and {b} with B. No figure differs more.")
            }
            None if self.certain().next().is_some() => "The figures differ only slightly.".into(),
            None => "No figure differs by more than chance.".into(),
        }
    }

    /// The medians of a figure with their unit; `None` for a verdict.
    pub(crate) fn medians(&self, name: &Name) -> Option<[String; 2]> {
        let [a, b] = self.figures.each_ref().map(|all| Figure::find(all, name));
        Some([a?.median(), b?.median()])
    }

    /// How B differs in a figure. The sentence of a share counts from 0 to 1, which would contradict medians in percent.
    pub(crate) fn difference(&self, name: &Name, metric: &Metric) -> String {
        let is_share =
            Figure::find(&self.figures[0], name).is_some_and(|it| it.unit == Unit::Share);
        match metric
            .effect
            .filter(|_| is_share && metric.differs() && metric.a.never == metric.b.never)
        {
            Some(it) => {
                let [mean, low, high] = [it.mean, it.low, it.high].map(|it| 100.0 * it);
                format!("{mean:+.2} percentage points [{low:+.2}, {high:+.2}]")
            }
            None => metric.words.clone(),
        }
    }

    /// The expectations of both sides, paired by their words. Those that a side misses come first.
    pub(crate) fn expectations(&self) -> Vec<[Option<&Goal>; 2]> {
        let mut pairs =
            Vec::from_iter(self.sides[0].goals.expectations().map(|it| [Some(it), None]));
        for goal in self.sides[1].goals.expectations() {
            let is_open = |[a, b]: &&mut [Option<&Goal>; 2]| {
                b.is_none() && a.is_some_and(|it| it.words == goal.words)
            };
            match pairs.iter_mut().find(is_open) {
                Some(pair) => pair[1] = Some(goal),
                None => pairs.push([None, Some(goal)]),
            }
        }
        let (met, missed): (Vec<_>, Vec<_>) =
            pairs.into_iter().partition(|pair| pair.iter().flatten().all(|it| it.is_met()));
        [missed, met].concat()
    }

    /// The figures that differ by more than chance.
    fn certain(&self) -> impl Iterator<Item = (&Name, &Metric)> {
        let Comparison { names, metrics, .. } = &self.comparison;
        names.iter().zip(metrics).filter(|(name, it)| it.differs() && self.medians(name).is_some())
    }

    /// Those that differ most. `is_beside_expectations` leaves out the figures that an expectation already shows.
    pub(super) fn largest(&self, is_beside_expectations: bool) -> Vec<Name> {
        let (certain, none) = (Vec::from_iter(self.certain().map(|it| it.0)), Goals::default());
        let [a, b] = self.figures.each_ref().map(|all| {
            Vec::from_iter(all.iter().filter(|it| certain.contains(&&it.name)).cloned())
        });
        let goals =
            self.sides.each_ref().map(|it| if is_beside_expectations { &it.goals } else { &none });
        varying(&[(goals[0], &a), (goals[1], &b)], DIFFERING_MAX)
    }

    /// The largest differences, or else a few small ones. Without expectations, the usual figures follow them.
    pub(crate) fn shown(&self) -> Vec<(&Name, &Metric)> {
        let mut shown = self.largest(false);
        if self.expectations().is_empty() {
            fill_with_usual(&mut shown, &self.figures[0], DIFFERING_MAX + 1);
        } else if shown.is_empty() {
            return self.certain().take(DIFFERING_MAX / 2).collect();
        }
        let Comparison { names, metrics, .. } = &self.comparison;
        let on_both_sides = shown.iter().filter(|name| self.medians(name).is_some());
        on_both_sides.filter_map(|name| names.iter().zip(metrics).find(|it| it.0 == name)).collect()
    }

    /// Warns that there are too few seeds.
    pub(crate) fn caveat(&self) -> Option<String> {
        (self.seeds.len() < PAIRS_WANTED).then(|| {
            format!("fewer than {PAIRS_WANTED} seeds: the confidence intervals are too narrow")
        })
    }
}
