//! `sim sweep`: a scenario at every point of a grid, over seeds; parallel, resumable, divisible among machines.

mod across;
mod boundary;
mod charts;
mod convergence;
mod entry;
mod expectations;
mod figures;
mod findings;
mod fold;
mod goals;
mod grid;
mod labels;
mod maps;
mod merge;
mod overview;
pub(crate) mod page;
mod places;
mod plan;
pub(crate) mod plots;
mod row;
mod run;
mod seeds;
mod store;
mod table;

use std::io;
use std::path::{Path, PathBuf};

use thiserror::Error;
use uwasa_core::text::shown;

use uwasa_sim_base::folder;
use uwasa_sim_engine::run::runner::RunError;

pub(crate) use boundary::magnitude;
pub(crate) use figures::{fill_with_usual, varying};
pub(crate) use findings::{Finding, Verdicts};
pub(crate) use fold::fold;
pub(crate) use goals::{Goal, Goals, Kind, is_answered};
pub use grid::{Axis, Grid, Point, Shard};
pub(crate) use labels::Label;
pub(crate) use maps::Drawing;
pub use merge::merge;
pub(crate) use merge::merge_and_draw;
pub(crate) use overview::{Overview, cell};
pub use plan::{Manifest, Order, Plan, PlanSource};
pub(crate) use row::RunRow;
pub use run::{Done, Sweep};
pub(crate) use seeds::seeds_csv;
pub(crate) use store::Completed;
pub use store::{CSV, MARKDOWN, RESULTS, Store};
pub(crate) use uwasa_sim_scenario::figures::Name;
pub(crate) use uwasa_sim_summary::figures::{Collector, Figure, Series};

/// Why a sweep could not be done.
#[derive(Debug, Error)]
pub enum SweepError {
    /// What was asked for is wrong; every problem, ready to print.
    #[error("{}", .0.iter().map(|it| shown(it, "")).collect::<Vec<_>>().join("\n"))]
    Input(Vec<String>),
    /// A file could not be read or written.
    #[error("{}: {source}: {}", path.display(), folder::remedy(source))]
    Disk {
        /// The file.
        path: PathBuf,
        /// What the system said.
        source: io::Error,
    },
    /// Some runs failed; what is finished is kept.
    #[error("{}", lines(.0))]
    Runs(Vec<(String, RunError)>),
    /// The worker threads could not be started.
    #[error("the worker threads could not be started: {0}")]
    Threads(#[from] rayon::ThreadPoolBuildError),
}

impl SweepError {
    fn disk(path: &Path, source: io::Error) -> Self {
        Self::Disk { path: path.to_owned(), source }
    }
}

fn lines(failed: &[(String, RunError)]) -> String {
    let line = |(unit, error): &(String, RunError)| format!("{unit}: {error}");
    failed.iter().map(line).collect::<Vec<String>>().join("\n")
}
