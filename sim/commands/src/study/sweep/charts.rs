//! The pictures that a sweep writes as files: the seeds that passed, the main times, and the figures that were asked for.

use uwasa_sim_base::{count, counted};
use uwasa_sim_engine::results::statistic::Quantiles;
use uwasa_sim_engine::results::words::figure;
use uwasa_sim_report::plot::{Axis, Heat, Line, Plot, Shade, Stroke};

use super::across::{Across, Lines};
use super::plan::Manifest;
use super::plots::Chart;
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

/// A chart with the heat map that takes the place of its lines, if that has cells.
pub(super) type Picture = (Plot, Heat);

/// A shard and a single point get none.
pub(super) fn pictures(manifest: &Manifest, tables: &Tables<'_>) -> Vec<Picture> {
    let Tables { scores, maps, axes, .. } = tables;
    let Some((last, down)) = axes.0.split_last().filter(|_| tables.is_whole()) else {
        return Vec::new();
    };
    let (seeds, across) = (manifest.seeds.len(), Across::new(last));
    let what =
        if scores[0].held.is_empty() { "violated no invariant" } else { "met the expectations" };
    let mut plot = Plot {
        stem: "held".into(),
        title: format!("Seeds that {what}"),
        subtitle: format!("{}, {} at each point", manifest.scenario, counted(seeds, "seed")),
        x: Axis::named(&last.key, &last.values),
        y: Axis::percent("share of the seeds"),
        lines: Vec::new(),
        band: None,
        marks: Vec::new(),
    };
    let rows = Vec::from_iter(down.iter().map(|it| (it.key.clone(), it.values.clone())));
    let heat = |cells| Heat { rows: rows.clone(), columns: last.values.clone(), cells };
    let mut pictures = lines(tables, &plot.subtitle);
    add_curves(&mut pictures, tables, seeds);
    for map in maps.iter().filter(|it| it.problem().is_none()) {
        let subtitle = format!(
            "{}. Each cell shows its worst seed. Darker: worse; purple: never.",
            plot.subtitle
        );
        let plot =
            Plot { stem: stem("map", &map.name), title: map.title(), subtitle, ..plot.clone() };
        pictures.push((plot, heat(map.heat())));
    }
    let mut names = Vec::new();
    for (name, _) in scores.iter().flat_map(|it| &it.times) {
        names.extend((!names.contains(name)).then_some(*name));
    }
    if down.is_empty() {
        let plot = Plot { x: across.axis.clone(), lines: shares(&across, scores, seeds), ..plot };
        let times = (!names.is_empty()).then(|| times(plot.clone(), &across, &names, scores));
        pictures.extend([plot].into_iter().chain(times).map(|it| (it, Heat::default())));
        return pictures;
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
    pictures.push((plot, heat(scores.iter().map(cell).collect())));
    pictures
}

/// The name of a figure's files, without the ending.
fn stem(kind: &str, figure: &str) -> String {
    let is_safe = |it: char| it.is_alphanumeric() || "._-".contains(it);
    format!("{kind}-{}", figure.replace(|it| !is_safe(it), "_"))
}

/// Adds the convergence curves. Further charts of an event, or of one whose name looks the same in a file name, get a number.
fn add_curves(pictures: &mut Vec<Picture>, tables: &Tables<'_>, seeds: usize) {
    for (event, plot) in tables.convergence.charts(&tables.axes) {
        let first = stem("convergence", &String::from_iter(event.chars().take(40)));
        let numbered = (2..=pictures.len() + 2).map(|it| format!("{first}-{it}"));
        let is_free =
            |stem: &String| pictures.iter().all(|it| !it.0.stem.eq_ignore_ascii_case(stem));
        let stem = [first.clone()].into_iter().chain(numbered).find(is_free).unwrap_or_default();
        let subtitle = format!("{} at each point. {}", counted(seeds, "seed"), plot.subtitle);
        pictures.push((Plot { stem, subtitle, ..plot }, Heat::default()));
    }
}

/// The main times and the figures of the maps against a numeric axis, if the grid can be drawn as [`Lines`].
fn lines(Tables { overview, maps, axes, .. }: &Tables<'_>, source: &str) -> Vec<Picture> {
    let Some(layout) = Lines::of(axes) else { return Vec::new() };
    let main = overview.main_times();
    let names = overview
        .names(&|it| main.contains(it) || maps.iter().any(|map| map.name == it.to_string()));
    let mut pictures: Vec<Picture> = Vec::new();
    for name in names {
        // Two names of events can differ only in letters that a file name does not keep.
        let mut stem = stem("lines", &name.to_string());
        while pictures.iter().any(|it| it.0.stem.eq_ignore_ascii_case(&stem)) {
            stem.push('_');
        }
        let chart = Chart::lines(&layout, &overview.figure(&name));
        pictures.extend(chart.map(|it| (it.picture(stem, source), Heat::default())));
    }
    pictures
}

/// Of several expectations, those that some seed has missed get a line too.
fn shares(across: &Across, scores: &[Score], seeds: usize) -> Vec<Line> {
    let percent = |held: &usize| 100.0 * count(*held) / count(seeds);
    let points = across.placed(scores.iter().map(|it| Some(percent(&it.passed))));
    let label = "all expectations and invariants".into();
    let mut lines = vec![Line { label, points, color: 0, stroke: Stroke::Solid }];
    for index in (0..scores[0].held.len()).filter(|_| scores[0].held.len() > 1) {
        let own = scores.iter().map(|it| it.held.get(index).map(percent));
        if lines.len() <= EXPECTATIONS_MAX && own.clone().any(|it| it < Some(100.0)) {
            let (label, points) = (format!("expect[{index}]"), across.placed(own));
            lines.push(Line { label, points, color: lines.len(), stroke: Stroke::Dashed });
        }
    }
    lines
}

fn times(plot: Plot, across: &Across, names: &[&str], scores: &[Score]) -> Plot {
    let all = scores.iter().flat_map(|it| &it.times).flat_map(|it| [it.1.median, it.1.max]);
    let top = 4.0 * all.flatten().fold(0.25, f64::max);
    let mut lines = Vec::new();
    for (color, name) in names.iter().enumerate() {
        let own = scores.iter().map(|it| it.time(name));
        let points = across.placed(own.clone().map(|it| Some(it?.median.unwrap_or(top))));
        lines.push(Line { label: (*name).into(), points, color, stroke: Stroke::Solid });
        let points = across.placed(own.map(|it| Some(it?.max.unwrap_or(top))));
        lines.push(Line { label: String::new(), points, color, stroke: Stroke::Dotted });
    }
    let nevers = scores.iter().map(|it| it.times.iter().any(|it| it.1.never > 0).then_some(top));
    let marks = across.placed(nevers).into_iter().map(|at| ("never".into(), at)).collect();
    let (title, y) = (
        "Times: the median, and dotted the worst".into(),
        Axis::logarithmic("seconds", 0.001, top, true),
    );
    Plot { stem: "times".into(), title, y, lines, marks, ..plot }
}
