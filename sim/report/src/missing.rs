//! How many members are missing: those that are away, and those that run but are not on the others' lists.

use std::collections::BTreeMap;

use uwasa_core::collections::Order as _;
use uwasa_sim_base::{count, counted, seconds, trimmed};
use uwasa_sim_engine::results::metrics::{Departure, SeedResult};
use uwasa_sim_scenario::Nanos;
use uwasa_sim_summary::PoolSummary;

use super::axis::{Axis, round_up};
use super::chart::{BLUE, Chart, Curve, Stroke, VERMILLION};
use super::facts::Facts;
use super::figures::{Figure, fan_curves};
use super::stats::{Fan, fans, grid};
use super::{flags, timeline};

/// Name of its files.
pub(super) const STEM: &str = "missing";
/// Columns of the picture: few enough that what comes every few seconds is in each of them.
const COLUMNS: u32 = 120;
/// Most steps in which the news of one departure is drawn.
const STEPS_MAX: usize = 20;
const STILL: &str = "Red: how many of them the average live member still lists, because the update has not reached it.";
const UNSEEN: &str = "Red: live members that the average live member does not list as alive. When both lines are at zero, all members are up \
    and see each other.";

/// When processes are started again, by the seed if each draws its own faults, and by the name of their node; times ascend.
pub(super) struct Returns<'a>(BTreeMap<(Option<u64>, &'a str), Vec<Nanos>>);

impl<'a> Returns<'a> {
    pub(super) fn new(pool: &PoolSummary<'a>) -> Self {
        let shared =
            pool.results.iter().all(|it| it.restarts.is_none()).then(|| pool.scenario.restarts());
        let drawn =
            pool.results.iter().filter_map(|it| Some((Some(it.seed), it.restarts.as_ref()?)));
        let mut all: BTreeMap<_, Vec<Nanos>> = BTreeMap::new();
        for (seed, restarts) in drawn.chain(shared.iter().map(|it| (None, it))) {
            for &(node, at) in restarts {
                all.entry((seed, pool.scenario.node_name(node))).or_default().push(at);
            }
        }
        all.values_mut().for_each(|times| times.order());
        Self(all)
    }

    /// When the node is started again for the first time from `at` on.
    fn after(&self, result: &SeedResult, node: &str, at: Nanos) -> Option<Nanos> {
        let times =
            [Some(result.seed), None].into_iter().find_map(|seed| self.0.get(&(seed, node)))?;
        times.get(times.partition_point(|&start| start < at)).copied()
    }

    /// Of the departures for which `is_meant` holds: how many ended with a restart before every observer had noticed, and how many
    /// there are.
    pub(super) fn back_first(
        pool: &PoolSummary<'a>,
        is_meant: &dyn Fn(&Departure) -> bool,
    ) -> [usize; 2] {
        let returns = Self::new(pool);
        let all =
            pool.results.iter().flat_map(|run| run.departures.iter().map(move |it| (run, it)));
        let meant = all.filter(|it| is_meant(it.1));
        let back = meant.clone().filter(|(run, it)| {
            it.delays.len() < it.observers as usize && returns.after(run, &it.node, it.at).is_some()
        });
        [back.count(), meant.count()]
    }

    /// How many members are away from each moment on: stopped or leaving, and not started again.
    pub(super) fn away(&self, result: &SeedResult) -> Vec<(Nanos, usize)> {
        let mut steps: Vec<(Nanos, bool)> = Vec::new();
        for gone in &result.departures {
            steps.push((gone.at, true));
            steps.extend(self.after(result, &gone.node, gone.at).map(|at| (at, false)));
        }
        // Who comes back in the instant in which another goes is back first.
        steps.order();
        let mut levels: Vec<(Nanos, usize)> = vec![(0, 0)];
        for (at, goes) in steps {
            let now = levels.last().map_or(0, |last| last.1);
            levels.push((at, if goes { now + 1 } else { now.saturating_sub(1) }));
        }
        levels
    }
}

/// How many of those that are away the average running member still has on its list, from each moment on.
fn still_listed(returns: &Returns<'_>, result: &SeedResult) -> Vec<(f64, f64)> {
    let mut steps: Vec<(Nanos, f64)> = Vec::new();
    for gone in result.departures.iter().filter(|it| it.observers > 0) {
        let back = returns.after(result, &gone.node, gone.at).unwrap_or(Nanos::MAX);
        let mut left = 1.0;
        steps.push((gone.at, left));
        // A few steps for each draw the same curve as one for each observer.
        let stride = gone.delays.len().div_ceil(STEPS_MAX).max(1);
        for (index, chunk) in gone.delays.chunks(stride).enumerate() {
            let at = gone.at + chunk.last().copied().unwrap_or(0);
            if at >= back {
                break;
            }
            let have = count(index * stride + chunk.len()) / f64::from(gone.observers);
            steps.push((at, (1.0 - have).max(0.0) - left));
            left = (1.0 - have).max(0.0);
        }
        if back < Nanos::MAX {
            steps.push((back, -left));
        }
    }
    steps.order_by(|one, two| one.0.cmp(&two.0).then(one.1.total_cmp(&two.1)));
    let mut level = 0.0;
    let mut levels = vec![(0.0, 0.0)];
    for (at, step) in steps {
        level += step;
        levels.push((seconds(at), level.max(0.0)));
    }
    levels
}

/// Who is missing over the whole run; `None` if there is no series of who sees whom. An update has so many moments that the
/// series leaves some out, so its picture is made of departures, each of which is known exactly.
pub(super) fn figure(facts: &Facts, pool: &PoolSummary<'_>, update: bool) -> Option<Figure> {
    let (scenario, results) = (pool.shown_scenario(), &pool.results);
    let end = seconds(scenario.duration);
    let known: Vec<&SeedResult> = results.iter().filter(|it| !it.convergence.is_empty()).collect();
    if known.is_empty() || end <= 0.0 {
        return None;
    }
    let width = end / f64::from(COLUMNS);
    let returns = Returns::new(pool);
    let gone = highest(width, &known, |it| {
        returns.away(it).into_iter().map(|(at, away)| (seconds(at), count(away))).collect()
    });
    let second = highest(width, &known, |it| {
        if update {
            return still_listed(&returns, it);
        }
        it.convergence.iter().map(|point| (seconds(point.at), point.unlisted())).collect()
    });
    let top = second.iter().chain(&gone).map(|(_, fan)| fan.high).fold(0.0, f64::max);
    let (mut curves, bands) = fan_curves(&second, known.len(), VERMILLION);
    let (label, meaning) = if update {
        ("down, but listed as alive", STILL)
    } else {
        ("live, but not listed as alive", UNSEEN)
    };
    curves.iter_mut().for_each(|it| it.label = label.into());
    curves.push(Curve {
        label: "down: stopped or leaving".into(),
        points: gone.iter().map(|&(x, fan)| (x, fan.mid)).collect(),
        color: BLUE,
        stroke: Stroke::Solid,
        width: 3.0,
    });
    let title = "Missing members";
    let chart = Chart {
        title: title.into(),
        subtitle: facts.setting(results.len()),
        x: Axis::to("time in seconds", end),
        y: Axis::to("members", round_up((1.12 * top).max(2.0))),
        curves,
        bands,
        flags: flags::of(scenario),
        ..Chart::default()
    };
    let runs = if known.len() > 1 {
        format!(" Lines are medians of {}.", counted(known.len(), "run"))
    } else {
        String::new()
    };
    let caption = format!(
        "Blue: members that are stopped or leaving, and not yet restarted. {meaning} The chart shows the maximum of each \
         {} s.{runs}{}",
        trimmed(width, 3),
        timeline::marked(scenario)
    );
    Some(Figure { stem: STEM.into(), title: title.into(), caption, chart: Some(chart) })
}

/// For each column of the picture, the highest level of every run in it, as a fan. A level lasts until the next.
fn highest(
    width: f64,
    runs: &[&SeedResult],
    levels: impl Fn(&SeedResult) -> Vec<(f64, f64)>,
) -> Vec<(f64, Fan)> {
    let runs: Vec<Vec<(f64, f64)>> = runs.iter().map(|run| levels(run)).collect();
    let within = |levels: &Vec<(f64, f64)>, from: f64| {
        let first = levels.partition_point(|&(at, _)| at <= from + 1e-9).saturating_sub(1);
        let inside = levels[first..].iter().take_while(|&&(at, _)| at < from + width - 1e-9);
        inside.map(|&(_, level)| level).fold(0.0, f64::max)
    };
    fans(grid(width * f64::from(COLUMNS), COLUMNS), &runs, within)
}
