//! Shows a `Summary`: in the terminal, as `summary.json`, as charts and as one self-contained HTML page.
//!
//! The files contain no wall time or system font, so the same command always gives the same bytes.

#![allow(
    missing_docs,
    unnameable_types,
    reason = "an internal crate, whose items are public only for the other crates of the workspace"
)]

mod accused;
mod answers;
mod axis;
mod canvas;
mod caveats;
mod chart;
pub mod client_tables;
mod coordinates;
mod departures;
mod events;
pub mod expectations;
mod facts;
mod federation;
mod figures;
mod first;
#[cfg(test)]
mod first_tests;
mod flags;
pub mod flight;
pub mod history_csv;
mod html;
pub mod invariants;
pub mod junit;
mod keys;
mod latency;
mod markup;
mod missed;
mod missed_views;
mod missing;
mod notice;
mod order;
mod overlaps;
pub mod overlay;
pub mod plot;
mod queries;
mod real;
mod rerun;
mod see;
mod servers;
#[cfg(test)]
mod servers_tests;
pub mod silence;
pub mod snapshot;
mod split;
mod split_checks;
pub mod stats;
mod summary;
mod tables;
pub mod terminal;
mod timeline;
pub mod why;
mod writes;
mod wrong_verdicts;
mod zones;

use std::path::{Path, PathBuf};

use thiserror::Error;
use uwasa_sim_base::folder;
use uwasa_sim_engine::results::history;
use uwasa_sim_engine::results::history::document::HistoryError;
use uwasa_sim_summary::outcome::WriteFigures;
use uwasa_sim_summary::{PoolSummary, Summary};

pub use self::first::ending;
pub use self::markup::Page;
pub use self::rerun::Rerun;
pub use self::summary::{SCHEMA, over_seeds, under_serf};

/// Why a report could not be written.
#[derive(Debug, Error)]
pub enum ReportError {
    /// A file or folder could not be written.
    #[error("cannot write {}: {source}: {}", path.display(), folder::remedy(source))]
    Write {
        /// Its path.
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

impl From<canvas::DrawError> for ReportError {
    fn from(error: canvas::DrawError) -> Self {
        Self::Draw(error.to_string())
    }
}

impl From<folder::Unwritable> for ReportError {
    fn from(folder::Unwritable { path, source }: folder::Unwritable) -> Self {
        Self::Write { path, source }
    }
}

/// The scenario in a report whose history is incomplete, from which `sim why` runs the seed again.
pub const RERUN: &str = "rerun.toml";

/// The figures of each seed in a report, as a table.
pub const SEEDS: &str = "seeds.csv";

/// Rows of label and text about the agents' configuration files. The first row names the files.
type Configuration = [(&'static str, String)];

/// Writes the report into `out`, and returns its files. Those of an earlier run are replaced only after all are written.
pub fn save(
    summary: &Summary<'_>,
    configuration: &Configuration,
    out: &Path,
) -> Result<Vec<PathBuf>, ReportError> {
    if summary.wan.is_none() {
        return save_pool(summary.root(), configuration, out);
    }
    let mut written = Vec::new();
    for pool in &summary.datacenters {
        written.extend(save_pool(pool, configuration, &out.join(&pool.scenario.name))?);
    }
    let mut files = vec![
        ("report.html".into(), federation::page(summary)?.into_bytes()),
        ("federation.json".into(), federation::index(summary)?),
    ];
    files.extend(federation::outages::figure(summary).and_then(|it| it.csv()));
    // The file may have had one datacenter when it was last run.
    let is_stale = |name: &str| is_ours(name) || name == "summary.json";
    Ok([folder::exchange(out, &files, &is_stale)?, written].concat())
}

/// Writes the report of one datacenter.
pub fn save_pool(
    pool: &PoolSummary<'_>,
    configuration: &Configuration,
    out: &Path,
) -> Result<Vec<PathBuf>, ReportError> {
    let history = pool.history.as_ref();
    let servers = pool.writes.as_ref().and_then(WriteFigures::recorded);
    let mut files: Vec<(String, Vec<u8>)> = Vec::new();
    let mut page = Vec::new();
    let (figures, of_miss) = all_figures(pool);
    let pictures = first::Picture::all(pool, &figures, &of_miss)?;
    for figure in figures {
        let drawing = match &figure.chart {
            Some(chart) => {
                let svg = canvas::svg(chart, &figure.title, canvas::FILE)?;
                files.push((format!("{}.svg", figure.stem), svg.clone().into_bytes()));
                files.push((format!("{}.png", figure.stem), canvas::png(chart)?));
                files.extend(figure.csv());
                Some(svg)
            }
            None => None,
        };
        page.push((figure, drawing));
    }
    let packed = history.map(|it| it.to_bytes_with(servers)).transpose()?;
    let recorded =
        history.zip(packed.as_deref()).map(|(document, packed)| see::Recorded { document, packed });
    let html = html::page(pool, configuration, &page, &pictures, recorded.as_ref());
    files.push(("report.html".into(), html.into_bytes()));
    files.extend(packed.map(|packed| (history::document::FILE.into(), packed)));
    files.push(("summary.json".into(), summary::text(pool, configuration)?.into_bytes()));
    Ok(folder::exchange(out, &files, &is_ours)?)
}

/// The figures of one datacenter in the order of its page, and the names of those that show its first missed expectation.
fn all_figures(pool: &PoolSummary<'_>) -> (Vec<figures::Figure>, Vec<String>) {
    let (scenario, writes) = (pool.shown_scenario(), pool.writes.as_ref());
    let mut figures = Vec::new();
    if let Some((document, servers)) =
        pool.history.as_ref().zip(writes.and_then(WriteFigures::recorded))
    {
        figures = servers::figures(servers::RecordedSeed { scenario, document, servers });
    }
    figures.extend(latency::figure(pool));
    figures.extend(writes.map(|it| writes::figure(&facts::Facts::new(scenario), it)));
    figures.extend(split::figure(pool));
    figures.extend(figures::all(pool));
    figures.extend(overlay::real_figures(pool));
    let of_miss = missed::Missed::first(pool).map(|it| it.charts(&mut figures));
    (figures, of_miss.unwrap_or_default())
}

/// Whether a report has files of this name.
fn is_ours(name: &str) -> bool {
    const STEMS: [&str; 19] = [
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
        split::STEM,
        latency::STEM,
        missed::BY_SEED,
        missed::TRAFFIC,
        missed_views::STEM,
    ];
    let is_key = |stem: &str| {
        let number = stem.strip_prefix("servers-key-");
        number.is_some_and(|number| {
            !number.is_empty() && number.bytes().all(|it| it.is_ascii_digit())
        })
    };
    let picture = name.rsplit_once('.').is_some_and(|(stem, ending)| {
        (STEMS.contains(&stem)
            || stem.starts_with("convergence-")
            || stem.starts_with(overlay::REAL)
            || is_key(stem))
            && ["svg", "png", "csv"].contains(&ending)
    });
    let others = [
        history::document::FILE,
        "federation.json",
        "outages.csv",
        flight::FILE,
        history_csv::FILE,
        RERUN,
        SEEDS,
    ];
    picture || others.contains(&name)
}
