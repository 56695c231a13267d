//! The pictures of a sweep: lines for one axis, a heat map for more, and the maps that were asked for.

use uwasa_sim_base::{count, counted};
use uwasa_sim_engine::results::outcome::{Quantiles, figure};
use uwasa_sim_report::ReportError;
use uwasa_sim_report::plot::{Axis, Heat, Line, Plot, Shade, Stroke};

use super::plan::Manifest;
use super::row::PoolRow;
use super::table::Tables;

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
    tables: &Tables<'_>,
) -> Result<Vec<(String, Vec<u8>)>, ReportError> {
    let Tables { scores, maps, axes, .. } = tables;
    let Some((last, down)) = axes.0.split_last().filter(|_| tables.is_whole()) else {
        return Ok(Vec::new());
    };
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
    let rows = Vec::from_iter(down.iter().map(|it| (it.key.clone(), it.values.clone())));
    let heat = |cells| Heat { rows: rows.clone(), columns: last.values.clone(), cells };
    let mut files = Vec::new();
    for map in maps.iter().filter(|it| it.problem().is_none()) {
        let subtitle = format!(
            "{}. Each cell shows its worst seed. Darker: worse; purple: never.",
            plot.subtitle
        );
        let plot = Plot { stem: map.stem(), title: map.title(), subtitle, ..plot.clone() };
        files.extend(plot.heat_files(heat(map.heat()))?);
    }
    let mut names = Vec::new();
    for (name, _) in scores.iter().flat_map(|it| &it.times) {
        names.extend((!names.contains(name)).then_some(*name));
    }
    if down.is_empty() {
        files.extend(plot.files()?);
        if !names.is_empty() {
            files.extend(times(plot, &names, scores).files()?);
        }
        return Ok(files);
    }
    let cell = |it: &Score| {
        let time = names.first().and_then(|name| it.time(name));
        let time = time.map_or_else(String::new, |it| figure(it.max, 2, " s"));
        // Only a full share is blue, so that one miss in a hundred shows.
        let missed = 1.0 - count(it.passed) / count(seeds);
        let shade = if it.passed == seeds { Shade::Perfect } else { Shade::Graded(missed) };
        (shade, [format!("{} of {seeds}", it.passed), time])
    };
    plot.subtitle += ". Blue: all; darker orange: fewer.";
    plot.subtitle.extend(names.first().map(|it| format!(" Time: the worst {it}.")));
    files.extend(plot.heat_files(heat(scores.iter().map(cell).collect()))?);
    Ok(files)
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
