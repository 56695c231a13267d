//! The answer of a whole sweep, which its page and the terminal share: where the expectations hold, and what varies.

use std::cmp::Reverse;

use uwasa_core::collections::Order as _;
use uwasa_sim_engine::results::metric_table::{FAILOVER, RECOVERY, SPLIT_DETECTED};

use super::boundary::{edge, place};
use super::figures::{fill_with_usual, varying};
use super::findings::{Finding, Verdicts, result};
use super::goals::{Goal, Goals, Kind};
use super::grid::Grid;
use super::plan::Manifest;
use super::{Figure, Name, Series};

/// A larger grid has no readable picture. It keeps only its verdicts, so that memory does not limit a sweep.
pub(super) const POINTS_MAX: usize = 1_000;
/// The most figures that are shown beside those of the expectations.
const VARYING_MAX: usize = 4;
/// The keys of the times that the pictures show.
pub(super) const MAIN_TIMES: [&str; 4] = [FAILOVER.key, "t100", RECOVERY.key, SPLIT_DETECTED.key];
/// The most of those that get a chart each. Every name of an event has its own time.
const MAIN_TIMES_MAX: usize = 6;

/// The results at one point of the grid.
pub(crate) struct PointResult {
    pub(crate) goals: Goals,
    pub(super) figures: Vec<Figure>,
}

pub(crate) struct Overview {
    pub(super) scenario: String,
    /// The axes that have several values, with their labels.
    pub(crate) axes: Grid,
    pub(super) seeds: usize,
    /// Empty if the grid has more than [`POINTS_MAX`] points.
    pub(crate) points: Vec<PointResult>,
    verdicts: Verdicts,
    /// What the first run that has one warns of.
    pub(crate) warning: Option<String>,
    pub(super) agent: Option<String>,
    caveats: Vec<uwasa_sim_scenario::Caveat>,
}

impl Overview {
    pub(super) fn new(manifest: &Manifest, axes: Grid) -> Self {
        let Manifest { scenario, agent, caveats, seeds, .. } = manifest.clone();
        let (points, verdicts, warning) = Default::default();
        Self { scenario, axes, seeds: seeds.len(), points, verdicts, warning, agent, caveats }
    }

    /// Adds the next point.
    pub(super) fn add(&mut self, goals: Goals, series: &[Series]) {
        self.verdicts.add(&goals);
        if self.axes.len() <= POINTS_MAX {
            self.points.push(PointResult { goals, figures: Figure::all(series) });
        }
    }

    /// The sentence that answers the sweep. More follow if clients get no answers or invariants are violated.
    pub(crate) fn findings(&self) -> Vec<Finding> {
        let name = |at| self.axes.point(at).to_string();
        let mut findings = self.verdicts.findings(&|holds| place(&self.axes, holds), &name);
        findings.extend(self.caveats.iter().map(Finding::of_caveat));
        findings
    }

    /// The sentence on the outages that have not ended. A shard lacks runs, so it cannot say at which points there are none.
    pub(super) fn outage(&self, is_whole: bool) -> Option<Finding> {
        self.verdicts.outage(&|holds| {
            if is_whole { place(&self.axes, holds) } else { "in this shard".into() }
        })
    }

    /// What is missed at the point where the first finding changes, or else that the scenario expects nothing.
    pub(crate) fn remark(&self) -> Option<String> {
        let Some(holds) = self.verdicts.of_expectations() else {
            return Some("The scenario has no expectations.".into());
        };
        let index = edge(&self.axes, holds)?;
        let mut missed = self.points.get(index)?.goals.expectations().filter(|it| !it.is_met());
        let first = missed.next()?;
        let point = self.axes.point(index);
        let place = if point.0.is_empty() { String::new() } else { format!(" at {point}") };
        let more = match missed.count() {
            0 => String::new(),
            1 => " One more is missed there.".into(),
            more => format!(" {more} more are missed there."),
        };
        Some(format!("Missed{place}: {} ({}).{more}", first.words, first.measured()))
    }

    /// Each expectation at the first point that has it. Those that most points miss come first.
    pub(crate) fn expectations(&self) -> Vec<&Goal> {
        let mut all: Vec<&Goal> = Vec::new();
        for goal in self.points.iter().flat_map(|it| it.goals.expectations()) {
            all.extend(all.iter().all(|it| it.kind != goal.kind).then_some(goal));
        }
        all.order_by_key(|it| Reverse(self.misses(it.kind)));
        all
    }

    /// The number of points that miss a goal.
    pub(crate) fn misses(&self, kind: Kind) -> usize {
        self.points.iter().filter_map(|it| it.goals.get(kind)).filter(|it| !it.is_met()).count()
    }

    /// The words of an expectation. An axis can change them, as `expect[0].detected.within` does.
    pub(crate) fn words(&self, goal: &Goal) -> String {
        let mut all = self.points.iter().filter_map(|it| it.goals.get(goal.kind));
        if all.all(|it| it.words == goal.words) {
            return goal.words.clone();
        }
        format!("{} (at the first point; the grid changes this expectation)", goal.words)
    }

    /// The figures that vary most over the grid.
    pub(crate) fn varying(&self) -> Vec<Name> {
        let sets = Vec::from_iter(self.points.iter().map(|it| (&it.goals, &it.figures[..])));
        varying(&sets, VARYING_MAX)
    }

    /// The columns of the terminal's table beside those of the expectations.
    pub(crate) fn columns(&self) -> Vec<Name> {
        let mut names = self.varying();
        if let Some(first) = self.points.first().filter(|_| self.expectations().is_empty()) {
            fill_with_usual(&mut names, &first.figures, VARYING_MAX);
        }
        names
    }

    /// The figures for which `is_wanted` holds, each once.
    pub(super) fn names(&self, is_wanted: &dyn Fn(&Name) -> bool) -> Vec<Name> {
        let mut names = Vec::new();
        for Figure { name, .. } in self.points.iter().flat_map(|it| &it.figures) {
            names.extend((is_wanted(name) && !names.contains(name)).then(|| name.clone()));
        }
        names
    }

    /// The times for which people ask first, such as that until an event has reached all nodes.
    pub(super) fn main_times(&self) -> Vec<Name> {
        let mut names = self.names(&|it| MAIN_TIMES.contains(&it.metric.key));
        names.truncate(MAIN_TIMES_MAX);
        names
    }

    /// A figure at each point; `None`: that point does not have it.
    pub(super) fn figure(&self, name: &Name) -> Vec<Option<&Figure>> {
        self.points.iter().map(|it| Figure::find(&it.figures, name)).collect()
    }

    /// A row of headings, and a row for each point: its values, its verdict, the seeds that met each of `goals` with the worst
    /// figure, and the median of each of `figures`. The headings of the goals are their numbers from 1.
    pub(crate) fn table(&self, goals: &[&Goal], figures: &[Name]) -> Vec<Vec<String>> {
        let mut head = Vec::from_iter(self.axes.0.iter().map(|it| it.key.clone()));
        head.push("result".into());
        head.extend((1..=goals.len()).map(|number| format!("[{number}] met, worst")));
        head.extend(figures.iter().map(Name::short));
        let mut table = vec![head];
        for (index, point) in self.points.iter().enumerate() {
            let mut row = Vec::from_iter(self.axes.point(index).0.into_iter().map(|it| it.1));
            row.push(result(&point.goals));
            for goal in goals.iter().map(|it| point.goals.get(it.kind)) {
                row.push(goal.map_or_else(|| "-".into(), cell));
            }
            for figure in figures.iter().map(|name| Figure::find(&point.figures, name)) {
                row.push(figure.map_or_else(|| "-".into(), Figure::median));
            }
            table.push(row);
        }
        table
    }
}

/// `3/10, 5.1 s`.
pub(crate) fn cell(goal: &Goal) -> String {
    let worst = goal.median_and_worst().map(|[_, worst]| format!(", {worst}"));
    format!("{}/{}{}", goal.held, goal.runs, worst.unwrap_or_default())
}
