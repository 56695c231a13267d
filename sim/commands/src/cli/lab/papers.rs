//! The arguments of `sim papers`.

use std::path::PathBuf;

use clap::{Args, ValueEnum};

const EXAMPLES: &str = "\
Examples:
  sim papers
      all four, in full, into reports/papers/
  sim papers lifeguard --jobs 8
      one of them
  sim papers --quick --out target/papers
      small clusters and few seeds, for CI

Exit codes:
  0  every gate was met
  1  a gate was missed
  2  invalid input
  3  system error: a report could not be written, or threads could not be started
130  interrupted by Ctrl-C: finished papers keep their reports";

/// Arguments of `sim papers`.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct PapersArgs {
    /// Papers to reproduce; defaults to all
    #[arg(value_name = "PAPER")]
    pub papers: Vec<PaperName>,
    /// Fewer seeds and smaller clusters: minutes instead of hours
    #[arg(long)]
    pub quick: bool,
    /// Simulations to run in parallel; defaults to all cores. Does not affect the results
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
    pub jobs: Option<u16>,
    /// Output directory; reports go to DIR/PAPER/
    #[arg(long, value_name = "DIR", default_value = "reports/papers")]
    pub out: PathBuf,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
pub enum PaperName {
    /// SWIM (Das, Gupta, Motivala 2002)
    Swim,
    /// Lifeguard (Dadgar, Phillips, Currey 2018)
    Lifeguard,
    /// Serf's convergence calculator
    Serf,
    /// memberlist's detection time
    Detection,
}
