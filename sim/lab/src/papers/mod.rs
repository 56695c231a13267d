//! Published experiments, run again: scenario files under `scenarios/papers/`, tables beside the published ones, gates.

mod detection;
mod lab;
mod lifeguard;
mod serf;
mod sheet;
mod swim;
mod tally;
mod words;

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::path::Path;
use std::sync::atomic::AtomicBool;

use thiserror::Error;
use uwasa_sim_engine::run::runner::GivenUp;
use uwasa_sim_report::ReportError;
use uwasa_sim_scenario::{Library, ScenarioErrors};

pub use self::sheet::{Gate, Reproduced};
pub use self::tally::{FalseEvent, Histogram, Tally};

/// What can be reproduced.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Paper {
    /// Das, Gupta, Motivala 2002.
    Swim,
    /// Dadgar, Phillips, Currey 2018.
    Lifeguard,
    /// Serf's convergence calculator.
    Serf,
    /// memberlist's detection time.
    Detection,
}

impl Paper {
    /// All of them.
    pub const ALL: [Self; 4] = [Self::Swim, Self::Lifeguard, Self::Serf, Self::Detection];

    /// Its name on the command line and in the reports.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Swim => "swim",
            Self::Lifeguard => "lifeguard",
            Self::Serf => "serf",
            Self::Detection => "detection",
        }
    }
}

/// How much of an experiment is run.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Effort {
    /// Hardly anything: that it runs is all it shows.
    Tiny,
    /// Fewer seeds and smaller clusters.
    Quick,
    /// Everything.
    Full,
}

/// Why a paper could not be reproduced.
#[derive(Debug, Error)]
pub enum PapersError {
    /// A scenario of the library is refused.
    #[error(transparent)]
    Scenario(#[from] ScenarioErrors),
    /// The threads could not be started.
    #[error("the worker threads could not be started: {0}")]
    Threads(#[from] rayon::ThreadPoolBuildError),
    /// The report could not be written.
    #[error(transparent)]
    Report(#[from] ReportError),
}

/// Runs the experiments of a paper and writes its report into a folder of its name in `out`. `None`: `stop` became true, and
/// nothing is written.
///
/// `jobs` worlds run at once; the figures do not depend on it. `log` receives progress messages.
///
/// # Errors
/// If a scenario is refused, threads are missing or a file cannot be written. A missed gate is no error.
pub fn reproduce_until(
    library: &Library,
    paper: Paper,
    effort: Effort,
    jobs: usize,
    out: &Path,
    log: &(dyn Fn(&str) + Sync),
    stop: &AtomicBool,
) -> Result<Option<Reproduced>, PapersError> {
    let lab = lab::Lab::new(library, effort, jobs, log, stop)?;
    let work = || match paper {
        Paper::Swim => swim::reproduce(&lab),
        Paper::Lifeguard => lifeguard::reproduce(&lab),
        Paper::Serf => serf::reproduce(&lab),
        Paper::Detection => detection::reproduce(&lab),
    };
    match catch_unwind(AssertUnwindSafe(work)) {
        Ok(sheet) => Ok(Some(sheet?.write(out, effort)?)),
        Err(panic) if panic.is::<GivenUp>() => Ok(None),
        Err(panic) => resume_unwind(panic),
    }
}
