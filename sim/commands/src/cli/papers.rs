//! `sim papers`: published experiments, run again and held against what was published.

use std::path::PathBuf;

use clap::{Args, ValueEnum};
use uwasa_sim_base::folder;

use super::{Console, Exit, interrupt};
use crate::program::Program;
use crate::study::papers::{self, Effort, Paper, PapersError};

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
pub(super) struct PapersArgs {
    /// Papers to reproduce; defaults to all
    #[arg(value_name = "PAPER")]
    papers: Vec<Name>,
    /// Fewer seeds and smaller clusters: minutes instead of hours
    #[arg(long)]
    quick: bool,
    /// Simulations to run in parallel; defaults to all cores. Does not affect the results
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
    jobs: Option<u16>,
    /// Output directory; reports go to DIR/<paper>/
    #[arg(long, value_name = "DIR", default_value = "reports/papers")]
    out: PathBuf,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Name {
    /// SWIM (Das, Gupta, Motivala 2002)
    Swim,
    /// Lifeguard (Dadgar, Phillips, Currey 2018)
    Lifeguard,
    /// Serf's convergence calculator
    Serf,
    /// memberlist's detection time
    Detection,
}

impl Name {
    const fn paper(self) -> Paper {
        match self {
            Self::Swim => Paper::Swim,
            Self::Lifeguard => Paper::Lifeguard,
            Self::Serf => Paper::Serf,
            Self::Detection => Paper::Detection,
        }
    }
}

pub(super) fn papers(args: &PapersArgs, program: &Program, console: &mut Console) -> Exit {
    let jobs = args
        .jobs
        .map_or_else(|| std::thread::available_parallelism().map_or(1, usize::from), usize::from);
    let mut chosen: Vec<Paper> = args.papers.iter().map(|name| name.paper()).collect();
    if chosen.is_empty() {
        chosen = Paper::ALL.to_vec();
    }
    let log = |text: &str| {
        use std::io::Write as _;
        // A closed standard error cannot be reported.
        let _closed = writeln!(std::io::stderr().lock(), "{text}");
    };
    for paper in &chosen {
        if let Err(error) = folder::check(&args.out.join(paper.name())) {
            console.error(error.to_string());
            return Exit::Failed;
        }
    }
    let stop = interrupt::listen("finished papers are kept");
    let effort = if args.quick { Effort::Quick } else { Effort::Full };
    let mut exit = Exit::Met;
    let all = chosen.len();
    for (finished, paper) in chosen.into_iter().enumerate() {
        let done = match papers::reproduce_until(
            program.library,
            paper,
            effort,
            jobs,
            &args.out,
            &log,
            &stop,
        ) {
            Ok(Some(done)) => done,
            Ok(None) => {
                console.error(format!(
                    "{}: interrupted, so its report is not written; {finished} of {all} papers are finished",
                    paper.name()
                ));
                return exit;
            }
            Err(error) => {
                console.error(format!("{}: {error}", paper.name()));
                return match error {
                    PapersError::Scenario(_) => Exit::Input,
                    PapersError::Threads(_) | PapersError::Report(_) => Exit::Failed,
                };
            }
        };
        let missed: Vec<_> = done.gates.iter().filter(|gate| !gate.met).collect();
        let (gates, met) = (done.gates.len(), done.gates.len() - missed.len());
        console.line(format!("{}: {met} of {gates} gates met", done.name));
        for gate in missed {
            exit = exit.max(Exit::Missed);
            console.line(format!(
                "  missed: {}: {:.3}, not within {:.3} to {:.3}",
                gate.name, gate.value, gate.low, gate.high
            ));
        }
        let page = args.out.join(done.name).join("README.md");
        console.line(format!("  report: {}", page.display()));
        console.flush();
    }
    exit
}
