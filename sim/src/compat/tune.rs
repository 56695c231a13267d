//! The released module `tune`.

use std::path::{Path, PathBuf};

use uwasa_sim_commands::study::tune::write_with;
pub use uwasa_sim_commands::study::tune::{
    Answer, Ask, Guess, Pauses, Searched, Setting, Standing, Trial, Tried, TuneError, Tuned, WEEK,
    Want, Wish, WriteError, agent_words, binomial_upper, default_detection, fresh_seeds, latency,
    loss, pareto, poisson_upper, scenario, search,
};
use uwasa_sim_engine::run::runner::Progress;

pub fn tune(ask: &Ask, jobs: usize, progress: &Progress) -> Result<Tuned, TuneError> {
    search(ask, jobs, progress).map(|it| it.tuned)
}

pub fn write(ask: &Ask, tuned: &Tuned, out: &Path) -> Result<Vec<PathBuf>, WriteError> {
    write_with(ask, tuned, &[], &[], &[], out)
}

pub fn write_all(ask: &Ask, found: &Searched, out: &Path) -> Result<Vec<PathBuf>, WriteError> {
    write_with(ask, &found.tuned, &found.whole_again_s, &[], &[], out)
}
