//! A heat map over named values: one axis across, and one or more down.

use uwasa_sim_base::count;

use super::{BLUE, Chart, EDGE, Fill, INK, PURPLE, SOFT, TEXT, VERMILLION};
use crate::canvas::{Align, Brush, Color, DrawError};

/// The colour of the text in a cell. Unlike [`INK`], a page does not change it for a dark screen.
const CELL_INK: Color = Color(0x11, 0x11, 0x11);
/// Smaller text is left out.
const TEXT_MIN: f64 = 9.0;
/// Labels shrink to this size before they lose their end.
const LABEL_MIN: f64 = 13.0;
/// Between two columns of labels, and between those and the cells.
const LABEL_GAP: f64 = 18.0;
/// Between two groups of rows.
const GROUP_GAP: f64 = 12.0;

#[derive(Clone, Debug, Default)]
pub struct Heat {
    /// The name and the values of each axis that runs down. The last one changes from row to row.
    pub rows: Vec<(String, Vec<String>)>,
    pub columns: Vec<String>,
    /// Row by row: a colour, and two lines of text.
    pub cells: Vec<(Shade, [String; 2])>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Shade {
    /// It could not be better.
    Perfect,
    /// From 0, the lightest, to 1, the darkest.
    Graded(f64),
    /// It never happened.
    Never,
    /// The point has no such figure.
    Absent,
}

impl Shade {
    /// The colour is mixed with white and opaque. Over a dark page, a translucent one would make the best cell the darkest.
    fn color(self) -> Color {
        let Fill(Color(red, green, blue), strength) = match self {
            Self::Perfect => Fill(BLUE, 0.4),
            Self::Graded(grade) => Fill(VERMILLION, 0.15 + 0.55 * grade),
            Self::Never => Fill(PURPLE, 0.8),
            Self::Absent => Fill(SOFT, 0.08),
        };
        #[expect(
            clippy::cast_possible_truncation,
            clippy::cast_sign_loss,
            reason = "from 0 to 255"
        )]
        let mixed = |part: u8| (255.0 - strength * f64::from(255 - part)) as u8;
        Color(mixed(red), mixed(green), mixed(blue))
    }
}

/// Where the rows lie.
struct Rows {
    len: usize,
    top: f64,
    height: f64,
    /// The rows that share a value of the first axis, if there are other axes and room for gaps; otherwise all.
    group: usize,
}

impl Rows {
    fn top_of(&self, row: usize) -> f64 {
        self.top + count(row) * self.height + count(row / self.group) * GROUP_GAP
    }
}

/// The widest of some labels at the usual size.
fn widest<'a>(brush: &Brush<'_>, labels: impl IntoIterator<Item = &'a String>) -> f64 {
    labels.into_iter().map(|it| brush.face.width(it, TEXT)).fold(0.0, f64::max)
}

/// The size at which labels of this width fit into `room`, as far as they stay readable.
fn label_size(width: f64, room: f64) -> f64 {
    (TEXT * (room - 1.0) / width.max(1.0)).clamp(LABEL_MIN, TEXT)
}

impl Chart {
    /// Draws the map below the heading, which ends at `label`.
    pub(super) fn paint_heat(&self, brush: &mut Brush<'_>, label: f64) -> Result<(), DrawError> {
        let (Heat { rows: axes, columns, cells }, face) = (&self.heat, brush.face);
        let (len, top, bottom) = (cells.len() / columns.len(), label + 18.0, brush.height - 82.0);
        let groups = axes.first().map(|it| it.1.len()).filter(|it| axes.len() > 1 && *it <= 8);
        let groups = groups.unwrap_or(1);
        let height = (bottom - top - count(groups - 1) * GROUP_GAP) / count(len);
        let rows = Rows { len, top, height, group: len / groups };
        let left = self.paint_row_labels(brush, label, &rows)?;
        let width = (brush.width - EDGE - left) / count(columns.len());
        let at = (f64::midpoint(left, brush.width - EDGE), bottom + 60.0);
        let name = face.fit(&self.x.label, TEXT, brush.width - EDGE - left);
        brush.text(&name, at, Align::Middle, TEXT, INK)?;
        let stride = columns.len().div_ceil(14);
        let room = count(stride) * width - 6.0;
        let size = label_size(widest(brush, columns), room);
        for (column, name) in columns.iter().enumerate().step_by(stride) {
            let at = (left + (count(column) + 0.5) * width, bottom + 27.0);
            brush.text(&face.fit(name, size, room), at, Align::Middle, size, SOFT)?;
        }
        let gap = (width.min(height) / 10.0).min(2.0);
        for (index, (shade, texts)) in cells.iter().enumerate() {
            let x = left + count(index % columns.len()) * width;
            let y = rows.top_of(index / columns.len());
            brush.rectangle((x, y), (x + width - gap, y + height - gap), shade.color(), 1.0)?;
            // A low cell keeps its first line, and a single line stands in the middle.
            let has_two = !texts[1].is_empty() && height / 2.6 >= TEXT_MIN;
            let (lines, baselines): (f64, &[f64]) =
                if has_two { (2.6, &[-0.2, 1.0]) } else { (1.3, &[0.3]) };
            for ((text, baseline), most) in texts.iter().zip(baselines).zip([TEXT, 0.8 * TEXT]) {
                let size =
                    most.min(height / lines).min(TEXT * (width - 8.0) / face.width(text, TEXT));
                if size >= TEXT_MIN {
                    let at = (x + width / 2.0, y + height / 2.0 + baseline * size);
                    brush.text(text, at, Align::Middle, size, CELL_INK)?;
                }
            }
        }
        Ok(())
    }

    /// Draws a column of labels for each axis that runs down, with its name above. Returns where the cells begin.
    fn paint_row_labels(
        &self,
        brush: &mut Brush<'_>,
        label: f64,
        rows: &Rows,
    ) -> Result<f64, DrawError> {
        let (axes, face) = (&self.heat.rows, brush.face);
        let widths = Vec::from_iter(
            axes.iter().map(|(name, values)| widest(brush, values.iter().chain([name])) + 1.0),
        );
        let scale = (0.4 * brush.width / widths.iter().sum::<f64>().max(1.0)).min(1.0);
        // So many rows share the present value of an axis.
        let (mut left, mut span) = (EDGE, rows.len);
        for ((name, values), width) in axes.iter().zip(widths) {
            let room = scale * width;
            let size = label_size(width - 1.0, room)
                .min((count(span / values.len()) * rows.height).max(LABEL_MIN));
            span /= values.len();
            brush.text(&face.fit(name, size, room), (left, label), Align::Left, size, INK)?;
            let mut free = f64::NEG_INFINITY;
            let values = super::labels::fitted(
                face,
                &Vec::from_iter(values.iter().map(String::as_str)),
                size,
                room,
            );
            for (row, value) in (0..rows.len).step_by(span).zip(values.iter().cycle()) {
                let middle = rows.top_of(row) + count(span) * rows.height / 2.0;
                if middle >= free {
                    let at = (left, middle + 0.36 * size);
                    brush.text(value, at, Align::Left, size, SOFT)?;
                    free = middle + size - 0.5;
                }
            }
            left += room + LABEL_GAP;
        }
        Ok(left)
    }
}
