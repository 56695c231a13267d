//! Charts for experiments that are more than one run: a plain description, drawn as SVG and as PNG.

pub use super::axis::Axis;
use super::chart::{BLUE, Band, Chart, Curve, GREEN, Mark, ORANGE, PURPLE, SKY, VERMILLION};
pub use super::chart::{Heat, Shade, Stroke};
use super::{ReportError, canvas};

/// The colours, in the order in which curves take them.
const COLORS: [canvas::Color; 6] = [BLUE, VERMILLION, GREEN, ORANGE, PURPLE, SKY];

/// The marks of the claim "95 % of the nodes in one second, all in two", in seconds and percent.
pub fn claim() -> [(String, (f64, f64)); 2] {
    [("100 % in 2 s".into(), (2.0, 100.0)), ("95 % in 1 s".into(), (1.0, 95.0))]
}

/// A curve in the colour with this number.
#[derive(Clone, Debug)]
pub struct Line {
    /// Its name in the legend; empty: it belongs to the curve before it.
    pub label: String,
    pub points: Vec<(f64, f64)>,
    /// Number of the colour.
    pub color: usize,
    /// Solid: from runs. Dashed: published. Dotted: a model.
    pub stroke: Stroke,
}

/// An area between a lower and an upper curve.
#[derive(Clone, Debug)]
pub struct Area {
    /// Its name in the legend.
    pub label: String,
    /// Where it is: (x, low, high).
    pub points: Vec<(f64, f64, f64)>,
}

/// A chart.
#[derive(Clone, Debug)]
pub struct Plot {
    /// Name of the files, without ending.
    pub stem: String,
    pub title: String,
    pub subtitle: String,
    pub x: Axis,
    pub y: Axis,
    /// The first one is drawn on top.
    pub lines: Vec<Line>,
    /// An area around the first curve.
    pub band: Option<Area>,
    /// Named points.
    pub marks: Vec<(String, (f64, f64))>,
}

impl Plot {
    /// Its files by name: SVG and PNG.
    ///
    /// # Errors
    /// If it cannot be drawn.
    pub fn files(&self) -> Result<[(String, Vec<u8>); 2], ReportError> {
        self.heat_files(Heat::default())
    }

    /// The same with a heat map in place of its lines.
    pub fn heat_files(&self, heat: Heat) -> Result<[(String, Vec<u8>); 2], ReportError> {
        let chart = Chart { heat, ..self.chart() };
        let svg = canvas::svg(&chart, &self.title, canvas::FILE)?;
        Ok([
            (format!("{}.svg", self.stem), svg.into_bytes()),
            (format!("{}.png", self.stem), canvas::png(&chart)?),
        ])
    }

    /// The drawing alone, for a page that has the title as text. `heat` takes the place of the lines if it has cells.
    ///
    /// # Errors
    /// If it cannot be drawn.
    pub fn untitled_svg(&self, heat: &Heat, pixels: (u32, u32)) -> Result<String, ReportError> {
        let chart = Chart { title: String::new(), heat: heat.clone(), ..self.chart() };
        Ok(canvas::svg(&chart, &self.title, pixels)?)
    }

    fn chart(&self) -> Chart {
        let curve = |line: &Line| Curve {
            label: line.label.clone(),
            points: line.points.clone(),
            color: COLORS[line.color % COLORS.len()],
            stroke: line.stroke,
            width: if line.stroke == Stroke::Solid { 3.0 } else { 2.4 },
        };
        let band = |area: &Area| Band {
            label: area.label.clone(),
            points: area.points.clone(),
            color: COLORS[self.lines.first().map_or(0, |line| line.color) % COLORS.len()],
        };
        Chart {
            title: self.title.clone(),
            subtitle: self.subtitle.clone(),
            x: self.x.clone(),
            y: self.y.clone(),
            bands: self.band.iter().map(band).collect(),
            curves: self.lines.iter().map(curve).collect(),
            marks: self
                .marks
                .iter()
                .map(|(label, at)| Mark { label: label.clone(), at: *at })
                .collect(),
            ..Chart::default()
        }
    }
}
