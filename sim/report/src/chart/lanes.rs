//! Rows of bars over time in place of curves: what each server was, what each client did.

use uwasa_sim_base::count;

use super::{
    AXIS, Chart, EDGE, FLAG_ROW, GRID, INK, LABEL_LINE_ALONE, LEGEND_ROW, Layout, PAPER, TEXT,
    VERMILLION, dashes, draw_flags,
};
use crate::canvas::{Align, Brush, Color, DrawError, Size};

/// Widest part of the picture for names of rows.
const NAMES: f64 = 0.24;
/// The same if the names are sentences.
const SENTENCES: f64 = 0.36;
/// Height of a row, and of the bar in it, if there is room.
const ROW: f64 = 54.0;
const BAR: f64 = 0.74;
/// Height of the name of a row, where it stands above the bars.
const NAME_ABOVE: f64 = 24.0;
/// The least that can be seen of a bar.
const BAR_MIN: f64 = 3.0;
/// The smallest text in a bar.
const SMALL: f64 = 11.0;
/// Side of the sample in the legend, and the gap between two of its entries.
const SAMPLE: f64 = 20.0;
const GAP: f64 = 30.0;

/// How a bar is filled.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Fill(pub(crate) Color, pub(crate) f64);

impl Fill {
    /// Text on it that can be read.
    const fn ink(self) -> Color {
        if self.1 > 0.7 { PAPER } else { INK }
    }
}

/// Something that lasted.
#[derive(Clone, Debug)]
pub(crate) struct Bar {
    pub(crate) from: f64,
    pub(crate) until: f64,
    pub(crate) fill: Fill,
    /// What may stand in it, the longest first.
    pub(crate) texts: Vec<String>,
    /// Whether the shortest may stand behind it if it does not fit.
    pub(crate) spills: bool,
}

/// A row.
#[derive(Clone, Debug)]
pub(crate) struct Lane {
    pub(crate) label: String,
    pub(crate) bars: Vec<Bar>,
}

/// A name from outside as part of the label of a row. The chart shortens it, because only it knows where the labels differ.
pub(crate) fn row_name(name: &str) -> String {
    uwasa_sim_scenario::short(name, 255)
}

/// Shares over time in one row, from 0 at its bottom to 1 at its top.
#[derive(Clone, Debug)]
pub(crate) struct Area {
    pub(crate) row: usize,
    pub(crate) fill: Fill,
    pub(crate) shares: Vec<(f64, f64)>,
    /// Others, as a dashed line.
    pub(crate) outline: Vec<(f64, f64)>,
}

/// Rows, and what belongs to all of them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Lanes {
    pub(crate) rows: Vec<Lane>,
    pub(crate) areas: Vec<Area>,
    /// The names of the rows are sentences. A narrow picture has no room beside the bars for those, and puts them above.
    pub(crate) has_sentences: bool,
    /// Times that stand out in all rows.
    pub(crate) shades: Vec<(f64, f64)>,
    /// Names of places on the horizontal axis, if it does not show numbers.
    pub(crate) ticks: Vec<(f64, String)>,
    /// Where a narrow picture ends, if it has no room for all.
    pub(crate) narrow_end: Option<f64>,
    pub(crate) legend: Vec<(Fill, &'static str)>,
}

impl Chart {
    /// The size for a picture that may be as large as `size`: few rows need less.
    pub(crate) fn size(&self, size: Size) -> Size {
        let rows = self.lanes.rows.len();
        if rows == 0 {
            return size;
        }
        let flags = if self.flags.is_empty() { 0.0 } else { 3.0 * FLAG_ROW };
        let legend = if size.0 < 800 { 3.0 } else { 1.0 } * LEGEND_ROW;
        let needed = LABEL_LINE_ALONE + 30.0 + flags + ROW * count(rows) + 84.0 + legend;
        // A phone scrolls, so rows with their names above them may take the height that they need.
        let most = if self.has_names_above(f64::from(size.0)) { 4 * size.1 } else { size.1 };
        let tall = (200..most).find(|tall| f64::from(*tall) >= needed);
        (size.0, tall.unwrap_or(most))
    }

    fn has_names_above(&self, width: f64) -> bool {
        self.lanes.has_sentences && width < super::NARROW
    }

    /// Draws the rows below the heading, which ends at `label`.
    pub(super) fn paint_lanes(&self, brush: &mut Brush<'_>, label: f64) -> Result<(), DrawError> {
        let (width, height) = (brush.width, brush.height);
        let mut x = self.x.clone();
        if let Some(end) = self.lanes.narrow_end.filter(|_| width < super::NARROW) {
            x.end = end;
        }
        let is_above = self.has_names_above(width);
        let room = match (is_above, self.lanes.has_sentences) {
            (true, _) => width - 2.0 * EDGE,
            (false, true) => SENTENCES * width,
            (false, false) => NAMES * width,
        };
        let labels = Vec::from_iter(self.lanes.rows.iter().map(|row| row.label.as_str()));
        let labels = super::labels::fitted(brush.face, &labels, TEXT, room);
        let widest = labels.iter().map(|it| brush.face.width(it, TEXT)).fold(0.0, f64::max);
        let (left, above) = if is_above { (EDGE, NAME_ABOVE) } else { (EDGE + widest + 14.0, 0.0) };
        let (flags, rows) = self.flag_rows(brush, left);
        let legend = self.legend_places(brush);
        let lines = legend.iter().map(|(_, line)| line + 1).max().unwrap_or(0);
        let layout = Layout {
            left,
            right: width - EDGE - 10.0,
            top: label + 18.0 + if rows > 0.0 { FLAG_ROW * rows + 8.0 } else { 0.0 },
            bottom: height - 84.0 - LEGEND_ROW * count(lines),
            label,
            x,
            y: self.y.clone(),
        };
        self.time(brush, &layout)?;
        draw_flags(brush, &layout, &flags)?;
        for (from, until) in &self.lanes.shades {
            let (from, until) = (layout.place((*from, 0.0)).0, layout.place((*until, 0.0)).0);
            let until = until.max(from + BAR_MIN);
            brush.rectangle((from, layout.top), (until, layout.bottom), VERMILLION, 0.16)?;
        }
        let step = (layout.bottom - layout.top) / count(self.lanes.rows.len());
        let middle_of = |row: usize| layout.top + (count(row) + 0.5) * step + above / 2.0;
        let tall = if is_above { step - above - 4.0 } else { step * BAR };
        for (index, (row, name)) in self.lanes.rows.iter().zip(&labels).enumerate() {
            let middle = middle_of(index);
            if is_above {
                brush.text(
                    name,
                    (left + 4.0, middle - tall / 2.0 - 6.0),
                    Align::Left,
                    TEXT,
                    INK,
                )?;
            } else {
                brush.text(name, (left - 14.0, middle + 7.0), Align::Right, TEXT, INK)?;
            }
            let seen = |bar: &&Bar| bar.from < layout.x.end;
            for (bar, next) in row.bars.iter().filter(seen).zip(1..) {
                let next = row.bars.get(next).map_or(layout.x.end, |next| next.from);
                draw_bar(brush, &layout, (middle, tall), (bar, next))?;
            }
        }
        for area in &self.lanes.areas {
            draw_area(brush, &layout, (middle_of(area.row), tall), area)?;
        }
        let top = layout.bottom + 74.0;
        for ((fill, words), (x, line)) in self.lanes.legend.iter().zip(&legend) {
            let y = top + LEGEND_ROW * count(*line);
            brush.rectangle((*x, y), (x + SAMPLE, y + SAMPLE), fill.0, fill.1)?;
            brush.text(words, (x + SAMPLE + 9.0, y + 17.0), Align::Left, TEXT, INK)?;
        }
        Ok(())
    }

    /// The horizontal axis, and a line up from each of its places.
    fn time(&self, brush: &mut Brush<'_>, layout: &Layout) -> Result<(), DrawError> {
        let numbers = self.x.ticks(if brush.width < super::NARROW { 5 } else { 11 });
        let mut ticks = self.lanes.ticks.clone();
        if ticks.is_empty() {
            ticks = numbers.iter().map(|&at| (at, self.x.number(at, &numbers))).collect();
        }
        let mut free = f64::NEG_INFINITY;
        for (at, text) in ticks.into_iter().filter(|(at, _)| *at <= layout.x.end) {
            let (x, _) = layout.place((at, 0.0));
            let half = brush.face.width(&text, TEXT) / 2.0;
            brush.line(&[(x, layout.top), (x, layout.bottom)], GRID, 1.0)?;
            if x - half > free && x + half <= brush.width {
                brush.text(&text, (x, layout.bottom + 27.0), Align::Middle, TEXT, super::SOFT)?;
                free = x + half + 10.0;
            }
        }
        brush.line(&[(layout.left, layout.bottom), (layout.right, layout.bottom)], AXIS, 1.4)?;
        let room = brush.width - 2.0 * EDGE;
        let what = brush.face.fit(&self.y.label, TEXT, room);
        brush.text(&what, (EDGE, layout.label), Align::Left, TEXT, INK)?;
        let label = brush.face.fit(&self.x.label, TEXT, room);
        let middle = f64::midpoint(EDGE, brush.width - EDGE);
        brush.text(&label, (middle, layout.bottom + 56.0), Align::Middle, TEXT, INK)
    }

    /// Where each entry of the legend stands: its left edge, and its line.
    fn legend_places(&self, brush: &Brush<'_>) -> Vec<(f64, usize)> {
        let (mut x, mut line) = (EDGE, 0);
        let mut places = Vec::new();
        for (_, words) in &self.lanes.legend {
            let width = SAMPLE + 9.0 + brush.face.width(words, TEXT);
            if x > EDGE && x + width > brush.width - EDGE {
                (x, line) = (EDGE, line + 1);
            }
            places.push((x, line));
            x += width + GAP;
        }
        places
    }
}

fn draw_area(
    brush: &mut Brush<'_>,
    layout: &Layout,
    (middle, height): (f64, f64),
    area: &Area,
) -> Result<(), DrawError> {
    let place =
        |&(x, share): &(f64, f64)| (layout.place((x, 0.0)).0, middle + (0.5 - share) * height);
    let (left, right) = (place(&(0.0, 0.0)), place(&(layout.x.end, 0.0)));
    brush.rectangle(place(&(0.0, 1.0)), right, PAPER, 1.0)?;
    brush.line(&[left, right], GRID, 1.0)?;
    let corners = Vec::from_iter(area.shares.iter().map(place).chain([right, left]));
    brush.area(&corners, area.fill.0, area.fill.1)?;
    let outline = Vec::from_iter(area.outline.iter().map(place));
    dashes(&outline, 7.0, 5.0).iter().try_for_each(|dash| brush.line(dash, INK, 1.8))
}

/// Draws a bar; what stands behind it must end before `next`, where another one begins.
fn draw_bar(
    brush: &mut Brush<'_>,
    layout: &Layout,
    (middle, height): (f64, f64),
    (bar, next): (&Bar, f64),
) -> Result<(), DrawError> {
    let place = |x: f64| layout.place((x, 0.0)).0;
    let (from, until) = (place(bar.from), place(bar.until).max(place(bar.from) + BAR_MIN));
    let half = height.min(ROW * BAR) / 2.0;
    let (corner, opposite) = ((from, middle - half), (until, middle + half));
    // What marks all rows does not shine through.
    brush.rectangle(corner, opposite, PAPER, 1.0)?;
    brush.rectangle(corner, opposite, bar.fill.0, bar.fill.1)?;
    let size = TEXT.min(1.6 * half);
    let face = brush.face;
    let width = |text: &String| face.width(text, size);
    let baseline = middle + 0.36 * size;
    if let Some(text) = bar.texts.iter().find(|text| width(text) + 6.0 <= until - from) {
        let at = (f64::midpoint(from, until), baseline);
        return brush.text(text, at, Align::Middle, size, bar.fill.ink());
    }
    let Some(text) = bar.texts.last() else { return Ok(()) };
    if bar.spills && until + 6.0 + width(text) <= place(next) {
        return brush.text(text, (until + 6.0, baseline), Align::Left, size, INK);
    }
    let small = size * (until - from - 2.0) / width(text).max(1.0);
    if small < SMALL {
        return Ok(());
    }
    let at = (f64::midpoint(from, until), middle + 0.36 * small);
    brush.text(text, at, Align::Middle, small, bar.fill.ink())
}
