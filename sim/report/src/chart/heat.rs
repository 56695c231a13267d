//! A heat map of shares over two axes of named values.

use uwasa_sim_base::count;

use super::{BLUE, Chart, EDGE, Fill, INK, SOFT, TEXT, VERMILLION};
use crate::canvas::{Align, Brush, DrawError};

/// Smaller text is left out.
const TEXT_MIN: f64 = 9.0;

#[derive(Clone, Debug, Default)]
pub struct Heat {
    pub rows: Vec<String>,
    pub columns: Vec<String>,
    /// Row by row: a share from 0 to 1, and two lines of text.
    pub cells: Vec<(f64, [String; 2])>,
}

/// Only a full share is blue, so that one miss in a hundred shows.
fn fill(share: f64) -> Fill {
    if share >= 1.0 { Fill(BLUE, 0.4) } else { Fill(VERMILLION, 0.7 - 0.55 * share) }
}

impl Chart {
    /// Draws the map below the heading, which ends at `label`.
    pub(super) fn paint_heat(&self, brush: &mut Brush<'_>, label: f64) -> Result<(), DrawError> {
        let (Heat { rows, columns, cells }, face) = (&self.heat, brush.face);
        let names =
            rows.iter().map(|it| face.width(it, TEXT)).fold(0.0, f64::max).min(brush.width / 4.0);
        let (left, top, bottom) = (EDGE + names + 14.0, label + 18.0, brush.height - 82.0);
        let width = (brush.width - EDGE - left) / count(columns.len());
        let height = (bottom - top) / count(rows.len());
        let room = brush.width - 2.0 * EDGE;
        brush.text(&face.fit(&self.y.label, TEXT, room), (EDGE, label), Align::Left, TEXT, INK)?;
        let at = (f64::midpoint(left, brush.width - EDGE), bottom + 60.0);
        brush.text(&face.fit(&self.x.label, TEXT, room), at, Align::Middle, TEXT, INK)?;
        for (row, name) in rows.iter().enumerate().step_by(rows.len().div_ceil(22)) {
            let at = (left - 14.0, top + (count(row) + 0.5) * height + 7.0);
            brush.text(&face.fit(name, TEXT, names), at, Align::Right, TEXT, SOFT)?;
        }
        let stride = columns.len().div_ceil(14);
        for (column, name) in columns.iter().enumerate().step_by(stride) {
            let at = (left + (count(column) + 0.5) * width, bottom + 27.0);
            brush.text(
                &face.fit(name, TEXT, count(stride) * width - 6.0),
                at,
                Align::Middle,
                TEXT,
                SOFT,
            )?;
        }
        let gap = (width.min(height) / 10.0).min(2.0);
        for (index, (share, texts)) in cells.iter().enumerate() {
            let x = left + count(index % columns.len()) * width;
            let (y, Fill(color, opacity)) =
                (top + count(index / columns.len()) * height, fill(*share));
            brush.rectangle((x, y), (x + width - gap, y + height - gap), color, opacity)?;
            for (text, baseline) in texts.iter().zip([-0.2, 1.0]) {
                let size =
                    TEXT.min(height / 2.6).min(TEXT * (width - 8.0) / face.width(text, TEXT));
                if size >= TEXT_MIN {
                    let at = (x + width / 2.0, y + height / 2.0 + baseline * size);
                    brush.text(text, at, Align::Middle, size, INK)?;
                }
            }
        }
        Ok(())
    }
}
