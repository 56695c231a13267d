//! Compares what `agent swarm` has measured with simulated seeds, in charts and in a table.

use std::path::{Path, PathBuf};

use serde::Deserialize;
use thiserror::Error;
use uwasa_sim_base::{folder, input, quantile, sorted};
use uwasa_sim_engine::results::metrics::SeedResult;
use uwasa_sim_report::ReportError;
use uwasa_sim_report::overlay::{Course, Pair, pairs};
use uwasa_sim_scenario::Scenario;

/// Shares of the audience whose times are in the table, in permille.
const SHARES: [(u32, &str); 4] = [(500, "50 %"), (950, "95 %"), (990, "99 %"), (1_000, "all")];

/// Why measurements cannot be used.
#[derive(Debug, Error)]
pub(crate) enum MeasuredError {
    /// The file cannot be read.
    #[error("cannot read {}: {source}", path.display())]
    Read {
        /// The file.
        path: PathBuf,
        /// Why not.
        source: std::io::Error,
    },
    /// A line is no measurement.
    #[error("{}:{line}: {source}", path.display())]
    Line {
        /// Which file.
        path: PathBuf,
        /// Which line of it.
        line: usize,
        /// What is wrong with it.
        source: serde_json::Error,
    },
    /// There is nothing to compare.
    #[error("{}: none of its events or departures is in the scenario", path.display())]
    Nothing {
        /// Which file.
        path: PathBuf,
    },
}

/// A line of a swarm's report; what is not compared here is skipped.
#[derive(Debug, Deserialize)]
#[serde(tag = "kind", rename_all = "kebab-case")]
enum Line {
    Event {
        audience: u32,
        delays_s: Vec<f64>,
    },
    Departure {
        how: String,
        observers: u32,
        delays_s: Vec<f64>,
    },
    #[serde(other)]
    Other,
}

impl Line {
    /// The course of this line, if its kind is the given one: `event`, `crash` or `leave`.
    fn course_of(&self, kind: &str) -> Option<Course> {
        let (audience, delays) = match self {
            Self::Event { audience, delays_s } if kind == "event" => (*audience, delays_s),
            Self::Departure { how, observers, delays_s } if kind != "event" && how == kind => {
                (*observers, delays_s)
            }
            Self::Event { .. } | Self::Departure { .. } | Self::Other => return None,
        };
        Some(Course { audience, delays: sorted(delays.clone()) })
    }
}

/// What agents measured.
#[derive(Debug)]
pub(crate) struct Measured {
    path: PathBuf,
    lines: Vec<Line>,
}

impl Measured {
    /// Reads the lines of swarms' reports.
    ///
    /// # Errors
    ///
    /// [`MeasuredError`] if it cannot be read, or nothing in it can be compared with any scenario.
    pub(crate) fn read(path: &Path) -> Result<Self, MeasuredError> {
        let lines = read(path)?;
        if lines.iter().all(|line| matches!(line, Line::Other)) {
            return Err(MeasuredError::Nothing { path: path.to_path_buf() });
        }
        Ok(Self { path: path.to_path_buf(), lines })
    }
}

/// What [`draw`] made.
#[derive(Debug)]
pub(crate) struct Overlay {
    /// The pictures.
    pub(crate) files: Vec<PathBuf>,
    /// The figures as a table in Markdown.
    pub(crate) table: String,
}

/// Draws the measurements of real agents over `results`, into `out`.
///
/// # Errors
///
/// If the measurements do not fit the scenario, or a chart cannot be written.
pub(crate) fn draw(
    scenario: &Scenario,
    results: &[SeedResult],
    measured: &Measured,
    out: &Path,
) -> Result<Overlay, OverlayError> {
    let mut pairs = pairs(results);
    for pair in &mut pairs {
        pair.measured = measured.lines.iter().filter_map(|it| it.course_of(pair.stem)).collect();
    }
    pairs.retain(|pair| !pair.simulated.is_empty() && !pair.measured.is_empty());
    if pairs.is_empty() {
        return Err(MeasuredError::Nothing { path: measured.path.clone() }.into());
    }
    let mut files = Vec::new();
    for pair in &pairs {
        files.extend(pair.files(scenario)?);
    }
    let files = folder::exchange(out, &files, &is_ours).map_err(ReportError::from)?;
    Ok(Overlay { files, table: table(&pairs) })
}

/// Whether an overlay has pictures of this name.
fn is_ours(name: &str) -> bool {
    name.rsplit_once('.').is_some_and(|(stem, ending)| {
        ["event", "crash", "leave"].contains(&stem) && ["svg", "png"].contains(&ending)
    })
}

/// Why there is no overlay.
#[derive(Debug, Error)]
pub(crate) enum OverlayError {
    /// The measurements are at fault.
    #[error(transparent)]
    Measured(#[from] MeasuredError),
    /// The pictures are.
    #[error(transparent)]
    Report(#[from] ReportError),
}

fn read(path: &Path) -> Result<Vec<Line>, MeasuredError> {
    let text = input::text(path).map_err(|source| MeasuredError::Read {
        path: path.to_path_buf(),
        source: source.into(),
    })?;
    let lines = text.lines().enumerate().filter(|(_, line)| !line.trim().is_empty());
    lines
        .map(|(index, line)| {
            serde_json::from_str(line).map_err(|source| MeasuredError::Line {
                path: path.to_path_buf(),
                line: index + 1,
                source,
            })
        })
        .collect()
}

/// Median times with 5th and 95th percentile over the runs.
fn table(pairs: &[Pair]) -> String {
    let mut text = String::from(
        "| seconds until | nodes reached | simulator | real agents | difference of medians |\n|---|--:|--:|--:|--:|\n",
    );
    for pair in pairs {
        for (permille, share) in SHARES {
            let simulated = times(&pair.simulated, permille);
            let measured = times(&pair.measured, permille);
            let difference = match (quantile(&simulated, 500), quantile(&measured, 500)) {
                (Some(one), Some(other)) if one > 0.0 => {
                    format!("{:+.0} %", 100.0 * (other / one - 1.0))
                }
                _ => "–".into(),
            };
            text.push_str(&format!(
                "| {} | {share} | {} | {} | {difference} |\n",
                pair.stem,
                cell(&simulated, pair.simulated.len()),
                cell(&measured, pair.measured.len())
            ));
        }
    }
    text
}

fn times(courses: &[Course], permille: u32) -> Vec<f64> {
    sorted(courses.iter().filter_map(|it| it.reached(permille)))
}

fn cell(times: &[f64], runs: usize) -> String {
    let at = |permille| quantile(times, permille).unwrap_or(f64::NAN);
    let never = runs - times.len();
    let rest = if never > 0 { format!(", {never} of {runs} never") } else { String::new() };
    if times.is_empty() {
        return format!("never in {runs}");
    }
    format!("{:.3} ({:.3}–{:.3}){rest}", at(500), at(50), at(950))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn lines_of_a_swarm_are_read_and_others_skipped() {
        let dir = std::env::temp_dir().join(format!("uwasa-overlay-{}", std::process::id()));
        fs::create_dir_all(&dir).unwrap();
        let file = dir.join("measured.jsonl");
        let text = "{\"kind\":\"sample\",\"at_s\":1.0}\n\n\
                    {\"kind\":\"event\",\"name\":\"x\",\"audience\":2,\"delays_s\":[0.0,0.5]}\n\
                    {\"kind\":\"departure\",\"how\":\"crash\",\"observers\":1,\"delays_s\":[]}\n";
        fs::write(&file, text).unwrap();
        let lines = read(&file).unwrap();
        assert!(matches!(
            &lines[..],
            [Line::Other, Line::Event { audience: 2, .. }, Line::Departure { observers: 1, .. }]
        ));
        fs::write(&file, "{\"kind\":\"event\"}\n").unwrap();
        let error = read(&file).unwrap_err().to_string();
        assert!(error.contains("measured.jsonl:1: missing field `audience`"), "{error}");
        fs::remove_dir_all(&dir).unwrap();
    }

    #[test]
    fn the_table_says_what_never_happened() {
        let course = |delays: &[f64]| Course { audience: 2, delays: delays.to_vec() };
        let pair = Pair {
            stem: "event",
            title: "",
            across: "",
            up: "",
            simulated: vec![course(&[0.0, 1.0])],
            measured: vec![course(&[0.0, 1.5]), course(&[0.0])],
        };
        let table = table(&[pair]);
        let last = table.lines().last().unwrap();
        assert_eq!(
            last,
            "| event | all | 1.000 (1.000–1.000) | 1.500 (1.500–1.500), 1 of 2 never | +50 % |"
        );
    }
}
