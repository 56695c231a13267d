//! Real agents over the simulated band: the same quantity measured both ways, in one chart.
//!
//! The report of `sim run --real` has these charts, and `sim overlay` draws them for measurements from a file.

use uwasa_sim_base::{count, counted, quantile, quantile_among, seconds, sorted};
use uwasa_sim_engine::results::metrics::SeedResult;
use uwasa_sim_scenario::Scenario;
use uwasa_sim_summary::PoolSummary;

use super::axis::{Axis, round_up};
use super::chart::{BLUE, Band, Chart, Curve, Stroke, VERMILLION};
use super::facts::Facts;
use super::figures::{Figure, POINTS, fan_curves};
use super::stats::{Fan, fans, grid};
use super::{ReportError, canvas, flags};

/// The beginning of the names of the charts in the report of a real run.
pub(super) const REAL: &str = "real-";

/// One run's answer to "who had it when".
#[derive(Clone, Debug)]
pub struct Course {
    pub audience: u32,
    /// Ascending, in seconds.
    pub delays: Vec<f64>,
}

impl Course {
    fn share(&self, t: f64) -> f64 {
        let have = self.delays.partition_point(|&delay| delay <= t);
        (100.0 * count(have) / f64::from(self.audience.max(1))).min(100.0)
    }

    pub fn reached(&self, permille: u32) -> Option<f64> {
        quantile_among(&self.delays, self.audience as usize, permille as usize)
    }
}

/// One quantity, simulated and measured.
#[derive(Clone, Debug)]
pub struct Pair {
    pub stem: &'static str,
    pub title: &'static str,
    pub across: &'static str,
    pub up: &'static str,
    pub simulated: Vec<Course>,
    pub measured: Vec<Course>,
}

impl Pair {
    /// Its chart as files by name: SVG and PNG.
    pub fn files(&self, scenario: &Scenario) -> Result<[(String, Vec<u8>); 2], ReportError> {
        let chart = chart(&Facts::new(scenario), self);
        let svg = canvas::svg(&chart, self.title, canvas::FILE)?;
        Ok([
            (format!("{}.svg", self.stem), svg.into_bytes()),
            (format!("{}.png", self.stem), canvas::png(&chart)?),
        ])
    }
}

/// The charts that draw the runs of `sim run --real` over the simulated seeds.
pub(super) fn real_figures(pool: &PoolSummary<'_>) -> Vec<Figure> {
    let Some(real) = &pool.real else { return Vec::new() };
    let facts = Facts::new(pool.scenario);
    let both = pairs(&real.simulated).into_iter().zip(pairs(&pool.results));
    let pairs = both.map(|(pair, real)| Pair { measured: real.simulated, ..pair });
    let pairs = pairs.filter(|pair| !pair.simulated.is_empty() && !pair.measured.is_empty());
    let charts = pairs.map(|pair| (pair.stem, chart(&facts, &pair)));
    let figure = |(stem, chart): (&str, Chart)| Figure {
        stem: format!("{REAL}{stem}"),
        title: chart.title.clone(),
        caption: String::new(),
        chart: Some(chart),
    };
    charts.chain([("view", view_chart(&facts, pool, &real.simulated))]).map(figure).collect()
}

/// The share of the pairs of live nodes that see each other, over the whole run.
fn view_chart(facts: &Facts, pool: &PoolSummary<'_>, simulated: &[SeedResult]) -> Chart {
    let end = seconds(pool.scenario.duration);
    let share = |result: &SeedResult, t: f64| {
        let before = result.convergence.partition_point(|it| seconds(it.at) <= t);
        before.checked_sub(1).map_or(0.0, |it| 100.0 * result.convergence[it].share)
    };
    let over = |results: &[SeedResult]| fans(grid(end, POINTS), results, share);
    let (curves, bands) =
        overlaid(&over(simulated), &over(&pool.results), [simulated.len(), pool.results.len()]);
    Chart {
        title: "Nodes that see each other: simulated and measured".into(),
        subtitle: facts.setting(simulated.len()),
        x: Axis::to("time in seconds", end),
        y: Axis::percent("pairs of live nodes that see each other alive"),
        curves,
        bands,
        flags: flags::of(pool.shown_scenario()),
        ..Chart::default()
    }
}

fn overlaid(
    simulated: &[(f64, Fan)],
    measured: &[(f64, Fan)],
    [seeds, runs]: [usize; 2],
) -> (Vec<Curve>, Vec<Band>) {
    let (mut curves, bands) = fan_curves(simulated, seeds, BLUE);
    if let Some(curve) = curves.first_mut() {
        curve.label = format!("simulator, {}", curve.label);
    }
    // One run has no percentiles.
    curves.extend(measured_curves(measured, runs).into_iter().take(if runs == 1 { 1 } else { 3 }));
    (curves, bands)
}

/// The events, crashes and leaves of the simulated seeds. The caller adds what was measured.
pub fn pairs(results: &[SeedResult]) -> Vec<Pair> {
    let simulated = |delays: &[u64], audience: u32| Course {
        audience,
        delays: delays.iter().map(|&delay| seconds(delay)).collect(),
    };
    let departures = |kind: &str| {
        let all = results.iter().flat_map(|result| &result.departures);
        all.filter(|it| it.kind == kind).map(|it| simulated(&it.delays, it.observers)).collect()
    };
    let events = results.iter().flat_map(|result| &result.events);
    vec![
        Pair {
            stem: "event",
            title: "Event dissemination: simulated and measured",
            across: "seconds since the event was sent",
            up: "nodes that have the event",
            simulated: events.map(|it| simulated(&it.delays, it.audience)).collect(),
            measured: Vec::new(),
        },
        Pair {
            stem: "crash",
            title: "Crash detection: simulated and measured",
            across: "seconds since the crash",
            up: "observers that have marked it failed",
            simulated: departures("crash"),
            measured: Vec::new(),
        },
        Pair {
            stem: "leave",
            title: "Leave detection: simulated and measured",
            across: "seconds since the leave began",
            up: "observers that have marked it left",
            simulated: departures("leave"),
            measured: Vec::new(),
        },
    ]
}

fn chart(facts: &Facts, pair: &Pair) -> Chart {
    let latest = pair.simulated.iter().chain(&pair.measured).filter_map(|it| it.reached(990));
    let latest = sorted(latest);
    let end = round_up(1.1 * quantile(&latest, 980).unwrap_or(1.0));
    let over = |courses: &[Course]| fans(grid(end, POINTS), courses, Course::share);
    let counts = [pair.simulated.len(), pair.measured.len()];
    let (curves, bands) = overlaid(&over(&pair.simulated), &over(&pair.measured), counts);
    Chart {
        title: pair.title.into(),
        subtitle: facts.setting(pair.simulated.len()),
        x: Axis::to(pair.across, end),
        y: Axis::percent(pair.up),
        curves,
        bands,
        ..Chart::default()
    }
}

/// The median of the agents, and where nine out of ten of their runs lie.
fn measured_curves(fans: &[(f64, Fan)], runs: usize) -> [Curve; 3] {
    let curve = |label: String, share: fn(Fan) -> f64, stroke, width| Curve {
        label,
        points: fans.iter().map(|&(t, fan)| (t, share(fan))).collect(),
        color: VERMILLION,
        stroke,
        width,
    };
    [
        curve(
            format!("real agents, median of {}", counted(runs, "run")),
            |fan| fan.mid,
            Stroke::Solid,
            3.0,
        ),
        curve("their 5th and 95th percentile".into(), |fan| fan.low, Stroke::Dashed, 1.8),
        curve(String::new(), |fan| fan.high, Stroke::Dashed, 1.8),
    ]
}
