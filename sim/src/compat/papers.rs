//! The released module `papers`.

use std::path::Path;
use std::sync::atomic::AtomicBool;

pub use uwasa_sim_base::monte_carlo as rules;
use uwasa_sim_commands::study::papers as current;
pub use uwasa_sim_commands::study::papers::{
    Effort, FalseEvent, Gate, Histogram, Paper, PapersError, Reproduced, Tally,
};

use crate::whole::WHOLE;

pub fn reproduce(
    paper: Paper,
    effort: Effort,
    jobs: usize,
    out: &Path,
    log: &(dyn Fn(&str) + Sync),
) -> Result<Reproduced, PapersError> {
    let never = AtomicBool::new(false);
    let done = reproduce_until(paper, effort, jobs, out, log, &never)?;
    Ok(done.expect("nobody has stopped it"))
}

pub fn reproduce_until(
    paper: Paper,
    effort: Effort,
    jobs: usize,
    out: &Path,
    log: &(dyn Fn(&str) + Sync),
    stop: &AtomicBool,
) -> Result<Option<Reproduced>, PapersError> {
    current::reproduce_until(WHOLE.library, paper, effort, jobs, out, log, stop)
}
