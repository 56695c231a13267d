//! Real agents over the simulated band: the same quantity measured both ways, in one chart and in one table.

use std::path::{Path, PathBuf};

use serde::Deserialize;
use thiserror::Error;
use uwasa_sim_base::{count, counted, folder, input, quantile, quantile_among, seconds, sorted};
use uwasa_sim_engine::results::PoolSummary;
use uwasa_sim_engine::results::metrics::SeedResult;
use uwasa_sim_scenario::Scenario;

use super::axis::{Axis, round_up};
use super::chart::{BLUE, Band, Chart, Curve, Stroke, VERMILLION};
use super::facts::Facts;
use super::figures::{Figure, POINTS, fan_curves};
use super::stats::{Fan, fans, grid};
use super::{ReportError, canvas, flags};

/// The beginning of the names of the charts in the report of a real run.
pub(super) const REAL: &str = "real-";
/// Shares of the audience whose times are in the table, in permille.
const SHARES: [(u32, &str); 4] = [(500, "50 %"), (950, "95 %"), (990, "99 %"), (1_000, "all")];

/// Why measurements cannot be used.
#[derive(Debug, Error)]
pub enum MeasuredError {
    /// The file cannot be read.
    #[error("cannot read {}: {source}", path.display())]
    Read {
        /// The file.
        path: PathBuf,
        /// Why not.
        source: std::io::Error,
    },
    /// A line is no measurement.
    #[error("{}:{line}: {source}", path.display())]
    Line {
        /// Which file.
        path: PathBuf,
        /// Which line of it.
        line: usize,
        /// What is wrong with it.
        source: serde_json::Error,
    },
    /// There is nothing to compare.
    #[error("{}: none of its events or departures is in the scenario", path.display())]
    Nothing {
        /// Which file.
        path: PathBuf,
    },
}

/// A line of a swarm's report; what is not compared here is skipped.
#[derive(Debug, Deserialize)]
#[serde(tag = "kind", rename_all = "kebab-case")]
enum Line {
    Event {
        audience: u32,
        delays_s: Vec<f64>,
    },
    Departure {
        how: String,
        observers: u32,
        delays_s: Vec<f64>,
    },
    #[serde(other)]
    Other,
}

/// One run's answer to "who had it when".
#[derive(Clone, Debug)]
struct Course {
    audience: u32,
    /// Ascending, in seconds.
    delays: Vec<f64>,
}

impl Course {
    fn share(&self, t: f64) -> f64 {
        let have = self.delays.partition_point(|&delay| delay <= t);
        (100.0 * count(have) / f64::from(self.audience.max(1))).min(100.0)
    }

    fn reached(&self, permille: u32) -> Option<f64> {
        quantile_among(&self.delays, self.audience as usize, permille as usize)
    }
}

/// One quantity, simulated and measured.
#[derive(Clone, Debug)]
struct Pair {
    stem: &'static str,
    title: &'static str,
    across: &'static str,
    up: &'static str,
    simulated: Vec<Course>,
    measured: Vec<Course>,
}

/// What agents measured.
#[derive(Debug)]
pub struct Measured {
    path: PathBuf,
    lines: Vec<Line>,
}

impl Measured {
    /// Reads the lines of swarms' reports.
    ///
    /// # Errors
    ///
    /// [`MeasuredError`] if it cannot be read, or nothing in it can be compared with any scenario.
    pub fn read(path: &Path) -> Result<Self, MeasuredError> {
        let lines = read(path)?;
        if lines.iter().all(|line| matches!(line, Line::Other)) {
            return Err(MeasuredError::Nothing { path: path.to_path_buf() });
        }
        Ok(Self { path: path.to_path_buf(), lines })
    }
}

/// What [`draw`] made.
#[derive(Debug)]
pub struct Overlay {
    /// The pictures.
    pub files: Vec<PathBuf>,
    /// The figures as a table in Markdown.
    pub table: String,
}

/// Draws the measurements of real agents over `results`, into `out`.
///
/// # Errors
///
/// If the measurements do not fit the scenario, or a chart cannot be written.
pub fn draw(
    scenario: &Scenario,
    results: &[SeedResult],
    measured: &Measured,
    out: &Path,
) -> Result<Overlay, OverlayError> {
    let facts = Facts::new(scenario);
    let mut pairs = pairs(results, &measured.lines);
    pairs.retain(|pair| !pair.simulated.is_empty() && !pair.measured.is_empty());
    if pairs.is_empty() {
        return Err(MeasuredError::Nothing { path: measured.path.clone() }.into());
    }
    let mut files = Vec::new();
    for pair in &pairs {
        let chart = chart(&facts, pair);
        let svg = canvas::svg(&chart, pair.title, canvas::FILE).map_err(ReportError::from)?;
        files.push((format!("{}.svg", pair.stem), svg.into_bytes()));
        files.push((format!("{}.png", pair.stem), canvas::png(&chart).map_err(ReportError::from)?));
    }
    let files = folder::exchange(out, &files, &is_ours).map_err(ReportError::from)?;
    Ok(Overlay { files, table: table(&pairs) })
}

/// The charts that draw the runs of `sim run --real` over the simulated seeds.
pub(super) fn real_figures(pool: &PoolSummary<'_>) -> Vec<Figure> {
    let Some(real) = &pool.real else { return Vec::new() };
    let facts = Facts::new(pool.scenario);
    let both = pairs(&real.simulated, &[]).into_iter().zip(pairs(&pool.results, &[]));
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

/// Whether an overlay has pictures of this name.
fn is_ours(name: &str) -> bool {
    name.rsplit_once('.').is_some_and(|(stem, ending)| {
        ["event", "crash", "leave"].contains(&stem) && ["svg", "png"].contains(&ending)
    })
}

/// Why there is no overlay.
#[derive(Debug, Error)]
pub enum OverlayError {
    /// The measurements are at fault.
    #[error(transparent)]
    Measured(#[from] MeasuredError),
    /// The pictures are.
    #[error(transparent)]
    Report(#[from] ReportError),
}

fn read(path: &Path) -> Result<Vec<Line>, MeasuredError> {
    let text = input::text(path).map_err(|source| MeasuredError::Read {
        path: path.to_path_buf(),
        source: source.into(),
    })?;
    let lines = text.lines().enumerate().filter(|(_, line)| !line.trim().is_empty());
    lines
        .map(|(index, line)| {
            serde_json::from_str(line).map_err(|source| MeasuredError::Line {
                path: path.to_path_buf(),
                line: index + 1,
                source,
            })
        })
        .collect()
}

fn pairs(results: &[SeedResult], lines: &[Line]) -> Vec<Pair> {
    let simulated = |delays: &[u64], audience: u32| Course {
        audience,
        delays: delays.iter().map(|&delay| seconds(delay)).collect(),
    };
    let measured =
        |delays: &[f64], audience: u32| Course { audience, delays: sorted(delays.to_vec()) };
    let departures = |kind: &str| {
        let simulated: Vec<Course> = results
            .iter()
            .flat_map(|result| &result.departures)
            .filter(|it| it.kind == kind)
            .map(|it| simulated(&it.delays, it.observers))
            .collect();
        let measured: Vec<Course> = lines
            .iter()
            .filter_map(|line| match line {
                Line::Departure { how, observers, delays_s } if how == kind => {
                    Some(measured(delays_s, *observers))
                }
                Line::Departure { .. } | Line::Event { .. } | Line::Other => None,
            })
            .collect();
        (simulated, measured)
    };
    let events = results.iter().flat_map(|result| &result.events);
    let spreads = lines.iter().filter_map(|line| match line {
        Line::Event { audience, delays_s } => Some(measured(delays_s, *audience)),
        Line::Departure { .. } | Line::Other => None,
    });
    let (crash, leave) = (departures("crash"), departures("leave"));
    vec![
        Pair {
            stem: "event",
            title: "Event dissemination: simulated and measured",
            across: "seconds since the event was sent",
            up: "nodes that have the event",
            simulated: events.map(|it| simulated(&it.delays, it.audience)).collect(),
            measured: spreads.collect(),
        },
        Pair {
            stem: "crash",
            title: "Crash detection: simulated and measured",
            across: "seconds since the crash",
            up: "observers that have marked it failed",
            simulated: crash.0,
            measured: crash.1,
        },
        Pair {
            stem: "leave",
            title: "Leave detection: simulated and measured",
            across: "seconds since the leave began",
            up: "observers that have marked it left",
            simulated: leave.0,
            measured: leave.1,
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

/// Median times with 5th and 95th percentile over the runs.
fn table(pairs: &[Pair]) -> String {
    let mut text = String::from(
        "| seconds until | nodes reached | simulator | real agents | difference of medians |\n|---|--:|--:|--:|--:|\n",
    );
    for pair in pairs {
        for (permille, share) in SHARES {
            let simulated = times(&pair.simulated, permille);
            let measured = times(&pair.measured, permille);
            let difference = match (quantile(&simulated, 500), quantile(&measured, 500)) {
                (Some(one), Some(other)) if one > 0.0 => {
                    format!("{:+.0} %", 100.0 * (other / one - 1.0))
                }
                _ => "–".into(),
            };
            text.push_str(&format!(
                "| {} | {share} | {} | {} | {difference} |\n",
                pair.stem,
                cell(&simulated, pair.simulated.len()),
                cell(&measured, pair.measured.len())
            ));
        }
    }
    text
}

fn times(courses: &[Course], permille: u32) -> Vec<f64> {
    sorted(courses.iter().filter_map(|it| it.reached(permille)))
}

fn cell(times: &[f64], runs: usize) -> String {
    let at = |permille| quantile(times, permille).unwrap_or(f64::NAN);
    let never = runs - times.len();
    let rest = if never > 0 { format!(", {never} of {runs} never") } else { String::new() };
    if times.is_empty() {
        return format!("never in {runs}");
    }
    format!("{:.3} ({:.3}–{:.3}){rest}", at(500), at(50), at(950))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn lines_of_a_swarm_are_read_and_others_skipped() {
        let dir = std::env::temp_dir().join(format!("uwasa-overlay-{}", std::process::id()));
        fs::create_dir_all(&dir).unwrap();
        let file = dir.join("measured.jsonl");
        let text = "{\"kind\":\"sample\",\"at_s\":1.0}\n\n\
                    {\"kind\":\"event\",\"name\":\"x\",\"audience\":2,\"delays_s\":[0.0,0.5]}\n\
                    {\"kind\":\"departure\",\"how\":\"crash\",\"observers\":1,\"delays_s\":[]}\n";
        fs::write(&file, text).unwrap();
        let lines = read(&file).unwrap();
        assert!(matches!(
            &lines[..],
            [Line::Other, Line::Event { audience: 2, .. }, Line::Departure { observers: 1, .. }]
        ));
        fs::write(&file, "{\"kind\":\"event\"}\n").unwrap();
        let error = read(&file).unwrap_err().to_string();
        assert!(error.contains("measured.jsonl:1: missing field `audience`"), "{error}");
        fs::remove_dir_all(&dir).unwrap();
    }

    #[test]
    fn the_table_says_what_never_happened() {
        let course = |delays: &[f64]| Course { audience: 2, delays: delays.to_vec() };
        let pair = Pair {
            stem: "event",
            title: "",
            across: "",
            up: "",
            simulated: vec![course(&[0.0, 1.0])],
            measured: vec![course(&[0.0, 1.5]), course(&[0.0])],
        };
        let table = table(&[pair]);
        let last = table.lines().last().unwrap();
        assert_eq!(
            last,
            "| event | all | 1.000 (1.000–1.000) | 1.500 (1.500–1.500), 1 of 2 never | +50 % |"
        );
    }
}
