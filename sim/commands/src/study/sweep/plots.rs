//! The charts on the pages of studies: a figure along an axis, over a grid, and over the seeds of two sides.

use uwasa_sim_base::{count, sorted};
use uwasa_sim_engine::results::metric_table::{MORE, Unit};
use uwasa_sim_engine::results::statistic::Quantiles;
use uwasa_sim_report::expectations::brief;
use uwasa_sim_report::plot::{Area, Axis, Heat, Line, Plot, Shade, Stroke};
use uwasa_sim_report::{Page, ReportError};

use super::Figure;
use super::across::{Across, Lines};
use super::expectations::Limits;
use super::grid::{self, Grid};

/// The style of pages that have such charts.
pub(crate) const STYLE: &str = include_str!("../../../assets/study.css");
/// Two charts stand side by side, unless one is a heat map with more columns than this.
const NARROW_COLUMNS_MAX: usize = 5;
/// The size of a chart of lines on a phone, whose screen would shrink the text of a wider one too far.
const ON_A_PHONE: (u32, u32) = (560, 520);
/// Values that span a larger factor get a logarithmic axis.
const LINEAR_SPAN_MAX: f64 = 50.0;
/// The colours of the values, of a second set of them, and of limits.
const COLORS: [usize; 3] = [0, 2, 1];

/// A chart with the heading that the page gives it.
pub(crate) struct Chart {
    plot: Plot,
    heat: Heat,
}

impl Chart {
    fn new(title: &str, caption: String, x: Axis, y: Axis, lines: Vec<Line>) -> Self {
        let (stem, title, subtitle) = (String::new(), title.to_owned(), caption);
        let plot = Plot { stem, title, subtitle, x, y, lines, band: None, marks: Vec::new() };
        Self { plot, heat: Heat::default() }
    }

    /// A picture as a chart of a page, which has its subtitle as the caption.
    pub(super) fn of(plot: Plot) -> Self {
        Self { plot, heat: Heat::default() }
    }

    pub(super) const fn is_map(&self) -> bool {
        !self.heat.cells.is_empty()
    }

    /// The median and the range of a figure at each value of an axis. `None`: that point does not have the figure.
    pub(super) fn along(
        title: &str,
        axis: &grid::Axis,
        unit: Unit,
        points: &[Option<(Quantiles, Option<Limits>)>],
    ) -> Self {
        let across = Across::new(axis);
        let placed = across.placed(points.iter().map(Option::as_ref));
        let known = || placed.iter().copied();
        let values = known().flat_map(|(_, (it, limits))| {
            let [least, most] = bounds(*limits);
            [it.min, it.median, it.p90, it.max, least, most]
        });
        let has_never = known().any(|(_, it)| it.0.never > 0);
        let (y, top) = scale(unit, &sorted(values.flatten()), has_never);
        let height = |value: Option<f64>| value.map_or(top, |it| it * factor(unit));
        let medians = known().map(|(x, it)| (x, height(it.0.median))).collect();
        let mut lines = vec![line("median", COLORS[0], Stroke::Solid, medians)];
        for side in 0..2 {
            let limit = known().filter_map(|(x, it)| Some((x, height(Some(bounds(it.1)[side]?)))));
            let limit = Vec::from_iter(limit);
            let label = ["lower limit", "limit"][side];
            lines
                .extend((!limit.is_empty()).then(|| line(label, COLORS[2], Stroke::Dashed, limit)));
        }
        let never = brief(None, unit);
        let caption = has_never.then(|| format!("\"{never}\" is drawn at the top. "));
        let mut chart = Self::new(title, caption.unwrap_or_default(), across.axis, y, lines);
        let range = known().map(|(x, it)| (x, height(it.0.min), height(it.0.max)));
        chart.plot.band = Some(Area { label: "all seeds".into(), points: range.collect() });
        let marks = known().filter(|(_, it)| it.0.never > 0).map(|(x, _)| (x, top));
        chart.plot.marks = named_once(never, marks);
        chart
    }

    /// A figure against a numeric axis, with its median and its worst seed for each value of the other axis. `points` has an
    /// entry for each point of the grid. `None`: no point has the figure.
    pub(super) fn lines(layout: &Lines, points: &[Option<&Figure>]) -> Option<Self> {
        let Figure { name, unit, .. } = points.iter().flatten().next()?;
        let worst =
            |it: &Quantiles| if name.metric.is(MORE) && it.never == 0 { it.min } else { it.max };
        let all = || points.iter().flatten().map(|it| &it.quantiles);
        let values = sorted(all().flat_map(|it| [it.median, worst(it)]).flatten());
        let (y, top) = scale(*unit, &values, all().any(|it| it.never > 0));
        let height = |value: Option<f64>| value.map_or(top, |it| it * factor(*unit));
        let (mut lines, mut nevers) = (Vec::new(), Vec::new());
        for (color, (label, indexes)) in layout.lines.iter().enumerate() {
            let own = layout.across.placed(indexes.iter().map(|at| Some(&points[*at]?.quantiles)));
            let curve = |value: &dyn Fn(&Quantiles) -> Option<f64>| {
                own.iter().map(|(x, it)| (*x, height(value(it)))).collect()
            };
            lines.push(line(label, color, Stroke::Solid, curve(&|it| it.median)));
            lines.push(line("", color, Stroke::Dotted, curve(&worst)));
            nevers.extend(own.iter().filter(|it| it.1.never > 0).map(|it| (it.0, top)));
        }
        let caption = "Solid: the median. Dotted: the worst. ".into();
        let mut chart = Self::new(&name.title(), caption, layout.across.axis.clone(), y, lines);
        if points.iter().flatten().any(|it| it.is_lower_bound) {
            chart.remark("Some outages did not end.");
        }
        chart.plot.marks = named_once(brief(None, *unit), nevers);
        Some(chart)
    }

    /// The chart as a picture of its own, whose subtitle begins with `source`.
    pub(super) fn picture(self, stem: String, source: &str) -> Plot {
        let subtitle = format!("{source}. {}", self.plot.subtitle.trim_end());
        Plot { stem, subtitle, ..self.plot }
    }

    /// The share of the seeds that met a goal which has no figure, at each value of an axis.
    pub(super) fn shares(title: &str, axis: &grid::Axis, percents: &[Option<f64>]) -> Self {
        let across = Across::new(axis);
        let points = across.placed(percents.iter().copied());
        let lines = vec![line("seeds that met it", COLORS[0], Stroke::Solid, points)];
        Self::new(title, String::new(), across.axis, Axis::percent("share of the seeds"), lines)
    }

    /// A heat map with the last axis across. `cells` has one entry for each point.
    pub(super) fn map(
        title: &str,
        caption: &str,
        axes: &Grid,
        cells: Vec<(Shade, [String; 2])>,
    ) -> Self {
        let mut rows = Vec::from_iter(axes.0.iter().map(|it| (it.key.clone(), it.values.clone())));
        let (key, columns) = rows.pop().unwrap_or_default();
        let x = Axis::named(&key, &columns);
        let chart = Self::new(title, caption.into(), x, Axis::default(), Vec::new());
        Self { heat: Heat { rows, columns, cells }, ..chart }
    }

    /// For each named set of runs, the share of them in which a figure was at most a value.
    pub(crate) fn over_seeds(
        title: &str,
        unit: Unit,
        limits: Option<Limits>,
        sets: &[(&str, &[Option<f64>])],
    ) -> Self {
        let values = sets.iter().flat_map(|it| it.1).copied().chain(bounds(limits));
        // With a zero the axis is linear. The numbers of a logarithmic one would not fit side by side.
        let (x, end) = scale(unit, &sorted(values.flatten().chain([0.0])), false);
        let (mut lines, mut caption) = (Vec::new(), String::new());
        for (&(label, samples), color) in sets.iter().zip(COLORS).filter(|it| !it.0.1.is_empty()) {
            let known = sorted(samples.iter().flatten().map(|it| it * factor(unit)));
            let percent = |runs: usize| 100.0 * count(runs) / count(samples.len());
            let mut points = vec![(0.0, 0.0)];
            for (before, value) in known.iter().enumerate() {
                points.extend([(*value, percent(before)), (*value, percent(before + 1))]);
            }
            points.push((end, percent(known.len())));
            lines.push(line(label, color, Stroke::Solid, points));
            if let lacking @ 1.. = samples.len() - known.len() {
                let (never, all) = (brief(None, unit), samples.len());
                caption += &format!("With {label}: {never} in {lacking} of {all} seeds. ");
            }
        }
        for (label, limit) in ["lower limit", "limit"].into_iter().zip(bounds(limits)) {
            let upright = limit.map(|it| [0.0, 100.0].map(|y| (it * factor(unit), y)).into());
            lines.extend(upright.map(|it| line(label, COLORS[2], Stroke::Dashed, it)));
        }
        Self::new(title, caption, x, Axis::percent("seeds with at most this value"), lines)
    }

    /// Adds a sentence to its caption.
    pub(crate) fn remark(&mut self, sentence: &str) {
        self.plot.subtitle += &format!("{sentence} ");
    }

    /// Adds it to a page, with its heading.
    pub(crate) fn draw(&self, page: &mut Page) -> Result<(), ReportError> {
        let Heat { columns, cells, rows } = &self.heat;
        let is_wide = columns.len() > NARROW_COLUMNS_MAX || rows.len() > 1;
        let lines = u32::try_from(cells.len() / columns.len().max(1)).unwrap_or(u32::MAX);
        let height = if cells.is_empty() { 440 } else { (130 + 62 * lines.min(20)).max(260) };
        let svg =
            self.plot.untitled_svg(&self.heat, (if is_wide { 1_600 } else { 800 }, height))?;
        page.raw(if is_wide { "<figure class=\"whole\">\n" } else { "<figure>\n" });
        page.element("h3", &self.plot.title);
        if self.is_map() {
            page.raw(format_args!("<div class=\"map\">{svg}</div>\n"));
        } else {
            let narrow = self.plot.untitled_svg(&self.heat, ON_A_PHONE)?;
            page.raw(format_args!("<div class=\"on-wide\">{svg}</div>\n"));
            page.raw(format_args!("<div class=\"on-narrow\">{narrow}</div>\n"));
        }
        if !self.plot.subtitle.is_empty() {
            page.element("figcaption", self.plot.subtitle.trim_end());
        }
        page.raw("</figure>\n");
        Ok(())
    }
}

/// Adds a section of charts to a page, unless there are none.
pub(crate) fn section(page: &mut Page, title: &str, charts: &[Chart]) -> Result<(), ReportError> {
    if charts.is_empty() {
        return Ok(());
    }
    page.element("h2 class=\"section\"", title);
    page.raw("<div class=\"charts\">\n");
    for chart in charts {
        chart.draw(page)?;
    }
    page.raw("</div>\n");
    Ok(())
}

/// Marks of which only the first has the name, because neighbouring names would cover each other.
fn named_once(
    name: String,
    places: impl IntoIterator<Item = (f64, f64)>,
) -> Vec<(String, (f64, f64))> {
    std::iter::once(name).chain(std::iter::repeat(String::new())).zip(places).collect()
}

fn bounds(limits: Option<Limits>) -> [Option<f64>; 2] {
    limits.map_or([None; 2], |it| [it.at_least, it.at_most])
}

fn line(label: &str, color: usize, stroke: Stroke, points: Vec<(f64, f64)>) -> Line {
    Line { label: label.into(), points, color, stroke }
}

/// Shares are drawn in percent.
fn factor(unit: Unit) -> f64 {
    if unit == Unit::Share { 100.0 } else { 1.0 }
}

/// An axis for sorted values, and the place beyond all of them. It has more room there if "never" is drawn at that place.
fn scale(unit: Unit, values: &[f64], has_never: bool) -> (Axis, f64) {
    let label = match unit {
        Unit::Seconds | Unit::Duration | Unit::Latency => "seconds",
        Unit::Share | Unit::Percent => "percent",
        Unit::Count | Unit::Mean => "number",
        Unit::PerSecond => "per second",
        Unit::BytesPerSecond => "bytes per second",
    };
    let [least, most] = [values.first(), values.last()].map(|it| it.map(|it| it * factor(unit)));
    let (least, most) = (least.unwrap_or(0.0), most.filter(|it| *it > 0.0).unwrap_or(1.0));
    if least > 0.0 && most / least > LINEAR_SPAN_MAX {
        let end = most * if has_never { 6.0 } else { 1.5 };
        return (Axis::logarithmic(label, least / 2.0, end, false), end);
    }
    let end = most * if has_never { 1.3 } else { 1.05 };
    (Axis::fitting(label, end), end)
}
