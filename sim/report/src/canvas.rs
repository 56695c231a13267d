//! Draws the pictures of a report.

pub(super) use uwasa_sim_canvas::{Align, Brush, Color, DrawError, FILE, Face, Paint, Size, png};

/// Draws as SVG text. `label` describes the picture to those who cannot see it.
pub(super) fn svg(picture: &dyn Paint, label: &str, pixels: Size) -> Result<String, DrawError> {
    uwasa_sim_canvas::svg(picture, &super::markup::escape(label), pixels)
}
