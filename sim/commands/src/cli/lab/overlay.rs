//! The arguments of `sim overlay`.

use std::path::PathBuf;

use clap::Args;

use crate::cli::Sets;
use crate::cli::run::Seeds;

/// Arguments of `sim overlay`.
#[derive(Debug, Args)]
pub struct OverlayArgs {
    /// Scenario file
    #[arg(value_name = "FILE")]
    pub file: PathBuf,
    /// Measurements: the output of `agent swarm -report`, from any number of runs
    #[arg(long, value_name = "FILE")]
    pub measured: PathBuf,
    /// Seeds instead of those in the file: a count (seeds 1 to N) or a range a..b
    #[arg(long, value_name = "N|a..b", value_parser = Seeds::parse)]
    pub seeds: Option<Seeds>,
    /// Output directory for the charts
    #[arg(long, value_name = "DIR", default_value = "reports/validation")]
    pub out: PathBuf,
    #[command(flatten)]
    pub sets: Sets,
}
