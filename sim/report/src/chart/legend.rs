//! The legend of a chart: in its emptiest part, or below it if the legend would hide data there.

use uwasa_sim_base::count;

use super::{
    Band, Chart, Curve, EDGE, INK, LEGEND_ROW, Layout, NARROW, PAPER, Rect, TEXT, draw_curve,
};
use crate::canvas::{Align, Brush, DrawError};

/// A legend with more rows than this stays in the chart, because it would leave the curves too little height.
const ROWS_BELOW_MAX: usize = 5;
/// Length of the sample of a curve or a band.
const SAMPLE: f64 = 46.0;

enum Entry<'c> {
    Curve(&'c Curve),
    Band(&'c Band),
}

impl Entry<'_> {
    fn label(&self) -> &str {
        match self {
            Self::Curve(curve) => &curve.label,
            Self::Band(band) => &band.label,
        }
    }
}

pub(super) struct Legend<'c> {
    entries: Vec<Entry<'c>>,
    column_width: f64,
    /// The number of its rows below the chart. `None`: it stands in the chart, in one column.
    rows_below: Option<usize>,
}

impl<'c> Legend<'c> {
    /// `layout` is that of the chart without a legend below it.
    pub(super) fn new(chart: &'c Chart, brush: &Brush<'_>, layout: &Layout) -> Self {
        let mut curves = chart.curves.iter().filter(|it| !it.label.is_empty()).map(Entry::Curve);
        // A band belongs to the curve that runs in it, the first.
        let bands = chart.bands.iter().filter(|it| !it.label.is_empty()).map(Entry::Band);
        let entries: Vec<_> = curves.next().into_iter().chain(bands).chain(curves).collect();
        let widths = entries.iter().map(|it| brush.face.width(it.label(), TEXT));
        let column_width = widths.fold(0.0, f64::max) + SAMPLE + 38.0;
        let mut legend = Self { entries, column_width, rows_below: None };
        if brush.width < NARROW || legend.hides_data(chart, layout) {
            let fits = |rows: &usize| {
                let columns = legend.entries.len().div_ceil(*rows);
                columns == 1 || count(columns) * column_width <= brush.width - EDGE
            };
            legend.rows_below = (1..=ROWS_BELOW_MAX.min(legend.entries.len())).find(fits);
        }
        legend
    }

    /// The height that the chart must leave free below its axis.
    pub(super) fn height_below(&self) -> f64 {
        LEGEND_ROW * count(self.rows_below.unwrap_or(0))
    }

    fn size_in_chart(&self) -> (f64, f64) {
        (self.column_width, count(self.entries.len()) * LEGEND_ROW + 14.0)
    }

    fn hides_data(&self, chart: &Chart, layout: &Layout) -> bool {
        let place = chart.emptiest(layout, self.size_in_chart(), &[]);
        points_along(&chart.data_paths(layout)).into_iter().any(|at| place.holds(at))
    }

    /// `names` are the labels in the chart, which the legend avoids.
    pub(super) fn draw(
        &self,
        chart: &Chart,
        brush: &mut Brush<'_>,
        layout: &Layout,
        names: &[Rect],
    ) -> Result<(), DrawError> {
        if self.entries.is_empty() {
            return Ok(());
        }
        let (left, top) = if self.rows_below.is_some() {
            (EDGE - 12.0, layout.bottom + 66.0)
        } else {
            let Rect { x, y, width, height } = chart.emptiest(layout, self.size_in_chart(), names);
            brush.rectangle((x, y), (x + width, y + height), PAPER, 0.88)?;
            (x, y)
        };
        let rows = self.rows_below.unwrap_or(self.entries.len());
        for (index, entry) in self.entries.iter().enumerate() {
            let from = left + self.column_width * count(index / rows) + 12.0;
            let (to, y) = (from + SAMPLE, top + 7.0 + LEGEND_ROW * (count(index % rows) + 0.5));
            match entry {
                Entry::Curve(curve) => draw_curve(brush, &[(from, y), (to, y)], curve)?,
                Entry::Band(band) => {
                    brush.rectangle((from, y - 9.0), (to, y + 9.0), band.color, 0.22)?
                }
            }
            brush.text(entry.label(), (to + 12.0, y + 7.0), Align::Left, TEXT, INK)?;
        }
        Ok(())
    }
}

impl Chart {
    /// The place with the least in it: corners first, then the sides, then anywhere.
    fn emptiest(&self, layout: &Layout, (width, height): (f64, f64), names: &[Rect]) -> Rect {
        let gap = 14.0;
        let (left, right) = (layout.left + gap, layout.right - gap - width);
        let (top, bottom) = (layout.top + gap, layout.bottom - gap - height);
        let middle = f64::midpoint(top, bottom);
        let corners = [
            (right, bottom),
            (right, middle),
            (left, top),
            (right, top),
            (left, middle),
            (left, bottom),
        ];
        let inner = (1..12_u32).flat_map(|column| {
            [0_u32, 4, 1, 3, 2].map(|row| {
                let (across, down) = (f64::from(column) / 12.0, f64::from(row) / 4.0);
                (right - across * (right - left), top + down * (bottom - top))
            })
        });
        let ink = self.ink(layout);
        let cost = |&(x, y): &(f64, f64)| {
            let grown = Rect { x: x - 6.0, y: y - 6.0, width: width + 12.0, height: height + 12.0 };
            let lines = ink.iter().filter(|&&at| grown.holds(at)).count();
            let words = names.iter().filter(|name| {
                name.x < grown.x + grown.width
                    && grown.x < name.x + name.width
                    && name.y < grown.y + grown.height
                    && grown.y < name.y + name.height
            });
            lines + 100 * words.count()
        };
        let (x, y) = corners.into_iter().chain(inner).min_by_key(cost).unwrap_or((right, bottom));
        Rect { x, y, width, height }
    }

    /// Places that curves, bands and flags pass.
    pub(super) fn ink(&self, layout: &Layout) -> Vec<(f64, f64)> {
        let mut paths = self.data_paths(layout);
        for flag in &self.flags {
            paths.push(vec![layout.place((flag.x, 0.0)), layout.place((flag.x, layout.y.end))]);
        }
        points_along(&paths)
    }

    /// The curves and the edges of the bands, in pixels.
    fn data_paths(&self, layout: &Layout) -> Vec<Vec<(f64, f64)>> {
        let mut paths: Vec<_> =
            self.curves.iter().map(|curve| layout.path(&curve.points)).collect();
        for band in &self.bands {
            paths.push(band.points.iter().map(|&(x, low, _)| layout.place((x, low))).collect());
            paths.push(band.points.iter().map(|&(x, _, high)| layout.place((x, high))).collect());
        }
        paths
    }
}

/// Points along the paths, a few pixels apart.
fn points_along(paths: &[Vec<(f64, f64)>]) -> Vec<(f64, f64)> {
    let mut ink = Vec::new();
    for pair in paths.iter().flat_map(|path| path.windows(2)) {
        let ((x0, y0), (x1, y1)) = (pair[0], pair[1]);
        let mut done = 0.0;
        let length = libm::hypot(x1 - x0, y1 - y0);
        while done <= length {
            let share = if length > 0.0 { done / length } else { 0.0 };
            ink.push((x0 + share * (x1 - x0), y0 + share * (y1 - y0)));
            done += 6.0;
        }
    }
    ink
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::axis::Axis;
    use crate::canvas::{FILE, svg};
    use crate::chart::{BLUE, Stroke};

    /// Whether the legend stands on its own background within the chart.
    fn is_in_chart(points: Vec<(f64, f64)>) -> bool {
        let label = "the only curve".to_owned();
        let curve = Curve { label, points, color: BLUE, stroke: Stroke::Solid, width: 2.0 };
        let (x, y) = (Axis::fitting("x", 100.0), Axis::fitting("y", 100.0));
        let chart = Chart { x, y, curves: vec![curve], ..Chart::default() };
        let picture = svg(&chart, "", FILE).unwrap();
        assert!(picture.contains("the only curve"));
        picture.contains("opacity=\"0.88\"")
    }

    #[test]
    fn a_legend_without_a_free_place_stands_below_the_chart() {
        assert!(is_in_chart(vec![(0.0, 0.0), (100.0, 100.0)]));
        let zigzag = (0..=50).map(|it| (f64::from(it * 2), f64::from(it % 2 * 100)));
        assert!(!is_in_chart(zigzag.collect()));
    }
}
