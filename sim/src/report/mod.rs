//! The report of a run: `summary.json` for machines, pictures, and one self-contained page for people.
//!
//! Everything is a function of scenario, results and outcome: no clock, no path of this machine, no font of this
//! machine, so that two runs of the same thing give the same bytes.

mod accused;
mod answers;
mod axis;
mod canvas;
mod chart;
mod coordinates;
mod departures;
mod facts;
mod federation;
mod figures;
mod first;
#[cfg(test)]
mod first_tests;
mod flags;
pub(crate) mod flight;
mod html;
mod invariants;
mod keys;
mod markup;
mod missing;
mod order;
pub mod overlay;
pub(crate) mod plot;
mod queries;
mod see;
mod servers;
#[cfg(test)]
mod servers_tests;
pub(crate) mod stats;
mod summary;
mod tables;
pub(crate) mod terminal;
#[cfg(test)]
mod tests;
mod timeline;
pub(crate) mod why;
mod writes;
mod zones;

use std::path::{Path, PathBuf};

use thiserror::Error;

pub(crate) use self::answers::Run;
pub(crate) use self::federation::Federation;
pub(crate) use self::markup::Page;
pub use self::summary::SCHEMA;
use crate::base::folder;
use crate::results::history::document::{Document, HistoryError};
use crate::results::metrics::SeedResult;
use crate::results::outcome::{Aftermath, Outcome, WriteFigures};
use crate::results::{Summary, history};
use crate::scenario::Scenario;

/// Why a report could not be written.
#[derive(Debug, Error)]
pub enum ReportError {
    /// A file or folder could not be written.
    #[error("cannot write {}: {source}: {}", path.display(), folder::remedy(source))]
    Write {
        /// Which.
        path: PathBuf,
        /// The system's reason.
        source: std::io::Error,
    },
    /// A picture could not be drawn.
    #[error("cannot draw a chart: {0}")]
    Draw(String),
    /// The summary could not be put into JSON.
    #[error("cannot write the summary as JSON: {0}")]
    Json(#[from] serde_json::Error),
    /// The history could not be packed.
    #[error("cannot compress the history: {0}")]
    History(#[from] HistoryError),
}

impl From<folder::Unwritable> for ReportError {
    fn from(folder::Unwritable { path, source }: folder::Unwritable) -> Self {
        Self::Write { path, source }
    }
}

/// Writes the whole report into `out`, which is made if it is missing, and says which files it wrote.
///
/// `results` and `outcome` must belong to `scenario`, results in the order of [`Outcome::seeds`]. The files of an earlier
/// run are exchanged for these when all are written, so that the folder never mixes two runs; other files stay.
///
/// # Errors
///
/// If a file cannot be written or a picture cannot be drawn.
pub fn write(
    scenario: &Scenario,
    results: &[SeedResult],
    outcome: &Outcome,
    out: &Path,
) -> Result<Vec<PathBuf>, ReportError> {
    write_with(scenario, results, outcome, None, out)
}

/// The same, with the history of one of the seeds: a file of its own, and a part of the page.
///
/// # Errors
///
/// As [`write()`].
pub fn write_with(
    scenario: &Scenario,
    results: &[SeedResult],
    outcome: &Outcome,
    history: Option<&Document>,
    out: &Path,
) -> Result<Vec<PathBuf>, ReportError> {
    write_all(scenario, results, (outcome, None), history, out)
}

/// The same, with the figures that stand beside the outcome.
///
/// # Errors
///
/// As [`write()`].
pub fn write_all(
    scenario: &Scenario,
    results: &[SeedResult],
    judged: (&Outcome, Option<&Aftermath>),
    history: Option<&Document>,
    out: &Path,
) -> Result<Vec<PathBuf>, ReportError> {
    write_with_servers(scenario, results, (judged.0, judged.1, None), history, out)
}

/// The same, with what was measured of servers.
///
/// # Errors
///
/// As [`write()`].
pub fn write_with_servers(
    scenario: &Scenario,
    results: &[SeedResult],
    (outcome, aftermath, writes): (&Outcome, Option<&Aftermath>, Option<&WriteFigures>),
    history: Option<&Document>,
    out: &Path,
) -> Result<Vec<PathBuf>, ReportError> {
    let (recorded, configuration) = (history, &[][..]);
    write_run(
        Run {
            scenario,
            results,
            under_serf: &[],
            outcome,
            aftermath,
            writes,
            recorded,
            configuration,
        },
        out,
    )
}

/// Writes the report of all datacenters. `configuration` has the rows about the agents' configuration files.
pub(crate) fn save(
    summary: &Summary<'_>,
    configuration: &[(&'static str, String)],
    out: &Path,
) -> Result<Vec<PathBuf>, ReportError> {
    let runs = summary.datacenters.iter().map(|it| Run {
        scenario: it.scenario,
        results: &it.results,
        under_serf: &it.under_serf,
        outcome: &it.outcome,
        aftermath: Some(&it.recovery),
        writes: it.writes.as_ref(),
        recorded: it.history.as_ref(),
        configuration,
    });
    let runs: Vec<_> = runs.collect();
    match &summary.wan {
        None => write_run(runs[0], out),
        Some(wan) => Federation {
            pool: wan.scenario,
            outcome: &wan.outcome,
            datacenters: &runs,
            routes: &summary.routes,
        }
        .write(out),
    }
}

/// Writes the report of `run`, as [`write()`] describes.
pub(crate) fn write_run(run: Run<'_>, out: &Path) -> Result<Vec<PathBuf>, ReportError> {
    let Run { scenario, results, writes, recorded: history, .. } = run;
    let mut files: Vec<(String, Vec<u8>)> = Vec::new();
    let mut page = Vec::new();
    let mut figures = figures::all(scenario, results, run.under_serf);
    if let Some(writes) = writes {
        figures.insert(0, writes::figure(&facts::Facts::new(scenario), writes));
    }
    if let (Some(document), Some(servers)) = (history, writes.and_then(WriteFigures::recorded)) {
        let told = servers::Told { scenario, document, servers };
        figures.splice(0..0, servers::figures(told));
    }
    let pictures = first::Picture::all(run, &figures)?;
    for figure in figures {
        let drawing = match &figure.chart {
            Some(chart) => {
                let svg = canvas::svg(chart, &figure.title, canvas::FILE)?;
                files.push((format!("{}.svg", figure.stem), svg.clone().into_bytes()));
                files.push((format!("{}.png", figure.stem), canvas::png(chart)?));
                Some(svg)
            }
            None => None,
        };
        page.push((figure, drawing));
    }
    let servers = writes.and_then(WriteFigures::recorded);
    let packed = history.map(|it| it.to_bytes_with(servers)).transpose()?;
    let recorded =
        history.zip(packed.as_deref()).map(|(document, packed)| see::Recorded { document, packed });
    let html = html::page(run, &page, &pictures, recorded.as_ref());
    files.push(("report.html".into(), html.into_bytes()));
    files.extend(packed.map(|packed| (history::document::FILE.into(), packed)));
    files.push(("summary.json".into(), summary::text(run)?.into_bytes()));
    Ok(folder::exchange(out, &files, &is_ours)?)
}

/// Whether a report has files of this name.
fn is_ours(name: &str) -> bool {
    const STEMS: [&str; 14] = [
        "convergence",
        "formation",
        "dissemination",
        "queries",
        "detection",
        "bytes",
        "view",
        "missing",
        "coordinates",
        writes::STEM,
        servers::LEADERS,
        servers::LOGS,
        keys::STEM,
        zones::STEM,
    ];
    let is_key = |stem: &str| {
        let number = stem.strip_prefix("servers-key-");
        number.is_some_and(|number| {
            !number.is_empty() && number.bytes().all(|it| it.is_ascii_digit())
        })
    };
    let picture = name.rsplit_once('.').is_some_and(|(stem, ending)| {
        (STEMS.contains(&stem) || stem.starts_with("convergence-") || is_key(stem))
            && (ending == "svg" || ending == "png")
    });
    picture || name == history::document::FILE || name == "federation.json" || name == flight::FILE
}
