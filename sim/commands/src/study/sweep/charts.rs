//! The pictures of a sweep: lines for one axis, and a heat map for more.

use uwasa_sim_base::{count, counted};
use uwasa_sim_engine::results::outcome::{Quantiles, figure};
use uwasa_sim_report::ReportError;
use uwasa_sim_report::plot::{Axis, Heat, Line, Plot, Stroke};

use super::plan::Manifest;
use super::row::PoolRow;
use super::{Grid, Shard};

/// There are so many more colours.
const EXPECTATIONS_MAX: usize = 5;

/// What the pictures show of one point.
#[derive(Default)]
pub(super) struct Score {
    /// The seeds that met all expectations and invariants, and those that met each expectation.
    passed: usize,
    held: Vec<usize>,
    pub(super) times: Vec<(&'static str, Quantiles)>,
}

impl Score {
    pub(super) fn add(&mut self, row: &PoolRow) {
        self.passed += usize::from(row.held && row.broken() == 0);
        self.held.resize(row.verdicts.len(), 0);
        self.held.iter_mut().zip(&row.verdicts).for_each(|(all, it)| *all += usize::from(it.held));
    }

    fn time(&self, name: &str) -> Option<&Quantiles> {
        self.times.iter().find(|it| it.0 == name).map(|it| &it.1)
    }
}

/// A shard and a single point get none.
pub(super) fn files(
    manifest: &Manifest,
    scores: &[Score],
) -> Result<Vec<(String, Vec<u8>)>, ReportError> {
    let mut axes = Grid(manifest.grid.0.iter().filter(|it| it.values.len() > 1).cloned().collect());
    let is_whole = manifest.shard == Shard::WHOLE && scores.len() == manifest.grid.len();
    let Some(last) = axes.0.pop().filter(|_| is_whole) else { return Ok(Vec::new()) };
    let seeds = manifest.seeds.len();
    let what =
        if scores[0].held.is_empty() { "violated no invariant" } else { "met the expectations" };
    let mut plot = Plot {
        stem: "held".into(),
        title: format!("Seeds that {what}"),
        subtitle: format!("{}, {} at each point", manifest.scenario, counted(seeds, "seed")),
        x: Axis::named(&last.key, &last.values),
        y: Axis::percent("share of the seeds"),
        lines: shares(scores, seeds),
        band: None,
        marks: Vec::new(),
    };
    let mut names = Vec::new();
    for (name, _) in scores.iter().flat_map(|it| &it.times) {
        names.extend((!names.contains(name)).then_some(*name));
    }
    if axes.0.is_empty() {
        let held = plot.files()?;
        let times = (!names.is_empty()).then(|| times(plot, &names, scores).files()).transpose()?;
        return Ok(held.into_iter().chain(times.into_iter().flatten()).collect());
    }
    let cell = |it: &Score| {
        let time = names.first().and_then(|name| it.time(name));
        let time = time.map_or_else(String::new, |it| figure(it.max, 2, " s"));
        (count(it.passed) / count(seeds), [format!("{} of {seeds}", it.passed), time])
    };
    let row = |index| Vec::from_iter(axes.point(index).0.into_iter().map(|it| it.1)).join(", ");
    plot.subtitle += ". Blue: all; darker orange: fewer.";
    plot.subtitle.extend(names.first().map(|it| format!(" Time: the worst {it}.")));
    plot.y = Axis::percent(&Vec::from_iter(axes.0.iter().map(|it| it.key.as_str())).join(", "));
    let (rows, cells) = ((0..axes.len()).map(row).collect(), scores.iter().map(cell).collect());
    Ok(plot.heat_files(Heat { rows, columns: last.values, cells })?.into())
}

fn line(
    label: String,
    color: usize,
    stroke: Stroke,
    values: &mut dyn Iterator<Item = Option<f64>>,
) -> Line {
    let points = values.enumerate().filter_map(|(at, it)| Some((count(at) + 0.5, it?))).collect();
    Line { label, points, color, stroke }
}

/// Of several expectations, those that some seed has missed get a line too.
fn shares(scores: &[Score], seeds: usize) -> Vec<Line> {
    let percent = |held: &usize| 100.0 * count(*held) / count(seeds);
    let all = &mut scores.iter().map(|it| Some(percent(&it.passed)));
    let mut lines = vec![line("all expectations and invariants".into(), 0, Stroke::Solid, all)];
    for index in (0..scores[0].held.len()).filter(|_| scores[0].held.len() > 1) {
        let mut own = scores.iter().map(|it| it.held.get(index).map(percent));
        if lines.len() <= EXPECTATIONS_MAX && own.clone().any(|it| it < Some(100.0)) {
            lines.push(line(format!("expect[{index}]"), lines.len(), Stroke::Dashed, &mut own));
        }
    }
    lines
}

fn times(plot: Plot, names: &[&str], scores: &[Score]) -> Plot {
    let all = scores.iter().flat_map(|it| &it.times).flat_map(|it| [it.1.median, it.1.max]);
    let top = 4.0 * all.flatten().fold(0.25, f64::max);
    let (mut lines, mut marks) = (Vec::new(), Vec::new());
    for (color, name) in names.iter().enumerate() {
        let own = scores.iter().map(|it| it.time(name));
        let medians = &mut own.clone().map(|it| Some(it?.median.unwrap_or(top)));
        lines.push(line((*name).into(), color, Stroke::Solid, medians));
        lines.push(line(
            String::new(),
            color,
            Stroke::Dotted,
            &mut own.map(|it| Some(it?.max.unwrap_or(top))),
        ));
    }
    for (at, it) in scores.iter().enumerate() {
        let has_never = it.times.iter().any(|it| it.1.never > 0);
        marks.extend(has_never.then(|| ("never".into(), (count(at) + 0.5, top))));
    }
    let (title, y) = (
        "Times: the median, and dotted the worst".into(),
        Axis::logarithmic("seconds", 0.001, top, true),
    );
    Plot { stem: "times".into(), title, y, lines, marks, ..plot }
}
