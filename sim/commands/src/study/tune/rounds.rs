//! Successive halving: candidates get more seeds in rounds, and only the better ones stay for the next.

use super::TuneError;

/// Candidates that can be run and ranked. They are named by their positions.
pub(super) trait Contest {
    /// Runs each of these candidates with so many more seeds, as far as seeds and budget go. Returns the number of runs.
    fn run(&mut self, which: &[usize], seeds: usize) -> Result<usize, TuneError>;

    /// These candidates, the best first.
    fn ranked(&self, which: Vec<usize>) -> Vec<usize>;
}

/// Each round says how many of the best candidates stay, and how many more seeds they get. Returns the last ones, ranked.
pub(super) fn halve(
    contest: &mut dyn Contest,
    mut alive: Vec<usize>,
    rounds: &[(usize, usize)],
) -> Result<Vec<usize>, TuneError> {
    for &(keep, seeds) in rounds {
        alive = contest.ranked(alive);
        alive.truncate(keep);
        contest.run(&alive, seeds)?;
    }
    Ok(contest.ranked(alive))
}
