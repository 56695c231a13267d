//! One kind of chart for all figures: curves and bands over two axes, with a legend.

mod csv;
mod heat;
mod labels;
mod lanes;
mod legend;

use uwasa_sim_base::count;

use super::axis::Axis;
use super::canvas::{Align, Brush, Color, DrawError, Paint};
pub use heat::{Heat, Shade};
pub(super) use labels::curve_name;
pub(super) use lanes::{Area, Bar, Fill, Lane, Lanes, row_name};
use legend::Legend;

/// Okabe and Ito's colours, which stay apart for colour-blind eyes.
pub(super) const BLUE: Color = Color(0x00, 0x72, 0xB2);
pub(super) const VERMILLION: Color = Color(0xD5, 0x5E, 0x00);
pub(super) const GREEN: Color = Color(0x00, 0x9E, 0x73);
pub(super) const ORANGE: Color = Color(0xE6, 0x9F, 0x00);
pub(super) const PURPLE: Color = Color(0xCC, 0x79, 0xA7);
pub(super) const SKY: Color = Color(0x56, 0xB4, 0xE9);

/// Neutral colours. The page restyles exactly these for dark screens, by their value.
const PAPER: Color = Color(0xFF, 0xFF, 0xFF);
const INK: Color = Color(0x22, 0x22, 0x22);
pub(super) const SOFT: Color = Color(0x5A, 0x5A, 0x5A);
const AXIS: Color = Color(0x8A, 0x8A, 0x8A);
const GRID: Color = Color(0xE4, 0xE4, 0xE4);

const TITLE: f64 = 26.0;
const TEXT: f64 = 19.0;
const EDGE: f64 = 30.0;
/// Baseline of the vertical axis' label; names of flags stand between it and the chart.
const LABEL_LINE: f64 = 114.0;
/// The same in a chart without a title.
const LABEL_LINE_ALONE: f64 = 26.0;
/// Widest name of a flag.
const FLAG_NAME: f64 = 330.0;
/// A picture narrower than this has room for half of the numbers, and none for a legend between the curves.
const NARROW: f64 = 800.0;
const FLAG_ROW: f64 = 26.0;
const FLAG_ROWS: usize = 3;
const LEGEND_ROW: f64 = 30.0;

/// A whole chart. Without a title it begins with its axis: the page has said the rest.
#[derive(Clone, Debug, Default)]
pub(super) struct Chart {
    pub(super) title: String,
    pub(super) subtitle: String,
    pub(super) x: Axis,
    pub(super) y: Axis,
    pub(super) bands: Vec<Band>,
    pub(super) curves: Vec<Curve>,
    pub(super) marks: Vec<Mark>,
    pub(super) flags: Vec<Flag>,
    /// If there are any, they are all that is drawn over the horizontal axis.
    pub(super) lanes: Lanes,
    /// If it has cells, it takes the place of everything else.
    pub(super) heat: Heat,
}

/// How a curve is drawn.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stroke {
    Solid,
    Dashed,
    Dotted,
}

/// A curve. Without a label it is one more piece of the curve before it, and not in the legend.
#[derive(Clone, Debug)]
pub(super) struct Curve {
    pub(super) label: String,
    pub(super) points: Vec<(f64, f64)>,
    pub(super) color: Color,
    pub(super) stroke: Stroke,
    pub(super) width: f64,
}

/// An area between a lower and an upper curve: (x, low, high). Without a label it is not in the legend.
#[derive(Clone, Debug)]
pub(super) struct Band {
    pub(super) label: String,
    pub(super) points: Vec<(f64, f64, f64)>,
    pub(super) color: Color,
}

/// A single point with its name.
#[derive(Clone, Debug)]
pub(super) struct Mark {
    pub(super) label: String,
    pub(super) at: (f64, f64),
}

/// Something that happened at an x, named above the chart.
#[derive(Clone, Debug)]
pub(super) struct Flag {
    pub(super) label: String,
    pub(super) x: f64,
    /// Where it ended, if it lasted.
    pub(super) until: Option<f64>,
}

impl Flag {
    /// Something that happened at `x` and did not last.
    pub(super) const fn at(label: String, x: f64) -> Self {
        Self { label, x, until: None }
    }
}

/// A flag with its place: start, row and text of its name.
struct Placed {
    x: f64,
    until: Option<f64>,
    name: Option<(f64, usize, String)>,
}

/// Where everything goes.
struct Layout {
    left: f64,
    right: f64,
    top: f64,
    bottom: f64,
    /// Baseline of the vertical axis' label.
    label: f64,
    x: Axis,
    y: Axis,
}

#[derive(Clone, Copy)]
struct Rect {
    x: f64,
    y: f64,
    width: f64,
    height: f64,
}

impl Rect {
    fn holds(&self, (x, y): (f64, f64)) -> bool {
        let (dx, dy) = (x - self.x, y - self.y);
        dx >= 0.0 && dx <= self.width && dy >= 0.0 && dy <= self.height
    }
}

impl Layout {
    fn place(&self, (x, y): (f64, f64)) -> (f64, f64) {
        let (across, up) = (self.x.place(x), self.y.place(y));
        (self.left + across * (self.right - self.left), self.bottom - up * (self.bottom - self.top))
    }

    /// The part of a curve within the axes, in pixels.
    fn path(&self, points: &[(f64, f64)]) -> Vec<(f64, f64)> {
        let mut path = Vec::with_capacity(points.len());
        for (index, &(x, y)) in points.iter().enumerate() {
            if x <= self.x.end {
                path.push(self.place((x, y)));
                continue;
            }
            if let Some(&(x0, y0)) = index.checked_sub(1).and_then(|before| points.get(before)) {
                let share = (self.x.end - x0) / (x - x0);
                path.push(self.place((self.x.end, y0 + share * (y - y0))));
            }
            break;
        }
        path
    }
}

impl Paint for Chart {
    fn paint(&self, brush: &mut Brush<'_>) -> Result<(), DrawError> {
        let (width, height) = (brush.width, brush.height);
        brush.rectangle((0.0, 0.0), (width, height), PAPER, 1.0)?;
        let mut label = LABEL_LINE_ALONE;
        if !self.title.is_empty() {
            label = LABEL_LINE;
            let room = width - 2.0 * EDGE;
            let title = brush.face.fit(&self.title, TITLE, room);
            brush.text(&title, (EDGE, 44.0), Align::Left, TITLE, INK)?;
            let subtitle = brush.face.fit(&self.subtitle, TEXT, room);
            brush.text(&subtitle, (EDGE, 75.0), Align::Left, TEXT, SOFT)?;
        }
        if !self.heat.cells.is_empty() {
            return self.paint_heat(brush, label);
        }
        if !self.lanes.rows.is_empty() {
            return self.paint_lanes(brush, label);
        }
        let y_ticks = self.y.ticks(6);
        let labels = y_ticks.iter().map(|&y| brush.face.width(&self.y.number(y, &y_ticks), TEXT));
        let left = EDGE + labels.fold(0.0, f64::max) + 12.0;
        let most = if width < NARROW { 5 } else { 11 };
        let x_ticks =
            self.x.ticks_within(most, width - EDGE - 10.0 - left, &|it| brush.face.width(it, TEXT));
        let (flags, rows) = self.flag_rows(brush, left);
        let top = label + 22.0 + if rows > 0.0 { FLAG_ROW * rows + 8.0 } else { 0.0 };
        let mut layout = Layout {
            left,
            right: width - EDGE - 10.0,
            top,
            bottom: height - 82.0,
            label,
            x: self.x.clone(),
            y: self.y.clone(),
        };
        let legend = Legend::new(self, brush, &layout);
        layout.bottom -= legend.height_below();
        self.grid(brush, &layout, &x_ticks, &y_ticks)?;
        draw_flags(brush, &layout, &flags)?;
        self.data(brush, &layout)?;
        let names = self.draw_marks(brush, &layout)?;
        legend.draw(self, brush, &layout, &names)
    }
}

impl Chart {
    fn grid(
        &self,
        brush: &mut Brush<'_>,
        layout: &Layout,
        x_ticks: &[f64],
        y_ticks: &[f64],
    ) -> Result<(), DrawError> {
        for &y in y_ticks {
            let (_, at) = layout.place((0.0, y));
            brush.line(&[(layout.left, at), (layout.right, at)], GRID, 1.0)?;
            let text = self.y.number(y, y_ticks);
            brush.text(&text, (layout.left - 12.0, at + 7.0), Align::Right, TEXT, SOFT)?;
        }
        for &x in x_ticks {
            let (at, _) = layout.place((x, 0.0));
            brush.line(&[(at, layout.top), (at, layout.bottom)], GRID, 1.0)?;
            let room = (brush.width - 2.0 * EDGE) / count(x_ticks.len().min(11));
            let text = brush.face.fit(&self.x.number(x, x_ticks), TEXT, room);
            brush.text(&text, (at, layout.bottom + 27.0), Align::Middle, TEXT, SOFT)?;
        }
        brush.line(&[(layout.left, layout.bottom), (layout.right, layout.bottom)], AXIS, 1.4)?;
        let room = brush.width - 2.0 * EDGE;
        let label = brush.face.fit(&self.y.label, TEXT, room);
        brush.text(&label, (EDGE, layout.label), Align::Left, TEXT, INK)?;
        let middle = f64::midpoint(layout.left, layout.right);
        let label = brush.face.fit(&self.x.label, TEXT, room);
        brush.text(&label, (middle, layout.bottom + 60.0), Align::Middle, TEXT, INK)
    }

    fn data(&self, brush: &mut Brush<'_>, layout: &Layout) -> Result<(), DrawError> {
        for band in &self.bands {
            let low: Vec<(f64, f64)> = band.points.iter().map(|&(x, low, _)| (x, low)).collect();
            let high: Vec<(f64, f64)> = band.points.iter().map(|&(x, _, high)| (x, high)).collect();
            let mut corners = layout.path(&high);
            corners.extend(layout.path(&low).into_iter().rev());
            if corners.len() > 3 {
                brush.area(&corners, band.color, 0.22)?;
            }
        }
        // The first curve is what was measured: it goes on top.
        for curve in self.curves.iter().rev() {
            draw_curve(brush, &layout.path(&curve.points), curve)?;
        }
        Ok(())
    }

    /// Draws the marks and says where their names stand.
    fn draw_marks(&self, brush: &mut Brush<'_>, layout: &Layout) -> Result<Vec<Rect>, DrawError> {
        let mut names = Vec::new();
        let ink = if self.marks.is_empty() { Vec::new() } else { self.ink(layout) };
        for mark in self.marks.iter().filter(|mark| mark.at.0 <= layout.x.end) {
            let (x, y) = layout.place(mark.at);
            let diamond = |r: f64| [(x, y - r), (x + r, y), (x, y + r), (x - r, y)];
            brush.area(&diamond(12.0), PAPER, 1.0)?;
            brush.area(&diamond(9.0), INK, 1.0)?;
            let width = brush.face.width(&mark.label, TEXT);
            let right = (x + 6.0).min(layout.right - width - 4.0);
            // Below to the right, or to the left if fewer lines pass there.
            let crossed = |left: &f64| {
                let around = Rect { x: left - 4.0, y: y + 16.0, width: width + 8.0, height: 26.0 };
                ink.iter().filter(|&&at| around.holds(at)).count()
            };
            let left = [right, (x - 6.0 - width).max(layout.left + 4.0)]
                .into_iter()
                .min_by_key(crossed)
                .unwrap_or(right);
            let mut name = Rect { x: left - 4.0, y: y + 16.0, width: width + 8.0, height: 26.0 };
            // It moves below a name that it would cover.
            let is_covered = |it: &&Rect| {
                (it.y - name.y).abs() < it.height
                    && it.x < name.x + name.width
                    && name.x < it.x + it.width
            };
            name.y = names.iter().find(is_covered).map_or(name.y, |it| it.y + it.height);
            let corner = (name.x + name.width, name.y + name.height);
            brush.rectangle((name.x, name.y), corner, PAPER, 0.8)?;
            brush.text(&mark.label, (left, name.y + 20.0), Align::Left, TEXT, INK)?;
            names.push(name);
        }
        Ok(names)
    }

    /// Places the names of flags in rows above the chart, so that neither names nor the lines down to the chart meet
    /// another name; those that find no room lose theirs.
    fn flag_rows(&self, brush: &Brush<'_>, left: f64) -> (Vec<Placed>, f64) {
        let right = brush.width - EDGE - 10.0;
        let mut ends = [f64::NEG_INFINITY; FLAG_ROWS];
        let mut rows = 0;
        let mut placed = Vec::new();
        for flag in self.flags.iter().filter(|flag| flag.x <= self.x.end) {
            let x = left + self.x.place(flag.x) * (right - left);
            let text = brush.face.fit(&flag.label, TEXT, FLAG_NAME);
            let width = brush.face.width(&text, TEXT);
            let start = (x - 3.0).min(brush.width - EDGE - width);
            // The line runs down through the lower rows, so those must be free too.
            let free =
                (0..FLAG_ROWS).find(|&row| ends[row..].iter().all(|&end| end + 14.0 <= start));
            if let Some(row) = free {
                ends[row] = start + width;
                rows = rows.max(row + 1);
            }
            let name = free.map(|row| (start, row, text));
            placed.push(Placed { x: flag.x, until: flag.until, name });
        }
        (placed, count(rows))
    }
}

fn draw_flags(brush: &mut Brush<'_>, layout: &Layout, flags: &[Placed]) -> Result<(), DrawError> {
    for Placed { x, until, name } in flags {
        let (at, _) = layout.place((*x, 0.0));
        if let Some(until) = until {
            let (end, _) = layout.place((*until, 0.0));
            brush.rectangle((at, layout.top), (end, layout.bottom), AXIS, 0.16)?;
        }
        brush.line(&[(at, layout.top), (at, layout.bottom)], AXIS, 1.2)?;
        if let Some((start, row, text)) = name {
            let baseline = layout.label + 30.0 + FLAG_ROW * count(*row);
            brush.line(&[(at, baseline + 6.0), (at, layout.top)], AXIS, 1.2)?;
            brush.text(text, (*start, baseline), Align::Left, TEXT, INK)?;
        }
    }
    Ok(())
}

fn draw_curve(brush: &mut Brush<'_>, path: &[(f64, f64)], curve: &Curve) -> Result<(), DrawError> {
    match curve.stroke {
        Stroke::Solid => brush.line(path, curve.color, curve.width),
        Stroke::Dashed => {
            for dash in dashes(path, 13.0, 9.0) {
                brush.line(&dash, curve.color, curve.width)?;
            }
            Ok(())
        }
        Stroke::Dotted => {
            for dot in dashes(path, 0.0, 9.0) {
                if let Some(&at) = dot.first() {
                    brush.dot(at, curve.width / 2.0 + 0.3, curve.color)?;
                }
            }
            Ok(())
        }
    }
}

/// Cuts a path into dashes of length `on` with gaps of `off` between them.
fn dashes(path: &[(f64, f64)], on: f64, off: f64) -> Vec<Vec<(f64, f64)>> {
    let mut pieces = Vec::new();
    let mut piece: Vec<(f64, f64)> = path.first().copied().into_iter().collect();
    let (mut drawing, mut left) = (true, on);
    for pair in path.windows(2) {
        let ((mut x, mut y), (x1, y1)) = (pair[0], pair[1]);
        loop {
            let length = libm::hypot(x1 - x, y1 - y);
            if length <= left {
                left -= length;
                if drawing {
                    piece.push((x1, y1));
                }
                break;
            }
            (x, y) = (x + (x1 - x) * left / length, y + (y1 - y) * left / length);
            if drawing {
                piece.push((x, y));
                pieces.push(std::mem::take(&mut piece));
            } else {
                piece = vec![(x, y)];
            }
            drawing = !drawing;
            left = if drawing { on } else { off };
        }
    }
    if drawing && piece.len() > 1 {
        pieces.push(piece);
    }
    pieces
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dashes_cover_what_they_should() {
        let path = [(0.0, 0.0), (10.0, 0.0), (10.0, 10.0)];
        let pieces = dashes(&path, 4.0, 2.0);
        let total: f64 = pieces
            .iter()
            .flat_map(|piece| piece.windows(2))
            .map(|pair| (pair[1].0 - pair[0].0).abs() + (pair[1].1 - pair[0].1).abs())
            .sum();
        assert!((total - 14.0).abs() < 1e-9, "{total}");
        assert_eq!(dashes(&[], 4.0, 2.0).len(), 0);
        assert_eq!(dashes(&path, 0.0, 5.0).len(), 4);
    }
}
