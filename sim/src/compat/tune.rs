//! The released module `tune`.

use std::path::{Path, PathBuf};

use crate::run::runner::Progress;
pub use crate::study::tune::*;

pub fn tune(ask: &Ask, jobs: usize, progress: &Progress) -> Result<Tuned, TuneError> {
    search(ask, jobs, progress).map(|it| it.tuned)
}

pub fn write(ask: &Ask, tuned: &Tuned, out: &Path) -> Result<Vec<PathBuf>, WriteError> {
    write_with(ask, tuned, &[], &[], out)
}

pub fn write_all(ask: &Ask, found: &Searched, out: &Path) -> Result<Vec<PathBuf>, WriteError> {
    write_with(ask, &found.tuned, &found.whole_again_s, &[], out)
}
